"""`eventually` returns the awaited value, or says what it saw last."""

import itertools
import time

import pytest

from tests.support.waiting import eventually, eventually_async

pytestmark = pytest.mark.virtual_clock


def test_returns_the_first_value_that_satisfies_the_condition():
    assert eventually(itertools.count().__next__) == 1
    assert eventually(itertools.count().__next__, until=lambda count: count > 4) == 5


async def test_awaits_the_value_of_an_asynchronous_probe():
    counter = itertools.count()

    async def count():
        return next(counter)

    assert await eventually_async(count) == 1
    assert await eventually_async(counter.__next__) == 2


def test_failure_shows_the_last_value_the_variables_and_the_description():
    phases, started_at = ["building"], time.monotonic()
    with pytest.raises(AssertionError) as raised:
        eventually(lambda: phases[-1], 5, until="ready".__eq__, describe=lambda: "no space left")
    assert str(raised.value).splitlines() == [
        "the condition was not met within 5 s",
        "last value: 'building'",
        "phases = ['building']",
        "no space left",
    ]
    assert 5 <= time.monotonic() - started_at < 6
