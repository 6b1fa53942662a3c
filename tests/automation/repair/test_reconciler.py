"""Tests that the reconciler finishes interrupted work. The simulation covers further cases."""

from unittest.mock import Mock

import pytest

from automation.assembly.tasks import create_reconciler
from automation.errors import DependencyUnavailable, DeployFailed, StackBusy
from automation.events.configuration import Configuration, Public, Schedule
from automation.events.model import FunctionId
from automation.functions.inputs import RolloutObserved
from components.settings.functions import FunctionSettings
from kn_common.kubernetes_client.rest import ApiError, Unreachable
from tests.automation.conftest import each_engine
from tests.automation.fakes import Killed
from tests.automation.tables import cases

IMAGE, OTHER_IMAGE = "registry.test/other:1", "registry.test/other:2"
SCHEDULED = Configuration(schedules=(Schedule(name="hourly", cron="0 * * * *"),))
RUNNING = ["ConfigMap", "Service", "ServiceAccount", "Trigger"]


def reconcile(world):
    """Run the two passes that trigger a stack update and return the number of updated stacks."""
    reconciler = create_reconciler(world.parts, world.automation.updates.process_observation)
    assert reconciler.run_once() == 0, "a sender that retries goes first"
    return reconciler.run_once()


def kill_after(world, verb, kind, event):
    """Kill the replica right after its first such request, and start another one."""
    request = getattr(world.cluster, verb)

    def fatal(*arguments, **query):
        response = request(*arguments, **query)
        if world.cluster.calls[-1][1] == kind:
            raise Killed
        return response

    setattr(world.cluster, verb, fatal)
    with pytest.raises(Killed):
        world.do(event)
    delattr(world.cluster, verb)
    world.restart()
    world.expire_leases()


@pytest.fixture
def running(world):
    world.specify(image=IMAGE)
    world.ready()
    return world


@each_engine
def test_an_interrupted_deletion_is_finished(running):
    kill_after(running, "delete", "Trigger", running.delete())
    assert (running.describe()["phase"], "Service" in running.cluster.kinds()) == ("deleted", True)
    assert (reconcile(running), running.cluster.kinds()) == (1, [])
    assert reconcile(running) == 0


@each_engine
def test_restore_after_interrupted_deletion_recreates_objects(running):
    kill_after(running, "delete", "Service", running.delete())
    running.do(running.rollback("1"))
    assert running.cluster.kinds() == RUNNING


@each_engine
def test_deletes_object_from_interrupted_update(running):
    kill_after(running, "create", "PingSource", running.function_deploy(image=IMAGE, configuration=SCHEDULED))
    assert (reconcile(running), running.cluster.kinds()) == (1, RUNNING)


@each_engine
def test_reverts_change_when_later_object_is_rejected(running):
    running.cluster.reject("create", "PingSource")
    with pytest.raises(DeployFailed, match="cannot create PingSource"):
        running.specify(image=OTHER_IMAGE, configuration=SCHEDULED)
    assert running.container()["image"] == OTHER_IMAGE
    assert (reconcile(running), running.container()["image"]) == (1, IMAGE)


@each_engine
def test_cleans_up_interrupted_first_deployment(world):
    kill_after(world, "create", "Service", world.function_deploy(image=IMAGE))
    assert (reconcile(world), world.cluster.kinds()) == (1, [])


@each_engine
def test_recreates_deleted_build_job(world):
    job = world.start().fields["job_name"]
    kill_after(world, "delete", "Job", world.build_start(force=True))
    assert (reconcile(world), world.cluster.the("Job")["metadata"]["name"]) == (1, job)


def test_recreates_missing_replay_test_job(running):
    running.specify(image=OTHER_IMAGE, tries=True)
    jobs = set(running.jobs.all)
    running.jobs.all.clear()
    assert (reconcile(running), set(running.jobs.all)) == (1, jobs)


@each_engine
def test_unrecorded_public_revision_gets_no_traffic(make_world):
    world = make_world(functions=FunctionSettings(domain="fn.example.com"))
    public = Configuration(http=True, public=Public())
    world.specify(image=IMAGE, configuration=public)
    world.ready()
    kill_after(world, "patch", "Service", world.function_deploy(image=OTHER_IMAGE, configuration=public))
    reconcile(world)
    traffic = world.cluster.the("Service")["spec"]["traffic"]
    assert [(one.get("revisionName"), one["percent"]) for one in traffic] == [
        ("lambda-00001", 100),
        (None, 0),
    ]
    world.ready()
    world.ready()
    assert (world.recorded.rollout, "traffic" in world.cluster.the("Service")["spec"]) == (None, False)


