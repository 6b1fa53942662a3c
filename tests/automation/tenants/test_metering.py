"""The usage of tenants over time: lifetimes of pods, several replicas, and missing data."""

import datetime
import json
from unittest.mock import patch

import pytest

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.model import FunctionId
from automation.metering.lifetimes import PodLifetimes
from automation.metering.meter import UsageMeter
from automation.metering.report import UsageReports
from components.manifests.metadata import function_labels
from kn_common.kubernetes_client.pod_resources import parse_quantity, pod_request
from kn_common.system import REAL
from tests.automation.conftest import Clock
from tests.automation.memory_stores import MemoryObjects
from tests.automation.tables import cases, expect_error

START = datetime.datetime(2026, 11, 30, 23, tzinfo=datetime.UTC)
HELLO = FunctionId("acme", "hello")


def at(minutes):
    return START + datetime.timedelta(minutes=minutes)


def container(cpu, memory="2Gi", **fields):
    return {"name": "c", "resources": {"requests": {"cpu": cpu, "memory": memory}}, **fields}


class Replica:
    def __init__(self, site):
        self.lifetimes = PodLifetimes()
        self.meter = UsageMeter(site.objects, lambda: self.lifetimes, 400, site.clock, REAL)
        self.list_pods(site)
        self.meter.run_once()

    def list_pods(self, site):
        for pod in site.pods.values():
            self.lifetimes.update(pod, site.now)
        self.lifetimes.begin_watch(site.pods.keys(), site.now)


class Site:
    """A cluster and a bucket, one minute before START. Each replica watches and stores once a minute."""

    def __init__(self):
        self.clock, self.objects, self.pods = Clock(), MemoryObjects(), {}
        self.clock.now = at(-1)
        self.replicas = [Replica(self)]
        self.run_until(0)

    @property
    def now(self):
        return self.clock().timestamp()

    def run_until(self, minutes):
        while self.clock.now < at(minutes):
            self.clock.now = min(at(minutes), self.clock.now + datetime.timedelta(minutes=1))
            for replica in self.replicas:
                replica.lifetimes.confirm_watch(self.now)
                replica.meter.run_once()

    def start_pod(self, name, tenant="acme", cpu="1", **status):
        metadata = {"uid": name, "labels": function_labels(tenant, "hello", "function")}
        status = {"phase": "Running", "startTime": self.clock().isoformat(), **status}
        self.pods[name] = {"metadata": metadata, "spec": {"containers": [container(cpu)]}, "status": status}
        self.notify(self.pods[name])

    def finish_pod(self, name):
        ended = {"state": {"terminated": {"finishedAt": self.clock().isoformat()}}}
        self.pods[name]["status"] |= {"phase": "Succeeded", "containerStatuses": [ended]}
        self.notify(self.pods[name])

    def delete_pod(self, name):
        self.notify(self.pods.pop(name), is_deleted=True)

    def notify(self, pod, **options):
        for replica in self.replicas:
            replica.lifetimes.update(pod, self.now, **options)

    async def report(self, since=0, until=60, scope="", **options):
        reports = UsageReports(self.objects, self.clock, REAL)
        try:
            return await reports.read(scope, at(since), None if until is None else at(until), **options)
        finally:
            reports.close()

    async def summary(self, *period):
        """Return acme's core-minutes and invocations, and the gaps as times of day."""
        report = await self.report(*period, scope="acme")
        (acme,) = report["tenants"]
        gaps = [f"{gap['since'][11:16]}-{gap['until'][11:16]}" for gap in report["missing"]]
        assert report["complete"] == (not gaps)
        return acme["core_hours"] and round(60 * acme["core_hours"], 2), acme["invocations"], gaps


@pytest.fixture
def site():
    return Site()


