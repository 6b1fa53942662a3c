"""Tests that each engine ends with exactly the recorded objects, wherever an update is killed."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from automation.errors import DependencyUnavailable, DeployFailed
from automation.events.configuration import Configuration, Public
from automation.function_stacks import records
from automation.functions.program import function_program
from components.settings.functions import FunctionSettings
from kn_common.kubernetes_client.rest import Unreachable
from kn_common.state_storage.stack_names import StackRef
from tests.automation.conftest import CODE, each_engine, only_automation_api
from tests.automation.fakes import Killed
from tests.automation.repair.test_reconciler import (
    IMAGE,
    OTHER_IMAGE,
    RUNNING,
    SCHEDULED,
    kill_after,
    reconcile,
)
from tests.automation.tables import cases

at_each_side = pytest.mark.parametrize("takes_effect", [False, True], ids=["before", "after"])


def kill_at(world, verb, kind, event, takes_effect=True):
    """Kill the replica at its first such request, and start another one."""
    if takes_effect:
        return kill_after(world, verb, kind, event)

    def record_write(its_verb, manifest):
        if (its_verb, manifest["kind"]) == (verb, kind):
            raise Killed

    with patch.object(world.cluster, "_record_write", record_write), pytest.raises(Killed):
        world.do(event)
    world.restart()
    return world.expire_leases()


def assert_objects_match_record(world):
    """A finished Job may be missing."""

    def describe(manifests):
        return {
            (item["kind"], item["metadata"]["name"]): (item.get("spec"), item.get("data"))
            for item in manifests
        }

    components = function_program(world.recorded, world.settings).components
    live = describe(world.cluster.objects.values())
    assert live == describe(
        resource.inputs
        for component in components
        for resource in component.resources
        if "spec" not in resource.ignore_changes or "Job" in world.cluster.kinds()
    )
    assert not world.engine.outputs(world.function.stack).is_ahead
    assert not [*Path(world.settings.backend_url).glob(".pulumi/locks/**/*.json")]


@each_engine
@at_each_side
@cases(*RUNNING)
def test_killed_deployment_is_undone(kind, takes_effect, world):
    kill_at(world, "create", kind, world.build_complete(world.start()), takes_effect)
    assert (reconcile(world), world.cluster.kinds()) == (1, ["Job"])
    assert_objects_match_record(world)


@each_engine
@at_each_side
@cases(*RUNNING)
def test_killed_deletion_is_finished(kind, takes_effect, world):
    world.specify(image=IMAGE)
    kill_at(world, "delete", kind, world.delete(), takes_effect)
    assert (reconcile(world), world.cluster.kinds(), reconcile(world)) == (1, [], 0)
    assert_objects_match_record(world)


@each_engine
@cases(redelivery=False, deletion=True)
def test_event_arrives_before_the_reconciler(is_deletion, world):
    kill_at(world, "create", "Service", event := world.build_complete(world.start()))
    world.do(world.delete() if is_deletion else event)
    assert world.cluster.kinds() == ([] if is_deletion else sorted([*RUNNING, "Job"]))
    assert_objects_match_record(world)


@each_engine
def test_killed_change_survives_write_of_the_record_and_killed_recovery(world):
    world.specify(image=IMAGE)
    kill_at(world, "patch", "Service", world.function_deploy(image=OTHER_IMAGE))
    assert records.rewrite(world.engine, world.settings, world.function.stack, replace, lambda _: "sent")
    kill_at(world, "update", "Service", world.build_start(), takes_effect=False)
    assert (reconcile(world), world.container()["image"]) == (1, IMAGE)
    assert_objects_match_record(world)


@each_engine
@cases("delete", "create")
def test_killed_replacement_does_not_repeat_finished_build(verb, world):
    world.roll_out()
    world.put(CODE + b"# newer\n")
    kill_at(world, verb, "Job", event := world.build_start())
    assert (reconcile(world), world.cluster.kinds()) == (1, RUNNING)
    assert world.do(event).fields["job_name"] == world.cluster.the("Job")["metadata"]["name"]


@each_engine
def test_killed_withdrawal_of_address_keeps_the_record(make_world):
    world = make_world(functions=FunctionSettings(domain="fn.example.com"))
    world.specify(image=IMAGE, configuration=Configuration(http=True, public=Public()))
    world.ready()
    kill_at(world, "delete", "DomainMapping", world.delete())
    assert (reconcile(world), world.container()["image"]) == (1, IMAGE)
    assert_objects_match_record(world)


@each_engine
def test_deleted_function_loses_its_stack(world):
    world.specify(image=IMAGE)
    world.do(world.delete())
    world.clock.forward(hours=25)
    assert (world.cleanup.run_once(), [*world.engine.list_stacks()]) == (1, [])


@each_engine
def test_deploys_after_killed_stack_init(world):
    stack, backend = StackRef(world.settings.project, world.function.stack), world.open_state()
    backend.write(".pulumi/meta.yaml", b"version: 1\n")
    backend.write(
        stack.checkpoint_key, json.dumps({"version": 0, "checkpoint": {"stack": stack.full_name}}).encode()
    )
    world.specify(image=IMAGE)
    assert (world.cluster.kinds(), world.recorded.deployment.image) == (RUNNING, IMAGE)


@each_engine
def test_create_without_response_is_undone(world):
    create = world.cluster.create

    def lose_response(*arguments, **query):
        create(*arguments, **query)
        raise Unreachable("connection reset by peer")

    with patch.object(world.cluster, "create", lose_response), pytest.raises(DependencyUnavailable):
        world.start()
    assert (reconcile(world), world.cluster.kinds()) == (1, [])


@each_engine
def test_recovery_leaves_object_of_another_owner(world):
    kill_at(world, "create", "Service", event := world.function_deploy(image=IMAGE))
    world.cluster.the("Service")["metadata"] |= {"managedFields": [{"manager": "helm"}], "annotations": {}}
    with pytest.raises(DeployFailed, match="exists"):
        world.do(event)
    assert (reconcile(world), world.cluster.kinds()) == (1, ["Service"])


@only_automation_api
@cases(same_engine=False, after_switch=True)
def test_kill_between_two_steps_is_undone(switches_engine, world):
    """The state then has no pending operation."""

    def kill(manifest):
        if manifest["kind"] == "PingSource":
            raise Killed

    world.specify(image=IMAGE)
    with patch.object(world.pulumi.provider, "before_step", kill), pytest.raises(Killed):
        world.specify(image=OTHER_IMAGE, configuration=SCHEDULED)
    world.pulumi = None if switches_engine else world.pulumi
    world.restart()
    assert (world.container()["image"], reconcile(world)) == (OTHER_IMAGE, 1)
    assert_objects_match_record(world)


@only_automation_api
def test_finishes_killed_update_of_embedded_engine(world):
    with patch.object(world, "pulumi", None):
        world.restart()
        world.specify(image=IMAGE)
        kill_at(
            world, "create", "PingSource", world.function_deploy(image=OTHER_IMAGE, configuration=SCHEDULED)
        )
    world.restart()
    assert (reconcile(world), reconcile(world)) == (1, 0)
    assert_objects_match_record(world)
