"""Failed calls, with equal errors together."""

from automation.functions.failures import grouped
from tests.automation.functions.test_status import run


def test_calls_that_failed_at_one_place_with_one_class_of_error_are_together():
    runs = [
        run(1, "KeyError: 'vat'", revision=4),
        run(2, "KeyError: 'country'", revision=3),
        run(3, "ValueError: 7", attempts=3, more=2),
        run(4, "KeyError: 'vat'", place=("other.py", 1)),
        run(5, state="succeeded"),
    ]

    first, second, third = grouped(runs)

    assert [one["id"] for one in first.runs] == ["run-1", "run-2"]
    assert (first.message, first.place, first.began_with) == ("KeyError: 'vat'", "prices.py, line 14", 3)
    assert (second.count, third.place) == (3, "other.py, line 1")
    assert first.has("run-2")
    assert not first.has("run-3")