@cases(1, 3)
async def test_each_pod_counts_once_and_is_split_at_the_end_of_a_period(replicas, site):
    site.replicas += [Replica(site) for _ in range(replicas - 1)]
    site.run_until(30)
    for name, tenant in (("a", "acme"), ("b", "acme..pr-1"), ("c", "acme2")):
        site.start_pod(name, tenant, "500m")
    for replica in site.replicas:
        replica.meter.count_invocations(HELLO, 12 // replicas)
    site.run_until(75)
    site.delete_pod("a")
    site.finish_pod("b")
    site.run_until(122)

    assert (await site.report())["tenants"] == [
        {"tenant": "acme", "core_hours": 0.5, "gib_hours": 2, "invocations": 12},
        {"tenant": "acme2", "core_hours": 0.25, "gib_hours": 1, "invocations": 0},
    ]
    assert (await site.summary(60, 120), await site.summary(0, 120)) == ((15, 0, []), (45, 12, []))
    assert (await site.report(scope="acme..pr-*"))["tenants"][0]["core_hours"] == 0.25


async def test_functions_add_up_to_their_tenant_after_the_previous_release_wrote_a_record(site):
    site.start_pod("a")
    site.start_pod("b", "acme..qa")
    site.start_pod("c", "acme2")
    site.replicas[0].meter.count_invocations(FunctionId("acme", "other"), 5)
    site.run_until(122)
    key = "usage/2026-12-01T00.json"
    stored = json.loads(site.objects.get(key))
    site.objects.put(key, json.dumps({k: v for k, v in stored.items() if "function" not in k}).encode(), "")

    (acme,) = (await site.report(0, 120, "acme", by_function=True))["tenants"]

    assert (acme["core_hours"], acme["invocations"]) == (4, 5)
    assert [tuple(usage.values()) for usage in acme["functions"]] == [
        ("production", None, 1, 2, 0),
        ("production", "hello", 1, 2, 0),
        ("production", "other", 0, 0, 5),
        ("qa", None, 1, 2, 0),
        ("qa", "hello", 1, 2, 0),
    ]


async def test_pods_between_two_writes_count_and_unscheduled_ones_do_not(site):
    site.start_pod("pending", phase="Pending", startTime=None)
    site.start_pod("instant", cpu="60")
    site.delete_pod("instant")
    site.start_pod("short")
    site.clock.forward(seconds=30)
    site.delete_pod("short")
    site.run_until(62)
    assert await site.summary() == (1.5, 0, [])


async def test_pod_of_a_lost_node_counts_until_the_end_of_its_grace_period(site):
    site.start_pod("a")
    site.pods["a"]["metadata"] |= {"deletionTimestamp": at(5).isoformat(), "deletionGracePeriodSeconds": 300}
    site.notify(site.pods["a"])
    site.run_until(62)
    assert await site.summary() == (5, 0, [])


async def test_killed_replica_loses_only_its_last_invocations(site):
    site.replicas.append(killed := Replica(site))
    site.start_pod("a")
    killed.meter.count_invocations(HELLO, 5)
    site.run_until(20)
    killed.meter.count_invocations(HELLO, 1)
    site.replicas = [Replica(site), site.replicas[0]]
    site.run_until(62)
    assert await site.summary() == (60, 5, ["23:20-23:21"])


async def test_outage_of_all_replicas_is_counted_from_the_pods_that_remain(site):
    site.start_pod("long")
    site.run_until(50)
    site.replicas = []
    site.start_pod("job")
    site.start_pod("unseen")
    site.run_until(60)
    site.finish_pod("job")
    site.delete_pod("unseen")
    site.run_until(150)
    site.replicas = [Replica(site)]
    site.run_until(242)
    assert await site.summary(0, 180) == (190, None, ["23:49-01:30"])
    assert await site.summary(180, 240) == (60, 0, [])


async def test_rolling_update_leaves_no_gap(site):
    site.start_pod("a")
    site.run_until(10)
    old, new = site.replicas[0], Replica(site)
    old.meter.count_invocations(HELLO, 3)
    site.clock.forward(seconds=2)
    old.meter.close()
    site.replicas = [new]
    site.run_until(62)
    assert await site.summary() == (60, 3, [])


async def test_pod_that_ends_while_the_watch_is_lost_counts_until_then(site):
    site.start_pod("a")
    site.run_until(10)
    (replica,) = site.replicas
    site.clock.now = at(30)
    replica.meter.run_once()
    del site.pods["a"]
    replica.list_pods(site)
    site.run_until(62)
    assert await site.summary() == (10, None, ["23:10-23:30"])


@cases(True, False)
async def test_failed_write_is_repeated_without_counting_twice(takes_effect, site):
    site.start_pod("a")
    site.replicas[0].meter.count_invocations(HELLO, 3)
    update = site.objects.update

    def fail(key, change):
        if takes_effect:
            update(key, change)
        raise DependencyUnavailable("timeout")

    with patch.object(site.objects, "update", fail), pytest.raises(DependencyUnavailable):
        site.run_until(1)
    site.run_until(62)
    assert await site.summary() == (60, 3, [])


async def test_period_without_data_is_unknown(site):
    site.run_until(130)
    site.objects.put("usage/2026-11-30T23.json", b"{", "")
    assert await site.summary() == (None, None, ["23:00-00:00"])
    assert await site.summary(-600, -540) == (None, None, ["13:00-14:00"])
    assert await site.summary(60, None) == (0, 0, [])
    assert await site.summary(120, 180) == (None, None, ["01:09-02:00"])


async def test_records_are_deleted_after_the_retention(site):
    site.run_until(62)
    site.clock.now = at(400 * 24 * 60 + 60)
    assert site.replicas[0].meter.delete_expired() == 2
    assert list(site.objects.keys("usage/")) == ["usage/2026-12-01T00.json"]


@cases((60, None, "since"), (0, 30, "one hour"), (-101 * 24 * 60, 0, "100 days"))
async def test_invalid_period_is_rejected(since, until, message, site):
    with expect_error(message, InvalidEvent):
        await site.report(since, until)


@cases(("100m", 0.1), ("1k", 1000), ("1e3", 1000), ("1Ti", 2**40), ("2E", 2e18), (2, 2))
def test_parses_every_notation_of_a_quantity(quantity, value):
    assert parse_quantity(quantity) == pytest.approx(value)


@cases(("1", 3.25), ("4", 6.25))
def test_pod_requests_its_peak_with_sidecars_and_overhead(init_cpu, cores):
    init = [container("2", restartPolicy="Always"), container(init_cpu)]
    spec = {"initContainers": init, "containers": [container("1"), {}], "overhead": {"cpu": "250m"}}
    assert pod_request(spec, "cpu") == cores
