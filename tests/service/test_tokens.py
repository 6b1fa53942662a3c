"""Tokens: their file, which events their holders may send, and what only they are told."""

import base64
import contextlib
import json
import re
import time
from unittest.mock import Mock

import pytest
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from automation.durable.run_state import redact_keys
from automation.errors import DeployFailed, PlatformError
from automation.events.model import Sender
from service import VERSION, openapi, request_context, routing
from service.authorization import RequestAuthenticator
from service.cloudevents import serialize_message
from service.doors import RoutePolicy
from service.event_signatures import SignatureSettings
from service.rate_limits import Rate, ReadRate
from service.sessions import COOKIE, Sessions
from service.tokens import Tokens
from tests.automation.fakes import BEGAN
from tests.automation.tables import cases
from tests.service.clients import Clock, refusal
from tests.service.durable_world import REFUNDS, begin, waiting
from tests.service.messages import (
    NEWER,
    PLAN,
    batch,
    binary,
    event,
    headed,
    structured,
)
from tests.service.rest_world import GATES, OTHER, TOKEN, bearer, client_of

AWS = "/2025-12-01"


@pytest.fixture
def client(serve, tokens, signatures):
    return serve(api_tokens_file=tokens, signatures=signatures)


async def test_without_files_of_tokens_and_keys_rest_is_closed_and_events_are_open(serve):
    assert "set API_TOKENS_FILE" in refusal(await serve().get("/whoami", headers=bearer(TOKEN)), 403)
    without_keys = serve(signatures=SignatureSettings(paths=("/events",)))
    for headers in ({}, bearer("deployer")):
        assert (await without_keys.tell(binary(), "/events", **headers)).status_code == 200


async def test_a_request_without_a_known_token_is_refused(client, tokens):
    tokens.write_text(f"{TOKEN}\nshort\n\n")
    for said in (None, TOKEN, f"Basic {TOKEN}", f"Bearer {OTHER}", "Bearer ", "Bearer short"):
        response = await client.get("/async-jobs/stats", headers=said and {"authorization": said})

        assert refusal(response, 401).startswith("unauthorized: ")
        assert response.headers["www-authenticate"] == "Bearer"


async def test_a_token_has_a_name_and_rights(client):
    usual = {"environment": "dev", "namespace": "", "version": VERSION}
    for who, name, rights in [
        ("bare", None, ["read", "operate"]),
        ("named", "nan", ["read", "operate"]),
        ("reader", "rea", ["read"]),
        ("deployer", "ann", ["read", "operate", "deploy"]),
        ("approver", "bob@example.com", ["read", "approve"]),
    ]:
        assert (await client.get("/whoami", headers=bearer(who))).json() == {
            "name": name,
            "rights": rights,
            **usual,
        }


async def test_the_file_is_read_again_after_a_change_whatever_editor_saved_it(client, tokens, logged):
    for saved, statuses in [
        (f"{TOKEN}\n{OTHER}\n".encode(), [200, 200]),
        (f"{OTHER} \n".encode(), [401, 200]),
        (f"{TOKEN}\r\n{OTHER}\r\n".encode("utf-8-sig"), [200, 200]),
        (f"{TOKEN}\r\n{OTHER}\r\n".encode("utf-16"), [200, 200]),
        (b"\x80\x81" * 20 + f"\n{TOKEN}\n".encode(), [200, 401]),
        (f"# für Ada\n{TOKEN}\n".encode("cp1252"), [200, 401]),
        (None, [403, 403]),
    ]:
        tokens.write_bytes(saved) if saved else tokens.unlink()
        assert [await client.status("/whoami", **bearer(one)) for one in (TOKEN, OTHER)] == statuses, saved

    told = [line["error"] for line in logged() if "unreadable lines" in line["msg"]]
    assert told.count(f"{tokens} is not UTF-8 (byte 4); save it as UTF-8") == 1


