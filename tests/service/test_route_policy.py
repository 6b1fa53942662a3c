"""Tests every route with every kind of caller on every port."""

import functools
import json
import re
import time
from dataclasses import replace
from itertools import product

import pytest

from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES
from automation.invocations.subscribers import Subscription
from components.naming.event_paths import EVENT_PATHS
from service import route_policy
from service.auth.sessions import COOKIE
from service.routes.routing import Endpoint, MissingRoutePolicy, build_routes
from tests.automation.tables import cases
from tests.docs.generate import routes as route_reference
from tests.service import clients, messages
from tests.service.clients import Client
from tests.service.console_helpers import SAME_ORIGIN, browser_of, sign_in
from tests.service.messages import OLDER, STRUCTURED, TYPE_PREFIX, alone_in_a_batch, binary, sign, structured
from tests.service.rest_harness import TOKEN_LINES, bearer

REQUIRED_PERMISSIONS = {
    "tokens": """
        GET /audit-events
        GET /tokens
        POST /tokens
        DELETE /tokens/{token_id}
    """,
    "nothing": """
        GET /health
        GET /healthz
        GET /ready
        GET /readyz
        GET /metrics
        GET /schemas
        GET /schemas/{event_type}/{version}
        POST /schemas/{event_type}/{version}
        GET /asyncapi.json
        GET /openapi.json
        OPTIONS /
        OPTIONS /events
        OPTIONS /cloud-events
        OPTIONS /cloudevents
        OPTIONS /build
        POST /2025-12-01/durable-executions/{arn:path}/checkpoint
        POST /2025-12-01/durable-executions/{arn:path}/call
        GET /2025-12-01/durable-executions/{arn:path}/state
        POST /2025-12-01/durable-execution-callbacks/{callback:path}/succeed
        POST /2025-12-01/durable-execution-callbacks/{callback:path}/fail
        POST /2025-12-01/durable-execution-callbacks/{callback:path}/heartbeat
        GET /console/static/{name}
        GET /console/{rest:path}
    """,
    "signature": """
        POST /
        POST /events
        POST /cloud-events
        POST /cloudevents
        POST /build
    """,  # a cancellation, which needs `operate`
    "read": """
        POST /functions/{third_party_id}/{parser_id}/waiting-runs/answers
        HEAD /functions/{third_party_id}/{parser_id}/code/{sha256}
        POST /console/changes
        POST /console/token
    """,
    "operate": """
        DELETE /functions/{third_party_id}/{parser_id}/backlog
        DELETE /tenants/{tenant}/outcomes
        PUT /functions/{third_party_id}/{parser_id}/pause
        DELETE /functions/{third_party_id}/{parser_id}/pause
        PUT /tenants/{tenant}
        POST /functions/{third_party_id}/{parser_id}/drift
        POST /functions/{third_party_id}/{parser_id}/restore
        POST /functions/{third_party_id}/{parser_id}/retry
        POST /functions/{third_party_id}/{parser_id}/waiting-runs/check
        POST /functions/{third_party_id}/{parser_id}/waiting-runs/move
        POST /builds/{build_id}/cancel
        POST /builds/{build_id}/retry
        POST /runs/{run_id}/answer
        POST /runs/{run_id}/cancel
        POST /runs/{run_id}/retry
        POST /api/dlq/letters/{letter}/replay
        POST /api/dlq/replay
        POST /api/dlq/purge
        POST /2025-12-01/durable-executions/{arn:path}/stop
        GET /console/dead-letters/purge
        POST /console/dead-letters/purge
        GET /console/dead-letters/replay
        POST /console/dead-letters/replay
        POST /console/functions/{third_party_id}/{parser_id}/drift
        GET /console/functions/{third_party_id}/{parser_id}/retry
        POST /console/functions/{third_party_id}/{parser_id}/retry
        GET /console/functions/{third_party_id}/{parser_id}/move
        POST /console/functions/{third_party_id}/{parser_id}/move
        GET /console/functions/{third_party_id}/{parser_id}/pause
        POST /console/functions/{third_party_id}/{parser_id}/pause
        GET /console/functions/{third_party_id}/{parser_id}/purge
        POST /console/functions/{third_party_id}/{parser_id}/purge
        GET /console/functions/{third_party_id}/{parser_id}/resume
        POST /console/functions/{third_party_id}/{parser_id}/resume
        GET /console/tenants/{tenant}/purge
        POST /console/tenants/{tenant}/purge
        GET /console/tenants/{tenant}/resume
        POST /console/tenants/{tenant}/resume
        GET /console/tenants/{tenant}/suspend
        POST /console/tenants/{tenant}/suspend
        POST /console/runs/{run_id}/answer
        POST /console/runs/{run_id}/cancel
        POST /console/runs/{run_id}/retry
    """,
    "deploy": """
        PUT /functions/{third_party_id}/{parser_id}/code/{sha256}
        POST /2015-03-31/functions/{function:path}/invocations
        POST /functions/{third_party_id}/{parser_id}/secrets
        POST /tenants/{third_party_id}/secrets
        PUT /functions/{third_party_id}/{parser_id}/secrets/{key}
        DELETE /functions/{third_party_id}/{parser_id}/secrets/{key}
        PUT /tenants/{third_party_id}/secrets/{key}
        DELETE /tenants/{third_party_id}/secrets/{key}
        DELETE /stages/{third_party_id}
        DELETE /tenants/{tenant}
        GET /console/call
        POST /console/call
        GET /console/events
        POST /console/events
        POST /console/functions/{third_party_id}/{parser_id}/code
        GET /console/functions/{third_party_id}/{parser_id}/request
        POST /console/functions/{third_party_id}/{parser_id}/request
        POST /console/functions/{third_party_id}/{parser_id}/schedules
        POST /console/functions/{third_party_id}/{parser_id}/secrets
        POST /console/functions/{third_party_id}/{parser_id}/variables
        POST /console/tenants/{third_party_id}/secrets
        GET /console/new
        POST /console/new
    """,
    "approve": """
        POST /plans/{plan_id}/approve
        POST /plans/{plan_id}/reject
        POST /console/plans/{plan_id}/approve
        POST /console/plans/{plan_id}/reject
    """,
}
"""The permission that each route requires, independent of the route table. Other GETs need `read`."""
SIGN_IN_ROUTES = {"GET /", "GET /console/sign-in", "POST /console/sign-in", "POST /console/sign-out"}
"""Public routes that return 401 for a wrong token in their form."""
FUNCTION_ROUTES = {
    "POST /build-results",
    "POST /functions/{third_party_id}/{parser_id}",
    "POST /invocation-records",
    "POST /publish/{third_party_id}/{parser_id}",
    "POST /publish/{third_party_id}/{parser_id}/",
}
"""See test_invocations.py, test_invocation_records.py and test_publishing.py."""
BROKER_ROUTES = {
    "POST /foreign-events",
    "POST /start-events",
    "POST /delivery/{third_party_id}/{parser_id}",
    "GET /delivery/{third_party_id}/{parser_id}",
    "GET /event-data/{key}",
}

