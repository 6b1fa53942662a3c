"""Stages: what separates them, what they share with their tenant, and how temporary stages end."""

import datetime
import json
import uuid
from unittest.mock import AsyncMock

import pytest

from automation.errors import DependencyUnavailable, DeployFailed
from automation.events.function_ids import SCOPE, TENANT_ID
from automation.events.model import FunctionId
from automation.events.string_formats import OBJECT_KEY
from automation.functions.program import function_args
from automation.functions.status import deployment_outcome
from automation.invocations.subscribers import Subscribers, Subscription
from automation.stages.manager import RETENTION
from automation.updates import event_processor
from components import naming
from components.naming import stages
from components.settings.functions import FunctionSettings
from components.settings.tenants import TenantSettings
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.rest_harness import GATES, TOKEN
from tests.service.tenant_harness import ACME, SHOP, TOKEN_FILE, client_for

HOUR = 3600
NIGHTLY = [{"name": "nightly", "schedule": "0 4 * * *"}]


@pytest.fixture
def make_world(make):
    def make_world(**options):
        world = make(**options)
        world.write_tokens(*TOKEN_FILE)
        return world

    return make_world


@pytest.fixture
def world(make_world):
    return make_world()


async def send(world, kind, name, data, token=TOKEN, **attributes):
    message = structured(kind, data, id=str(uuid.uuid4()), source="ci", subject=name, **attributes)
    return await client_for(world, token).post_event(message, "/events")


async def deploy(world, name, token=TOKEN, ttl=None, attributes=None, **spec):
    repository = world.own_repository(FunctionId(*name.split("/")).owner)
    source = {"type": "image", "image": {"repository": repository, "tag": "1"}}
    data = {"spec": {"source": source, **spec}, **({"ttl_seconds": ttl} if ttl else {})}
    return await send(world, f"{TYPE_PREFIX}command.function.deploy", name, data, token, **(attributes or {}))


async def deploy_all(world, *names, **options):
    for name in names:
        response = await deploy(world, name, **options)
        assert response.status_code in (200, 202), response.text


async def list_stages(world, token=TOKEN):
    found = (await client_for(world, token).json("/stages"))["stages"]
    return {stage["third_party_id"]: stage["functions"] for stage in found}


async def sweep(world, **elapsed):
    world.clock.now += datetime.timedelta(**elapsed)
    return await world.automation.stages.delete_expired(lambda: False)


def arguments_of(world, name):
    state = world.automation.deps.state(FunctionId(*name.split("/")))
    return function_args(state, state.applied, world.settings)


def test_tenant_ids_and_scopes():
    valid = ["acme", "a.b", "acme..staging", "a.b..pr-12"]
    invalid = [
        "..a",
        "a..",
        "a...b",
        "a..B",
        "a..b..c",
        "a..b.c",
        "a..-b",
        "a..production",
        f"{'a' * 60}..bc",
    ]
    assert [text for text in (*valid, *invalid) if TENANT_ID.accepts(text)] == valid
    scopes = ["acme..pr-*", "acme..*", "acme*", "*", "..*", "acme..*x", "acme.*"]
    assert list(filter(SCOPE.accepts, scopes)) == ["acme..pr-*", "acme..*"]


@cases(
    ("acme", ["acme", "acme..staging", "acme..pr-1", "acme..pr-12"]),
    ("acme..pr-1", ["acme..pr-1"]),
    ("acme..pr-*", ["acme..pr-1", "acme..pr-12"]),
    ("acme..*", ["acme..staging", "acme..pr-1", "acme..pr-12"]),
)
def test_scope_includes_no_similar_tenant(scope, expected):
    own, others = ["acme", "acme..staging", "acme..pr-1", "acme..pr-12"], ["acme.x", "acme-x..pr-1", "a", ""]
    assert [tenant_id for tenant_id in (*own, *others) if stages.includes(scope, tenant_id)] == expected


