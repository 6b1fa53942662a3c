"""`tenantQuotas`: its syntax, and the quotas of functions, instances, builds and Jobs."""

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from automation.errors import QuotaExceeded, StackBusy
from automation.events.configuration import Configuration
from automation.events.model import FunctionId
from automation.jobs.job_runs import limits_of
from automation.quotas import reservations
from components.settings import tenant_quotas
from components.settings.functions import FunctionSettings
from components.settings.tenant_quotas import Quota
from components.settings.tenants import TenantSettings
from tests.automation.environments import settings
from tests.automation.tables import cases, expect_error


def quotas(defaults=None, **overrides):
    return TenantSettings(quotas=json.dumps({"*": defaults or {}, **overrides}))


def deploy(world, name, replicas=None, tag="1", **meta):
    event = world.function_deploy(
        function=FunctionId(*name.split("/")),
        image=f"registry.test/other:{tag}",
        configuration=Configuration(max_scale=replicas),
    )
    return world.do(replace(event, meta=replace(event.meta, **meta)))


@cases(
    ({"*": {"function": 1}}, "*: unknown field function (did you mean functions?)"),
    (
        {"acme": {"functions": "5"}},
        'acme: functions is "5": expected an integer from 0 to 1000000000, or',
    ),
    ({"acme": {"functions": True}}, "functions is true"),
    ({"acme": {"secrets": -1}}, "secrets is -1"),
    ({"acme": {"builds": 0}}, "builds is 0: expected an integer from 1"),
    ({"functions": 5}, "functions: expected an object for each tenant"),
)
def test_invalid_quotas_are_rejected(table, message):
    with expect_error(message, ValueError):
        tenant_quotas.parse(json.dumps(table))


@cases(
    (TenantSettings(), [40, 500, 7, 3, 10, 200, 60, 100]),
    (quotas({"functions": 5, "builds": 1}), [5, 500, 7, 1, 10, 200, 60, 100]),
    (
        quotas({"jobs": 2}, acme={"jobs": None, "publicInstances": 0}),
        [40, 500, 0, 3, None, 200, 60, 100],
    ),
)
def test_named_limits_replace_those_of_other_keys_and_the_defaults(tenants, limits):
    functions = FunctionSettings(public_instances="20,acme=7")
    config = settings(tenants=tenants, functions=functions, third_party_build_limit=3)
    assert [config.quota_of("acme", quota) for quota in Quota] == [*limits, 52_000, 69_632, 4096, 10]


def test_function_quota_counts_only_the_tenants_existing_functions(make_world):
    world = make_world(tenants=quotas({"functions": 1}, tp10={"functions": None}))
    for name in ("tp10/a", "tp10/b", "tp1/a"):
        deploy(world, name)
    before = world.snapshot_all()
    message = "the functions quota of tenant tp1 is 1; it already has 1; delete a function, or…tenantQuotas"
    for dry_run in (True, False):
        with expect_error(message, QuotaExceeded):
            deploy(world, "tp1/b", dry_run=dry_run)
    assert world.snapshot_all() == before

    world.do(world.delete(function=FunctionId("tp1", "a")))
    deploy(world, "tp1/b")
    world.function = FunctionId("tp1", "a")
    with expect_error("functions quota", QuotaExceeded):
        world.do(world.rollback(revision="1"))


def test_function_counts_from_the_start_of_its_build(make_world):
    world = make_world(tenants=quotas({"functions": 1}))
    started = world.start()
    with expect_error("functions quota", QuotaExceeded):
        deploy(world, "tp1/b")
    world.reconfigure(tenants=quotas({"functions": 0, "instances": 0}))
    world.complete(started)
    assert world.recorded.deployment


def test_plan_shows_the_quotas_that_a_change_uses(make_world):
    world = make_world(tenants=quotas({"functions": 2, "instances": 15}))
    deploy(world, "tp1/a")
    summary = deploy(world, "tp1/b", 3, dry_run=True).fields["summary"]
    assert [(line["text"], line["attention"]) for line in summary if line["about"] == "quota"] == [
        ("functions: 2 of 2 after this change", True),
        ("instances: 13 of 15 after this change", False),
        ("cpuMillicores: 1300 of 52000 after this change", False),
        ("memoryMib: 1664 of 69632 after this change", False),
    ]
    with expect_error("requests 10 and the others use 10; set spec.scaling.maxReplicas to 5"):
        deploy(world, "tp1/b", dry_run=True)


def test_tenant_above_a_lowered_quota_can_update_shrink_and_delete(world):
    deploy(world, "tp1/p1", 8)
    deploy(world, "tp1/p2", 8)
    world.ready()
    world.reconfigure(tenants=quotas({"functions": 1, "instances": 2}))
    for replicas, tag in ((8, "2"), (5, "3")):
        deploy(world, "tp1/p1", replicas, tag)
        world.ready()
    assert world.recorded.configuration.max_scale == 5
    with expect_error("the instances quota of tenant tp1 is 2", QuotaExceeded):
        deploy(world, "tp1/p1", 6)
    world.do(world.delete())
    assert world.recorded.is_gone


@pytest.mark.virtual_clock
def test_concurrent_deployments_on_two_replicas_fill_the_quota_exactly(make_world):
    world = make_world(tenants=quotas({"functions": 3}))
    replicas = (world, world.replica())

    def try_deploy(number):
        try:
            return bool(deploy(replicas[number % 2], f"tp1/f{number}"))
        except (QuotaExceeded, StackBusy):
            return False

    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(try_deploy, range(8))) == 3
    assert world.turns[reservations.TASK].position().last == "[]"


@pytest.mark.virtual_clock
def test_reservation_of_another_replica_counts_until_it_expires(make_world):
    world = make_world(tenants=quotas({"functions": 1}))
    other = world.replica().parts.quotas
    with other.reserve(FunctionId("tp1", "a"), {}, {Quota.FUNCTIONS: 1}, dict, dry_run=False):
        with expect_error("have reserved the rest of the functions quota of tenant tp1 (1)", StackBusy):
            deploy(world, "tp1/b")
        deploy(world, "tp2/b")
        world.clock.now += reservations.TTL
        deploy(world, "tp1/b")


def test_builds_above_a_tenants_quota_wait(make_world):
    world = make_world(build_limit=0, tenants=quotas(tp1={"builds": 1}))
    for tenant in ("tp1", "tp2"):
        for parser in ("a", "b"):
            world.put(parser=parser)
            world.start(function=FunctionId(tenant, parser))
    world.build_starter.run_once()
    queue = world.parts.build_queue.read_if_limited()
    assert (len(queue.jobs), sum(not job["spec"]["suspend"] for job in world.observer.jobs())) == (4, 3)


def test_job_queue_has_the_tenants_limits():
    limits = limits_of(settings(tenants=quotas({"jobs": 2}, acme={"jobs": 5}, free={"jobs": None})))
    assert [limits.running_of(tenant) for tenant in ("other", "acme", "free")] == [2, 5, 0]
