"""A background task that keeps failing is known to metrics and to every replica."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from automation.errors import DependencyUnavailable
from automation.periodic import periodic_tasks
from automation.periodic.periodic_tasks import (
    Isolated,
    PeriodicTask,
    PeriodicTasks,
    TaskHealth,
    map_in_context,
)
from automation.periodic.task_failures import EXPIRY, SharedTaskFailures
from service.observability.collectors import periodic_task_metrics
from tests.automation.conftest import Clock
from tests.automation.factories import at
from tests.automation.memory_stores import MemoryObjects
from tests.support.waiting import eventually_async


def unavailable():
    raise DependencyUnavailable("the storage is unavailable")


def defective():
    raise ValueError("a tenant's data")


def isolated():
    with Isolated("failed to read a pod log", kl_pod="a"):
        defective()


def isolated_in_a_pool():
    with ThreadPoolExecutor(1) as pool:
        map_in_context(pool, lambda item: isolated(), [1])


def metrics_of(tasks):
    return [sample.value for family in periodic_task_metrics(tasks.tasks) for sample in family.samples]


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    ("fail", "error"),
    [
        (unavailable, "the storage is unavailable"),
        (defective, "ValueError"),
        (isolated, "failed to read a pod log: a: ValueError"),
        (isolated_in_a_pool, "failed to read a pod log: a: ValueError"),
    ],
)
async def test_task_is_failing_until_it_succeeds(fail, error):
    recovered = asyncio.Event()
    broken = PeriodicTask("logs", lambda ended: recovered.is_set() or fail(), 10)
    tasks = PeriodicTasks([broken, PeriodicTask("drift", lambda ended: 0, 10)])
    tasks.start()
    try:
        await asyncio.sleep(periodic_tasks.FAILING_AFTER.total_seconds() - 1)
        assert not tasks.failures()
        await eventually_async(tasks.failures)
        assert [(failure.task, failure.error) for failure in tasks.failures()] == [("logs", error)]
        failed_runs, *others = metrics_of(tasks)
        assert (failed_runs >= 3, others) == (True, [0, 1, 0])
        recovered.set()
        await eventually_async(lambda: not tasks.failures())
    finally:
        await tasks.close()


@pytest.mark.parametrize(
    ("runs", "is_failing"),
    [
        ({0: "x", 30: "x", 60: "x"}, True),
        ({0: "x", 1: "x", 2: "x", 3: "x"}, False),
        ({0: "x", 3600: "x"}, False),
        ({0: "x", 30: "x", 60: "", 90: "x"}, False),
    ],
)
def test_failing_needs_three_runs_and_a_minute(runs, is_failing):
    health = TaskHealth()
    for second, error in runs.items():
        health.record("logs", error, at(second))
    assert (health.failure is not None) == is_failing


@pytest.mark.parametrize("recovers", [True, False])
def test_failures_are_shared_until_recovery_or_expiry(recovers):
    objects, clock, task = MemoryObjects(), Clock(), PeriodicTask("logs", lambda ended: 0, 10)
    failing, other = (SharedTaskFailures(PeriodicTasks(tasks), objects, clock) for tasks in ([task], []))
    assert (failing.run_once(), list(objects.keys(""))) == (0, [])
    for second in (0, 30, 60):
        task.health.record("logs", "no route", at(second))

    assert (failing.run_once(), other.run_once(), other.current()) == (1, 1, [task.health.failure])

    if recovers:
        task.health.record("logs", "", at(90))
        failing.run_once()
    else:
        clock.now += EXPIRY
    assert other.run_once() == 0
