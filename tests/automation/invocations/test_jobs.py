"""Runs as Jobs: deduplication, limits, fair ordering, retries and recording."""

import json
from dataclasses import replace
from unittest.mock import Mock, patch

import pytest

from automation.errors import DependencyUnavailable, FunctionNotReady, InvalidEvent, Saturated
from automation.events.job_limits import JobLimits
from automation.events.parser import parse
from automation.jobs import job_results, job_runs
from automation.jobs.job_results import JobRunWatcher
from automation.jobs.job_runs import JobRuns
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.tenant_records import TenantRecords
from automation.runs.record import run_id
from automation.runs.store import Query, RunStore
from components.manifests import job_run
from components.manifests.function import CONTAINER
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from components.settings.tenant_quotas import DEFAULTS
from components.settings.tenants import TenantSettings
from kn_common.system import REAL
from tests.automation import factories
from tests.automation.conftest import Clock
from tests.automation.environments import settings
from tests.automation.fakes import JobCluster
from tests.automation.invocations.test_invocations import call
from tests.automation.memory_stores import MemoryObjects, MemoryScanCursor
from tests.automation.tables import cases, expect_error

RUN = run_id(factories.FUNCTION, "shop", "e1")
FIRST, SECOND = f"run-{RUN}-1", f"run-{RUN}-2"
PERMANENT_FAILURE = {"status": 422, "error": {"code": "RUNTIME_ERROR", "message": "no"}}
NO_QUOTAS = TenantQuotas(
    settings(tenants=TenantSettings(quotas=json.dumps({"*": dict.fromkeys(DEFAULTS)}))),
    TenantRecords(MemoryObjects(), Mock(), REAL),
    Mock(),
    Mock(),
    Mock(),
    REAL,
)
UNAVAILABLE = DependencyUnavailable("it does not answer")


class JobHarness:
    """A function that allows Jobs, in a fake cluster with a limit of four."""

    def __init__(self):
        self.cluster, self.clock, self.cursor = JobCluster(), Clock(), MemoryScanCursor()
        self.store = RunStore(MemoryObjects(), self.clock)
        self.state = factories.with_spec(factories.running(), jobs=JobLimits())
        self.broker = Mock()
        self.runs = self.runs_with()
        self.watcher = self.replica()

    def find(self, function):
        return replace(self.state, function=function)

    def runs_with(self, **more):
        config = settings(functions=FunctionSettings(job_limit=4), **more)
        return JobRuns(self.cluster, self.store, self.find, config, NO_QUOTAS, self.clock)

    def replica(self):
        return JobRunWatcher(
            self.cluster,
            self.store,
            self.find,
            self.runs.limits,
            NO_QUOTAS,
            self.cursor,
            self.clock,
            self.broker,
        )

    def start(self, id="e1", third_party="tp1", **job):
        envelope = {"id": id, "source": "shop", "type": "network.notifi.lambda.job.start"}
        data = {"third_party_id": third_party, "parser_id": "parser1", "payload": {"a": 1}, "job": job}
        return self.runs.start(parse(envelope, data, correlation_id="c", traceparent=None))

    def round(self):
        self.clock.forward(seconds=30)
        return self.watcher.run_once()

    def run_until(self, job=FIRST, **how):
        """Have a Job begin and end, with a round after each."""
        self.round()
        self.cluster.end(job, **how)
        self.round()

    @property
    def run(self):
        return self.store.find(RUN)

    def containers(self, job):
        """Return the function's container in a Job, and the one that calls it."""
        pod = self.cluster.all[job]["spec"]["template"]["spec"]
        return *pod["initContainers"], *pod["containers"]


@pytest.fixture
def idle():
    yield (world := JobHarness())
    world.store.close()


@pytest.fixture
def world(idle):
    """A harness with one waiting run."""
    assert (idle.start().status, idle.run.state) == ("accepted", "waiting")
    return idle


def test_run_starts_once_and_records_result(world):
    assert (world.start().status, world.round(), world.replica().run_once()) == ("accepted", 1, 0)
    assert (bool(world.start()), world.run.state, list(world.cluster.all)) == (True, "running", [FIRST])
    world.cluster.end(FIRST, 200, result={"statusCode": 200, "body": [1, 2]})
    world.round()
    (run,) = world.store.page(Query()).runs
    assert (run.state, run.attempts, world.run.as_details_json()["result"]) == ("succeeded", 1, [1, 2])
    assert (world.run.as_json()["cost_usd"], world.round()) == (pytest.approx((0.0405 + 0.0045) / 60), 0)


