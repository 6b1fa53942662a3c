"""What all of the REST API has in common: who may ask and how often, wrong queries, and small answers."""

import contextlib
import datetime

import pytest
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from automation.calls.calls import ProcessEnds
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId
from automation.outbox.outbox import EventRefused
from service import VERSION, routing
from service.doors import Door
from service.rate_limits import Rate, ReadRate
from service.request_context import begin
from service.rest.authorization import Guard
from service.sessions import COOKIE, Sessions
from service.tokens import Tokens
from tests.automation.calls.ended_pods import a_pod
from tests.automation.conftest import DIGEST
from tests.service.clients import DATA, Clock, refusal
from tests.service.console_world import browser_of, sign_in
from tests.service.rest_world import BEARER, OTHER, TOKEN, bearer, client_of
from tests.tinyserver import Answer


async def test_a_request_without_a_known_token_is_refused(world, tmp_path):
    (tmp_path / "tokens").write_text(f"{TOKEN}\nshort\n\n")
    for said in (None, TOKEN, f"Basic {TOKEN}", f"Bearer {OTHER}", "Bearer ", "Bearer short"):
        response = await client_of(world, said and {"authorization": said}).get("/async-jobs/stats")

        assert refusal(response, 401).startswith("unauthorized: ")
        assert response.headers["www-authenticate"] == "Bearer"


async def test_readers_have_a_rate_that_wrong_credentials_do_not_use_up(make):
    browser = browser_of(make(read_rate=Rate(0.001, 3), console=True))
    wrong = [("GET", "/functions"), ("GET", "/console"), ("POST", "/2015-03-31/functions/f/invocations")]
    for method, path in [*wrong, ("POST", "/events")] * 4:
        assert (await browser.request(method, path, headers=bearer(OTHER))).status_code == 401
        assert (await sign_in(browser, OTHER)).status_code == 401

    assert (await sign_in(browser)).status_code == 303
    assert [await browser.status(path, **BEARER) for path in ("/builds", "/console")] == [200, 200]
    assert refusal(await browser.get("/builds", headers=BEARER), 429)
    page = await browser.get("/console")
    assert (page.status_code, "Too many requests" in page.text, "retry-after" in page.headers) == (
        429,
        True,
        True,
    )
    assert await browser.status("/ready") == 200


async def test_whoami_has_name_and_rights_of_the_token(client, tmp_path):
    for line, name, rights in [
        ("", None, ["read", "operate"]),
        ("name=nan", "nan", ["read", "operate"]),
        ("name=rea rights=read", "rea", ["read"]),
        ("name=ann rights=deploy", "ann", ["read", "operate", "deploy"]),
        ("rights=read, approve name=bob@example.com", "bob@example.com", ["read", "approve"]),
    ]:
        (tmp_path / "tokens").write_text(f"{TOKEN} {line}\n")
        place = {"environment": "dev", "namespace": "", "version": VERSION}
        assert await client.json("/whoami") == {"name": name, "rights": rights, **place}


@pytest.mark.parametrize("streams", [True, False], ids=["stream", "wait"])
@pytest.mark.parametrize(
    ("by_session", "line", "hours", "ends"),
    [
        pytest.param(False, "", 0, True, id="token removed"),
        pytest.param(True, "", 0, True, id="token of a session removed"),
        pytest.param(False, f"{TOKEN} rights=read", 0, True, id="right taken away"),
        pytest.param(True, f"{TOKEN} rights=read", 0, True, id="right of a session taken away"),
        pytest.param(True, f"{TOKEN} rights=deploy", 13, True, id="session over"),
        pytest.param(False, f"{TOKEN} rights=deploy", 13, False, id="tokens have no end"),
    ],
)
async def test_a_long_answer_is_for_who_may_still_read(
    tokens, monkeypatch, streams, by_session, line, hours, ends
):
    monkeypatch.setattr(routing, "LONG_SECONDS", -1)
    tokens.write_text(f"{TOKEN} rights=deploy ")
    sessions = Sessions(known := Tokens(tokens), clock := Clock())
    name, value = ("cookie", f"{COOKIE}={sessions.begin(TOKEN)}") if by_session else bearer(TOKEN).popitem()

    async def pieces():
        yield "before"
        tokens.write_text(line)
        clock.now += hours * 3600
        yield "after"

    async def handle(request):
        return StreamingResponse(pieces()) if streams else Response("".join([one async for one in pieces()]))

    guard = Guard(known, ReadRate(Rate(0, 1), clock), sessions)
    door = Door(method="GET", path="/x", wants="deploy", in_browsers=True)
    (route,) = routing.routes([door], [routing.Endpoint("GET", "/x", handle)], guard.admit)
    scope = {"type": "http", "method": "GET", "headers": [(name.encode(), value.encode())]}
    got = []

    with pytest.raises(PlatformError) if ends else contextlib.nullcontext():
        response = await route.endpoint(Request({**scope, "state": {"context": begin({})}}))
        for _ in range(2 * streams):
            got += [await anext(response.body_iterator)]

    assert got == (["before", "after"][: 2 - ends] if streams else [])


