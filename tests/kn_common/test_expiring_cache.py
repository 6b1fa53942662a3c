"""Tests the cache whose entries expire after a fixed time."""

import weakref
from unittest import mock

import pytest

from kn_common.expiring_cache import ExpiringCache
from kn_common.system import System


class ManualClock(System):
    seconds = 0.0

    def monotonic(self):
        return self.seconds


@pytest.fixture
def clock():
    return ManualClock()


@pytest.fixture
def cache(clock):
    return ExpiringCache(10, clock)


@pytest.mark.parametrize(("age", "expected"), [(0, "value"), (9.9, "value"), (10, None)])
def test_value_expires_on_the_injected_clock(cache, clock, age, expected):
    cache.put("key", "value")
    clock.seconds += age
    assert cache.get("key") == expected


def test_empty_value_is_loaded_again_only_after_it_expires(cache, clock):
    load = mock.Mock(side_effect=[0, 1])
    assert cache.get_or_load("key", load) == 0
    assert cache.get_or_load("key", load) == 0
    clock.seconds += 10
    assert cache.get_or_load("key", load) == 1


def test_failed_load_is_not_cached(cache):
    with pytest.raises(TimeoutError):
        cache.get_or_load("key", mock.Mock(side_effect=TimeoutError))
    assert cache.get_or_load("key", lambda: "value") == "value"


def test_put_releases_expired_values_behind_a_renewed_one(cache, clock):
    cache.put("renewed", "first")
    expired = weakref.ref(cache.put("expired", set()))
    clock.seconds += 5
    cache.put("renewed", "second")
    clock.seconds += 5
    cache.put("other", "value")
    assert expired() is None
    assert cache.get("renewed") == "second"


def test_clear_removes_values(cache):
    cache.put("key", "value")
    cache.clear()
    assert cache.get("key") is None


def test_length_and_values_omit_expired_entries(cache, clock):
    cache.put("old", "first")
    clock.seconds += 5
    cache.put("new", "second")
    clock.seconds += 5
    assert (len(cache), cache.values()) == (1, ["second"])