@each_engine
def test_canary_without_service_is_not_ready(running):
    running.specify(image=OTHER_IMAGE, canary=(10,))
    running.cluster.objects = {
        key: one for key, one in running.cluster.objects.items() if key[0] != "Service"
    }
    running.automation.updates.process_observation(
        running.function, RolloutObserved(number=2, ready=True, revision="lambda-00002")
    )
    assert running.recorded.deployment.ready_at is None


def test_ignores_status_of_unrecorded_revision(running):
    running.specify(image=OTHER_IMAGE)
    running.services.service = lambda function: {"metadata": {"uid": "1", "generation": 3}}
    for generation, is_recorded in ((2, False), (3, True)):
        seen = RolloutObserved(number=2, ready=True, revision="lambda-00003", spec_version=f"1/{generation}")
        assert running.automation.updates.process_observation(running.function, seen) is is_recorded


def test_deletion_keeps_context_of_other_replica(running):
    key = "build-context/p1/tp1/next/context.tar.gz"
    running.store.objects[running.settings.context_bucket, key] = b""
    running.do(running.delete())
    assert running.contexts() == [key]


@each_engine
def test_failed_recovery_is_retried_and_logged(running, caplog):
    running.cluster.reject("delete", "Trigger")
    with pytest.raises(DeployFailed):
        running.do(running.delete())
    reconciler = create_reconciler(running.parts, running.automation.updates.process_observation)
    for _ in range(4):
        reconciler.run_once()
    reasons = [one.kl_error for one in caplog.records if one.message == "failed to reconcile a function"]
    assert ["cannot delete Trigger" in reason for reason in reasons] == [True] * 3
    running.cluster.refusals.clear()
    reconciler.run_once()
    assert running.cluster.kinds() == []


def test_reads_only_changed_stacks(running):
    reconciler = create_reconciler(running.parts, running.automation.updates.process_observation)
    reconciler.run_once()
    running.specify(image=IMAGE, function=FunctionId("tp1", "p2"))
    running.engine.outputs = reads = Mock(wraps=running.engine.outputs)
    reconciler.run_once()
    reads.assert_called_once_with("fn-tp1-p2")


@cases(
    (Unreachable("read timed out"), 503),
    (ApiError(500, "InternalError", "etcd has no leader"), 503),
    (ApiError(429, "TooManyRequests", "slow down"), 503),
    (ApiError(422, "Invalid", "no such field"), 422),
    (ApiError(400, "BadRequest", 'admission webhook "w" denied the request: no'), 422),
    (ApiError(403, "Forbidden", 'services "a" is forbidden: exceeded quota: q'), 422),
    (ApiError(413, "RequestEntityTooLarge", "limit is 3145728"), 422),
    (ApiError(403, "Forbidden", 'jobs.batch "a" is forbidden: exceeded quota: q'), 500),
    (ApiError(403, "Forbidden", 'services is forbidden: User "u" cannot create resource "services"'), 500),
    (ApiError(403, "Forbidden", 'services "a" is forbidden: status unknown for quota: q'), 503),
)
def test_failed_update_reports_cause_and_status(cause, status, world):
    world.cluster.create = Mock(side_effect=cause)
    with pytest.raises((DependencyUnavailable, DeployFailed)) as error:
        world.specify(image=IMAGE)
    reason = getattr(cause, "message", str(cause))
    assert (error.value.status, reason in error.value.message, reason in error.value.public) == (
        status,
        True,
        False,
    )


def test_deletion_keeps_context_of_next_build(world):
    world.start()
    up = world.engine.up

    def then_build_the_same_code(*arguments, **options):
        del world.engine.up
        snapshot = up(*arguments, **options)
        world.start()
        return snapshot

    world.engine.up = then_build_the_same_code
    world.do(world.delete())
    assert world.contexts() == [world.recorded.build.context_key]


def test_build_restores_context_that_a_late_cleanup_removed(world):
    world.start()
    key, up = world.recorded.build.context_key, world.engine.up
    world.do(world.delete())

    def after_late_cleanup(*arguments, **options):
        world.store.remove_context(key)
        return up(*arguments, **options)

    world.engine.up = after_late_cleanup
    world.start()
    assert world.contexts() == [key]


@pytest.mark.virtual_clock
def test_record_removal_blocks_concurrent_deployment(running):
    running.do(running.delete())
    running.clock.forward(hours=25)
    other, backend = running.replica(), running.engine._storage.backend
    other.engine._stack_mutexes = type(running.engine._stack_mutexes)()  # another process
    delete, statuses = backend.delete, []

    def deploy_first(key):
        backend.delete = delete
        with pytest.raises(StackBusy) as error:
            other.specify(image=IMAGE)
        statuses.append(error.value.status)
        delete(key)

    backend.delete = deploy_first
    assert (running.cleanup.run_once(), statuses) == (1, [409])