TOKENS = {"reader": "read", "operator": "read operate", "deployer": "read operate deploy"}
TOKENS["approver"] = "read approve"
"""The permissions of the tokens in TOKEN_LINES."""
REMOVED = "removed-0123456789 name=gone rights=deploy,approve"
BROWSERS = {
    "ID token of a reader": "read",
    "ID token of the team": "read operate deploy approve",
    "session of a reader": "read",
    "session of an operator": "read operate",
    "session, from another site": "read operate deploy",
}
"""The permissions of browser users, for the console and the build logs that it reads."""
REJECTED_CALLERS = (
    *("no token", "unknown token", "removed token", "ID token that expired", "ID token for another program"),
    *("unsigned ID token", "ID token without rights", "a proxy's header", "session of a removed token"),
    "forged session",
)
PATH_PARAMETERS = {
    "queue": "lambda-acme-hello",
    "tenant": "other",
    "third_party_id": "acme",
    "parser_id": "hello",
    "revision": "1",
    "key": "API_KEY",
    "token_id": "0" * 12,
    "sha256": "0" * 64,
    "letter": "0" * 32,
    "name": "console.css",
    "event_type": "network.notifi.lambda.build.start",
    "version": "v0",
    "rest:path": "nothing",
    "arn:path": "arn/durable-execution/x/abc",
    "callback:path": "abc",
    "function:path": "hello",
    "run_id": "abcdef",
    "plan_id": "plan-" + "0" * 32,
    "build_id": "build-00000000",
}