def test_keys_have_two_dots_only_in_the_folder_of_a_stage():
    own = [naming.own_source_prefix("a.b..qa", "f"), naming.context_folder("acme..qa", "f.g")]
    others = ["x/acme..qa/", "third-party/../a", "third-party/a..b/../c", "build-context/../a..b/"]
    assert list(filter(OBJECT_KEY.accepts, (*own, *others))) == own


@pytest.mark.parametrize("isolates_tenants", [False, True])
def test_no_event_crosses_a_stage_even_from_a_shared_source(isolates_tenants):
    subscribers = Subscribers(["bank", "*"], isolates_tenants=isolates_tenants)
    for tenant_id in ("acme", "acme..staging", "acme..pr-1"):
        subscribers.put(FunctionId(tenant_id, "ledger"), Subscription('[{"type": "paid"}]'))

    def receivers(**attributes):
        return [function.third_party_id for function in subscribers.matching({"type": "paid", **attributes})]

    assert receivers(source="bank") == receivers(source="ci", thirdpartyid="acme") == ["acme"]
    assert receivers(source="bank", thirdpartyid="acme..staging") == ["acme..staging"]
    assert receivers(source="network.notifi.acme..pr-1") == ["acme..pr-1"]


async def test_stage_has_its_own_addresses_and_publishes_through_the_check(world):
    """Even where tenants trust each other, and production therefore publishes directly."""
    vars(world.settings)["tenants"] = TenantSettings(isolation=False)
    await deploy_all(world, "acme/app", "acme..staging/app", connections=["functions"])

    production, staging = arguments_of(world, "acme/app"), arguments_of(world, "acme..staging/app")
    assert staging.function_name != production.function_name
    assert dict(staging.variables)["FUNCTIONS_URL"].endswith("/functions/acme..staging")
    assert dict(staging.variables)["KN_LAMBDA_STAGE"] == "staging"
    assert staging.broker_url.endswith("/publish/acme..staging/app")
    assert staging.delivery_url.endswith("/delivery/acme..staging/app")
    assert "KN_LAMBDA_STAGE" not in dict(production.variables)
    assert (production.broker_url, production.delivery_url) == (world.settings.delivery.broker_uri, "")


@cases("acme", "acme..staging", "acme-pr-1")
async def test_stage_cannot_reference_another_secret(owner, world):
    reference = {"secretKeyRef": {"name": naming.function_secret(owner, "app"), "key": "KEY"}}

    response = await deploy(world, "acme..pr-1/app", env=[{"name": "KEY", "valueFrom": reference}])

    assert "allowed: Secrets of tenant acme..pr-1" in error_text(response, 400)


async def test_tenant_token_covers_its_stages_and_no_others(world):
    await deploy_all(world, "acme/app", "acme..staging/app", token=ACME)

    assert await list_stages(world, ACME) == {"acme": ["app"], "acme..staging": ["app"]}
    assert await list_stages(world, SHOP) == {}
    assert (await deploy(world, "acme..staging/app", SHOP)).status_code == 404
    assert (await client_for(world, SHOP).delete("/stages/acme..staging")).status_code == 404
    listed = await client_for(world, ACME).json("/functions?third_party_id=acme..staging")
    assert [function["third_party_id"] for function in listed["functions"]] == ["acme..staging"]


async def test_preview_token_reaches_only_previews(world):
    await deploy_all(world, "acme/app", "acme..staging/app")
    request = {"name": "previews", "rights": ["deploy"], "tenant": "acme..pr-*"}
    token = (await client_for(world, ACME).post("/tokens", json=request)).json()["token"]
    client = client_for(world, token)

    await deploy_all(world, "acme..pr-1/app", token=token, ttl=HOUR)

    assert await list_stages(world, token) == {"acme..pr-1": ["app"]}
    for tenant_id in ("acme", "acme..staging"):
        assert (await deploy(world, f"{tenant_id}/app", token)).status_code == 404
        assert await client.status(f"/functions/{tenant_id}/app") == 404
        assert (await client.put(f"/tenants/{tenant_id}/secrets/KEY", content=b"x")).status_code == 404
        assert (await client.post("/tokens", json=request | {"tenant": tenant_id})).status_code == 403
        assert (await send(world, "paid", "order", {}, token, thirdpartyid=tenant_id)).status_code == 403
    assert (await client.delete("/stages/acme..pr-1")).status_code == 200
    assert await list_stages(world) == {"acme": ["app"], "acme..staging": ["app"]}


