"""Runs as Jobs: started once for each event, within limits, cancelled and repeated."""

import contextlib
import re
from dataclasses import replace
from datetime import timedelta

import pytest

from automation.calls import jobs
from automation.calls.jobs import JobRuns
from automation.errors import FunctionNotReady, InvalidEvent, Saturated
from automation.events.parser import parse
from automation.runs.list import Query
from components.settings.approval_rules import GateSettings
from tests.automation.calls.jobs_world import SETTINGS, World


@pytest.fixture
def world():
    world = World()
    yield world
    world.store.close()


def test_a_run_is_refused_while_too_many_of_its_third_party_wait(world, monkeypatch):
    monkeypatch.setattr(jobs, "MAX_WAITING", 4)
    for number in range(2):
        world.start(f"e{number}")
    world.now += timedelta(minutes=1)

    with pytest.raises(Saturated):
        world.start("one more")
    assert world.start("of another", third_party="tp2")


def test_a_run_is_repeated_with_the_limits_that_hold_now(world):
    run = world.start()
    world.round()
    world.cluster.end(f"run-{run}-1", 422, error={"code": "RUNTIME_ERROR", "message": "no"})
    world.round()

    world.state = replace(world.state, jobs=replace(world.state.jobs, memory="3Gi"))
    world.runs.retry(world.store.find(run), "somebody")
    assert world.function_of(f"run-{run}-2")["resources"]["limits"]["memory"] == "3Gi"

    world.state = replace(world.state, jobs=None)
    with pytest.raises(FunctionNotReady, match="add `jobs` to its specification"):
        world.runs.retry(world.store.find(run), "somebody")


def test_a_run_has_the_reason_why_its_pod_has_no_node(world):
    run = world.start()
    scheduled = {"type": "PodScheduled", "reason": "Unschedulable", "message": "1 Insufficient cpu. Sorry"}
    world.cluster.pods[f"run-{run}-1"] = {"status": {"conditions": [scheduled]}}

    world.round()
    assert world.runs.obstacle(f"run-{run}-1") == "it waits for a node: 1 Insufficient cpu"
    world.cluster.pods.clear()
    assert world.runs.obstacle(f"run-{run}-1") == ""
    world.cluster.refusals[f"run-{run}-1"] = "the cluster refuses its pod"
    assert world.runs.obstacle(f"run-{run}-1") == "the cluster refuses its pod"


def test_jobs_are_listed_once_for_many_events_at_once(world, monkeypatch):
    looks = []
    jobs = world.cluster.jobs
    monkeypatch.setattr(world.cluster, "jobs", lambda: looks.append(1) or jobs())

    for number in range(20):
        world.start(f"e{number}")

    assert (len(world.cluster.all), len(looks)) == (20, 1)


def test_a_run_is_started_once_for_repeated_events(world):
    assert world.start() == world.start()
    world.round()
    assert world.start()

    assert len(world.cluster.all) == 1
    assert len(world.store.page(Query()).runs) == 1


def test_a_function_without_jobs_starts_no_run(world):
    world.state = replace(world.state, jobs=None)

    assert world.start() is None
    assert world.cluster.all == {}


def test_limits_of_a_run_come_from_its_event_within_those_of_the_environment(world):
    run = world.start(job={"timeoutSeconds": 60, "resources": {"memory": "16Gi"}, "gpu": 2})
    container = world.function_of(f"run-{run}-1")

    assert container["resources"]["limits"] == {"cpu": "1", "memory": "16Gi", "nvidia.com/gpu": "2"}
    assert {"name": "TIMEOUT_SECONDS", "value": "60"} in container["env"]
    with pytest.raises(InvalidEvent, match="functionJobSeconds"):
        world.start("e2", job={"timeoutSeconds": 200_000})


def test_a_run_that_was_cancelled_is_gone_and_can_be_repeated(world):
    run = world.start()
    world.round()

    assert world.runs.cancel(world.store.find(run), "ann")
    assert (world.state_of(run), world.cluster.all) == ("cancelled", {})
    assert not world.runs.cancel(world.store.find(run), "ann")

    world.now += world.now - world.now.replace(second=0)
    world.runs.retry(world.store.find(run), "ben")
    world.round()
    assert world.state_of(run) == "running"
    assert list(world.cluster.all) == [f"run-{run}-2"]


@pytest.mark.parametrize(
    ("job", "said"),
    [
        ({"resources": {"cpu": 64}}, "cpu 64 is not allowed; allowed: at most 1"),
        ({"resources": {"memory": "2Gi"}}, "memory 2Gi is not allowed; allowed: at most 1Gi"),
        ({"gpu": 1}, "nvidia.com/gpu 1 is not allowed; allowed: at most 0"),
        ({"tries": 4, "timeoutSeconds": 60}, "tries 4 is not allowed; allowed: at most 3"),
        ({"resources": {"cpu": 1, "memory": "512Mi"}, "tries": 1}, ""),
    ],
)
def test_an_event_takes_no_more_than_gates_have_let_pass(world, job, said):
    gates = GateSettings(rules='[{"name": "big", "when": {"cores_above": 5}}]')
    runs = JobRuns(world.cluster, world.store, world.find, replace(SETTINGS, gates=gates), lambda: world.now)
    event = parse(
        {"id": "e", "source": "s", "type": "network.notifi.lambda.job.start"},
        {"third_party_id": "tp1", "parser_id": "parser1", "payload": {}, "job": job},
        correlation_id="c",
        traceparent=None,
    )

    with pytest.raises(InvalidEvent, match=re.escape(said)) if said else contextlib.nullcontext():
        assert runs.start(event).status == "accepted"
    assert len(world.cluster.all) == (not said)
