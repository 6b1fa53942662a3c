"""Durations as people read them."""

import pytest

from automation.functions.texts import seconds


@pytest.mark.parametrize(
    ("value", "text"),
    [(0, "0 ms"), (0.0004, "0.4 ms"), (0.0123, "12 ms"), (1, "1.0 s"), (59.96, "60.0 s"), (300, "300 s")],
)
def test_durations_are_written_as_people_read_them(value, text):
    assert seconds(value) == text
