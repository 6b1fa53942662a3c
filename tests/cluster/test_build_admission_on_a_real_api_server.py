"""Tests for build admission on a real API server, with the control plane's permissions."""

import copy
import dataclasses
import datetime
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from automation.adapters.kubernetes.builds import ADMISSIONS_CONFIG_MAP, KubernetesBuilds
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
    path.write_text(json.dumps(server.config_for(user)))
    settings = AutomationSettings(
        environment="dev",
        backend_url="file:///nowhere",
        kubeconfig=str(path),
        namespace=guarded,
        registry="registry.test",
        monitor_image="registry.test/monitor:1",
    )
    adapter = KubernetesBuilds(settings)
    yield adapter
    adapter.close()


def test_concurrent_admission_write_conflicts(builds: KubernetesBuilds) -> None:
    first, second = builds.admissions(), builds.admissions()

    assert builds.record_admissions(Admissions(frozenset({"a", "b"}), first.version))
    assert not builds.record_admissions(Admissions(frozenset({"c"}), second.version))

    now = builds.admissions()
    assert now.jobs == {"a", "b"}
    assert builds.record_admissions(Admissions(frozenset(), now.version))
    assert not builds.record_admissions(Admissions(frozenset({"c"}), now.version))
    assert builds.admissions().jobs == frozenset()


def test_older_replica_preserves_reserved_slots(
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


def test_suspended_job_counts_as_running_after_release(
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

    queue = build_queue(builds.jobs(), limits)
    assert [(one.name, one.priority) for one in queue.admissible()] == [(name, "high")]
    assert suspended_job_names(builds.jobs()) == {name}

    server.patch(f"{path}/{name}", {"spec": {"suspend": False}})
    assert (suspended_job_names(builds.jobs()), build_queue(builds.jobs(), limits).running.total()) == (
        frozenset(),
        1,
    )
    server.delete(f"{path}/{name}")


def test_detects_unschedulable_build(builds: KubernetesBuilds, server: Server, guarded: str) -> None:
    manifest = copy.deepcopy(build_objects(guarded)[1])
    manifest["spec"]["schedulerName"] = "of-the-test"
    path = f"/api/v1/namespaces/{guarded}/pods"
    server.call(path, manifest)
    assert not builds.has_unschedulable_build()

    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    server.merge(f"{path}/build/status", {"status": {"conditions": [condition]}})
    assert builds.has_unschedulable_build()

    server.delete(f"{path}/build?gracePeriodSeconds=0")
    assert not builds.has_unschedulable_build()