@cases(
    (PERMANENT_FAILURE, "failed", 1),
    ({"status": 500, "error": {"code": "TRANSIENT_ERROR", "message": "no"}}, "running", 2),
    ({"reason": "BackoffLimitExceeded"}, "running", 2),
    ({"reason": "DeadlineExceeded"}, "failed", 1),
    its_pod_is_gone_and_the_clusters_clock_is_behind=({"kind": "Complete", "at": -60}, "succeeded", 1),
)
def test_retries_only_retryable_failures(how, state, tries, world):
    world.run_until(**how)
    world.round()
    assert (world.run.state, len(world.cluster.all)) == (state, tries)
    assert state == "running" or world.run.ended_at >= world.run.began_at


@cases(
    ({"statusCode": 500, "body": "bad"}, "the handler returned status 500"),
    ({"statusCode": 200, "body": {"statusCode": "404", "error": "no"}}, "the handler returned status 404"),
    ({"statusCode": 200, "body": {"statusCode": 500, "url": "checked"}}, ""),
)
def test_returned_error_status_fails_the_run_without_a_retry(result, message, world):
    world.run_until(status=200, result=result)
    assert (world.run.state, world.run.entry.message) == ("failed" if message else "succeeded", message)
    assert (world.run.as_details_json()["result"], list(world.cluster.all)) == (result["body"], [FIRST])
    assert json.loads(world.broker.send.call_args.args[0].body)["result"] == result


OUT_OF_MEMORY = {"exitCode": 137, "reason": "OOMKilled"}
MEMORY_ADVICE = "out of memory; raise spec.jobs.resources.memory"


@cases(
    *((OUT_OF_MEMORY, {"exitCode": code}, MEMORY_ADVICE) for code in (0, 137, 143)),
    ({"exitCode": 139}, {"exitCode": 143}, "signal SIGSEGV"),
    ({"exitCode": 1}, OUT_OF_MEMORY, MEMORY_ADVICE),
)
def test_crash_is_reported_instead_of_the_stop_after_it(earlier, later, reason):
    at = "2026-01-31T12:00:00Z"
    states = {"lastState": earlier, "state": later}
    sidecar = {name: {"terminated": {**state, "finishedAt": at}} for name, state in states.items()}
    pod = {
        "metadata": {"labels": {job_run.RUN: RUN}},
        "status": {"initContainerStatuses": [{"name": CONTAINER, **sidecar}]},
    }
    job = {"status": {"conditions": [{"type": "Failed", "status": "True", "lastTransitionTime": at}]}}
    assert job_results.attempt_outcome(job, pod, None).message == f"the function's process exited: {reason}"


def test_retries_keep_revision_and_stop_at_limit(idle):
    idle.start(tries=2)
    idle.state = replace(idle.state, deployment=replace(idle.state.deployment, image="newer"))
    idle.run_until(FIRST, status=500, at=60)
    idle.run_until(SECOND, status=500, at=120)
    functions, callers = zip(idle.containers(FIRST), idle.containers(SECOND), strict=True)
    assert functions[0] == functions[1]
    first, second = (json.loads(job_run.event_of(caller))["data"]["metadata"] for caller in callers)
    assert (first, second) == ({}, {"retryCount": 1})
    assert (idle.run.state, idle.run.attempts) == ("failed", 2)


@cases((1, 1), (2, 2 + job_run.MAX_FREE_EVICTIONS))
def test_evictions_are_free_up_to_a_limit_unless_tries_is_one(tries, attempts, idle):
    idle.start(tries=tries)
    for number in range(1, attempts + 1):
        idle.run_until(f"run-{RUN}-{number}", at=60 * number)
    assert (idle.run.state, len(idle.cluster.all)) == ("failed", attempts)
    assert "its pod was lost" in idle.run.entry.message


def test_terminating_pod_leaves_all_attempts_for_failures(idle):
    idle.start(tries=2)
    idle.cluster.pods[FIRST] = {"metadata": {"name": FIRST, "deletionTimestamp": "2026-01-31T12:00:00Z"}}
    idle.run_until(FIRST, at=60)
    idle.run_until(SECOND, status=500, at=120)
    idle.run_until(f"run-{RUN}-3", status=500, at=180)
    assert (idle.run.state, len(idle.cluster.all)) == ("failed", 3)


