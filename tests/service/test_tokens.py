"""Tests API tokens: the token file, permissions for events and details that require a token."""

import asyncio
import base64
import contextlib
import json
import re
import time
from unittest.mock import Mock

import pytest
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from automation.durable.capability_keys import redact_keys
from automation.errors import DeployFailed, PlatformError
from automation.events.model import Sender
from components.manifests.server_variables import SignatureSettings
from service import VERSION, openapi
from service.auth.sessions import COOKIE, Sessions
from service.auth.tokens import Tokens
from service.http import request_context
from service.http.cloudevents import serialize_message
from service.http.rate_limits import FairRate, Rate
from service.route_policy import RoutePolicy
from service.routes import routing
from service.routes.authorization import RequestAuthenticator
from tests.automation.fakes import START_EPOCH
from tests.automation.tables import cases
from tests.service.clients import Clock, error_text
from tests.service.durable_helpers import REFUNDS, begin, start_waiting_run
from tests.service.messages import PLAN, TYPE_PREFIX, batch, binary, event, structured, with_headers
from tests.service.rest_harness import GATES, OTHER, TOKEN, bearer, client_of

AWS = "/2025-12-01"


@pytest.fixture
def client(serve, tokens, signatures):
    return serve(api_tokens_file=tokens, signatures=signatures)


async def test_no_credential_files_closes_rest_and_events_of_isolated_tenants(serve):
    assert "set API_TOKENS_FILE" in error_text(await serve().get("/whoami", headers=bearer(TOKEN)), 403)
    for is_trusting, status in ((False, 401), (True, 200)):
        client = serve(signatures=SignatureSettings(paths=("/events",)), allows_anonymous_events=is_trusting)
        for headers in ({}, bearer("deployer")):
            assert (await client.post_event(binary(), "/events", **headers)).status_code == status


async def test_rejects_request_without_known_token(client, tokens):
    tokens.write_text(f"{TOKEN}\nshort\n\n")
    for authorization in (None, TOKEN, f"Basic {TOKEN}", f"Bearer {OTHER}", "Bearer ", "Bearer short"):
        response = await client.get(
            "/async-jobs/stats", headers=authorization and {"authorization": authorization}
        )

        assert error_text(response, 401).startswith("unauthorized: ")
        assert response.headers["www-authenticate"] == "Bearer"


async def test_token_has_name_and_permissions(client):
    common_fields = {"environment": "dev", "namespace": "", "version": VERSION}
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
            **common_fields,
        }


async def test_reloads_token_file_in_any_encoding(client, tokens, logged):
    for content, statuses in [
        (f"{TOKEN}\n{OTHER}\n".encode(), [200, 200]),
        (f"{OTHER} \n".encode(), [401, 200]),
        (f"{TOKEN}\r\n{OTHER}\r\n".encode("utf-8-sig"), [200, 200]),
        (f"{TOKEN}\r\n{OTHER}\r\n".encode("utf-16"), [200, 200]),
        (b"\x80\x81" * 20 + f"\n{TOKEN}\n".encode(), [200, 401]),
        (f"# für Ada\n{TOKEN}\n".encode("cp1252"), [200, 401]),
        (None, [403, 403]),
    ]:
        tokens.write_bytes(content) if content else tokens.unlink()
        assert [await client.status("/whoami", **bearer(token)) for token in (TOKEN, OTHER)] == statuses, (
            content
        )

    errors = [line["error"] for line in logged() if "unreadable lines" in line["msg"]]
    assert errors.count(f"{tokens} is not UTF-8 (byte 4); save it as UTF-8") == 1


async def test_logs_invalid_line_number_without_token(client, tokens, logged):
    lines = {
        "short": "the token has 5 characters; expected at least 16",
        "secret-0123456789 rights=reed": "rights: expected one or more of read, operate, deploy, approve",
        "secret-0123456789 role=read": "only name=, rights= and tenant= may follow a token",
        "secret-0123456789 name=a name=b": "each at most once",
        "secret-0123456789 name=Ann Lee": "name: expected",
        "secret-0123456789 rights=approve": "`approve` requires name=",
    }
    tokens.write_text("\n".join(["", TOKEN, *lines]))

    assert await client.status("/whoami", **bearer(TOKEN)) == 200
    assert await client.status("/whoami", **bearer("secret-0123456789")) == 401
    records = logged("ignoring an invalid line in a secrets file")
    for number, (line, reason) in enumerate(zip(records, lines.values(), strict=True), start=3):
        assert (line["line"], line["file"], reason in line["error"]) == (number, str(tokens), True)
        assert "secret" not in line["error"]


