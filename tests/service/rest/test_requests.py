"""Tests what all REST routes share, such as rate limits and query validation."""

import datetime
import re
from itertools import product

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.outbox.sinks import EventRejected
from service.http.rate_limits import Rate
from tests.automation.conftest import DIGEST
from tests.automation.invocations.terminated_pods import terminated_pod
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.console_helpers import assert_shows, browser_of, sign_in
from tests.service.messages import DATA
from tests.service.rest_harness import BEARER, OTHER, TOKEN, bearer
from tests.support.tinyserver import Response


async def test_bad_credentials_do_not_use_read_quota(make):
    browser = browser_of(make(read_rate=Rate(0.001, 3), console=True))
    wrong = [("GET", "/functions"), ("GET", "/console"), ("POST", "/2015-03-31/functions/f/invocations")]
    for method, path in [*wrong, ("POST", "/events")] * 4:
        assert (await browser.request(method, path, headers=bearer(OTHER))).status_code == 401
        assert (await sign_in(browser, OTHER)).status_code == 401

    assert (await sign_in(browser)).status_code == 303
    assert [await browser.status(path, **BEARER) for path in ("/builds", "/console")] == [200, 200]
    assert error_text(await browser.get("/builds", headers=BEARER), 429)
    page = await browser.get("/console")
    assert_shows(page, "Too many requests", status=429)
    assert "retry-after" in page.headers
    assert await browser.status("/ready") == 200


LOGS = "/functions/tp1/p1/logs"
INVALID_QUERIES = {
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
    "/logs?correlation_id=a&x=1": 'unknown parameter "x"',
    **{f"/provenance?{query}": "digest" for query in ("", "digest=abc", "digest=")},
    f"/provenance?digest={DIGEST}&event=e": "digest",
    "/provenance?event=": "event",
    "/provenance?other=1": 'unknown parameter "other"; allowed: digest, event',
    f"/provenance?digest={DIGEST}&digest={DIGEST}": "specify exactly one of digest and event",
}


async def test_invalid_query_lists_all_problems(client, world):
    await world.send(world.build_start())
    for path, problem in INVALID_QUERIES.items():
        response = await client.get(path)
        assert problem in error_text(response, 400), path
        assert response.json()["error_type"] == "validation_error"

    details = (await client.json("/builds?limit=0&status=failed&status=failed&colour=red"))["details"]
    assert [re.split("[:;]", detail)[0] for detail in details] == [
        "limit",
        'unknown parameter "colour"',
        "status",
    ]


async def test_missing_resources_return_404(client):
    builds, runs = ("build-00000000", "a..b", "%2e%2e"), ("0" * 16, "x", "0" * 17)
    for method, path in [
        *product(["GET"], ("/functions/acme/nobody", "/functions/acme/%2E%2E", "/functions/a b/c")),
        *product(["GET"], ("/functions/a/b/logs", "/functions/a/b/restore")),
        ("POST", "/functions/a/b/drift"),
        *(("GET", f"/builds/{resource_id}{part}") for resource_id in builds for part in ("", "/logs")),
        *(
            ("POST", f"/builds/{resource_id}/{action}")
            for resource_id in builds
            for action in ("cancel", "retry")
        ),
        *(("GET", f"/runs/{resource_id}") for resource_id in runs),
        *(("POST", f"/runs/{resource_id}/retry") for resource_id in runs),
    ]:
        assert error_text(await client.request(method, path), 404).startswith("not_found: ")
    for path in ("/functions/acme/nobody", "/functions/acme/nobody/restore"):
        assert (await client.get(path)).json()["function"] == "acme/nobody"
    assert "set DEAD_LETTERS_URL" in error_text(await client.get("/api/dlq"), 404)


async def test_broker_check_sends_event(world, client):
    for world.starts.error in (None, DependencyUnavailable("500 no exchange"), EventRejected("400")):
        reason = world.starts.error and str(world.starts.error)
        result = await client.json("/broker")
        assert result == {"takes_events": reason is None, "why": reason, "unready_triggers": []}

    assert [sent["type"] for sent in world.starts.sent] == ["io.knative.lambda.trial"]


async def test_lists_functions_missing_from_state(world, client):
    world.automation.health_monitor.unknown = frozenset({FunctionId("acme", "greeter")})

    assert await client.json("/unknown-functions") == {"functions": [DATA]}


async def test_reports_queue_size_and_workers(serve, tokens):
    body = (await serve(api_tokens_file=tokens).get("/async-jobs/stats", headers=BEARER)).json()

    assert (bool(body.pop("timestamp")), body.pop("is_shutdown")) == (True, False)
    assert body == {"worker_count": 8, "queue_size": 3, "max_queue_size": 100, "results_count": 2}


@pytest.fixture
async def forwarding(serve, tokens, other_program):
    """A client of a control plane that forwards dead-letter requests to the scripted server."""
    client = serve(api_tokens_file=tokens, dead_letters_url=other_program.url)
    client.headers.update({**BEARER, "x-correlation-id": "c-1", "cookie": "session=1"})
    async with client.lifespan():
        yield client


async def test_forwards_dlq_requests_with_token(forwarding, other_program):
    for method, path, query, body, status in [
        ("GET", "/api/dlq", {}, None, 200),
        ("GET", "/api/dlq/letters", {"filter": "category=permanent", "maxAge": "24h"}, None, 200),
        ("GET", "/api/dlq/letters/a%20b", {}, None, 404),
        ("POST", "/api/dlq/replay", {}, {"count": 10}, 200),
        ("POST", "/api/dlq/letters/x/replay", {}, None, 200),
        ("POST", "/api/dlq/purge", {}, {"confirm": True}, 200),
    ]:
        other_program.answers.append(Response(status, {"said": 1}, {"set-cookie": "a=b"}))

        response = await forwarding.request(method, path, params=query, json=body)

        forwarded = other_program.requests.pop()
        headers = [forwarded.headers.get(name) for name in ("authorization", "x-correlation-id", "cookie")]
        assert (forwarded.method, forwarded.path, forwarded.query, forwarded.body) == (
            method,
            path,
            query,
            body,
        )
        assert headers == [f"Bearer {TOKEN}", "c-1", None]
        assert (response.status_code, response.json(), dict(response.cookies)) == (status, {"said": 1}, {})


@cases(
    ("12:00:09", "the function exited during this invocation: exit code 3"),
    ("12:00:10", "EOF"),
    ("11:59:00", "EOF"),
)
async def test_dead_letter_explains_process_exit(at, told, forwarding, other_program, automation):
    dead_letter = {"cause": "subscriber_down", "error_data": "EOF", "kept_at": "2026-01-31T12:00:09.5+00:00"}
    dead_letter["error_destination"] = "http://lambda-acme-greeter.ns.svc.cluster.local/"
    other_program.answers.append(Response(200, dead_letter, {"content-type": "application/json"}))
    pod = terminated_pod(
        3, at=f"2026-01-31T{at}Z", labels={"serving.knative.dev/service": "lambda-acme-greeter"}
    )
    automation.process_exits._pods = lambda function: [pod]
    automation.process_exits.wait(
        FunctionId("acme", "greeter"), datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
    )

    assert (await forwarding.json("/api/dlq/letters/x"))["error_data"] == told