async def test_stages_share_the_quotas_of_their_tenant(make_world):
    world = make_world(settings={"tenants": TenantSettings(quotas=json.dumps({"acme": {"functions": 2}}))})
    await deploy_all(world, "acme/app", "acme..staging/app")

    response = await deploy(world, "acme..pr-1/app")

    assert "the functions quota of tenant acme is 2" in error_text(response, 400)
    tenants = {entry["tenant"]: entry for entry in (await client_for(world).json("/tenants"))["tenants"]}
    assert (list(tenants), tenants["acme"]["quotas"]["functions"]["used"]) == (["acme"], 2)


def with_quotas(make_world, **quotas):
    return make_world(settings={"tenants": TenantSettings(quotas=json.dumps({"acme": quotas}))})


@cases({"functions": 3}, {"instances": 30})
async def test_previews_do_not_use_up_the_quota_of_permanent_stages(quotas, make_world):
    world = with_quotas(make_world, **quotas)
    await deploy_all(world, "acme..pr-1/app", "acme..pr-1/mail", "acme..pr-2/app", ttl=HOUR)

    await deploy_all(world, "acme/app", "acme/mail", "acme..staging/app")

    permanent = error_text(await deploy(world, "acme/third"), 400)
    assert (permanent.count("production: "), permanent.count("staging: "), "pr-" in permanent) == (
        1,
        1,
        False,
    )
    assert "pr-1: " in error_text(await deploy(world, "acme..pr-2/mail"), 400)


async def test_quota_error_lists_the_usage_by_stage_and_its_remedies_work(make_world):
    world = with_quotas(make_world, instances=35)
    await deploy_all(world, "acme/app")
    await deploy_all(world, "acme..pr-1/app", "acme..pr-1/mail", ttl=HOUR)

    for attributes in ({"dryrun": True}, {}):
        assert (
            "the others use 30 (pr-1: 20, production: 10); set spec.scaling.maxReplicas to 5 in this stage's "
            "entry under `stages:`, or delete functions in stages that you no longer need"
        ) in error_text(await deploy(world, "acme..pr-2/app", ttl=HOUR, attributes=attributes), 400)
    assert "delete stages" not in error_text(await deploy(world, "acme..pr-1/third"), 400)

    await deploy_all(world, "acme..pr-2/app", ttl=HOUR, scaling={"maxReplicas": 5})
    await client_for(world).delete("/stages/acme..pr-1")
    await deploy_all(world, "acme..pr-2/mail", ttl=HOUR)


async def test_secrets_of_previews_do_not_use_up_the_quota_even_before_a_deployment(make_world):
    world = with_quotas(make_world, secrets=2)
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await deploy_all(world, "acme..staging/app")

    async def put(tenant_id):
        return await client_for(world).put(f"/tenants/{tenant_id}/secrets/KEY", content=b"x")

    for tenant_id in ("acme..pr-1", "acme..pr-2", "acme..staging", "acme"):
        assert (await put(tenant_id)).is_success
    assert "(production: 1, pr-1: 1, pr-2: 1, staging: 1)" in error_text(await put("acme..pr-3"), 400)


