"""Tests when an invocation reads its function's record."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from automation.events.model import FunctionId
from automation.invocations.state_cache import MAX_AGE_SECONDS, InvocationStateCache
from kn_common.system import REAL

FUNCTION = FunctionId("acme", "f")
SERVING = SimpleNamespace(deployment="deployment", rollout=None)


@pytest.fixture
def system():
    return SimpleNamespace(lock=REAL.lock, monotonic=Mock(return_value=100.0))


def test_reads_again_after_expiry_or_a_change(system):
    read = Mock(return_value=SERVING)
    cache = InvocationStateCache(read, system)

    def reads_after_two_invocations():
        assert cache.get(FUNCTION) is cache.get(FUNCTION) is SERVING
        return read.call_count

    assert reads_after_two_invocations() == 1
    cache.invalidate(FunctionId("acme", "other"))
    assert reads_after_two_invocations() == 1
    cache.invalidate(FUNCTION)
    assert reads_after_two_invocations() == 2
    system.monotonic.return_value += MAX_AGE_SECONDS
    assert reads_after_two_invocations() == 3


@pytest.mark.parametrize("changes", [{"deployment": None}, {"rollout": "pending"}])
def test_function_that_is_not_settled_is_always_read(system, changes):
    cache = InvocationStateCache(
        Mock(side_effect=[SimpleNamespace(**vars(SERVING) | changes), SERVING]), system
    )
    cache.get(FUNCTION)

    assert cache.get(FUNCTION) is SERVING


def test_change_during_a_read_is_not_hidden(system):
    read = Mock(side_effect=lambda function: cache.invalidate(function) or SERVING)
    cache = InvocationStateCache(read, system)

    cache.get(FUNCTION)
    cache.get(FUNCTION)

    assert read.call_count == 2
