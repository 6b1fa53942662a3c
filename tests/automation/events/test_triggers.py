"""Tests event filters and cron schedules."""

import datetime

from automation.events import cron
from automation.events.cesql import TooExpensive, compile_expression, evaluates_true
from automation.events.field_readers import Fields
from automation.events.filters import InvalidFilter, parse_filter
from automation.events.schedules import is_schedule, schedules
from automation.events.triggers import matcher, types_of
from tests.automation.tables import cases, expect_error

EVENT = {"specversion": "1.0", "id": "1", "source": "localhost", "type": "test"}


@cases(
    ({}, "a filter must be an object with one of the keys exact, prefix, suffix, all, any, not, cesql, sql"),
    ({"regex": {}}, "unknown filter regex"),
    ({"all": []}, "all must be a list of filters"),
    ({"exact": {"Type": "a"}}, "'Type' is not a valid attribute name"),
    ({"prefix": {"type": ""}}, "prefix.type must be a non-empty string"),
    ({"cesql": "type = 'a' AND"}, "cesql: expected a value at character 15, found the end of the expression"),
    ({"cesql": "type == 'a'"}, "expected a value at character 7, found '='"),
    ({"cesql": "type 'a'"}, "expected an operator at character 6, found \"'a'\""),
    ({"cesql": "type = `a`"}, "unexpected '`a`' at character 8"),
    ({"cesql": "lenght(type) = 1"}, "unknown function LENGHT"),
    ({"cesql": "(" * 200 + "1" + ")" * 200}, "nested too deeply"),
    ({"cesql": "1" + " = 1" * 101}, "nested too deeply; allowed: 100 levels"),
    ({"cesql": "(" * 20 + "id" + (" NOT IN (1)" * 20 + ")") * 20}, "nested too deeply"),
    ({"cesql": "1" * 4400}, "for a 32-bit integer"),
    ({"cesql": "order_id = 1"}, "expected an attribute name"),
    ({"cesql": "ttl < 4294967296"}, "for a 32-bit integer"),
)
def test_rejects_invalid_filter_with_position(given, problem):
    with expect_error(problem, InvalidFilter):
        parse_filter(given)


def test_filters_require_true_and_present_attributes():
    assert evaluates_true(compile_expression("type = 'test'"), EVENT)
    assert not evaluates_true(compile_expression("type"), {**EVENT, "type": "true"})
    assert not evaluates_true(compile_expression("missing != 'a'"), EVENT)
    assert not matcher({"subject": "*"})(EVENT)
    assert not parse_filter({"prefix": {"total": "1"}})(EVENT)


@cases(
    sum=" + ".join(["1"] * 3000) + " = 3000",
    product=" * ".join(["1"] * 3000) + " = 1",
    alternatives=" OR ".join(["id = '2'"] * 3000) + " OR id = '1'",
    conditions=" AND ".join(["id = '1'"] * 3000),
    parity=" XOR ".join(["TRUE"] * 3001),
    zeros="0" * 5000 + "1 = 1",
    deepest="source" + " != source" * 100,
)
def test_evaluates_long_expression(text):
    assert evaluates_true(compile_expression(text), EVENT)


@cases(
    growing="CONCAT_WS(" * 12 + "id" + ", '', '', '', '', '', '', '', '', '', '')" * 12,
    repeated="CONCAT(" + "subject, " * 100 + "id)",
    searched="subject LIKE '%" + "_" * 100 + "b%'",
)
def test_stops_expensive_expression(text):
    with expect_error("more than 4,000,000 characters", TooExpensive):
        evaluates_true(compile_expression(text), EVENT | {"subject": "a" * 60_000})


def test_extracts_types_from_filters():
    assert (types_of({"type": ["a", "b"]}), types_of({"source": "shop"})) == (("a", "b"), ())
    assert types_of({"filters": [{"all": [{"exact": {"type": "a"}}]}]}) == ("a",)
    assert types_of({"filters": [{"prefix": {"type": "a."}}]}) == ("a.*",)


