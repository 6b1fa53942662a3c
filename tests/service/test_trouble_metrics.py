"""Metrics that name functions."""

from types import SimpleNamespace

import pytest

from automation.events.model import FunctionId
from service.trouble_metrics import MAX_NAMED, FailingEvents, Kind, TroubleMetrics

MINE, OTHER = FunctionId("acme", "mail"), FunctionId("acme", "shop")


def test_functions_in_trouble_have_both_their_names_up_to_a_limit():
    many = frozenset(FunctionId("acme", f"f{number}") for number in range(2 * MAX_NAMED))
    found = SimpleNamespace(failed_calls={MINE: 7}, broken=frozenset(), unknown=many)

    calls, broken, unknown = (family.samples for family in TroubleMetrics(found).collect())

    assert [one[1:3] for one in calls] == [({"function": "lambda-acme-mail", "name": "acme/mail"}, 7)]
    assert (len(broken), len(unknown)) == (0, MAX_NAMED)


@pytest.mark.parametrize(
    ("failed", "succeeded", "seconds", "told"),
    [
        pytest.param("aaa", None, 0, [1], id="one event, three times"),
        pytest.param("aba", None, 0, [2], id="two events"),
        pytest.param("ab", MINE, 0, [], id="mended"),
        pytest.param("ab", OTHER, 0, [2], id="another function's succeed"),
        pytest.param("ab", None, 301, [], id="not tried any more"),
    ],
)
def test_events_are_failing_until_their_kind_succeeds_or_rests(failed, succeeded, seconds, told):
    now = 0
    events = FailingEvents(lambda: now)
    firsts = [events.fail(("shop", name), Kind("t", MINE)) for name in failed]
    events.succeed(Kind("t", succeeded))
    now = seconds

    (family,) = events.collect()

    assert sum(firsts) == len(set(failed))
    assert [one.value for one in family.samples] == told
