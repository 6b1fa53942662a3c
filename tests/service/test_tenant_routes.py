"""Requests every route of the route table as another tenant. A new route is tested without being listed."""

import difflib
import re
from types import SimpleNamespace

import pytest

from automation.events.model import FunctionId
from components.naming.event_paths import EVENT_PATHS
from components.settings.token_rules import RIGHTS
from service.route_policy import (
    BROKER_ONLY,
    CONTROL_PLANE_ROUTES,
    DEAD_LETTER_ROUTES,
    EVENT_SENDER,
    Port,
    RoutePolicy,
    TenantScope,
)
from tests.service.clients import Client
from tests.service.console_helpers import SAME_ORIGIN, assert_shows, browser_of, page_text, sign_in
from tests.service.messages import DELETE, TYPE_PREFIX, structured
from tests.service.rest_harness import TOKEN, bearer
from tests.service.shop_harness import WORKS
from tests.service.tenant_harness import ACME, CORRELATION_ID, HELLO, SHOP, client_for, two_tenants

pytestmark = pytest.mark.virtual_clock

MISSING = {
    "parser_id": "missing",
    "build_id": "build-00000000",
    "plan_id": "plan-" + "0" * 32,
    "run_id": "2" * 16,
    "letter": "1" * 32,
    "arn:path": "arn/durable-execution/x/" + "3" * 16,
    "function:path": "lambda-shop-absent",
    "digest": "4" * 64,
    "token_id": "5" * 12,
}
"""IDs of objects that do not exist, by path parameter."""
SCHEMA = {"event_type": DELETE, "version": "v1.0"}
REQUESTS = {
    "GET /logs": {"params": {"correlation_id": CORRELATION_ID}},
    "GET /event-status": {"params": {"event_id": "e-1"}},
    "GET /releases": {"params": {"third_party_id": "shop"}},
    "GET /provenance": {"params": {"digest": "{digest}"}},
    "POST /tokens": {"json": {"name": "ci", "rights": ["read"], "tenant": "shop"}},
    "POST /functions/{third_party_id}/{parser_id}/secrets": {"json": {"values": {"API_KEY": "other"}}},
    "POST /tenants/{third_party_id}/secrets": {"json": {"values": {"API_KEY": "other"}}},
    "POST /api/dlq/purge": {"json": {"confirm": True}},
    "POST /console/call": {"data": {"function": "shop/{parser_id}"}},
    "POST /console/changes": {"data": {"type": DELETE, "subject": "shop/{parser_id}", "do": "send"}},
    "POST /console/events": {"data": {"type": DELETE, "subject": "shop/{parser_id}", "data": "{{}}"}},
    "POST /console/new": {"data": {"name": "shop/{parser_id}", "code": "def handler(event): pass"}},
    "GET /console/dead-letters/purge": {"params": {"letter": "{letter}"}},
    "GET /console/dead-letters/replay": {"params": {"letter": "{letter}"}},
    "POST /console/dead-letters/purge": {"data": {"letter": "{letter}", "count": "1"}},
    "POST /console/dead-letters/replay": {"data": {"letter": "{letter}", "count": "1"}},
}
"""The queries and bodies with which routes reach shop's objects, if the path is not enough."""
WITHOUT_OBJECTS = {"GET /console/result", "GET /whoami"}
"""Filtered routes that show none of shop's objects even to shop."""
NEED_MORE_STATE = re.compile(r"/trial$|/sbom$|/secret-changes/")
"""Routes that return 404 even to shop, because it has no replay test, no scan and no rotation."""
SHOP_DATA = re.compile("payroll|refunds")
_VOLATILE = re.compile(
    r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
    r'|"timestamp":"[^"]+"|"duration":[0-9.e-]+|value="[0-9]{10}"'
    r"|<time.*?</time>|[0-9]{2}:[0-9]{2}(:[0-9]{2})?"
)
"""Matches generated IDs and times, which differ between two requests."""


def name_of(policy):
    return f"{policy.method} {policy.path}"


def reads_credentials(policy):
    return policy.scope is not TenantScope.IGNORED


@pytest.fixture
async def world(tmp_path, issuer):
    identity = issuer.settings(tenant_claim="org", tenant_rights={"*": frozenset({"deploy", "approve"})})
    async with two_tenants(tmp_path, identity=identity, broker_port=8082, api_port=8083) as world:
        yield world