def required_permissions(served):
    """Return the required permission by route name."""
    listed = {
        line.strip(): permission
        for permission, text in REQUIRED_PERMISSIONS.items()
        for line in text.strip().splitlines()
    }
    reading = {name for name in served - SIGN_IN_ROUTES - BROKER_ROUTES if name.startswith("GET ")}
    return dict.fromkeys(reading, "read") | listed


def names_of(policies):
    return {f"{route.method} {route.path}" for route in policies}


def event(kind, data=None, **more):
    """Return an event with a unique id."""
    defaults = {"id": str(time.time_ns()), "source": "somebody", "subject": "acme/hello"}
    return messages.event(kind, data or {}, **defaults | more)


@functools.cache
def method_and_url(name):
    """Return a route's method and a URL that matches it."""
    return re.sub("{(.+?)}", lambda parameter: PATH_PARAMETERS[parameter[1]], name).split(" ")


async def request_route(world, port, name, headers):
    """Send a request that changes nothing to a route."""
    (method, address), path, body = method_and_url(name), name.partition(" ")[2], b""
    kind = "application/x-www-form-urlencoded" if path.startswith("/console") else "application/json"
    if method == "POST" and (path in EVENT_PATHS or name in BROKER_ROUTES):
        kind, body = STRUCTURED, json.dumps(event(f"{TYPE_PREFIX}command.build.cancel")).encode()
    elif method == "POST" and not path.startswith("/console"):
        body = b"{}"
    return await send(world, port, method, address, {"content-type": kind, **headers}, body)


async def send(world, port, method, address, headers, body):
    """Return a response's status and text. This is faster than a client."""
    fields = [(key.encode(), text.encode()) for key, text in headers.items()]
    status, _, content = await clients.call_asgi(world.app, fields, [body], method, address, port=port)
    return status, content.decode()


@pytest.fixture
def signing(make, signatures):
    """Creates a platform that knows TOKENS and requires signatures on some paths."""

    def signing(paths=EVENT_PATHS[1:], **settings):
        world = make(signatures=replace(signatures, paths=paths), **settings)
        world.tokens.write_text("\n".join(TOKEN_LINES[who] for who in TOKENS))
        return world

    return signing


@pytest.fixture
def world(signing, issuer, nobody):
    """A platform with every option: console, OIDC provider, signature keys and separate ports."""
    ports = {"durable_port": 8081, "broker_port": 8082, "api_port": 8083}
    settings = {"function_url": f"{nobody}/{{name}}"}
    return signing(
        console=True, identity=issuer.settings(), webhook_origins=("*",), settings=settings, **ports
    )


def at(world, port, role=""):
    """Return a client of one port, with the token of somebody."""
    scheme = "https" if port == 8443 else "http"
    return Client(world.app, bearer(role) if role else {}, f"{scheme}://service:{port}")


async def cookie(world, line):
    response = await sign_in(browser_of(world), line.partition(" ")[0])
    return {"cookie": response.headers["set-cookie"].partition(";")[0]}