@pytest.mark.virtual_clock
async def test_events_of_stages_do_not_use_up_the_rate_of_production(make_world):
    world = with_quotas(make_world, eventsPerSecond=2)
    for tenant_id in ("acme", "acme..pr-1"):
        world.automation.subscribers.put(FunctionId(tenant_id, "app"), Subscription('[{"type": "paid"}]'))

    async def statuses(tenant_id):
        return [(await send(world, "paid", "a", {}, ACME, thirdpartyid=tenant_id)).status_code for _ in "abc"]

    assert await statuses("acme..pr-1") == await statuses("acme") == [202, 202, 429]


async def test_rejected_deployment_neither_creates_a_stage_nor_changes_its_expiry(make_world):
    world = with_quotas(make_world, functions=1)
    missing = {"type": "s3", "s3": {"key": "third-party/acme..pr-2/parser/app/"}}
    assert (await deploy(world, "acme..pr-2/app", ttl=HOUR, source=missing)).is_client_error
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)

    for name, ttl in (("acme..pr-2/app", HOUR), ("acme..pr-1/mail", 1), ("acme..pr-1/mail", 9 * HOUR)):
        assert "quota exceeded" in error_text(await deploy(world, name, ttl=ttl), 400)

    assert (await sweep(world, minutes=59), await list_stages(world)) == (0, {"acme..pr-1": ["app"]})
    assert await sweep(world, minutes=1) == 1


@cases(DependencyUnavailable, DeployFailed)
async def test_failed_deployment_that_has_recorded_its_function_still_expires(error, world, monkeypatch):
    process_event = event_processor.process_event

    def fail_afterwards(*arguments):
        process_event(*arguments)
        raise error("the update failed")

    with monkeypatch.context() as patch:
        patch.setattr(event_processor, "process_event", fail_afterwards)
        assert (await deploy(world, "acme..pr-1/app", ttl=HOUR)).is_error

    assert (await sweep(world, hours=1), await list_stages(world)) == (1, {})


async def test_temporary_stage_runs_no_schedules(world):
    await deploy_all(world, "acme..staging/app", schedules=NIGHTLY)
    first = await deploy(world, "acme..pr-1/app", ttl=HOUR, schedules=NIGHTLY)
    await deploy_all(world, "acme..pr-1/later", schedules=NIGHTLY)

    assert first.json()["notes"] == ["a temporary stage runs no schedules; skipped: nightly"]
    names = "acme..staging/app", "acme..pr-1/app", "acme..pr-1/later"
    assert [len(arguments_of(world, name).schedules) for name in names] == [1, 0, 0]


async def test_expired_stage_is_deleted_with_its_secrets(world):
    for tenant_id in ("acme", "acme..pr-1", "acme..pr-12"):
        await client_for(world).put(f"/tenants/{tenant_id}/secrets/KEY", content=b"shared")
    await client_for(world).put("/functions/acme..pr-1/app/secrets/KEY", content=b"own")
    await deploy_all(world, "acme/app")
    await deploy_all(world, "acme..pr-1/app", "acme..pr-1/mail", ttl=HOUR)
    await deploy_all(world, "acme..pr-12/app", ttl=2 * HOUR)

    assert await sweep(world, minutes=59) == 0
    assert await sweep(world, minutes=1) == 1

    assert await list_stages(world) == {"acme": ["app"], "acme..pr-12": ["app"]}
    assert world.automation.deps.state(FunctionId("acme..pr-1", "mail")).is_gone
    assert not [name for name in map(str, world.secret_storage.values) if "acmepr1." in name]
    assert [name for name in map(str, world.secret_storage.values) if "acmepr12." in name]


async def test_deployment_reports_that_its_stage_has_expired(world):
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await sweep(world, hours=1)

    outcome = deployment_outcome(await client_for(world).json("/functions/acme..pr-1/app"), 1)

    assert outcome.line.endswith("was deleted before it became ready: stage pr-1 has expired")