async def request_route(app, policy, headers, ids):
    """Return the status and text of a route's response, without the IDs that the request itself named."""
    port = Port.HTTPS if Port.HTTPS in policy.ports else policy.ports[0]
    base_url = f"{'https' if port is Port.HTTPS else 'http'}://service:{port:d}"
    path = re.sub(
        "{(.+?)}",
        lambda parameter: (SCHEMA | {"queue": "lambda-shop-hello", "tenant": "shop"} | ids)[parameter[1]],
        policy.path,
    )
    options = {
        kind: {
            name: value.format(**ids) if isinstance(value, str) else value for name, value in values.items()
        }
        for kind, values in REQUESTS.get(name_of(policy), {}).items()
    }
    if policy.requirement in (EVENT_SENDER, BROKER_ONLY):
        options = structured(DELETE, {}, source="somebody", subject=f"shop/{ids['parser_id']}")
    elif policy.method == "POST" and not options and not path.startswith("/console"):
        options = {"json": {}}
    response = await Client(app, SAME_ORIGIN | headers, base_url).request(policy.method, path, **options)
    text, sent = _VOLATILE.sub("", response.text), f"{path} {options}"
    for value in (ids[name] for name in MISSING if ids[name] in sent):
        text = text.replace(value, "ID")
    return SimpleNamespace(status=response.status_code, text=text)


async def snapshot(world):
    """Return everything that a request could change."""
    root = client_for(world)
    lists = [(await root.get(path)).json() for path in ("/plans", "/functions", "/tokens")]
    lists.append(dict(world.secret_storage.values))
    states = [(run["id"], run["state"]) for run in (await root.get("/runs")).json()["runs"]]
    letters = sorted(world.letters.folder.rglob("*.json"))
    return world.snapshot_all(), lists, states, letters, [*world.functions.called, *world.letters.sent]


def expected_status(policy):
    if policy.scope is TenantScope.DENIED or name_of(policy) == "POST /tokens":
        return 403
    if name_of(policy) == "POST /console/token":  # identityTokens is off.
        return 400
    if policy.scope is TenantScope.NO_TENANT_DATA:
        # The handshake is disabled, and the type in SCHEMA has no conversion.
        return {"OPTIONS": 405, "POST": 404}.get(policy.method, 200)
    names_function = policy.scope is TenantScope.EVENT or name_of(policy) in (
        "GET /releases",
        "POST /console/events",
        "POST /console/new",
    )
    names_tenant = "third_party_id" in REQUESTS.get(name_of(policy), {}).get("params", {})
    return 404 if "{" in policy.path or names_function or names_tenant else 200


async def find_violations(world, app, policies, headers):
    """Return how the routes reveal shop's objects to a credential of acme."""
    violations = []
    for policy in filter(reads_credentials, policies):
        existing = await request_route(app, policy, headers, world.ids)
        missing = await request_route(app, policy, headers, world.ids | MISSING)
        if (
            existing.status != expected_status(policy)
            or existing != missing
            or SHOP_DATA.search(existing.text)
        ):
            diff = difflib.unified_diff(missing.text.splitlines(), existing.text.splitlines(), n=0)
            violations.append((name_of(policy), existing.status, SHOP_DATA.findall(existing.text), *diff))
    return violations


@pytest.mark.parametrize("credential", ["token", "stored token", "session", "ID token"])
async def test_no_route_reveals_or_changes_another_tenant(world, issuer, credential):
    policies, headers = CONTROL_PLANE_ROUTES, bearer(ACME)
    if credential == "stored token":
        created = await client_for(world, ACME).post(
            "/tokens", json={"name": "ci", "rights": ["deploy", "approve", "tokens"]}
        )
        headers = bearer(created.json()["token"])
    elif credential != "token":
        policies = [policy for policy in policies if policy.in_browsers]
        cookie = (await sign_in(browser_of(world), ACME)).headers["set-cookie"].partition(";")[0]
        headers = {"cookie": cookie} if credential == "session" else issuer.bearer(org="acme")
    before = await snapshot(world)

    assert await find_violations(world, world.app, policies, headers) == []
    assert await snapshot(world) == before


async def test_no_dead_letter_route_reveals_or_changes_another_tenant(world):
    before = await snapshot(world)

    assert await find_violations(world, world.letters.app, DEAD_LETTER_ROUTES, bearer(ACME)) == []
    assert await snapshot(world) == before


async def test_the_same_requests_reach_the_objects_of_their_own_tenant(world):
    """Shows that the other tests ask for objects that exist."""
    unreached = []
    for policy in CONTROL_PLANE_ROUTES:
        name = name_of(policy)
        is_scoped = policy.scope in (TenantScope.PATH, TenantScope.FILTERED)
        if not is_scoped or policy.method != "GET" or NEED_MORE_STATE.search(name) or name in WITHOUT_OBJECTS:
            continue
        existing = await request_route(world.app, policy, bearer(SHOP), world.ids)
        other = await request_route(world.app, policy, bearer(ACME), world.ids)
        if existing.status in (401, 403, 404, 500) or page_or_body(existing) == page_or_body(other):
            unreached.append((name, existing.status, existing.text[-200:]))

    assert unreached == []


def page_or_body(response):
    return response.text.partition("<main")[2].partition("</main")[0] or response.text


def test_routes_that_require_credentials_do_not_ignore_them():
    for policy in (*CONTROL_PLANE_ROUTES, *DEAD_LETTER_ROUTES):
        takes_events = (
            policy.method == "POST" and policy.path in EVENT_PATHS and policy in CONTROL_PLANE_ROUTES
        )
        if policy.requirement in (*RIGHTS, EVENT_SENDER) or takes_events:
            assert reads_credentials(policy), name_of(policy)


