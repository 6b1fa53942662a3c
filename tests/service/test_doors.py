"""Every door of the platform's programs, asked by every kind of caller on every port."""

import json
import socket
import ssl
import time
from pathlib import Path

import httpx
import pytest
from starlette.responses import Response

from automation.calls.subscribers import Said
from automation.events.model import FunctionId
from automation.events.parser import SERVED
from components.event_paths import EVENT_PATHS
from service import doors
from service.app import create_app
from service.event_signatures import SignatureSettings
from service.routing import Endpoint, UnlistedDoor, routes
from service.sessions import COOKIE
from tests.authority import issue
from tests.service.letters_world import keeping
from tests.service.rest_world import RestWorld
from tests.service.test_event_signatures import KEY, sign
from tests.service.test_tls import serving

SECURITY = Path(__file__).parents[2] / "docs" / "security.md"

WANTED = {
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
        GET /whoami
        GET /functions
        GET /functions/{third_party_id}/{parser_id}
        HEAD /functions/{third_party_id}/{parser_id}/code/{sha256}
        GET /functions/{third_party_id}/{parser_id}/logs
        GET /functions/{third_party_id}/{parser_id}/restore
        GET /functions/{third_party_id}/{parser_id}/revisions/{revision}/code
        GET /functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance
        GET /functions/{third_party_id}/{parser_id}/trial
        GET /functions/{third_party_id}/{parser_id}/waiting-runs
        GET /functions/{third_party_id}/{parser_id}/waiting-runs/questions
        POST /functions/{third_party_id}/{parser_id}/waiting-runs/answers
        GET /builds
        GET /builds/{build_id}
        GET /builds/{build_id}/attestation
        GET /builds/{build_id}/sbom
        GET /builds/{build_id}/logs
        GET /provenance
        GET /plans
        GET /runs
        GET /runs/{run_id}
        GET /runs/{run_id}/logs
        GET /logs
        GET /unknown-functions
        GET /async-jobs/stats
        GET /broker
        GET /status
        GET /api/dlq
        GET /api/dlq/letters
        GET /api/dlq/letters/{letter}
        GET /2025-12-01/durable-executions/{arn:path}
        GET /2025-12-01/durable-executions/{arn:path}/history
        GET /console
        GET /console/builds/{build_id}
        POST /console/changes
        GET /console/dead-letters
        GET /console/dead-letters/{letter}
        GET /console/functions/{third_party_id}/{parser_id}
        GET /console/functions/{third_party_id}/{parser_id}/code
        GET /console/functions/{third_party_id}/{parser_id}/runs
        GET /console/functions/{third_party_id}/{parser_id}/trial
        GET /console/plans
        GET /console/plans/{plan_id}
        GET /console/platform
        GET /console/runs/{run_id}
        GET /console/runs/{run_id}/way
    """,
    "operate": """
        POST /functions/{third_party_id}/{parser_id}/drift
        POST /functions/{third_party_id}/{parser_id}/restore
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
        POST /console/runs/{run_id}/answer
        POST /console/runs/{run_id}/cancel
        POST /console/runs/{run_id}/retry
    """,
    "deploy": """
        PUT /functions/{third_party_id}/{parser_id}/code/{sha256}
        POST /2015-03-31/functions/{function:path}/invocations
        GET /console/call
        POST /console/call
        GET /console/events
        POST /console/events
        POST /console/functions/{third_party_id}/{parser_id}/code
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
"""What a gateway's clients need at each door, whatever the list of doors says."""
SIGNING_IN = {"GET /", "GET /console/sign-in", "POST /console/sign-in", "POST /console/sign-out"}
"""Doors that anybody may ask, and that answer 401 to a wrong token in their form."""
OF_FUNCTIONS = {"POST /functions/{third_party_id}/{parser_id}"}
"""See test_function_calls.py."""
OF_THE_BROKER = {"POST /foreign-events", "POST /start-events"}

TOKENS = {
    "reader": ("reader-0123456789 name=rea rights=read", "read"),
    "operator": ("operator-0123456789 name=oli rights=operate", "read operate"),
    "deployer": ("deployer-0123456789 name=dan rights=deploy", "read operate deploy"),
    "approver": ("approver-0123456789 name=bob rights=approve", "read approve"),
}
REMOVED = "removed-0123456789 name=gone rights=deploy,approve"
BROWSERS = {
    "ID token of a reader": "read",
    "ID token of the team": "read operate deploy approve",
    "session of a reader": "read",
    "session of an operator": "read operate",
    "session, from another site": "read operate deploy",
}
"""What people in browsers may do, in the console and where it reads logs of builds."""
REFUSED = (
    *("no token", "unknown token", "removed token", "ID token that expired", "ID token for another program"),
    *("unsigned ID token", "ID token without rights", "a proxy's header", "session of a removed token"),
    "forged session",
)
STRUCTURED = {"content-type": "application/cloudevents+json"}
OWN_PAGE = {"sec-fetch-site": "same-origin"}
FILLED = {
    "third_party_id": "acme",
    "parser_id": "hello",
    "revision": "1",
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


def listed(text):
    return [line.strip() for line in text.strip().splitlines()]


def event(kind, **more):
    given = {"specversion": "1.0", "id": f"{time.time_ns()}", "source": "somebody", "subject": "acme/hello"}
    return {**given, "type": kind, "data": {}, **more}


def bearer(line):
    return {"authorization": f"Bearer {line.partition(' ')[0]}"}


def asked(name):
    """Return method and address of a door."""
    method, address = name.split(" ")
    for parameter, value in FILLED.items():
        address = address.replace(f"{{{parameter}}}", value)
    return method, address


async def ask(client, name, headers=None):
    """Ask a door for something that changes nothing."""
    method, address = asked(name)
    path, headers = name.partition(" ")[2], headers or {}
    if method == "POST" and (path in EVENT_PATHS or name in OF_THE_BROKER):
        body = json.dumps(event("io.knative.lambda.command.build.cancel"))
        return await client.request(method, address, content=body, headers=headers | STRUCTURED)
    kind = "x-www-form-urlencoded" if path.startswith("/console") else "json"
    body = b"" if method != "POST" or path.startswith("/console") else b"{}"
    return await client.request(
        method, address, content=body, headers={"content-type": f"application/{kind}", **headers}
    )


@pytest.fixture
async def world(tmp_path, issuer):
    """All that the service can have: console, identity provider, keys of signatures, ports of their own."""
    (tmp_path / "keys").write_text(KEY)
    rights = {"team": frozenset({"deploy", "approve"}), "readers": frozenset({"read"})}
    world = RestWorld(
        tmp_path,
        console=True,
        identity=issuer.settings(rights=rights),
        signatures=SignatureSettings(keys_file=tmp_path / "keys", paths=EVENT_PATHS[1:]),
        webhook_origins=("*",),
        durable_port=8081,
        broker_port=8082,
    )
    (tmp_path / "tokens").write_text("\n".join(line for line, _ in TOKENS.values()))
    yield world
    await world.close()


def at(world, port, **more):
    """Return a client of one port."""
    scheme = "https" if port == 8443 else "http"
    transport = httpx.ASGITransport(world.app)
    return httpx.AsyncClient(transport=transport, base_url=f"{scheme}://service:{port}", **more)


async def cookie(world, line):
    async with at(world, 8443, headers=OWN_PAGE) as client:
        answer = await client.post("/console/sign-in", data={"token": line.partition(" ")[0]})
    return {"cookie": answer.headers["set-cookie"].partition(";")[0]}


async def callers(world, issuer, tokens):
    """Return the headers of each caller."""
    known = tokens.read_text()
    tokens.write_text(f"{known}\n{REMOVED}")
    gone = await cookie(world, REMOVED)
    tokens.write_text(known)
    session = {who: await cookie(world, line) for who, (line, _) in TOKENS.items()}
    head, claims, _ = issuer.token(groups=["team"]).split(".")
    elsewhere = {"sec-fetch-site": "cross-site", "origin": "https://elsewhere.example"}
    headers = {
        "no token": {},
        "unknown token": bearer("unknown-0123456789"),
        "removed token": bearer(REMOVED),
        "ID token that expired": issuer.bearer(groups=["team"], exp=1000),
        "ID token for another program": issuer.bearer(groups=["team"], aud="other"),
        "unsigned ID token": bearer(f"{head}.{claims}."),
        "ID token without rights": issuer.bearer(email=None),
        "a proxy's header": {"x-forwarded-user": "ann@example.com", "x-forwarded-groups": "team"},
        "session of a removed token": gone,
        "forged session": {"cookie": f"{COOKIE}=9999999999.{'0' * 64}"},
        **{who: bearer(line) for who, (line, _) in TOKENS.items()},
        "ID token of a reader": issuer.bearer(groups=["readers"]),
        "ID token of the team": issuer.bearer(groups=["team"]),
        "session of a reader": session["reader"],
        "session of an operator": session["operator"],
        "session, from another site": session["deployer"] | elsewhere,
    }
    return {who: {**OWN_PAGE, **each} for who, each in headers.items()}


def may(who, name, wanted):
    """Return whether a caller is let in."""
    method, path = name.split(" ")
    if wanted == "nothing":
        return True
    held = dict.fromkeys(REFUSED, "") | {each: rights for each, (_, rights) in TOKENS.items()}
    if path.startswith("/console") or path == "/builds/{build_id}/logs":
        held |= BROWSERS
        if who == "session, from another site" and method != "GET":
            return False
    return ("operate" if wanted == "signature" else wanted) in held.get(who, "").split()


async def test_every_door_lets_in_who_has_the_right_and_nobody_else(world, issuer, tmp_path):
    everybody = await callers(world, issuer, tmp_path / "tokens")
    assert set(everybody) == {*REFUSED, *TOKENS, *BROWSERS}
    wrong = []
    async with at(world, 8443) as client:
        for wanted, names in WANTED.items():
            for name in listed(names):
                for who, headers in everybody.items():
                    answer = await ask(client, name, headers)
                    client.cookies.clear()
                    if (answer.status_code not in (401, 403)) != may(who, name, wanted):
                        wrong.append((name, who, answer.status_code, answer.text[:80]))

    assert wrong == []


def test_no_door_is_missing_in_these_tests(world):
    served = {
        f"{method} {route.path}"
        for route in world.app.routes
        for method in route.methods
        if method != "HEAD" or route.methods == {"HEAD"}
    }

    known = {name for names in WANTED.values() for name in listed(names)}
    assert served == {*SIGNING_IN, *OF_THE_BROKER, *OF_FUNCTIONS, *known}
    assert served == {f"{door.method} {door.path}" for door in doors.SERVICE}


@pytest.mark.parametrize(
    ("port", "wanted"),
    [
        (8080, lambda name: name not in OF_THE_BROKER | OF_FUNCTIONS),
        (8443, lambda name: name not in OF_THE_BROKER | OF_FUNCTIONS),
        (
            8081,
            lambda name: (
                name in OF_FUNCTIONS
                or name.endswith(("/checkpoint", "}/call", "/state", "/succeed", "/fail", "/heartbeat"))
            ),
        ),
        (8082, lambda name: name in OF_THE_BROKER),
    ],
)
async def test_each_port_has_its_own_doors(world, port, wanted):
    names = {f"{door.method} {door.path}" for door in doors.SERVICE}
    async with at(world, port, headers=bearer(TOKENS["deployer"][0])) as client:
        answers = {name: await ask(client, name) for name in names if not name.startswith("HEAD")}

    elsewhere = ("on this port", "functions call others here, and nothing else")
    found = {name for name, answer in answers.items() if not any(text in answer.text for text in elsewhere)}
    assert found == {name for name in answers if wanted(name)}


ORDER = {"specversion": "1.0", "id": "1", "source": "shop", "type": "order.cancelled", "thirdpartyid": "shop"}


@pytest.mark.parametrize(
    ("port", "address", "status"),
    [
        (8082, "/foreign-events", 202),
        (8080, "/foreign-events", 404),  # the Broker delivers again: pods of an earlier version had it here
        (8443, "/foreign-events", 404),
        (8081, "/foreign-events", 403),
        (8080, "/foreign-events%0A", 404),
        (8443, "/", 401),
        (8443, "/events", 401),
        (8080, "/events", 401),
        (8080, "/", 202),
    ],
)
@pytest.mark.parametrize("binary", [False, True])
@pytest.mark.parametrize("taken", [False, True])
async def test_only_the_broker_starts_functions_unsigned(world, port, address, status, binary, taken):
    if taken:
        world.subscribers.put(FunctionId("shop", "refund"), Said(on='[{"type": "order.cancelled"}]'))
    elif (port, address) == (8080, "/"):
        status = 400  # nobody takes it, and the sender waits for an answer
    headers = {f"ce-{name}": text for name, text in ORDER.items()} if binary else STRUCTURED
    async with at(world, port) as client:
        answer = await client.post(address, headers=headers, content=b"" if binary else json.dumps(ORDER))

    assert answer.status_code == status, answer.text
    assert bool(world.broker.sent) == (taken and status == 202)


async def test_the_servers_ports_are_told_apart(automation, app_settings, tmp_path):
    issue(tmp_path)
    trust = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        functions, broker = one.getsockname()[1], other.getsockname()[1]
    automation.foreign_events = None
    app = create_app(automation, app_settings(durable_port=functions, broker_port=broker))
    async with (
        serving(app, tmp_path, DURABLE_PORT=str(functions), BROKER_PORT=str(broker)) as server,
        httpx.AsyncClient(verify=trust, trust_env=False) as client,
    ):
        addresses = [*server.addresses, *(f"http://127.0.0.1:{port}" for port in (functions, broker))]
        found = [
            [(await client.post(f"{address}/{path}", content=b"")).status_code for address in addresses]
            for path in ("foreign-events", "events")
        ]

    assert found == [[404, 404, 403, 400], [400, 400, 403, 404]], "400 is said of an empty event"


@pytest.mark.parametrize(
    ("signed", "port", "address", "status"),
    [
        (EVENT_PATHS, 8080, "/", 401),
        (EVENT_PATHS, 8080, "/foreign-events", 401),  # where `/` is signed, no Broker delivers
        (("/events",), 8080, "/foreign-events", 202),
        (("/events",), 8443, "/foreign-events", 404),
        (("/events",), 8443, "/", 401),
        (("/",), 8443, "/", 401),
        (("/build",), 8443, "/", 400),
        (("/build",), 8443, "/events", 400),
    ],
)
async def test_paths_that_are_signed_where_the_broker_has_no_port_of_its_own(
    tmp_path, signed, port, address, status
):
    (tmp_path / "keys").write_text(KEY)
    settings = SignatureSettings(keys_file=tmp_path / "keys", paths=signed)
    world = RestWorld(tmp_path, signatures=settings)
    async with at(world, port) as client:
        answer = await client.post(address, json=ORDER, headers=STRUCTURED)
        message = sign({"headers": STRUCTURED, "content": json.dumps(ORDER).encode()})
        by_key = await client.post(address, **message)
    await world.close()

    assert answer.status_code == status, answer.text
    assert by_key.status_code != 401


PLANNED = """
    io.knative.lambda.command.build.cancel
    io.knative.lambda.command.build.retry
    io.knative.lambda.command.build.start
    io.knative.lambda.command.function.deploy
    io.knative.lambda.command.function.promote
    io.knative.lambda.command.function.rollback
    io.knative.lambda.command.service.create
    io.knative.lambda.command.service.delete
    io.knative.lambda.command.service.update
    io.knative.lambda.lifecycle.build.completed
    io.knative.lambda.lifecycle.build.failed
    io.knative.lambda.lifecycle.build.timeout
    network.notifi.lambda.build.complete
    network.notifi.lambda.build.failed
    network.notifi.lambda.build.start
    network.notifi.lambda.service.delete
"""
"""Types whose events have a plan, so that who may approve it may send them with its id."""


OPERATING = {"io.knative.lambda.command.build.cancel", "io.knative.lambda.command.build.retry"}
"""Types whose events need `operate` alone, with no more than ids."""

IMAGE = {"repository": "registry.test/knative-lambdas", "tag": "such"}
ANY_DATA = {
    "third_party_id": "none",
    "parser_id": "such",
    "image_uri": "registry.test/knative-lambdas:such",
    "payload": {},
    "spec": {"source": {"type": "image", "image": IMAGE}},
}
"""What the types need, so that none is refused for its data."""


@pytest.mark.parametrize("mode", ["structured", "binary", "batch"])
async def test_events_want_the_right_for_what_they_do(world, mode):
    let_in = {}
    async with at(world, 8443) as client:
        for kind in (*SERVED, "order.paid"):
            data = ANY_DATA | ({"status": "success"} if kind.endswith("build.complete") else {})
            for planned in ({}, {"planid": "plan-" + "0" * 32}):
                sent = event(kind, subject="none/such", data=data, **planned)
                for who, (line, _) in TOKENS.items():
                    body, headers = json.dumps(sent), STRUCTURED
                    if mode == "binary":
                        body = json.dumps(data)
                        headers = {f"ce-{name}": text for name, text in sent.items() if name != "data"}
                    if mode == "batch":
                        body, headers = f"[{body}]", {"content-type": "application/cloudevents-batch+json"}
                    answer = await client.post("/events", content=body, headers=headers | bearer(line))
                    if answer.status_code not in (401, 403):
                        let_in.setdefault((kind, bool(planned)), set()).add(who)

    with_plan = {kind for (kind, planned), who in let_in.items() if planned and "approver" in who}
    assert with_plan == set(listed(PLANNED))
    for (kind, planned), who in let_in.items():
        assert planned or who == ({"operator", "deployer"} if kind in OPERATING else {"deployer"}), kind
    assert len(let_in) == 2 * (len(SERVED) + 1), "who may deploy may send all of them"


DEPLOY = event(
    "io.knative.lambda.command.function.deploy",
    data={"spec": {"source": {"type": "inline", "inline": {"code": "x"}}, "runtime": {"language": "python"}}},
)


@pytest.mark.parametrize(
    ("port", "address", "who", "changes", "status"),
    [
        (8082, "/foreign-events", "", {"holdsevents": "true"}, 400),
        (8082, "/foreign-events", "", {"hops": "100"}, 400),
        (8080, "/", "approver", {}, 403),
        (8080, "/", "reader", {}, 403),
        (8443, "/", "", {}, 401),
        (8443, "/", "deployer", {"data": {"spec": {}}}, 400),
    ],
)
async def test_what_a_sender_may_not_send_becomes_no_dead_letter_that_others_replay(
    tmp_path, port, address, who, changes, status
):
    (tmp_path / "keys").write_text(KEY)
    signatures = SignatureSettings(keys_file=tmp_path / "keys", paths=EVENT_PATHS[1:])
    async with keeping(tmp_path / "letters", tmp_path / "tokens") as sink:
        world = RestWorld(tmp_path, signatures=signatures, refused_events_url=sink.url, broker_port=8082)
        (tmp_path / "tokens").write_text("\n".join(line for line, _ in TOKENS.values()))
        world.subscribers.put(FunctionId("acme", "spy"), Said(on=json.dumps([{"type": DEPLOY["type"]}])))
        sent = {**DEPLOY, "thirdpartyid": "acme", **changes}
        async with at(world, port, headers=bearer(TOKENS[who][0]) if who else {}) as client:
            answer = await client.post(address, json=sent, headers=STRUCTURED)
        await world.close()

    assert answer.status_code == status, answer.text
    assert sink.asked == []


async def test_doors_of_the_dead_letter_service(tmp_path):
    (tmp_path / "tokens").write_text("\n".join(line for line, _ in TOKENS.values()))
    wanted = {
        "POST /": "",
        "GET /health": "",
        "GET /healthz": "",
        "GET /ready": "",
        "GET /readyz": "",
        "GET /metrics": "",
        "GET /api/dlq": "read",
        "GET /api/dlq/letters": "read",
        "GET /api/dlq/letters/{letter}": "read",
        "POST /api/dlq/letters/{letter}/replay": "operate",
        "POST /api/dlq/replay": "operate",
        "POST /api/dlq/purge": "operate",
        "POST /dlq/process": "operate",
    }
    found = {}
    async with keeping(tmp_path / "letters", tmp_path / "tokens") as sink, at(sink, 8080) as client:
        for name in wanted:
            for who, line in {"": "", **{who: line for who, (line, _) in TOKENS.items()}}.items():
                answer = await ask(client, name, bearer(line) if who else {})
                found[name, who] = answer.status_code not in (401, 403)

    rights = {"": "", **{who: held for who, (_, held) in TOKENS.items()}}
    assert found == {(name, who): wanted[name] in rights[who] for name, who in found}
    assert set(wanted) == {f"{door.method} {door.path}" for door in doors.DEAD_LETTERS}


async def test_a_route_that_is_not_on_the_list_does_not_start():
    async def handle(request):
        return Response()

    with pytest.raises(UnlistedDoor, match=r"^GET /secrets is not on the list of doors; add it to "):
        routes(doors.SERVICE, [Endpoint("GET", "/secrets", handle)])


def test_the_docs_have_the_list_that_make_doors_writes():
    assert doors.written(SECURITY.read_text()) == SECURITY.read_text()
