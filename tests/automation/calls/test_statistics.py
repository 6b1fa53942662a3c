"""Calls that are counted without Prometheus, over instances that come and go; and many readers of counts."""

import asyncio
import math
import threading
from unittest.mock import Mock

import pytest

from automation.adapters.observability import parse_durations
from automation.calls import statistics
from automation.calls.statistics import Instance, InvocationCounter, InvocationStatistics, quantile
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from runtimes.python.wrapper.metrics import Metrics
from tests.automation.tables import cases

HELLO, OTHER = FunctionId("acme", "hello"), FunctionId("acme", "other")


class Cluster:
    """Instances whose wrappers are called by the test."""

    def __init__(self):
        self.now, self.pods = 1_000_000.0, {}
        self.counter = InvocationCounter(self, lambda: self.now)

    def call(self, pods, error=None, function=HELLO):
        """Have a call in the pod of each letter."""
        for pod in pods:
            _, metrics = self.pods.setdefault(pod, (function, Metrics(str(function), "ns")))
            metrics.begin()
            metrics.end(0.2, error)
        return self

    def look(self):
        return [
            Instance(of, pod, parse_durations(metrics.text())) for pod, (of, metrics) in self.pods.items()
        ]

    def later(self, seconds=10.0):
        self.now += seconds
        return self.counter.run_once()


@pytest.fixture
def cluster():
    return Cluster()


def test_calls_of_all_instances_are_counted_once_with_their_first_and_by_function(cluster):
    assert cluster.call("aaa").call("b", "ValueError").call("c", function=OTHER).later() == 3
    pods, cluster.pods = cluster.pods, {}
    cluster.later()  # no instance answers
    cluster.pods = pods
    cluster.call("a").later()
    history = cluster.counter.history(HELLO)
    assert (history.calls[-1], sum(history.calls), history.errors[-1], sum(history.errors)) == (5, 5, 1, 1)
    assert (history.instances[-2:], sum(cluster.counter.history(OTHER).calls)) == ([0, 2], 1)
    assert (0.1 < history.median[-1] < 0.25, math.isnan(history.median[-2])) == (True, True)
    del cluster.pods["a"]  # it begins again
    cluster.call("a").later()
    assert sum(cluster.counter.history(HELLO).calls) == 6


def test_calls_move_back_through_an_hour_and_a_day_which_says_since_when_and_are_forgotten(cluster):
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
    assert (cluster.counter._spans, cluster.counter._counted, cluster.counter._sums) == ({}, {}, {})


@cases(
    (0.5, {1: 4, math.inf: 4}, 0.5),
    (0.5, {1: 0, 2: 4, math.inf: 4}, 1.5),
    (0.95, {1: 1, math.inf: 4}, 1),
    (0.5, {1: 0, math.inf: 0}, math.nan),
    (0.5, {}, math.nan),
)
def test_quantiles_are_those_of_prometheus(level, calls, expected):
    buckets = {("success", limit): count for limit, count in calls.items()}
    assert quantile(level, buckets) == pytest.approx(expected, nan_ok=True)


async def test_an_answer_serves_all_readers_of_ten_seconds_and_none_waits_long(monkeypatch):
    source, answers = Mock(history=Mock(side_effect=[1, 2])), threading.Event()
    readers = InvocationStatistics(source)
    monkeypatch.setattr(statistics, "MAX_WAIT_SECONDS", 60)
    assert [await readers.of(HELLO) for _ in range(3)] == [1, 1, 1]
    monkeypatch.setattr(statistics, "CACHE_SECONDS", -1)
    assert await readers.of(HELLO) == 2
    monkeypatch.setattr(statistics, "MAX_WAIT_SECONDS", 0.01)
    source.history = lambda function: answers.wait(10)
    with pytest.raises(DependencyUnavailable, match="computed; retry in a few seconds"):
        await readers.of(OTHER)
    (question,) = asyncio.all_tasks() - {asyncio.current_task()}
    question.cancel()  # as when the process ends
    await asyncio.wait([question])
    answers.set()
    readers.close()
