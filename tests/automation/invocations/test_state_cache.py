"""Tests when invocations, callbacks and delivery settings read a function's record."""

import contextlib
import queue
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.function_stacks.records import Record
from automation.invocations.state_cache import MAX_AGE_SECONDS, MAX_FUNCTIONS, FunctionStateCache
from automation.invocations.subscribers import Subscribers, Subscription
from automation.invocations.subscription_watcher import SubscriptionWatcher
from automation.ports import Snapshot
from kn_common.system import REAL
from tests.support.waiting import eventually

FUNCTION = FunctionId("acme", "f")


def build_record(deployment="deployment", rollout=None, is_unfinished=False):
    state = SimpleNamespace(deployment=deployment, rollout=rollout, shutdown=None)
    return Record("stack", "1", state, snapshot=Snapshot(is_unfinished=is_unfinished))


@pytest.fixture
def clock():
    return Mock(return_value=100.0)


@pytest.fixture
def read():
    return Mock(return_value=build_record())


@pytest.fixture
def cache(read, clock):
    cache = FunctionStateCache(read, None, SimpleNamespace(lock=REAL.lock, monotonic=clock))
    cache.reset(is_watched=True)
    return cache


@pytest.mark.parametrize(
    ("is_watched", "is_unfinished", "expires"),
    [(True, False, False), (True, True, True), (False, False, True)],
)
def test_reads_again_after_expiry_or_a_change(cache, read, clock, is_watched, is_unfinished, expires):
    read.return_value = build_record(is_unfinished=is_unfinished)
    cache.reset(is_watched=is_watched)

    def reads_after_two_invocations():
        assert cache.get(FUNCTION) is cache.get_with_rollout(FUNCTION) is read.return_value.state
        return read.call_count

    assert reads_after_two_invocations() == 1
    cache.invalidate(FunctionId("acme", "other"))
    assert reads_after_two_invocations() == 1
    cache.invalidate(FUNCTION)
    assert reads_after_two_invocations() == 2
    clock.return_value += MAX_AGE_SECONDS
    assert reads_after_two_invocations() == 2 + expires


@pytest.mark.parametrize("changes", [{"deployment": None}, {"rollout": "pending"}])
def test_invocation_always_reads_a_function_that_is_not_settled(cache, read, changes):
    read.side_effect = build_record(**changes), (serving := build_record())
    cache.get_with_rollout(FUNCTION)

    assert cache.get_with_rollout(FUNCTION) is serving.state


async def test_results_of_a_canary_need_neither_a_read_nor_a_thread(cache, read):
    read.return_value = build_record(rollout="canary")

    assert cache.get(FUNCTION) is await cache.get_async(FUNCTION)
    assert read.call_count == 1


def test_change_during_a_read_is_not_hidden(cache, read):
    read.side_effect = lambda function: cache.invalidate(function) or build_record()

    cache.get(FUNCTION)
    cache.get(FUNCTION)

    assert read.call_count == 2


def test_oldest_function_is_evicted(cache, read):
    for name in ("f", *map(str, range(MAX_FUNCTIONS)), "0", "f"):
        cache.get(FunctionId("acme", name))

    assert read.call_count == MAX_FUNCTIONS + 2


def test_watch_invalidates_a_state_and_its_failure_restores_the_expiry(cache, read, clock):
    changes = queue.SimpleQueue()
    source = Mock(close=lambda: changes.put(None))
    source.list_all.return_value, source.watch.return_value = ({}, "1"), iter(changes.get, None)

    def read_a_minute_later():
        clock.return_value += 60
        return cache.get(FUNCTION).deployment

    with contextlib.closing(SubscriptionWatcher(source, Subscribers(), cache)) as watcher:
        watcher.start()
        eventually(lambda: source.watch.called)
        cache.get(FUNCTION)
        read.return_value = build_record("masked")
        assert read_a_minute_later() == "deployment"
        changes.put((FUNCTION, Subscription()))
        eventually(lambda: read_a_minute_later() == "masked")

        source.list_all.side_effect = DependencyUnavailable("no response")
        changes.put(None)
        for deployment in ("third", "fourth"):
            read.return_value = build_record(deployment)
            eventually(read_a_minute_later, until=deployment.__eq__)
