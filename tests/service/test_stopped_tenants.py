"""A suspended tenant has no pods. The reference model covers its rollouts."""

from unittest.mock import Mock

import pytest

from automation.functions.inputs import RolloutObserved
from components.manifests.function import ON
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.durable_helpers import deploy_refunds, start_waiting_run, wait_for_state
from tests.service.rest_harness import GATES
from tests.service.test_resource_quotas import admit_jobs
from tests.service.test_tenant_management import JOB_START, Platform


@pytest.fixture
def world(make):
    return make(Platform)


def list_kinds(world):
    return {kind for kind, _ in world.cluster.objects} - {"Job"}


async def set_suspended(world, suspended):
    await world.put_tenant(world.function.owner, suspended=suspended)
    await world.settle()


async def test_service_is_deleted_after_deliveries_have_drained(make):
    world = make(Platform)
    await world.create("acme/app", scaling={"minReplicas": 1})
    world.ready()
    before = list_kinds(world)
    await world.put_tenant(suspended=True)
    for seconds, expected in ((0, set()), (40, set()), (10, {"Service"})):
        world.clock.forward(seconds=seconds)
        world.automation.suspensions.run_once()
        assert (world.recorded.suspended, before - list_kinds(world)) == (True, expected)


@cases(("ready",), ("failed",))
async def test_events_are_held_until_the_start_has_ended(result, world):
    await world.create("acme/app", on=["block.mined"])
    await set_suspended(world, True)
    assert "block.mined" in world.cluster.the("ConfigMap")["metadata"]["annotations"][ON]
    await world.deliver("stopped")

    await set_suspended(world, False)
    assert (await world.deliver("starting")).status_code == 202
    assert (await world.automation.lookups.delivery_settings(world.function))["durable"]
    assert "has not started since" in error_text(await world.invoke("acme/app"), 409)
    assert world.starts.sent == []

    world.ready() if result == "ready" else world.fail("exit code 1")
    await world.settle()
    assert sorted(event["id"] for event in world.starts.sent) == ["starting", "stopped"]
    assert (world.describe()["phase"], world.describe()["revision"]) == (result, 1)
    assert ON not in world.cluster.the("ConfigMap")["metadata"]["labels"]


async def test_resumption_on_a_full_cluster_starts_again_before_knative_gives_up(world):
    await world.create("acme/app", on=["block.mined"])
    await set_suspended(world, True)
    await world.deliver("held")
    await set_suspended(world, False)
    waiting = RolloutObserved(number=1, ready=False, lacks_capacity=True)

    assert not world.automation.updates.process_observation(world.function, waiting)
    world.clock.forward(seconds=600)
    world.automation.updates.process_observation(world.function, waiting)
    assert "Service" not in list_kinds(world)
    await world.settle()
    assert ("Service" in list_kinds(world), world.starts.sent) == (True, [])
    world.ready()
    await world.settle()
    assert [event["id"] for event in world.starts.sent] == ["held"]


async def test_waiting_run_continues_on_its_own_revision(world):
    handler, called = await deploy_refunds(world), []
    world.ready()
    run, first = await start_waiting_run(world.api), world.container()
    await world.create("shop/refunds", durable={}, timeoutSeconds=77)
    world.ready()
    second = world.container()
    world.functions.call = lambda name, *rest: called.append(name) or handler.call(name, *rest)
    await set_suspended(world, True)
    (await world.api.post(f"/runs/{run}/answer", json={"step": "finance", "result": 1})).raise_for_status()

    await set_suspended(world, False)
    assert world.container() == first != second
    world.automation.updates.process_observation(
        world.function, RolloutObserved(number=1, ready=True, revision="new")
    )
    assert (world.container(), called) == (second, [])
    world.ready()
    await wait_for_state(world.api, run, "succeeded")
    assert {"revisionName": "new", "tag": "r1"} in world.cluster.the("Service")["spec"]["traffic"]
    assert called == [f"r1-{world.function.name}"]


@cases((2, ["acme"], "running"), (1, [], "failed"))
async def test_running_job_is_evicted_by_a_suspension_but_not_by_a_pause(tries, resumed, state, world):
    await world.create("acme/app", jobs={"tries": tries})
    run = (await world.post(JOB_START, "acme/app", {})).json()["run_id"]
    admit_jobs(world)
    await world.api.put("/functions/acme/app/pause")
    assert [admit_jobs(world) for _ in range(2)][-1] == ["acme"]
    await world.api.delete("/functions/acme/app/pause")
    await world.put_tenant(suspended=True)
    assert [admit_jobs(world) for _ in range(3)][-1] == []
    await world.put_tenant(suspended=False)
    assert (admit_jobs(world), world.parts.runs.find(run).state) == (resumed, state)


async def test_resuming_rebuilds_the_image_that_a_restore_had_to_omit(make, terminal):
    world = make(Platform)
    await world.create("acme/app")
    world.ready()
    await set_suspended(world, True)
    await world.deliver("held")
    world.destination.gone.add(world.recorded.deployment.image)
    status, out, _ = await (await terminal(world))("env", "restore", "--yes")
    assert (status, "resuming it rebuilds" in out, world.latest_build().is_live) == (1, True, False)
    world.starts.sent.clear()  # The command has probed the Broker.

    await set_suspended(world, False)
    build = world.latest_build()
    assert (build.is_live, world.starts.sent) == (True, [])
    world.destination.gone.clear()
    world.complete(Mock(fields={**vars(build), "image_uri": build.image}))
    world.ready()
    await world.settle()
    assert [event["id"] for event in world.starts.sent] == ["held"]


async def test_gates_apply_to_a_stopped_function(make):
    world = make(Platform, gates=GATES)
    await world.create("acme/app")
    await set_suspended(world, True)
    assert (world.recorded.is_stopped, (await world.send(world.delete())).status) == (True, "parked")