async def test_token_requirements_match_openapi_document(client):
    for path, operations in json.loads(openapi.document_json())["paths"].items():
        for method in operations.keys() - {"parameters"}:
            if {} in operations[method].get("security", ()):  # The port decides, as for invocations.
                continue
            response = await client.request(method, re.sub(r"\{\w+\}", "x", path))
            is_rejected = (response.status_code, response.headers.get("www-authenticate")) == (401, "Bearer")
            assert is_rejected == ("security" in operations[method]), (method, path)


async def test_event_with_token_needs_permission_not_signature(client, automation):
    approver = Sender(name="bob@example.com", deploys=False, operates=False, approves=True)
    for who, path, message, sender in [
        ("deployer", "/", binary(), Sender(name="ann")),
        ("deployer", "/events", binary(), Sender(name="ann")),
        ("approver", "/", binary(planid=PLAN), approver),
        ("bare", "/", binary(), None),  # a token that predates permissions identifies no sender
    ]:
        await client.post_event(message, path, **bearer(who))
        meta = automation.events.pop().meta
        assert (meta.sender, meta.source) == (sender, "network.notifi.acme")
        assert not sender or meta.user == sender.name

    for who, path in [("reader", "/"), ("reader", "/events"), ("approver", "/"), ("bare", "/events")]:
        assert "lacks the deploy permission" in error_text(
            await client.post_event(binary(), path, **bearer(who)), 403
        )
    retry_with_other_source = binary(
        f"{TYPE_PREFIX}command.build.retry", {"s3_prefix": "draft/"}, subject="acme/hello"
    )
    assert "lacks the deploy permission" in error_text(
        await client.post_event(retry_with_other_source, "/events", **bearer("named")), 403
    )
    assert "invalid token" in error_text(
        await client.post_event(binary(), **bearer("nobody-0123456789")), 401
    )
    assert automation.events == []


def test_message_stored_for_approval_omits_token():
    assert TOKEN.encode() not in serialize_message(
        with_headers(binary(), **bearer(TOKEN))["headers"].items(), b"{}"
    )


async def test_error_details_require_token(client, automation):
    automation.reply = DeployFailed("no: it has A=1", details=("A=1",), public="no")

    for headers, expected in [({}, "no"), (bearer("deployer"), "no: it has A=1\nA=1")]:
        assert error_text(await client.post_event(binary(), **headers), 500) == f"system_error: {expected}"


async def test_anonymous_senders_see_no_private_data(make):
    value, code, failure = "its-price-list", "its_own_code", "its last words"
    world = make(gates=GATES, holder="name=ann rights=deploy")
    anonymous, deployer = client_of(world, {}), client_of(world)

    def command(name, data, **attributes):
        return event(
            f"{TYPE_PREFIX}command.{name}", data, id=f"{name} {data}", subject="tp1/p1", **attributes
        )

    world.put(f"def handler(event):\n    return '{code}'\n".encode())
    await world.deploy()
    for env in ({"PRICES": value}, {"PRICES": value, "BROKEN": "1"}):
        world.ready()
        await deployer.post_event(structured(**command("service.update", {"spec": {"env": env}})))
    world.fail(failure)
    world.put(b"def handler(event):\n    return 'new'\n")

    for sent, detail in [
        (command("service.update", {"spec": {"env": {"PRICES": "none"}}}, dryrun=True), value),
        (command("build.start", {}, dryrun=True), code),
        (command("function.rollback", {"revision": 1}, dryrun=True), value),
        (command("function.rollback", {"revision": 9}), "allowed: 1"),
        (command("build.retry", {"build_id": "build-0"}), "only the latest build"),
        (command("service.delete", {}), "revision 4"),
    ]:
        anonymous_response, batch_response = (
            await anonymous.post_event(structured(**sent)),
            await anonymous.post_event(batch(sent)),
        )
        deployer_response = await deployer.post_event(structured(**sent))

        assert detail in deployer_response.text
        assert (anonymous_response.status_code, anonymous_response.json().keys()) == (
            deployer_response.status_code,
            deployer_response.json().keys(),
        )
        assert not [
            secret
            for secret in (value, code, failure, detail)
            if secret in anonymous_response.text + batch_response.text
        ]