async def test_only_a_temporary_stage_takes_its_dead_letters_along(make_world, program):
    world = make_world(dead_letters_url=program.url)

    def store(tenant_id, **attributes):
        event_id = f"{tenant_id}-{len(attributes)}"
        program.store_dead_letter(event_id, source="ci", subject=f"{tenant_id}/app", **attributes)

    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await deploy_all(world, "acme..staging/app")
    for tenant_id in ("acme", "acme..pr-1", "acme..pr-12", "acme..staging"):
        store(tenant_id)
    store("acme..pr-1", replaycount="99")
    kept = ["acme-0", "acme..pr-12-0", "acme..staging-0"]

    await world.automation.stages.delete("acme..staging", None)
    await sweep(world, hours=1)
    assert sorted(path.stem for path in program.folder.glob("*.json")) == kept

    for minutes in (0.5, 0.5, 14, 30, 24 * 60):
        store("acme..pr-1")  # Its last retry was still in progress.
        await sweep(world, minutes=minutes)
        assert sorted(path.stem for path in program.folder.glob("*.json")) == kept


async def test_dead_letters_of_an_expired_stage_are_purged_ever_more_rarely(world):
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await sweep(world, hours=1)
    world.automation.hooks.purge_dead_letters = purge = AsyncMock()

    for _ in range(120):
        await sweep(world, seconds=30)

    assert purge.await_count == 8


async def test_certificates_of_an_expired_stage_are_deleted_after_its_addresses(make_world):
    world = make_world(settings={"functions": FunctionSettings(domain="fn.test")})
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await deploy_all(world, "acme/app")
    preview, production = (
        (naming.public_host(FunctionId(tenant_id, "app").name, "fn.test"), "tls.crt")
        for tenant_id in ("acme..pr-1", "acme")
    )
    world.secret_storage.values |= {preview: b"", production: b""}

    await sweep(world, hours=1)
    assert [*world.secret_storage.values] == [preview, production]
    await sweep(world, minutes=15)
    assert [*world.secret_storage.values] == [production]


async def test_certificate_of_a_function_that_leaves_a_preview_early_is_deleted(make_world):
    world = make_world(settings={"functions": FunctionSettings(domain="fn.test")})
    await deploy_all(world, "acme..pr-1/app", "acme..pr-1/old", ttl=72 * HOUR)
    kept, deleted = (
        (naming.public_host(FunctionId("acme..pr-1", name).name, "fn.test"), "tls.crt")
        for name in ("app", "old")
    )
    world.secret_storage.values |= {kept: b"", deleted: b""}
    await send(world, f"{TYPE_PREFIX}command.service.delete", "acme..pr-1/old", {})

    await sweep(world, hours=6)

    assert [*world.secret_storage.values] == [kept]


async def test_each_deployment_with_a_time_to_live_restarts_it_but_a_dry_run_does_not(world):
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await sweep(world, minutes=50)
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await deploy_all(world, "acme..pr-1/app", "acme..pr-2/app", ttl=9 * HOUR, attributes={"dryrun": True})

    assert (await sweep(world, minutes=50), await list_stages(world)) == (0, {"acme..pr-1": ["app"]})
    assert (await sweep(world, minutes=10), await list_stages(world)) == (1, {})


async def test_expired_stage_returns_only_with_a_time_to_live(world):
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    world.clock.now += datetime.timedelta(hours=1)
    assert "is being deleted" in error_text(await deploy(world, "acme..pr-1/app", ttl=HOUR), 409)
    await sweep(world, seconds=1)

    rollback = await send(world, f"{TYPE_PREFIX}command.function.rollback", "acme..pr-1/app", {})
    for response in (rollback, await deploy(world, "acme..pr-1/app")):
        assert "to create it again, deploy with a time to live" in error_text(response, 400)
    await client_for(world).put("/tenants/acme..pr-1/secrets/KEY", content=b"new")
    await sweep(world, minutes=1)
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)

    assert (await sweep(world, minutes=1), await list_stages(world)) == (0, {"acme..pr-1": ["app"]})
    assert (await client_for(world).json("/tenants/acme..pr-1/secrets"))["keys"] == ["KEY"]