def test_unresponsive_node_retries_after_grace_period(world):
    world.cluster.read_response = Mock(side_effect=UNAVAILABLE)
    world.round()
    world.cluster.pods[FIRST] = {"metadata": {"name": "p"}, "status": {"phase": "Running"}}
    world.cluster.end(FIRST, kind="FailureTarget", reason="BackoffLimitExceeded")
    assert [world.round() and len(world.cluster.all) for _ in range(8)] == [1, 1, 1, 1, 1, 2, 2, 2]
    assert world.run.state == "running"


def test_reports_pod_rejection(world):
    world.cluster.refusals[FIRST] = "exceeded quota"
    assert world.runs.pending_reason(FIRST) == "exceeded quota"


def test_tenants_are_scheduled_fairly(idle):
    idle.cluster.jobs = listing = Mock(wraps=idle.cluster.jobs)
    for number, third_party in enumerate(["tp1"] * 6 + ["tp2"] * 3):
        idle.start(str(number), third_party)
        idle.clock.forward(milliseconds=1)
    assert listing.call_count == 1, "Jobs are listed once for many events"
    names = list(idle.cluster.all)
    idle.cluster.all = dict(reversed(idle.cluster.all.items()))
    idle.cluster.end(names[0], 200)
    idle.round()
    begun = [at for at, name in enumerate(names) if not idle.cluster.all[name]["spec"]["suspend"]]
    assert begun == [1, 2, 6, 7]


def test_rejects_run_when_tenant_queue_is_full(world, monkeypatch):
    monkeypatch.setattr(job_runs, "MAX_WAITING", 4)
    world.start("e2")
    world.clock.now = factories.at(60)
    with pytest.raises(Saturated):
        world.start("one more")
    assert world.start("of another", "tp2")


def test_runs_require_jobs_and_deployment(world):
    world.state = factories.with_spec(world.state, jobs=None)
    assert world.start("e2") is None
    world.state = replace(world.state, deployment=None)
    world.round()
    assert (world.run.state, world.cluster.all) == ("cancelled", {})


def test_cancelled_run_can_be_retried(world):
    world.round()
    assert [bool(world.runs.cancel(world.run, "ann")) for _ in range(2)] == [True, False]
    assert (world.run.state, world.cluster.all) == ("cancelled", {})
    world.clock.now = factories.at(60)
    world.runs.retry(world.run, "ben")
    world.round()
    assert (world.run.state, list(world.cluster.all)) == ("running", [SECOND])


@cases("resume", "pod", "create")
def test_cancel_during_round_stops_run(moment, world):
    """Covers cancellation as the run starts, and while its next attempt is created."""
    if moment != "resume":
        world.round()
        world.cluster.end(FIRST)

    def cancelled_first(*arguments):
        delattr(world.cluster, moment)
        assert world.runs.cancel(world.run, "ada")
        world.clock.forward(seconds=1)
        return getattr(world.cluster, moment)(*arguments)

    setattr(world.cluster, moment, cancelled_first)
    for _ in range(3):
        world.round()
    assert (world.run.state, world.cluster.jobs()) == ("cancelled", [])


def test_retry_uses_current_limits(world):
    with patch.object(world.store, "add", side_effect=UNAVAILABLE):
        world.round()
    world.run_until(**PERMANENT_FAILURE)
    world.state, failed = factories.with_spec(world.state, jobs=JobLimits(memory="3Gi")), world.run
    assert [world.runs.retry(failed, name) for name in ("ada", "ben")] == [True, False]
    world.round()
    assert (failed.state, world.run.state) == ("failed", "running")
    assert world.containers(SECOND)[0]["resources"]["limits"]["memory"] == "3Gi"
    world.state = factories.with_spec(world.state, jobs=None)
    with pytest.raises(FunctionNotReady, match="add `jobs` to its spec"):
        world.runs.retry(world.run, "ada")


def test_run_that_was_read_before_a_finished_retry_is_not_retried(world):
    world.run_until(**PERMANENT_FAILURE)
    failed = world.run
    world.clock.forward(seconds=60)
    assert world.runs.retry(failed, "ada")
    assert world.runs.cancel(world.run, "ada")

    assert not world.runs.retry(failed, "ben")


def test_event_limits_are_capped_by_environment(idle):
    idle.start(timeoutSeconds=60, resources={"memory": "16Gi"}, gpu=2)
    function, _ = idle.containers(FIRST)
    assert function["resources"]["limits"] == {"cpu": "1", "memory": "16Gi", "nvidia.com/gpu": "2"}
    assert {"name": "TIMEOUT_SECONDS", "value": "60"} in function["env"]
    with pytest.raises(InvalidEvent, match="functionJobSeconds"):
        idle.start("e2", timeoutSeconds=200_000)