async def test_callback_ids_are_hidden_from_readers_and_logs(caller, refunds, run, logged):
    events = (await caller.json(f"{AWS}/durable-executions/x/{run}/history"))["Events"]
    (started,) = [
        history_event["CallbackStartedDetails"]
        for history_event in events
        if "CallbackStartedDetails" in history_event
    ]
    callback = started["CallbackId"]
    other = await begin(caller, "order-8", f"ask at\n{callback}")  # the callback ID is passed to another run
    refunds.pods.write("pod-a", time.time() - START_EPOCH, f"asked {callback}", function=REFUNDS)
    callback_path = f"{AWS}/durable-execution-callbacks/{{}}/succeed".format
    refunds.write_tokens("rights=deploy", "analyst-0123456789 rights=data")

    for path in [
        f"{AWS}/durable-executions/x/{run}/history",
        f"{AWS}/durable-executions/x/{other}",
        "/functions/shop/refunds/waiting-runs/questions",
        "/functions/shop/refunds/logs",
        f"/runs/{other}",
        f"/console/runs/{other}",
    ]:
        full_text, reader_text = (
            (await caller.get(path)).text,
            (await caller.get(path, headers=bearer("analyst-0123456789"))).text,
        )
        assert callback in full_text, path
        assert callback.rstrip("=") not in reader_text, path
        assert redact_keys(callback) in reader_text, path

    rejected = await caller.post(
        callback_path(redact_keys(callback)), content=b"true", headers=bearer("analyst-0123456789")
    )
    assert (rejected.status_code, rejected.json()["message"].split()[0]) == (400, redact_keys(callback))
    assert (await caller.post(callback_path(callback), content=b"true")).status_code == 200
    assert logged("request completed")[-1]["path"] == callback_path(redact_keys(callback))
    assert callback.rstrip("=") not in json.dumps(logged())


async def test_function_receives_invocation_secret_only_in_token(caller, refunds):
    """Anything else that a function receives can appear in its logs, spans and responses."""
    refunds.functions.call = call = Mock(wraps=refunds.functions.call)

    await start_waiting_run(caller)

    body = call.call_args.args[1].body
    _, secret, _ = base64.b64decode(json.loads(body)["data"]["CheckpointToken"]).split(b".")
    assert secret not in body


@pytest.mark.virtual_clock
@pytest.mark.parametrize("streams", [True, False], ids=["stream", "wait"])
@cases(
    token_removed=(False, "", 0, True),
    token_of_a_session_removed=(True, "", 0, True),
    right_taken_away=(False, f"{TOKEN} rights=read", 0, True),
    right_of_a_session_taken_away=(True, f"{TOKEN} rights=read", 0, True),
    session_over=(True, f"{TOKEN} rights=deploy", 13, True),
    tokens_have_no_end=(False, f"{TOKEN} rights=deploy", 13, False),
)
async def test_long_response_stops_when_access_is_revoked(by_session, line, hours, ends, tokens, streams):
    tokens.write_text(f"{TOKEN} rights=deploy ")
    sessions = Sessions(token_store := Tokens(tokens), clock := Clock())
    name, value = ("cookie", f"{COOKIE}={sessions.create(TOKEN)}") if by_session else bearer(TOKEN).popitem()

    async def chunks():
        yield "before"
        tokens.write_text(line)
        clock.now += hours * 3600
        await asyncio.sleep(routing.RECHECK_AFTER_SECONDS)
        yield "after"

    async def handle(request):
        return (
            StreamingResponse(chunks()) if streams else Response("".join([chunk async for chunk in chunks()]))
        )

    guard = RequestAuthenticator(token_store, FairRate(Rate(0, 1), clock), sessions)
    policy = RoutePolicy(method="GET", path="/x", requirement="deploy", in_browsers=True)
    (route,) = routing.build_routes([policy], [routing.Endpoint("GET", "/x", handle)], guard.admit)
    scope = {"type": "http", "method": "GET", "headers": [(name.encode(), value.encode())]}
    received = []

    with pytest.raises(PlatformError) if ends else contextlib.nullcontext():
        response = await route.endpoint(
            Request({**scope, "state": {"context": request_context.create_request_context({})}})
        )
        for _ in range(2 * streams):
            received += [await anext(response.body_iterator)]

    assert received == (["before", "after"][: 2 - ends] if streams else [])
