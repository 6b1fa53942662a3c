"""Times as people say them."""

import datetime

import pytest

from automation.functions import texts
from tests.automation import worlds


@pytest.mark.parametrize(
    ("ago", "text"),
    [
        ({"seconds": 59}, "just now"),
        ({"seconds": -5}, "just now"),
        ({"minutes": 26}, "26 min ago"),
        ({"minutes": 61}, "1 hour ago"),
        ({"hours": 11}, "11 hours ago"),
        ({"hours": 13}, "yesterday, 23:00 UTC"),
        ({"days": 3}, "Wednesday, 12:00 UTC"),
        ({"days": 12}, "19 January"),
        ({"days": 60}, "2 December 2025"),
    ],
)
def test_times_are_relative_to_now(ago, text):
    assert texts.when((worlds.NOW - datetime.timedelta(**ago)).isoformat(), worlds.NOW) == text


@pytest.mark.parametrize(
    ("later", "text"),
    [
        ({"seconds": 90}, "in 90 s"),
        ({"minutes": 26}, "in 26 min"),
        ({"hours": 3}, "in 3 hours"),
        ({"days": 4}, "on Wednesday, 12:00 UTC"),
        ({"days": 20}, "on 20 February"),
    ],
)
def test_times_ahead_are_relative_to_now(later, text):
    assert texts.ahead((worlds.NOW + datetime.timedelta(**later)).isoformat(), worlds.NOW) == text


@pytest.mark.parametrize(("seconds", "text"), [(119, "119s"), (120, "2m"), (7200, "2h"), (259_200, "3d")])
def test_ages_have_the_largest_unit_that_fits_twice(seconds, text):
    assert texts.age((worlds.NOW - datetime.timedelta(seconds=seconds)).isoformat(), worlds.NOW) == text