def test_route_without_scope_is_denied():
    assert RoutePolicy(method="GET", path="/new", requirement="read").scope is TenantScope.DENIED


async def test_tenant_approves_and_operates_its_own_objects(world):
    shop, ids = client_for(world, SHOP), world.ids

    assert (await shop.post(f"/api/dlq/letters/{ids['letter']}/replay", json={})).json()["replayed"] == 1
    assert (await shop.post(f"/runs/{ids['run_id']}/retry")).status_code == 200
    assert (await shop.post(f"/2025-12-01/durable-executions/{ids['arn:path']}/stop")).status_code == 200
    assert (await shop.post(f"/plans/{ids['plan_id']}/approve")).json()["status"] == "deleted"


@pytest.mark.parametrize("path", ["/functions", "/builds", "/plans", "/runs", "/console", "/console/plans"])
async def test_lists_do_not_accept_another_tenant_as_filter(world, path):
    response = await client_for(world, ACME).get(path, params={"third_party_id": "shop"})

    assert (response.status_code, SHOP_DATA.search(response.text)) == (404, None)


async def test_searches_and_counts_omit_other_tenants(world):
    acme, shop = client_for(world, ACME), client_for(world, SHOP)
    for path in (f"/runs?correlation_id={CORRELATION_ID}", "/runs?all=true", "/runs?text=order"):
        assert (await shop.get(path)).json()["count"] > (await acme.get(path)).json()["count"] == 0, path

    assert [(await client.get("/api/dlq")).json()["waiting"] for client in (acme, shop)] == [0, 1]
    assert "target" not in (await acme.get("/api/dlq")).json()
    assert [
        'class="count"' in (await client.get("/console/plans")).text.partition("<main")[0]
        for client in (acme, shop)
    ] == [False, True]
    assert "payroll" not in (await acme.get("/console/events", params={"type": DELETE})).text


async def test_function_cursor_does_not_name_a_tenant_with_the_same_prefix(world, monkeypatch):
    for name in ("a", "b", "c"):
        await world.roll_out(FunctionId("acme2", name), WORKS)
    monkeypatch.setattr("automation.function_stacks.function_list.MAX_READ", 2)
    monkeypatch.setattr("automation.function_stacks.function_list.MAX_LISTED", 2)
    acme = client_for(world, ACME)

    first = (await acme.get("/functions")).json()
    last = (await acme.get("/functions", params={"continue": first["continue"]})).json()

    assert (first["count"], first["continue"], last["count"], last["continue"]) == (1, HELLO.stack, 0, None)


async def test_tenants_may_use_the_same_build_id(world):
    for function in (HELLO, FunctionId("shop", "other")):
        files = {"parser.py": b"def handler(event): pass"}
        world.clock.forward(seconds=1)
        await world.send(
            world.function_deploy(function=function, code=files, language="python", build_id="same")
        )

    for token, tenant in ((ACME, "acme"), (SHOP, "shop"), (TOKEN, "shop")):
        assert (await client_for(world, token).get("/builds/same")).json()["third_party_id"] == tenant


@pytest.mark.parametrize(
    "attributes",
    [
        {"type": DELETE, "data": {}},
        {
            "type": f"{TYPE_PREFIX}invoke.async",
            "data": {"functionName": "payroll", "namespace": "shop", "payload": 1},
        },
        {"type": "order.paid", "thirdpartyid": "acme", "datacontenttype": "application/cloudevents+json"},
    ],
)
async def test_tenant_cannot_replay_what_the_broker_would_deliver_unchecked(world, attributes):
    world.letters.store_dead_letter("own", source="somebody", **attributes)

    report = (await client_for(world, ACME).post("/api/dlq/replay", json={})).json()

    assert (report["replayed"], world.letters.sent) == (0, [])
    assert "can replay only its invocations and custom events" in report["failures"][0]["error"]


async def test_console_names_the_tenant_and_omits_the_platform_page(world):
    page = await client_for(world, ACME).get("/console/new")

    assert_shows(page, "Signed in as amy (tenant acme)", 'value="acme/"')
    assert "/console/platform" not in page.text


@pytest.mark.parametrize("value", ["", ["acme", "shop"], [], 7, "a/b"])
async def test_user_with_an_invalid_tenant_claim_is_rejected(world, issuer, value):
    page = await browser_of(world, **issuer.bearer(org=value, groups=["platform-team"])).get("/console")

    assert (page.status_code, "the org claim is" in page_text(page)) == (401, True)


async def test_user_without_the_claim_keeps_access_to_all_tenants(world, issuer):
    assert_shows(
        await browser_of(world, **issuer.bearer(groups=["platform-team"])).get("/console?third_party_id=*"),
        "payroll",
        "hello",
    )
