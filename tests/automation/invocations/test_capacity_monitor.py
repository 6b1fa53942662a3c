"""Functions whose pods a quota has rejected are retried once it has room, and not before."""

import random

import pytest

from automation.errors import DependencyUnavailable
from automation.functions.shortages import QUOTA_FULL, Shortage
from automation.invocations.capacity_monitor import MAX_RETRIES_PER_RUN, RETRY, CapacityMonitor
from tests.automation.factories import FUNCTION
from tests.automation.fakes import raise_unavailable
from tests.automation.instances import LABELS, QUOTA, READY, define_pod, define_revision
from tests.automation.tables import cases

FOR_CPU = (
    'pods "x" is forbidden: exceeded quota: operators-own, requested: limits.memory=640Mi,requests.cpu=100m,'
)
FOR_CPU += " used: limits.memory=1Gi,requests.cpu=300m, limited: limits.memory=1Gi,requests.cpu=300m"


def define_quota(hard, used, name="operators-own"):
    return {"metadata": {"name": name}, "status": {"hard": hard, "used": used}}


FULL = define_quota({"pods": "7"}, {"pods": "7"})


class Cluster:
    """Also the monitor's clock."""

    def __init__(self):
        self.pods, self.revisions, self.quotas, self.patches = [], [define_revision()], [], []
        self.seconds, self.random = 0, random.Random(0)
        self.monitor = self.create_monitor()

    def create_monitor(self):
        return CapacityMonitor(
            lambda _: self.pods, lambda: self.revisions, lambda: self.quotas, self.patch, self
        )

    def time(self):
        return self.seconds

    def patch(self, name, annotations):
        self.patches.append((name, annotations[RETRY]))
        next(each for each in self.revisions if each["metadata"]["name"] == name)["metadata"] |= {
            "annotations": annotations
        }


@pytest.fixture
def cluster():
    return Cluster()


@cases(
    full=([FULL], QUOTA),
    deleted=([define_quota({"pods": "7"}, {"pods": "7"}, "another")], ""),
    raised=([define_quota({"pods": "1k"}, {"pods": "7"})], ""),
    freed=([define_quota({"pods": "7"}, {"pods": "6"})], ""),
    limit_removed=([define_quota({"secrets": "1"}, {"secrets": "1"})], ""),
)
def test_revision_is_retried_and_the_quota_not_named_once_it_has_room(quotas, named, cluster):
    cluster.quotas = quotas
    cluster.monitor.run_once()
    assert cluster.monitor.find(FUNCTION) == Shortage(QUOTA_FULL, named)
    assert len(cluster.patches) == (0 if named else 1)


@cases(("200m", "384Mi", True), ("201m", "384Mi", False), ("200m", "385Mi", False))
def test_pod_must_fit_in_every_resource(cpu, memory, fits, cluster):
    hard = {"requests.cpu": "300m", "limits.memory": "1Gi"}
    cluster.revisions = [define_revision(message=FOR_CPU)]
    cluster.quotas = [define_quota(hard, {"requests.cpu": cpu, "limits.memory": memory})]
    cluster.monitor.run_once()
    assert bool(cluster.patches) == fits


@cases(
    none=([], True),
    one_of_several=([READY], True),
    evicted=([define_pod(phase="Failed")], True),
    starting=([define_pod(phase="Pending")], False),
)
def test_pod_that_is_starting_ends_the_shortage(pods, waits, cluster):
    cluster.pods = pods
    assert (cluster.monitor.run_once(), len(cluster.patches)) == (waits, waits)


def test_other_rejections_are_not_retried(cluster):
    cluster.revisions = [define_revision(message='pods "x" is forbidden: a policy denied it')]
    assert (cluster.monitor.run_once(), cluster.patches) == (0, [])


def test_replicas_together_retry_once_a_minute_with_two_values(cluster):
    monitors = [cluster.monitor, cluster.create_monitor()]
    for cluster.seconds in range(0, 240, 5):
        for monitor in monitors:
            monitor.run_once()
    assert [value for _, value in cluster.patches] == ["0", "1", "0", "1"]


def test_hundreds_of_revisions_are_retried_in_batches(cluster):
    cluster.revisions = [
        define_revision() | {"metadata": {"name": f"fn-{number}", "labels": LABELS}} for number in range(500)
    ]
    cluster.monitor.run_once()
    assert len(cluster.patches) == MAX_RETRIES_PER_RUN
    for cluster.seconds in range(5, 60, 5):
        cluster.monitor.run_once()
    assert len(cluster.patches) == len(dict(cluster.patches)) == 500


def test_shortage_is_reported_while_revisions_cannot_be_patched(cluster):
    cluster.monitor.annotate_revision = raise_unavailable
    with pytest.raises(DependencyUnavailable):
        cluster.monitor.run_once()
    assert cluster.monitor.find(FUNCTION) == Shortage(QUOTA_FULL)


def test_quotas_are_not_listed_without_a_rejection(cluster):
    cluster.revisions, cluster.monitor.list_quotas = [], pytest.fail
    assert cluster.monitor.run_once() == 0