async def test_an_invalid_line_is_logged_by_its_number_without_the_token(client, tokens, logged):
    lines = {
        "short": "the token has 5 characters; expected at least 16",
        "secret-0123456789 rights=reed": "rights: expected one or more of read, operate, deploy, approve",
        "secret-0123456789 role=read": "only name= and rights= may follow a token, each at most once",
        "secret-0123456789 name=a name=b": "each at most once",
        "secret-0123456789 name=Ann Lee": "name: expected",
        "secret-0123456789 rights=approve": "`approve` requires name=",
    }
    tokens.write_text("\n".join(["", TOKEN, *lines]))

    assert await client.status("/whoami", **bearer(TOKEN)) == 200
    assert await client.status("/whoami", **bearer("secret-0123456789")) == 401
    told = logged("ignoring an invalid line in a secrets file")
    for number, (line, why) in enumerate(zip(told, lines.values(), strict=True), start=3):
        assert (line["line"], line["file"], why in line["error"]) == (number, str(tokens), True)
        assert "secret" not in line["error"]


async def test_requests_need_a_token_where_the_openapi_document_says_so(client):
    for path, operations in json.loads(openapi.document_json())["paths"].items():
        for method in operations.keys() - {"parameters"}:
            answer = await client.request(method, re.sub(r"\{\w+\}", "x", path))
            refused = (answer.status_code, answer.headers.get("www-authenticate")) == (401, "Bearer")
            assert refused == ("security" in operations[method]), (method, path)


async def test_an_event_with_a_token_needs_no_signature_but_the_right(client, automation):
    approver = Sender(name="bob@example.com", deploys=False, operates=False, approves=True)
    for who, path, message, sender in [
        ("deployer", "/", binary(), Sender(name="ann")),
        ("deployer", "/events", binary(), Sender(name="ann")),
        ("approver", "/", binary(planid=PLAN), approver),
        ("bare", "/", binary(), None),  # a token from before there were rights says nothing of senders
    ]:
        await client.tell(message, path, **bearer(who))
        meta = automation.events.pop().meta
        assert (meta.sender, meta.source) == (sender, "network.notifi.acme")
        assert not sender or meta.user == sender.name

    for who, path in [("reader", "/"), ("reader", "/events"), ("approver", "/"), ("bare", "/events")]:
        assert "lacks the deploy permission" in refusal(await client.tell(binary(), path, **bearer(who)), 403)
    elsewhere = binary(f"{NEWER}command.build.retry", {"s3_prefix": "draft/"}, subject="acme/hello")
    assert "lacks the deploy permission" in refusal(
        await client.tell(elsewhere, "/events", **bearer("named")), 403
    )
    assert "invalid token" in refusal(await client.tell(binary(), **bearer("nobody-0123456789")), 401)
    assert automation.events == []


def test_a_message_is_kept_for_its_approval_without_the_senders_token():
    assert TOKEN.encode() not in serialize_message(
        headed(binary(), **bearer(TOKEN))["headers"].items(), b"{}"
    )


async def test_details_of_an_error_are_for_tokens_only(client, automation):
    automation.reply = DeployFailed("no: it has A=1", details=("A=1",), public="no")

    for headers, said in [({}, "no"), (bearer("deployer"), "no: it has A=1\nA=1")]:
        assert refusal(await client.tell(binary(), **headers), 500) == f"system_error: {said}"


async def test_senders_without_a_token_learn_nothing_that_they_did_not_send(make):
    value, code, failure = "its-price-list", "its_own_code", "its last words"
    world = make(gates=GATES, holder="name=ann rights=deploy")
    stranger, deployer = client_of(world, {}), client_of(world)

    def command(name, data, **attributes):
        return event(f"{NEWER}command.{name}", data, id=f"{name} {data}", subject="tp1/p1", **attributes)

    world.put(f"def handler(event):\n    return '{code}'\n".encode())
    await world.deploy()
    for env in ({"PRICES": value}, {"PRICES": value, "BROKEN": "1"}):
        world.ready()
        await deployer.tell(structured(**command("service.update", {"spec": {"env": env}})))
    world.fail(failure)
    world.put(b"def handler(event):\n    return 'new'\n", parser="draft")

    for sent, known in [
        (command("service.update", {"spec": {"env": {"PRICES": "none"}}}, dryrun=True), value),
        (command("build.start", {"s3_prefix": "global/parser/draft/"}, dryrun=True), code),
        (command("function.rollback", {"revision": 1}, dryrun=True), value),
        (command("function.rollback", {"revision": 9}), "allowed: 1"),
        (command("build.retry", {"build_id": "build-0"}), "only the latest build"),
        (command("service.delete", {}), "revision 4"),
    ]:
        told, in_a_batch = await stranger.tell(structured(**sent)), await stranger.tell(batch(sent))
        read = await deployer.tell(structured(**sent))

        assert known in read.text
        assert (told.status_code, told.json().keys()) == (read.status_code, read.json().keys())
        assert not [one for one in (value, code, failure, known) if one in told.text + in_a_batch.text]


