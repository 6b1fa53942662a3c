"""Turns of builds on a real API server: the service's own rights, the guards of an environment."""

import copy
import dataclasses
import datetime
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from automation.adapters.kubernetes import ADMISSIONS_CONFIG_MAP, KubernetesBuilds
from automation.builds.queue import build_queue, suspended_job_names
from automation.ports import Admissions, Reservation
from automation.settings import AutomationSettings, BuildLimits
from components.manifests import kaniko
from tests.cluster.pods import build_objects
from tests.cluster.server import Server


@pytest.fixture
def builds(server: Server, guarded: str, tmp_path: Path) -> Iterator[KubernetesBuilds]:
    user = {"token": server.token(guarded, "knative-lambda-builder")}
    path = tmp_path / "kubeconfig"
    path.write_text(json.dumps({**server.config, "users": [{"name": "admin", "user": user}]}))
    settings = AutomationSettings(
        environment="dev",
        backend_url="file:///nowhere",
        kubeconfig=str(path),
        namespace=guarded,
        registry="registry.test",
        monitor_image="registry.test/monitor:1",
    )
    made = KubernetesBuilds(settings)
    yield made
    made.close()


def test_of_two_replicas_that_give_turns_at_once_one_is_told_so(builds: KubernetesBuilds) -> None:
    first, second = builds.admissions(), builds.admissions()

    assert builds.record_admissions(Admissions(frozenset({"a", "b"}), first.version))
    assert not builds.record_admissions(Admissions(frozenset({"c"}), second.version))

    now = builds.admissions()
    assert now.jobs == {"a", "b"}
    assert builds.record_admissions(Admissions(frozenset(), now.version))
    assert not builds.record_admissions(Admissions(frozenset({"c"}), now.version))
    assert builds.admissions().jobs == frozenset()


def test_reserved_slots_are_kept_and_an_older_replica_that_does_not_know_them_leaves_them(
    builds: KubernetesBuilds, server: Server, guarded: str
) -> None:
    at = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)
    reserved = (Reservation("job-1", "tp1", at), Reservation("job-2", "tp_2.x", at))
    now = builds.admissions()

    version = builds.record_admissions(dataclasses.replace(now, jobs=frozenset({"a"}), reserved=reserved))
    assert builds.admissions() == Admissions(frozenset({"a"}), version, reserved)

    path = f"/api/v1/namespaces/{guarded}/configmaps/{ADMISSIONS_CONFIG_MAP}"
    server.patch(path, {"metadata": {"resourceVersion": version}, "data": {"jobs": ""}})
    assert builds.admissions().reserved == reserved
    assert builds.record_admissions(Admissions(version=builds.admissions().version))
    assert builds.admissions().reserved == ()


def test_a_suspended_job_waits_and_one_that_is_released_counts_as_running(
    builds: KubernetesBuilds, server: Server, guarded: str
) -> None:
    waiting: dict[str, Any] = copy.deepcopy(build_objects(guarded)[0])
    waiting["spec"]["suspend"] = True
    waiting["metadata"]["annotations"] |= {
        kaniko.QUEUED_AT: "2026-01-31T12:00:00+00:00",
        kaniko.PRIORITY: "high",
    }
    path = f"/apis/batch/v1/namespaces/{guarded}/jobs"
    name = server.call(path, waiting)["metadata"]["name"]
    limits = BuildLimits(running=1, third_party=0, waiting=0)

    found = build_queue(builds.jobs(), limits)
    assert [(one.name, one.priority) for one in found.admissible()] == [(name, "high")]
    assert suspended_job_names(builds.jobs()) == {name}

    server.patch(f"{path}/{name}", {"spec": {"suspend": False}})
    assert (suspended_job_names(builds.jobs()), build_queue(builds.jobs(), limits).running.total()) == (
        frozenset(),
        1,
    )
    server.delete(f"{path}/{name}")


def test_a_build_without_a_node_is_found(builds: KubernetesBuilds, server: Server, guarded: str) -> None:
    made = copy.deepcopy(build_objects(guarded)[1])
    made["spec"]["schedulerName"] = "of-the-test"
    path = f"/api/v1/namespaces/{guarded}/pods"
    server.call(path, made)
    assert not builds.has_unschedulable_build()

    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    server.merge(f"{path}/build/status", {"status": {"conditions": [condition]}})
    assert builds.has_unschedulable_build()

    server.delete(f"{path}/build?gracePeriodSeconds=0")
    assert not builds.has_unschedulable_build()