async def callers(world, issuer, tokens):
    """Return the headers of each caller."""
    known = tokens.read_text()
    tokens.write_text(f"{known}\n{REMOVED}")
    gone = await cookie(world, REMOVED)
    tokens.write_text(known)
    session = {caller: await cookie(world, TOKEN_LINES[caller]) for caller in TOKENS}
    team = ["platform-team"]
    head, claims, _ = issuer.token(groups=team).split(".")
    elsewhere = {"sec-fetch-site": "cross-site", "origin": "https://elsewhere.example"}
    headers = {
        "no token": {},
        "unknown token": bearer("unknown-0123456789"),
        "removed token": bearer(REMOVED),
        "ID token that expired": issuer.bearer(groups=team, exp=1000),
        "ID token for another program": issuer.bearer(groups=team, aud="other"),
        "unsigned ID token": bearer(f"{head}.{claims}."),
        "ID token without rights": issuer.bearer(email=None),
        "a proxy's header": {"x-forwarded-user": "ann@example.com", "x-forwarded-groups": team[0]},
        "session of a removed token": gone,
        "forged session": {"cookie": f"{COOKIE}=9999999999.{'0' * 64}"},
        **{caller: bearer(caller) for caller in TOKENS},
        "ID token of a reader": issuer.bearer(groups=["readers"], email=None),
        "ID token of the team": issuer.bearer(groups=team, email=None),
        "session of a reader": session["reader"],
        "session of an operator": session["operator"],
        "session, from another site": session["deployer"] | elsewhere,
    }
    return {caller: {**SAME_ORIGIN, **caller_headers} for caller, caller_headers in headers.items()}


def is_allowed(caller, name, required):
    """Return whether a caller may use a route."""
    method, path = name.split(" ")
    if required == "nothing":
        return True
    permissions = dict.fromkeys(REJECTED_CALLERS, "") | TOKENS
    if path.startswith("/console") or path == "/builds/{build_id}/logs":
        permissions |= BROWSERS
        if caller == "session, from another site" and method != "GET":
            return False
    return ("operate" if required == "signature" else required) in permissions.get(caller, "").split()


async def test_every_route_enforces_its_permission(world, issuer):
    served = {
        f"{verb} {route.path}" for route in world.app.routes for verb in route.methods - {"HEAD"} or {"HEAD"}
    }
    permissions = required_permissions(served)
    all_callers, wrong = await callers(world, issuer, world.tokens), []
    assert set(all_callers) == {*REJECTED_CALLERS, *TOKENS, *BROWSERS}
    for (name, required), (caller, headers) in product(permissions.items(), all_callers.items()):
        status, text = await request_route(world, 8443, name, headers)
        if (status not in (401, 403)) != is_allowed(caller, name, required) or status == 500:
            wrong.append((name, caller, status, text[:80]))

    assert wrong == []
    assert (
        served
        == names_of(route_policy.CONTROL_PLANE_ROUTES)
        == {*SIGN_IN_ROUTES, *BROKER_ROUTES, *FUNCTION_ROUTES, *permissions}
    )


async def test_each_port_serves_only_its_routes(world):
    names = names_of(route for route in route_policy.CONTROL_PLANE_ROUTES if route.method != "HEAD")
    elsewhere = "on this port|this port serves only requests from functions"
    token = bearer("deployer")
    of_runs = ("/checkpoint", "}/call", "/state", "/succeed", "/fail", "/heartbeat")
    for_users = names - BROKER_ROUTES - FUNCTION_ROUTES | {"POST /functions/{third_party_id}/{parser_id}"}
    for port, wanted in {
        8080: for_users,
        8443: for_users,
        8081: FUNCTION_ROUTES | {name for name in names if name.endswith(of_runs)},
        8082: BROKER_ROUTES,
        8083: for_users - {"GET /metrics"},
    }.items():
        served = [
            name
            for name in names
            if not re.search(elsewhere, (await request_route(world, port, name, token))[1])
        ]
        assert set(served) == wanted, port