async def test_readers_and_the_log_see_placeholders_for_callbacks(caller, refunds, run, logged):
    events = (await caller.json(f"{AWS}/durable-executions/x/{run}/history"))["Events"]
    (started,) = [one["CallbackStartedDetails"] for one in events if "CallbackStartedDetails" in one]
    callback = started["CallbackId"]
    other = await begin(caller, "order-8", f"ask at\n{callback}")  # it was handed on
    refunds.pods.write("pod-a", time.time() - BEGAN, f"asked {callback}", function=REFUNDS)
    answer = f"{AWS}/durable-execution-callbacks/{{}}/succeed".format

    for path in [
        f"{AWS}/durable-executions/x/{run}/history",
        f"{AWS}/durable-executions/x/{other}",
        "/functions/shop/refunds/waiting-runs/questions",
        "/functions/shop/refunds/logs",
        f"/runs/{other}",
        f"/console/runs/{other}",
    ]:
        whole, shown = (await caller.get(path)).text, (await caller.get(path, headers=bearer("reader"))).text
        assert callback in whole, path
        assert callback.rstrip("=") not in shown, path
        assert redact_keys(callback) in shown, path

    refused = await caller.post(answer(redact_keys(callback)), content=b"true", headers=bearer("reader"))
    assert (refused.status_code, refused.json()["message"].split()[0]) == (400, redact_keys(callback))
    assert (await caller.post(answer(callback), content=b"true")).status_code == 200
    assert logged("request completed")[-1]["path"] == answer(redact_keys(callback))
    assert callback.rstrip("=") not in json.dumps(logged())


async def test_functions_learn_of_a_call_nothing_but_its_token(caller, refunds):
    """Their log lines, spans and answers have whatever else they are told."""
    refunds.functions.call = call = Mock(wraps=refunds.functions.call)

    await waiting(caller)

    told = call.call_args.args[1].body
    _, secret, _ = base64.b64decode(json.loads(told)["data"]["CheckpointToken"]).split(b".")
    assert secret not in told


@pytest.mark.parametrize("streams", [True, False], ids=["stream", "wait"])
@cases(
    token_removed=(False, "", 0, True),
    token_of_a_session_removed=(True, "", 0, True),
    right_taken_away=(False, f"{TOKEN} rights=read", 0, True),
    right_of_a_session_taken_away=(True, f"{TOKEN} rights=read", 0, True),
    session_over=(True, f"{TOKEN} rights=deploy", 13, True),
    tokens_have_no_end=(False, f"{TOKEN} rights=deploy", 13, False),
)
async def test_a_long_answer_is_for_who_may_still_read(
    by_session, line, hours, ends, tokens, monkeypatch, streams
):
    monkeypatch.setattr(routing, "RECHECK_AFTER_SECONDS", -1)
    tokens.write_text(f"{TOKEN} rights=deploy ")
    sessions = Sessions(known := Tokens(tokens), clock := Clock())
    name, value = ("cookie", f"{COOKIE}={sessions.create(TOKEN)}") if by_session else bearer(TOKEN).popitem()

    async def pieces():
        yield "before"
        tokens.write_text(line)
        clock.now += hours * 3600
        yield "after"

    async def handle(request):
        return StreamingResponse(pieces()) if streams else Response("".join([one async for one in pieces()]))

    guard = RequestAuthenticator(known, ReadRate(Rate(0, 1), clock), sessions)
    door = RoutePolicy(method="GET", path="/x", wants="deploy", in_browsers=True)
    (route,) = routing.build_routes([door], [routing.Endpoint("GET", "/x", handle)], guard.admit)
    scope = {"type": "http", "method": "GET", "headers": [(name.encode(), value.encode())]}
    got = []

    with pytest.raises(PlatformError) if ends else contextlib.nullcontext():
        response = await route.endpoint(
            Request({**scope, "state": {"context": request_context.create_request_context({})}})
        )
        for _ in range(2 * streams):
            got += [await anext(response.body_iterator)]

    assert got == (["before", "after"][: 2 - ends] if streams else [])
