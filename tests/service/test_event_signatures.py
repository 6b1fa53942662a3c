"""Tests signature verification on paths that require signed events."""

import asyncio
import base64
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from service.auth.event_signatures import signed_content
from tests.service.clients import error_text
from tests.service.messages import (
    KEY,
    OLDER,
    STRUCTURED,
    TYPE_PREFIX,
    alone_in_a_batch,
    binary,
    sign,
    structured,
    with_duplicate_header,
    with_headers,
)
from tests.service.rest_harness import client_of

OTHER, NEW = ("whsec_" + base64.b64encode(key).decode() for key in (b"o" * 24, b"n" * 64))
MODES = binary(), structured(), alone_in_a_batch()


def replace(file, text):
    """Replace a file atomically, as the kubelet does."""
    file.with_name("new").write_text(text)
    file.with_name("new").rename(file)


@pytest.fixture
def client(serve, signatures):
    return serve(signatures=signatures)


async def test_accepts_every_mode_and_key(client, automation, signatures):
    signatures.keys_file.write_text(f"# the first\n{OTHER}\n{KEY}\n")
    among_others = sign(binary())
    signature = among_others["headers"]["webhook-signature"]
    among_others = with_headers(among_others, webhook_signature=f"v1a,abc v1,AAAA {signature}")
    for message in (*(sign(mode, key) for mode in MODES for key in (KEY, OTHER)), among_others):
        assert (await client.post_event(message, "/events")).status_code == 200

    assert len(automation.events) == 7


async def test_rejects_bad_signature_with_reason(client, automation):
    signed, mismatch = sign(binary()), "webhook-signature: the signature does not match any known key"
    changed = [sign(mode) | {"content": mode["content"].replace(b"greeter", b"another")} for mode in MODES]
    no_times = ("now", "-1", "1" * 40, b"\xb2")
    for message, reason in [
        (binary(), "webhook-id, webhook-timestamp, webhook-signature: missing"),
        *[(variant, mismatch) for variant in changed],
        (with_headers(signed, ce_type=f"{OLDER}service.delete"), mismatch),
        (with_headers(signed, ce_dryrun="false"), mismatch),
        (with_headers(signed, content_type=STRUCTURED), mismatch),
        (with_headers(signed, webhook_id="m-2"), mismatch),
        (with_headers(signed, webhook_timestamp=str(int(time.time()) - 60)), mismatch),
        *[
            (with_headers(signed, webhook_signature=variant), mismatch)
            for variant in ("v1,AAAA", "v2,AAAA", b"\xff")
        ],
        (with_duplicate_header(signed, "webhook-id", "m-1"), "duplicate header"),
        *[(sign(binary(), age=age), "within 300 seconds of the current time") for age in (301, -310, 1e9)],
        *[(with_headers(signed, webhook_timestamp=at), "a Unix timestamp within") for at in no_times],
    ]:
        response = await client.post_event(message, "/events")
        assert reason in error_text(response, 401)
        assert response.json()["error_type"] == "unauthorized"
        assert response.headers["www-authenticate"] == "Webhook-Signature"

    for spelling in ("/events%0A", "/events%0D%0A", "/events/"):
        assert (await client.post_event(binary(), spelling)).status_code in (401, 404)
    assert automation.events == []


async def test_keys_rotate_live_and_fail_closed(client, signatures):
    for keys, statuses in [
        (KEY, [200, 401]),
        (f"{KEY}\n{NEW}\n", [200, 200]),
        (NEW, [401, 200]),
        *[(unreadable, [503, 503]) for unreadable in ("", "whsec_short\n", "no key\n", None)],
    ]:
        signatures.keys_file.unlink() if keys is None else replace(signatures.keys_file, keys)
        responses = [await client.post_event(sign(binary(), key), "/events") for key in (KEY, NEW)]

        assert [response.status_code for response in responses] == statuses, keys
        assert responses[0].headers.get("retry-after") == ("5" if 503 in statuses else None)


def test_binary_signature_covers_sorted_attributes():
    """Senders build this string themselves. The other tests use the control plane's code for it."""
    headers = [("ce-type", "a:b"), ("content-type", "text/plain"), ("ce-id", " 1 "), ("x-ce-id", "2")]
    assert signed_content(headers, b"tea") == b"ce-id:1\nce-type:a:b\n\ntea"


async def test_documented_shell_example_signs_correctly(client, tmp_path):
    manual = (Path(__file__).parents[2] / "docs" / "reference" / "event-api.md").read_text()
    message = structured()
    (example,) = [text for text in re.findall(r"(?ms)^```bash\n(.*?)^```", manual) if "webhook-id" in text]
    (tmp_path / "curl").write_text('#!/bin/sh\nprintf "%s\\n" "$@"\n')
    (tmp_path / "curl").chmod(0o755)
    path = f"{tmp_path}:{os.environ['PATH']}"
    variables = {"PATH": path, "KEY": KEY, "BODY": message["content"], "SERVICE": "x"}

    printed = await asyncio.to_thread(
        subprocess.check_output, ["bash", "-ec", example], env=variables, text=True
    )

    headers = dict(re.findall(r"(?m)^(webhook-[a-z]+): (.*)$", printed))
    assert (await client.post_event(message, "/events", **headers)).status_code == 200


async def test_replayed_message_invokes_function_once(make, signatures):
    world = make(signatures=signatures)
    await world.deploy()
    call = structured(f"{TYPE_PREFIX}invoke.sync", {"payload": {"pay": 10}}, subject="tp1/p1")
    tries = [sign(call, age=9), sign(call, age=5), sign(call, age=5), sign(call, message_id="m-2")]

    responses = [await client_of(world, {}).post_event(message, "/events") for message in tries]

    assert [response.status_code for response in responses] == [200] * 4
    assert (len({response.content for response in responses[:3]}), len(world.functions.called)) == (1, 2)