@cases(
    ({"resources": {"cpu": 64}}, "cpu 64 is not allowed; allowed: at most 1"),
    ({"resources": {"memory": "2Gi"}}, "memory 2Gi is not allowed; allowed: at most 1Gi"),
    ({"gpu": 1}, "nvidia.com/gpu 1 is not allowed; allowed: at most 0"),
    ({"tries": 4, "timeoutSeconds": 60}, "tries 4 is not allowed; allowed: at most 3"),
    ({"resources": {"cpu": 1, "memory": "512Mi"}, "tries": 1}, ""),
)
def test_event_cannot_exceed_approved_limits(job, reported, idle):
    idle.runs = idle.runs_with(gates=GateSettings(rules='[{"name": "big", "when": {"cores_above": 5}}]'))
    with expect_error(reported):
        idle.start(**job)
    assert len(idle.cluster.all) == (not reported)


@cases(
    (200, "[1]", "[1]", ""),
    (200, '{"result": 7}', "7", ""),
    (200, '{"result": {"body": NaN}}', "null", ""),
    (500, '{"error": "text"}', "", "the function returned 500"),
    (500, "[" * 5000, "", "the function returned 500"),
)
def test_job_ends_with_any_response(status, body, result, message):
    complete = {"type": "Complete", "status": "True", "lastTransitionTime": "2026-01-31T12:00:00Z"}
    end = job_results.attempt_outcome(
        {"status": {"conditions": [complete]}}, None, {"status": status, "body": body}
    )
    assert (end.result, end.message) == (result, message)


def test_truncated_response_is_not_stored_as_the_result():
    complete = {"type": "Complete", "status": "True", "lastTransitionTime": "2026-01-31T12:00:00Z"}
    response = {"status": 200, "body": '{"functionName": "report", "result": {"body": "aa', "cut": True}

    end = job_results.attempt_outcome({"status": {"conditions": [complete]}}, None, response)

    assert "was not stored, because the response exceeds 256 KiB" in json.loads(end.result)
    assert end.message == ""


@cases(
    without_wrapper=(201, "aaaa", {}, 201),
    evicted=(200, '{"functionName":"f","result":{"statusCode":503,"body":"a', {"deletionTimestamp": ""}, 503),
)
def test_lost_result_is_a_failure_with_its_status(status, body, metadata, expected, world):
    world.cluster.read_response = lambda _: {"status": status, "body": body, "cut": True}
    world.cluster.pod = lambda name: {"metadata": {"name": name, **metadata}}
    world.run_until(status=status)

    (message,) = world.broker.send.call_args.args
    data = json.loads(message.body)
    assert (world.run.state, list(world.cluster.all)) == ("failed", [FIRST])
    assert message.headers["ce-type"].endswith("response.error")
    assert data["result"] == {"statusCode": expected, "body": None}
    assert "exceeds 256 KiB" in data["error"]["message"]


@cases(
    ({"status": 200, "result": {"body": 7}}, "success"),
    (PERMANENT_FAILURE, "error"),
    ({"reason": "DeadlineExceeded"}, "timeout"),
    for_the_scheduler=({**PERMANENT_FAILURE, "status": 200, "contextId": "c"}, "error"),
)
def test_outcome_is_published_until_the_broker_accepts_it(how, kind, world):
    world.broker.send.side_effect = [UNAVAILABLE, None]
    world.run_until(**how)
    assert (world.round(), world.round()) == (1, 0)
    first, second = (call.args[0] for call in world.broker.send.call_args_list)
    assert first == second
    assert (first.headers["ce-type"].rpartition(".")[2], first.headers["ce-causationid"]) == (kind, "e1")


@cases((200, 0), (422, 0), (500, 1))
def test_only_the_outcome_that_no_pod_has_reported_is_published(status, published, idle):
    idle.start(tries=2)
    idle.run_until(FIRST, status=500, functionName="f")
    idle.run_until(SECOND, status=status, functionName="f")
    assert idle.broker.send.call_count == published


def test_scheduled_job_gets_the_name_of_its_schedule(idle):
    idle.state = factories.with_spec(idle.state, jobs=JobLimits(schedules=("nightly",)))
    idle.runs.start_scheduled(replace(call(), metadata={"schedule": "nightly"}))
    (job,) = idle.cluster.jobs()
    assert job_results._read_event(job)["data"]["metadata"] == {"schedule": "nightly"}