async def test_nothing_remains_of_an_expired_stage_after_the_retention(world):
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    for elapsed in (HOUR, HOUR, RETENTION.total_seconds()):
        await sweep(world, seconds=elapsed)

    assert list(world.automation.deps.objects.keys(naming.TEMPORARY_STAGES)) == []


async def test_permanent_stage_and_production_cannot_expire(world):
    await deploy_all(world, "acme..staging/app")

    staging, production = [await deploy(world, name, ttl=HOUR) for name in ("acme..staging/new", "acme/app")]

    assert "stage staging is permanent" in error_text(staging, 400)
    assert "production cannot expire" in error_text(production, 400)
    assert (await sweep(world, days=100), await list_stages(world)) == (0, {"acme..staging": ["app"]})


async def test_delete_removes_one_stage(world):
    await deploy_all(world, "acme/app", "acme..qa/app", "acme..qa-2/app")
    client = client_for(world, ACME)

    planned = await client.delete("/stages/acme..qa?dry_run=true")
    assert (planned.json()["functions"], len(await list_stages(world))) == (["app"], 3)
    assert (await client.delete("/stages/acme..qa")).status_code == 200

    assert await list_stages(world) == {"acme": ["app"], "acme..qa-2": ["app"]}
    assert "not found" in error_text(await client.delete("/stages/acme..qa"), 404)
    assert "production stage cannot be deleted" in error_text(await client.delete("/stages/acme"), 400)


async def test_interrupted_deletion_of_a_temporary_stage_is_finished(world, monkeypatch):
    def fail(*_):
        raise DependencyUnavailable("the API server is unavailable")

    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    with monkeypatch.context() as patch:
        patch.setattr("automation.updates.event_processor.process_event", fail)
        assert (await client_for(world).delete("/stages/acme..pr-1")).status_code == 503

    assert (await sweep(world, seconds=1), await list_stages(world)) == (1, {})


async def test_gates_apply_in_stages_but_do_not_keep_a_temporary_one(make_world):
    world = make_world(gates=GATES)
    await deploy_all(world, "acme..staging/app")
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await client_for(world).put("/tenants/acme..staging/secrets/KEY", content=b"shared")

    staging = await client_for(world).delete("/stages/acme..staging")
    assert (staging.status_code, staging.json()["remaining"]) == (202, ["app"])
    assert (await client_for(world).json("/tenants/acme..staging/secrets"))["keys"] == ["KEY"]
    assert (await send(world, f"{TYPE_PREFIX}command.service.delete", "acme..pr-1/app", {})).json()[
        "status"
    ] == "parked"

    assert (await sweep(world, hours=1), await list_stages(world)) == (1, {"acme..staging": ["app"]})


async def test_stage_with_only_a_pending_plan_expires(make_world):
    rules = '[{"name": "new", "when": {"functions": ["acme/app"], "steps": ["create"]}}]'
    world = make_world(gates=type(GATES)(rules=rules))
    assert (await deploy(world, "acme..pr-1/app", ttl=60)).json()["status"] == "parked"

    await sweep(world, minutes=1)

    assert (await list_stages(world), (await client_for(world).json("/plans"))["plans"]) == ({}, [])


async def test_builds_are_filtered_by_stage_before_the_limit(world):
    source = {"type": "inline", "inline": {"code": "def handler(event): pass"}}
    for name in ("acme/a", "acme..qa/b", "acme..pr-1/c"):
        await deploy_all(world, name, source=source, runtime={"language": "python"})

    for stage, expected in {"production": "a", "qa": "b", "pr-1": "c"}.items():
        builds = (await client_for(world, TOKEN).json(f"/builds?stage={stage}&limit=1"))["builds"]
        assert [build["parser_id"] for build in builds] == [expected]