LOGS = "/functions/tp1/p1/logs"
WRONG = {
    "/builds?status=done": 'status: "done" is not allowed',
    "/builds?parser_id=a/b": "parser_id",
    "/builds?correlation_id=a%20b": "correlation_id",
    "/builds?limit=101": "an integer from 1 to 100",
    "/builds?limit=ten": "limit",
    "/builds?limit=\u0661": "limit",
    "/functions?phase=gone": 'phase: "gone" is not allowed',
    "/functions?limit=101": "an integer from 1 to 100",
    "/functions?continue=../x": 'continue: "../x" is not allowed',
    "/functions?third_party_id=a%2Fb": 'third_party_id: "a/b" is not allowed',
    **{f"/functions/tp1/p1?wait={wait}": "from 0 to 30" for wait in ("31", "-1", "soon")},
    f"{LOGS}?tail=0": "tail",
    f"{LOGS}?follow=yes": "follow",
    "/plans?limit=0": 'limit: "0" is not allowed; allowed: an integer from 1 to 100',
    "/plans?continue=../x": 'continue: "../x" is not allowed',
    "/logs": "correlation_id: missing",
    "/logs?correlation_id=a%20b": "without spaces",
    "/logs?correlation_id=a&x=1": '"x" is no parameter',
    **{
        f"/provenance?{query}": "digest"
        for query in ("", "digest=abc", "digest=", f"digest={DIGEST}&event=e")
    },
    "/provenance?event=": "event",
    "/provenance?other=1": '"other" is no parameter; allowed: digest, event',
    f"/provenance?digest={DIGEST}&digest={DIGEST}": "give exactly one of digest and event",
}


async def test_a_wrong_query_is_refused_with_all_its_problems(client, world):
    await world.send(world.build_start())
    for path, problem in WRONG.items():
        response = await client.get(path)
        assert problem in refusal(response, 400), path
        assert response.json()["error_type"] == "validation_error"

    details = (await client.json("/builds?limit=0&status=failed&status=failed&colour=red"))["details"]
    assert [detail.split()[0] for detail in details] == ["limit:", '"colour"', "status:"]


async def test_what_is_not_there_is_not_found(client):
    asked = [
        ("GET", "/functions/acme/nobody"),
        ("GET", "/functions/acme/%2E%2E"),
        ("GET", "/functions/a b/c"),
    ]
    asked += [
        ("POST", "/functions/a/b/drift"),
        ("GET", "/functions/a/b/logs"),
        ("GET", "/functions/a/b/restore"),
    ]
    for build in ("/builds/build-00000000", "/builds/a..b", "/builds/%2e%2e"):
        asked += [
            ("GET", build),
            ("GET", f"{build}/logs"),
            ("POST", f"{build}/cancel"),
            ("POST", f"{build}/retry"),
        ]

    for method, path in asked:
        assert refusal(await client.request(method, path), 404).startswith("not_found: ")
    assert "set DEAD_LETTERS_URL" in refusal(await client.get("/api/dlq"), 404)


