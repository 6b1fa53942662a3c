"""Signed events: which are accepted and refused at paths with signature keys."""

import asyncio
import base64
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from service.event_signatures import signed_content
from tests.service.clients import refusal
from tests.service.messages import (
    KEY,
    NEWER,
    OLDER,
    STRUCTURED,
    alone_in_a_batch,
    binary,
    headed,
    sign,
    structured,
    twice,
)
from tests.service.rest_world import client_of

OTHER, NEW = ("whsec_" + base64.b64encode(key).decode() for key in (b"o" * 24, b"n" * 64))
MODES = binary(), structured(), alone_in_a_batch()


def replace(file, text):
    """Put another file in the place of one, as the kubelet does."""
    file.with_name("new").write_text(text)
    file.with_name("new").rename(file)


@pytest.fixture
def client(serve, signatures):
    return serve(signatures=signatures)


async def test_a_signed_event_is_taken_in_every_mode_with_every_key(client, automation, signatures):
    signatures.keys_file.write_text(f"# the first\n{OTHER}\n{KEY}\n")
    among_others = sign(binary())
    own = among_others["headers"]["webhook-signature"]
    among_others = headed(among_others, webhook_signature=f"v1a,abc v1,AAAA {own}")
    for message in (*(sign(mode, key) for mode in MODES for key in (KEY, OTHER)), among_others):
        assert (await client.tell(message, "/events")).status_code == 200

    assert len(automation.events) == 7


async def test_an_event_that_does_not_fit_its_signature_is_refused_with_the_reason(client, automation):
    signed, unfit = sign(binary()), "webhook-signature: the signature does not match any known key"
    changed = [sign(mode) | {"content": mode["content"].replace(b"greeter", b"another")} for mode in MODES]
    no_times = ("now", "-1", "1" * 40, b"\xb2")
    for message, reason in [
        (binary(), "webhook-id, webhook-timestamp, webhook-signature: missing"),
        *[(each, unfit) for each in changed],
        (headed(signed, ce_type=f"{OLDER}service.delete"), unfit),
        (headed(signed, ce_dryrun="false"), unfit),
        (headed(signed, content_type=STRUCTURED), unfit),
        (headed(signed, webhook_id="m-2"), unfit),
        (headed(signed, webhook_timestamp=str(int(time.time()) - 60)), unfit),
        *[(headed(signed, webhook_signature=each), unfit) for each in ("v1,AAAA", "v2,AAAA", b"\xff")],
        (twice(signed, "webhook-id", "m-1"), "duplicate header"),
        *[(sign(binary(), age=age), "within 300 seconds of the current time") for age in (301, -310, 1e9)],
        *[(headed(signed, webhook_timestamp=at), "a Unix timestamp within") for at in no_times],
    ]:
        answer = await client.tell(message, "/events")
        assert reason in refusal(answer, 401)
        assert answer.json()["error_type"] == "unauthorized"
        assert answer.headers["www-authenticate"] == "Webhook-Signature"

    for spelling in ("/events%0A", "/events%0D%0A", "/events/"):
        assert (await client.tell(binary(), spelling)).status_code in (401, 404)
    assert automation.events == []


async def test_keys_are_replaced_without_a_restart_and_unreadable_ones_let_nobody_in(client, signatures):
    for keys, statuses in [
        (KEY, [200, 401]),
        (f"{KEY}\n{NEW}\n", [200, 200]),
        (NEW, [401, 200]),
        *[(unreadable, [503, 503]) for unreadable in ("", "whsec_short\n", "no key\n", None)],
    ]:
        signatures.keys_file.unlink() if keys is None else replace(signatures.keys_file, keys)
        answers = [await client.tell(sign(binary(), key), "/events") for key in (KEY, NEW)]

        assert [answer.status_code for answer in answers] == statuses, keys
        assert answers[0].headers.get("retry-after") == ("5" if 503 in statuses else None)


def test_a_binary_event_is_signed_with_its_attributes_in_the_order_of_their_names():
    """Senders make this text themselves; the other tests have the service's own code make it."""
    headers = [("ce-type", "a:b"), ("content-type", "text/plain"), ("ce-id", " 1 "), ("x-ce-id", "2")]
    assert signed_content(headers, b"tea") == b"ce-id:1\nce-type:a:b\n\ntea"


async def test_the_shell_example_of_the_manual_signs(client, tmp_path):
    manual = (Path(__file__).parents[2] / "docs" / "reference" / "event-api.md").read_text()
    message = structured()
    (example,) = [text for text in re.findall(r"(?ms)^```bash\n(.*?)^```", manual) if "webhook-id" in text]
    (tmp_path / "curl").write_text('#!/bin/sh\nprintf "%s\\n" "$@"\n')
    (tmp_path / "curl").chmod(0o755)
    path = f"{tmp_path}:{os.environ['PATH']}"
    given = {"PATH": path, "KEY": KEY, "BODY": message["content"], "SERVICE": "x"}

    printed = await asyncio.to_thread(subprocess.check_output, ["bash", "-ec", example], env=given, text=True)

    headers = dict(re.findall(r"(?m)^(webhook-[a-z]+): (.*)$", printed))
    assert (await client.tell(message, "/events", **headers)).status_code == 200


async def test_a_repeated_message_gets_its_answer_and_calls_no_function_twice(make, signatures):
    world = make(signatures=signatures)
    await world.deploy()
    call = structured(f"{NEWER}invoke.sync", {"payload": {"pay": 10}}, subject="tp1/p1")
    tries = [sign(call, age=9), sign(call, age=5), sign(call, age=5), sign(call, message_id="m-2")]

    answers = [await client_of(world, {}).tell(each, "/events") for each in tries]

    assert [answer.status_code for answer in answers] == [200] * 4
    assert (len({answer.content for answer in answers[:3]}), len(world.functions.called)) == (1, 2)
