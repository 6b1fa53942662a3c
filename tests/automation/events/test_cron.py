"""Moments of cron schedules, as robfig/cron v3.0.1 finds them: the cases were put to it."""

import datetime

import pytest

from automation.events.cron import CronError, parse


def moments(text: str, after: str, zone: str = "", count: int = 2) -> list[str]:
    """Return the next moments of a schedule in UTC."""
    cron, found = parse(text, zone), []
    moment: datetime.datetime | None = datetime.datetime.fromisoformat(after)
    for _ in range(count):
        assert moment is not None
        moment = cron.after(moment)
        found.append(moment.strftime("%m-%d %H:%M:%S") if moment else "never")
    return found


@pytest.mark.parametrize(
    ("text", "after", "expected"),
    [
        ("* * * * *", "2026-01-31T23:59:30Z", ["02-01 00:00:00", "02-01 00:01:00"]),
        ("*/15 * * * *", "2026-01-01T00:15:00Z", ["01-01 00:30:00", "01-01 00:45:00"]),
        ("*/20 * * * * *", "2026-01-01T00:00:00.5Z", ["01-01 00:00:20", "01-01 00:00:40"]),
        ("5/30 8-9 * * mon-fri", "2026-01-02T09:35:00Z", ["01-05 08:05:00", "01-05 08:35:00"]),
        ("0 0 13 * fri", "2026-01-01T00:00:00Z", ["01-02 00:00:00", "01-09 00:00:00"]),
        ("0 0 */13 * fri", "2026-01-01T00:00:00Z", ["01-02 00:00:00", "01-09 00:00:00"]),
        ("0 0 29 feb *", "2026-01-01T00:00:00Z", ["02-29 00:00:00"]),
        ("@weekly", "2026-01-01T00:00:00Z", ["01-04 00:00:00", "01-11 00:00:00"]),
    ],
)
def test_moments_follow_one_another(text, after, expected):
    assert moments(text, after, count=len(expected)) == expected


def test_moments_that_never_come_are_none():
    assert parse("0 0 30 feb *").after(datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)) is None


def test_the_wall_clock_of_the_zone_counts_in_summer_and_winter():
    assert moments("0 3 * * *", "2026-03-28T00:00:00Z", "Europe/Berlin") == [
        "03-28 02:00:00",
        "03-29 01:00:00",
    ]


def test_an_hour_that_the_clock_skips_is_left_out_and_one_that_it_repeats_comes_twice():
    skipped = moments("30 2 * * *", "2026-03-28T12:00:00Z", "Europe/Berlin", 1)
    repeated = moments("30 2 * * *", "2026-10-24T12:00:00Z", "Europe/Berlin")

    assert skipped == ["03-30 00:30:00"]
    assert repeated == ["10-25 00:30:00", "10-25 01:30:00"]


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "expected 5 to 6 fields"),
        ("* * * *", "expected 5 to 6 fields"),
        ("@every 1h", "expected 5 to 6 fields"),
        ("60 * * * *", "not within 0 to 59"),
        ("* * * * 7", "not within 0 to 6"),
        ("5-1 * * * *", "not within"),
        ("*/0 * * * *", "no number, name or range"),
        ("x * * * *", "not within 0 to 59"),
    ],
)
def test_schedules_that_cannot_be_read_are_refused_with_the_reason(text, why):
    with pytest.raises(CronError, match=why):
        parse(text)


def test_an_unknown_zone_is_told():
    with pytest.raises(CronError, match="unknown time zone Europe/Nowhere"):
        parse("* * * * *", "Europe/Nowhere")