async def test_the_broker_is_tried_with_an_event(world, client):
    for world.broker.error in (None, DependencyUnavailable("500 no exchange"), EventRefused("400")):
        why = world.broker.error and str(world.broker.error)
        assert await client.json("/broker") == {"takes_events": why is None, "why": why}

    assert [one["type"] for one in world.broker.sent] == ["io.knative.lambda.trial"]


async def test_functions_that_the_state_does_not_know_are_named(world, client):
    world.automation.troubles.unknown = frozenset({FunctionId("acme", "greeter")})

    assert await client.json("/unknown-functions") == {"functions": [DATA]}


async def test_the_queue_has_its_size_and_workers(serve, tokens):
    body = (await serve(api_tokens_file=tokens).get("/async-jobs/stats", headers=BEARER)).json()

    assert (bool(body.pop("timestamp")), body.pop("is_shutdown")) == (True, False)
    assert body == {"worker_count": 8, "queue_size": 3, "max_queue_size": 100, "results_count": 2}


@pytest.fixture
async def forwarding(serve, tokens, other_program):
    """A client of a service whose dead letters the other program has."""
    client = serve(api_tokens_file=tokens, dead_letters_url=other_program.url)
    client.headers.update({**BEARER, "x-correlation-id": "c-1", "cookie": "session=1"})
    async with client.lifespan():
        yield client


async def test_requests_for_dead_letters_are_passed_on_with_token_and_correlation_id(
    forwarding, other_program
):
    for method, path, query, body, status in [
        ("GET", "/api/dlq", {}, None, 200),
        ("GET", "/api/dlq/letters", {"filter": "category=permanent", "maxAge": "24h"}, None, 200),
        ("GET", "/api/dlq/letters/a%20b", {}, None, 404),
        ("POST", "/api/dlq/replay", {}, {"count": 10}, 200),
        ("POST", "/api/dlq/letters/x/replay", {}, None, 200),
        ("POST", "/api/dlq/purge", {}, {"confirm": True}, 200),
    ]:
        other_program.answers.append(Answer(status, {"said": 1}, {"set-cookie": "a=b"}))

        response = await forwarding.request(method, path, params=query, json=body)

        asked = other_program.requests.pop()
        headers = [asked.headers.get(name) for name in ("authorization", "x-correlation-id", "cookie")]
        assert (asked.method, asked.path, asked.query, asked.body) == (method, path, query, body)
        assert headers == [f"Bearer {TOKEN}", "c-1", None]
        assert (response.status_code, response.json(), dict(response.cookies)) == (status, {"said": 1}, {})


async def test_a_letter_has_the_reason_why_its_functions_process_ended(
    serve, tokens, other_program, automation
):
    letter = {"cause": "subscriber_down", "error_data": "EOF", "kept_at": "2026-01-31T12:00:09.5+00:00"}
    letter["error_destination"] = "http://lambda-acme-greeter.ns.svc.cluster.local/"
    other_program.handler = lambda request: Answer(200, letter, {"content-type": "application/json"})
    for ended_at, told in [
        ("2026-01-31T12:00:09Z", "the function ended during this call: exit code 3"),
        ("2026-01-31T12:00:10Z", "EOF"),
        ("2026-01-31T11:59:00Z", "EOF"),
    ]:
        pod = a_pod(3, at=ended_at, labels={"serving.knative.dev/service": "lambda-acme-greeter"})
        automation.ends = ProcessEnds(lambda _, pod=pod: [pod])
        automation.ends.wait(
            FunctionId("acme", "greeter"), datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
        )
        client = serve(api_tokens_file=tokens, dead_letters_url=other_program.url)
        async with client.lifespan():
            assert (await client.get("/api/dlq/letters/x", headers=BEARER)).json()["error_data"] == told


async def test_a_dead_letter_service_that_is_away_is_a_503(make, unused_tcp_port):
    client = client_of(make(dead_letters_url=f"http://127.0.0.1:{unused_tcp_port}"))

    assert "did not answer" in refusal(await client.get("/api/dlq"), 503)