@cases(False, True)
async def test_api_port_requires_a_credential_on_every_route(has_keys, make, signatures):
    """Tenants are not isolated here, so the main port accepts anonymous events unless there are keys."""
    world = make(
        console=True,
        webhook_origins=("*",),
        api_port=8083,
        **({"signatures": signatures} if has_keys else {}),
    )
    statuses = {
        name: (await request_route(world, 8083, name, SAME_ORIGIN))[0]
        for policy in route_policy.CONTROL_PLANE_ROUTES
        if policy.requirement != route_policy.RUN_SECRET  # the credential is in the path or the body
        for name in names_of([policy])
    }

    answered = {name for name, status in statuses.items() if status not in (401, 404)}
    assert answered <= {*SIGN_IN_ROUTES, "GET /console/static/{name}"}
    assert {statuses[f"POST {path}"] for path in EVENT_PATHS} == {401}
    assert (await at(world, 8080).post_event(structured(**ORDER), "/")).status_code == 400, "no subscriber"


async def test_api_port_accepts_tokens_and_signatures(world):
    assert (await at(world, 8083, "reader").get("/ready")).json()["version"]
    for path in EVENT_PATHS:
        with_token = await at(world, 8083, "deployer").post_event(structured(**ORDER), path)
        signed = await at(world, 8083).post_event(sign(structured(**ORDER)), path)
        assert all("no function subscribes" in response.text for response in (with_token, signed))


ORDER = {"type": "order.cancelled", "data": None, "source": "shop", "thirdpartyid": "shop"}


@cases(False, True)
async def test_only_broker_may_send_unsigned_custom_events(taken, world):
    if taken:
        world.automation.subscribers.put(
            FunctionId("shop", "refund"), Subscription('[{"type": "order.cancelled"}]')
        )
    for port, address, status in [
        (8082, "/foreign-events", 202),
        (8080, "/foreign-events", 404),  # the Broker retries: earlier versions served it on this port
        (8443, "/foreign-events", 404),
        (8081, "/foreign-events", 403),
        (8080, "/foreign-events%0A", 404),
        (8443, "/", 401),
        (8443, "/events", 401),
        (8080, "/events", 401),
        (8080, "/", 202 if taken else 400),  # the sender waits for a response
    ]:
        for mode in (binary, structured):
            world.starts.sent = []
            response = await at(world, port).post_event(mode(**ORDER, id=str(time.time_ns())), address)
            assert response.status_code == status, (port, address)
            assert bool(world.starts.sent) == (taken and status == 202), (port, address)


async def test_signed_paths_without_broker_port(signing):
    worlds = functools.cache(functools.partial(signing, allows_anonymous_events=True))
    for signed, port, address, status in [
        (EVENT_PATHS, 8080, "/", 401),
        (EVENT_PATHS, 8080, "/foreign-events", 401),  # where `/` is signed, no Broker delivers
        (("/events",), 8080, "/foreign-events", 202),
        (("/events",), 8443, "/foreign-events", 404),
        (("/events",), 8443, "/", 401),
        (("/",), 8443, "/", 401),
        (("/build",), 8443, "/", 400),
        (("/build",), 8443, "/events", 400),
    ]:
        client, message = at(worlds(signed), port), structured(**ORDER)

        assert (await client.post_event(message, address)).status_code == status, (signed, port, address)
        assert (await client.post_event(sign(message), address)).status_code != 401


PLANNED = {
    *(f"{TYPE_PREFIX}command.build.{verb}" for verb in ("cancel", "retry", "start")),
    *(f"{TYPE_PREFIX}command.function.{verb}" for verb in ("deploy", "promote", "rollback")),
    *(f"{TYPE_PREFIX}command.service.{verb}" for verb in ("create", "delete", "update")),
    *(f"{TYPE_PREFIX}lifecycle.build.{end}" for end in ("completed", "failed", "timeout")),
    *(f"{OLDER}{name}" for name in ("build.complete", "build.failed", "build.start", "service.delete")),
}
"""Types whose events have a plan, so that who may approve it may send them with its id."""
OPERATING = {"io.knative.lambda.command.build.cancel", "io.knative.lambda.command.build.retry"}
"""Types whose events need only `operate` if they contain nothing but ids."""

