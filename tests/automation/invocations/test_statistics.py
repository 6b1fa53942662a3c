"""Invocation counts without Prometheus, across changing instances, and their caching."""

import asyncio
import math
import threading
from unittest.mock import Mock

import pytest

from automation.adapters.pod_metrics import parse_durations
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.invocations import statistics
from automation.invocations.local_statistics import Instance, InvocationCounter, quantile
from automation.invocations.statistics import InvocationStatistics
from runtimes.python.wrapper.metrics import Metrics
from tests.automation.tables import cases

HELLO, OTHER = FunctionId("acme", "hello"), FunctionId("acme", "other")


class Cluster:
    """Instances whose wrappers are called by the test."""

    def __init__(self):
        self.now, self.pods = 1_000_000.0, {}
        self.counter = InvocationCounter(self, lambda: self.now)

    def call(self, pods, error=None, function=HELLO):
        """Records one invocation in the pod named by each letter."""
        for pod in pods:
            _, metrics = self.pods.setdefault(pod, (function, Metrics(str(function), "ns")))
            metrics.begin()
            metrics.end(0.2, error)
        return self

    def scrape(self):
        return [
            Instance(of, pod, parse_durations(metrics.render())) for pod, (of, metrics) in self.pods.items()
        ]

    def later(self, seconds=10.0):
        self.now += seconds
        return self.counter.run_once()


@pytest.fixture
def cluster():
    return Cluster()


def test_counts_invocations_once_across_instances(cluster):
    assert cluster.call("aaa").call("b", "ValueError").call("c", function=OTHER).later() == 3
    pods, cluster.pods = cluster.pods, {}
    cluster.later()  # no instance responds
    cluster.pods = pods
    cluster.call("a").later()
    history = cluster.counter.history(HELLO)
    assert (history.calls[-1], sum(history.calls), history.errors[-1], sum(history.errors)) == (5, 5, 1, 1)
    assert (history.instances[-2:], sum(cluster.counter.history(OTHER).calls)) == ([0, 2], 1)
    assert (0.1 < history.median[-1] < 0.25, math.isnan(history.median[-2])) == (True, True)
    del cluster.pods["a"]  # the pod restarts
    cluster.call("a").later()
    assert sum(cluster.counter.history(HELLO).calls) == 6


def test_counts_age_through_windows_and_expire(cluster):
    cluster.call("a").call("a", "ValueError").later()
    cluster.now += 90
    assert cluster.counter.history(HELLO).calls[-2] == 2
    cluster.call("a").later(2 * 3600 - 90)
    cluster.pods.clear()
    day = cluster.counter.day()
    hours = day.functions["lambda-acme-hello"]
    assert (day.since.timestamp(), hours.calls[-3:], hours.errors[-3:]) == (1_000_000, [2, 0, 1], [1, 0, 0])
    cluster.later(22 * 3600)
    day = cluster.counter.day()
    assert (day.since, sum(day.functions["lambda-acme-hello"].calls)) == (None, 1)
    cluster.later(3 * 3600)
    assert (cluster.counter._intervals, cluster.counter._last_counts, cluster.counter._sums) == ({}, {}, {})


@cases(
    (0.5, {1: 4, math.inf: 4}, 0.5),
    (0.5, {1: 0, 2: 4, math.inf: 4}, 1.5),
    (0.95, {1: 1, math.inf: 4}, 1),
    (0.5, {1: 0, math.inf: 0}, math.nan),
    (0.5, {}, math.nan),
)
def test_quantiles_match_prometheus(level, calls, expected):
    buckets = {("success", limit): count for limit, count in calls.items()}
    assert quantile(level, buckets) == pytest.approx(expected, nan_ok=True)


@pytest.mark.virtual_clock
async def test_results_are_cached_and_waits_are_bounded():
    source, released = Mock(history=Mock(side_effect=[1, 2])), threading.Event()
    readers = InvocationStatistics(source)
    assert [await readers.of(HELLO) for _ in range(3)] == [1, 1, 1]
    await asyncio.sleep(statistics.CACHE_SECONDS)
    assert await readers.of(HELLO) == 2
    source.history = lambda function: released.wait(10)
    with pytest.raises(DependencyUnavailable, match="computed; retry in a few seconds"):
        await readers.of(OTHER)
    (query,) = asyncio.all_tasks() - {asyncio.current_task()}
    query.cancel()  # as when the process ends
    await asyncio.wait([query])
    released.set()
    readers.close()
