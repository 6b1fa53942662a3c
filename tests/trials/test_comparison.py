"""How an invocation is judged when only the new code needs something that a replay test lacks."""

import pytest

from monitor.trial.comparison import FAILS, FIXED, UNJUDGED, Attempt, Comparison, Outcome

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