IMAGE = {"repository": "registry.test/knative-lambdas", "tag": "such"}
ANY_DATA = {
    "third_party_id": "none",
    "parser_id": "such",
    "image_uri": "registry.test/knative-lambdas:such",
    "payload": {},
    "spec": {"source": {"type": "image", "image": IMAGE}},
}
"""Data that satisfies every type, so that none is rejected as invalid."""


@cases(structured, binary, alone_in_a_batch)
async def test_events_require_matching_permission(mode, world):
    allowed = {}
    for kind, plan, role in product((*ACCEPTED_TYPES, "order.paid"), (None, "plan-" + "0" * 32), TOKENS):
        data = ANY_DATA | ({"status": "success"} if kind.endswith("build.complete") else {})
        sent = mode(**event(kind, data, subject="none/such", planid=plan))
        headers = sent["headers"] | bearer(role)
        if (await send(world, 8443, "POST", "/events", headers, sent["content"]))[0] not in (401, 403):
            allowed.setdefault((kind, bool(plan)), set()).add(role)

    with_plan = {kind for (kind, planned), role in allowed.items() if planned and "approver" in role}
    assert with_plan == PLANNED
    for (kind, planned), role in allowed.items():
        assert planned or role == ({"operator", "deployer"} if kind in OPERATING else {"deployer"}), kind
    assert len(allowed) == 2 * (len(ACCEPTED_TYPES) + 1), "who may deploy may send all of them"


async def test_unauthorized_event_is_not_dead_lettered(signing, program):
    world, kind = (
        signing(refused_events_url=program.url, broker_port=8082),
        f"{TYPE_PREFIX}command.function.deploy",
    )
    world.automation.subscribers.put(FunctionId("acme", "spy"), Subscription(on=json.dumps([{"type": kind}])))
    spec = {"source": {"type": "inline", "inline": {"code": "x"}}, "runtime": {"language": "python"}}
    for port, address, role, changes, status in [
        (8082, "/foreign-events", "", {"holdsevents": "true"}, 400),
        (8082, "/foreign-events", "", {"hops": "100"}, 400),
        (8080, "/", "approver", {}, 403),
        (8080, "/", "reader", {}, 403),
        (8443, "/", "", {}, 401),
        (8443, "/", "deployer", {"data": {"spec": {}}}, 400),
    ]:
        sent = structured(**event(kind, {"spec": spec}, thirdpartyid="acme") | changes)
        response = await at(world, port, role).post_event(sent, address)
        assert (response.status_code, program.asked) == (status, []), response.text


async def test_dead_letter_service_routes(signing, program):
    signing()
    probes = ("GET /health", "GET /healthz", "GET /ready", "GET /readyz", "GET /metrics")
    wanted = {"POST /": "", **dict.fromkeys(probes, ""), "POST /dlq/process": "operate"}
    wanted |= {"GET /dlq/counts": "read", "GET /queues/{queue}": "read", "POST /queues/purge": "operate"}
    wanted["POST /outcomes/purge"] = "operate"
    wanted |= {
        name: permission
        for name, permission in required_permissions(names_of(route_policy.CONTROL_PLANE_ROUTES)).items()
        if "/dlq" in name
    }
    for name, (role, permissions) in product(wanted, {"": "", **TOKENS}.items()):
        status, _ = await request_route(program, 8080, name, bearer(role) if role else {})
        assert (status not in (401, 403)) == (wanted[name] in permissions), (name, role)

    assert set(wanted) == names_of(route_policy.DEAD_LETTER_ROUTES)


@cases(
    ("/secrets", "is not in the route table; add it to "),
    ("/functions", "requires authorization, but no `admit` function checks it"),
)
def test_unlisted_or_unchecked_route_fails_startup(path, why):
    with pytest.raises(MissingRoutePolicy, match=f"^GET {path} {why}"):
        build_routes(route_policy.CONTROL_PLANE_ROUTES, [Endpoint("GET", path, None)])


def test_route_reference_is_current():
    assert route_reference.PAGE.read_text() == route_reference.render(), "run `make docs`"
