"""How an invocation is judged by its numbers, and when the new code needs what a replay test lacks."""

import pytest

from monitor.trial.comparison import DIFFERS, FAILS, FIXED, SAME, UNJUDGED, Attempt, Comparison, Outcome

SUCCESS, BUG = Outcome({"rate": 1}), Outcome(error="KeyError", message="KeyError: 'GBP'")
NO_DATABASE = Outcome(error="ConnectionError", message="ConnectionError: refused", needs="a database")
FALLBACK = Outcome({"rate": 0}, needs="a recorded response for GET /rate")


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (BUG, NO_DATABASE, (UNJUDGED, "needs a database")),
        (BUG, FALLBACK, (UNJUDGED, "needs a recorded response for GET /rate")),
        (BUG, SUCCESS, (FIXED, "KeyError")),
        (BUG, Outcome(error="TypeError", message="TypeError: no"), (FAILS, "TypeError: no")),
        (NO_DATABASE, NO_DATABASE, (UNJUDGED, "needs a database")),
        # Otherwise a change would pass an approval gate by opening a connection in every invocation.
        (SUCCESS, NO_DATABASE, (FAILS, "ConnectionError: refused")),
    ],
)
def test_missing_dependency_excuses_only_previously_failing_invocations(old, new, expected):
    comparison = Comparison([bool(old.error)])
    comparison.add(0, Attempt(old, old, new))
    assert comparison.findings()[0][:2] == expected


@pytest.mark.parametrize(
    ("old", "new", "kind"),
    [
        (1234567890123456789, 1.2345678901234568e18, DIFFERS),
        pytest.param(10**400, 1e300, DIFFERS, id="beyond floats"),
        (1.5e-13, 0.0, DIFFERS),
        (1, True, DIFFERS),
        (2, 2.0, SAME),
        (0.3, 0.1 + 0.2, SAME),
    ],
)
def test_only_floats_may_differ_in_their_last_digits(old, new, kind):
    comparison = Comparison([False])
    comparison.add(0, Attempt(*(Outcome({"amount": value}) for value in (old, old, new))))
    assert comparison.findings()[0].kind == kind


def add_large_responses(comparison, call, new_amount):
    responses = (
        {"at": at, "transfers": [{"hash": "0" * 1000, "amount": amount}] * 1000}
        for at, amount in ((1.0, 1), (1.1, 1), (1.2, new_amount))
    )
    comparison.add(call, Attempt(*map(Outcome, responses)))


def test_equal_parts_of_large_responses_take_no_memory():
    comparison = Comparison([False] * 32)
    for call in range(32):
        add_large_responses(comparison, call, 1)

    assert (comparison.is_full, len(repr(comparison.attempts)) < 20_000) == (False, True)
    assert {finding.kind for finding in comparison.findings()} == {SAME}


def test_large_differences_fill_the_comparison():
    comparison = Comparison([False] * 32)
    for call in range(32):
        if not comparison.is_full:
            add_large_responses(comparison, call, 2)

    findings = comparison.findings()
    assert findings[0][:3] == (DIFFERS, "transfers[].amount", "2 instead of 1")
    assert findings[-1][:2] == (UNJUDGED, "the differences are too large to compare")
