"""The section `schedules` of specifications."""

import pytest

from automation.events.cron import plain
from automation.events.triggers import is_schedule
from tests.automation.events.specifications import problems, with_spec


def schedule(cron="@daily", **fields):
    return {"name": "a", "schedule": cron, **fields}


@pytest.mark.parametrize(
    ("sections", "problem"),
    [
        ({"schedules": {}}, "spec.schedules: an object is not allowed; allowed: a list of objects"),
        ({"schedules": [1]}, "spec.schedules: 1 is not allowed; allowed: an object"),
        ({"schedules": [{"name": "a"}]}, "schedule: missing; send schedule: a cron schedule such as"),
        ({"schedules": [schedule("60 * * * *")]}, 'schedule: "60 * * * *" is not allowed; allowed: a cron'),
        ({"schedules": [schedule(timeZone="Europe/Nowhere")]}, "allowed: the name of a time zone"),
        ({"schedules": [schedule(timezone="UTC")]}, "spec.schedules.timezone: is not known; allowed: name,"),
        ({"schedules": [schedule(), schedule()]}, "spec.schedules: a is there twice"),
        ({"schedules": [schedule(payload="x" * 20_000)]}, "spec.schedules: too much; at most 20 schedules"),
    ],
)
def test_mistakes_in_schedules_are_reported_with_the_allowed_values(sections, problem):
    assert any(problem in found for found in problems(with_spec(**sections))), problems(with_spec(**sections))


@pytest.mark.parametrize(
    ("written", "taken"),
    [
        ("0  3 * * *", "0 3 * * *"),
        (" 0\t3 * *  mon-fri ", "0 3 * * mon-fri"),
        (" @daily", "@daily"),
        ("0 3 * * 7", "0 3 * * 0"),
        ("0 0 3 * * 1,07", "0 0 3 * * 1,0"),
        ("0 3 * * 6-7", "0 3 * * 6,0"),
        ("0 3 * * 1-7/2", "0 3 * * 1,3,5,0"),
        ("0 3 * * fri-sun", "0 3 * * 5,6,0"),
        ("0 3 7 7 *", "0 3 7 7 *"),
    ],
)
def test_schedules_of_crontabs_become_those_of_ping_sources(written, taken):
    assert plain(written) == taken
    assert is_schedule(written)


@pytest.mark.parametrize("written", ["0 3 * * 8", "0 3 * * 17", "0 3 * * tea-sun", "0 3 * * 8-7", ""])
def test_other_days_are_refused(written):
    assert not is_schedule(written)