@cases(
    ("* * * * *", "", "01-31 23:59:30", ["02-01 00:00:00", "02-01 00:01:00"]),
    ("*/15 * * * *", "", "01-01 00:15", ["01-01 00:30:00", "01-01 00:45:00"]),
    ("*/20 * * * * *", "", "01-01 00:00:00.5", ["01-01 00:00:20", "01-01 00:00:40"]),
    ("5/30 8-9 * * mon-fri", "", "01-02 09:35", ["01-05 08:05:00", "01-05 08:35:00"]),
    ("0 0 13 * fri", "", "01-01 00:00", ["01-02 00:00:00", "01-09 00:00:00"]),
    ("0 0 */13 * fri", "", "01-01 00:00", ["01-02 00:00:00", "01-09 00:00:00"]),
    ("0 0 29 feb *", "", "01-01 00:00", ["02-29 00:00:00"]),
    ("0 0 30 feb *", "", "01-01 00:00", [None]),
    ("@weekly", "", "01-01 00:00", ["01-04 00:00:00", "01-11 00:00:00"]),
    winter_and_summer=("0 3 * * *", "Europe/Berlin", "03-28 00:00", ["03-28 02:00:00", "03-29 01:00:00"]),
    skipped_hour=("30 2 * * *", "Europe/Berlin", "03-28 12:00", ["03-29 01:00:00", "03-30 00:30:00"]),
    repeated_hour=("30 2 * * *", "Europe/Berlin", "10-24 12:00", ["10-25 00:30:00", "10-26 01:30:00"]),
    skipped_midnight=("@daily", "America/Santiago", "09-05 12:00", ["09-06 04:00:00", "09-07 03:00:00"]),
    hourly=("30 * * * *", "Europe/Berlin", "10-25 00:00", ["10-25 00:30:00", "10-25 01:30:00"]),
)
def test_finds_the_next_times(text, zone, after, moments):
    moment = datetime.datetime.fromisoformat(f"2026-{after}Z")
    for expected in moments:
        moment = cron.parse(text, zone).next_after(moment)
        assert (moment and f"{moment:%m-%d %H:%M:%S}") == expected


@cases(
    *((text, "", "expected 5 to 6 fields") for text in ("", "* * * *", "@every 1h", "0 0 3 * * * 2026")),
    ("60 * * * *", "", "not between 0 and 59"),
    ("x * * * *", "", "not between 0 and 59"),
    ("* * * * 7", "", "not between 0 and 6"),
    ("5-1 * * * *", "", "not between"),
    ("*/0 * * * *", "", "not a number, name or range"),
    ("* * * * *", "Europe/Nowhere", "unknown time zone Europe/Nowhere"),
)
def test_rejects_invalid_schedules(text, zone, why):
    with expect_error(why, cron.CronError):
        cron.parse(text, zone)


@cases(
    (" 0\t3 * *  mon-fri ", "0 3 * * mon-fri"),
    (" @daily", "@daily"),
    ("0 3 * * 7", "0 3 * * 0"),
    ("0 0 3 * * 1,07", "0 0 3 * * 1,0"),
    ("0 3 * * 6-7", "0 3 * * 6,0"),
    ("0 3 * * 1-7/2", "0 3 * * 1,3,5,0"),
    ("0 3 * * fri-sun", "0 3 * * 5,6,0"),
    ("0 3 7 7 *", "0 3 7 7 *"),
    *((text, False) for text in ("0 3 * * 8", "0 3 * * 17", "0 3 * * tea-sun", "0 3 * * 8-7", "")),
)
def test_normalizes_crontab_for_ping_source(written, taken):
    assert (is_schedule(written) and cron.normalize(written)) == taken


@cases(
    ("*/90 * * * *", "the step 90 in a field of 60 values"),
    ("*/120 * * * * *", "the step 120 in a field of 60 values"),
    ("0 1,2/48 * * *", "the step 48 in a field of 24 values"),
    ("0 0 */45 * *", "the step 45 in a field of 31 values"),
    ("0 0 * * */14", "the step 14 in a field of 7 values"),
    ("0 0 30,31 feb *", "never runs"),
    ("0 0 31 4,6 ?", "never runs"),
    *((text, "") for text in ("*/60 */24 * * *", "0 0 29 2 *", "0 0 31 2,3 *", "0 0 31 2 mon", "@yearly")),
)
def test_rejects_schedule_that_would_not_run_as_it_reads(text, problem):
    problems = []
    schedules(Fields({"schedules": [{"name": "a", "schedule": text}]}, problems, "spec"))
    assert [problem in each for each in problems] == [True] * bool(problem)
    assert cron.parse(text)  # A deployed function may have it.
