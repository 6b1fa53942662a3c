"""Parses cron schedules as Knative's PingSource does, following robfig/cron v3.

A schedule has five fields, or six with seconds first. Names of months and weekdays are supported, as are
`@daily` and similar. `@every`, `L`, `W` and `#` are not. The control plane rejects schedules that cannot be
parsed, and the local platform invokes functions at these times.
"""

import calendar
import datetime
import re
import zoneinfo
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_WEEKDAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_MACROS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_FIELD_SIZES: Final = (7, 12, 31, 24, 60, 60)
"""The number of values of each field, from the weekday back to the second."""
_LEAP_YEAR: Final = 2000
_SECOND: Final = datetime.timedelta(seconds=1)
_MINUTE: Final = datetime.timedelta(minutes=1)
_SEARCH_LIMIT: Final = datetime.timedelta(days=5 * 366)
"""How far ahead to search for the next time. Some dates, such as 30 February, never occur."""
_ENTRY: Final = re.compile(
    r"(?:[*?]|(?P<low>\w+)(?:-(?P<high>\w+))?)(?:/0*(?P<step>[1-9][0-9]{0,8}))?", re.ASCII
)
_SUNDAY: Final = re.compile(
    r"(?<![^,])(?:(?P<first>\w+)-(?:0*7|sun)|0*7)(?:/0*(?P<step>[1-9]\d{0,3}))?(?![^,])",
    re.IGNORECASE | re.ASCII,
)
"""Sunday as the seventh day, alone or as the end of a range."""


class CronError(ValueError):
    """The schedule or its time zone is invalid."""


@dataclass(frozen=True)
class Cron:
    """A schedule in the local time of a time zone."""

    seconds: frozenset[int]
    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    """0 is Sunday."""
    either: bool
    """Whether matching either the day or the weekday is enough. True if both fields are restricted."""
    zone: zoneinfo.ZoneInfo | datetime.timezone

    def next_after(self, start: datetime.datetime) -> datetime.datetime | None:
        """Return the first scheduled time after `start`, in UTC, or None.

        As in Vixie cron, a time in certain hours occurs once on the days when the clocks change: not again in
        a repeated hour, and at the end of a skipped one.
        """
        candidate = start.astimezone(datetime.UTC).replace(microsecond=0) + _SECOND
        latest = start + _SEARCH_LIMIT
        while candidate < latest:
            local = candidate.astimezone(self.zone)
            if self._has_skipped_time(candidate):
                return candidate
            if not self._has_day(local):
                tomorrow = local.date() + datetime.timedelta(days=1)
                candidate = datetime.datetime.combine(tomorrow, datetime.time(), self.zone).astimezone(
                    datetime.UTC
                )
            elif local.hour not in self.hours or self.is_repeated(candidate):
                candidate += datetime.timedelta(minutes=60 - local.minute, seconds=-local.second)
            elif local.minute not in self.minutes:
                candidate += datetime.timedelta(seconds=60 - local.second)
            elif local.second not in self.seconds:
                candidate += _SECOND
            else:
                return candidate
        return None

    def is_repeated(self, time: datetime.datetime) -> bool:
        """Return whether the clock shows a time for the second time, and the schedule must not run again."""
        return len(self.hours) < 24 and time.astimezone(self.zone).fold == 1

    def matches(self, time: datetime.datetime) -> bool:
        """Return whether the clock shows a scheduled time. Kubernetes and Knative run only those."""
        local = time.astimezone(self.zone)
        is_due = local.hour in self.hours and local.minute in self.minutes and local.second in self.seconds
        return is_due and self._has_day(local)

    def _has_skipped_time(self, time: datetime.datetime) -> bool:
        """Return whether the clock has just jumped over a scheduled time."""
        if len(self.hours) == 24:
            return False
        before, after = (each.astimezone(self.zone).replace(tzinfo=None) for each in (time - _SECOND, time))
        skipped_minutes = range((after - before) // _MINUTE)
        return any(
            each.hour in self.hours and each.minute in self.minutes and self._has_day(each)
            for each in (before + _SECOND + number * _MINUTE for number in skipped_minutes)
        )

    def _has_day(self, local: datetime.datetime) -> bool:
        day, weekday = local.day in self.days, local.isoweekday() % 7 in self.weekdays
        return local.month in self.months and (day or weekday if self.either else day and weekday)


def normalize(text: str) -> str:
    """Normalize a crontab schedule for a PingSource: Sunday as 0, and one space between fields."""
    *fields, weekdays = text.split() or [""]
    return " ".join((*fields, _SUNDAY.sub(_expand_sunday_range, weekdays) if fields else weekdays))


def _expand_sunday_range(match: re.Match[str]) -> str:
    """Return the days of a range that ends with Sunday as the seventh day."""
    low = _parse_value(match["first"] or "7", 0, _WEEKDAYS)
    return (
        ",".join(str(day % 7) for day in range(low, 8, int(match["step"] or 1))) if 0 <= low < 8 else match[0]
    )


def parse(text: str, zone: str = "") -> Cron:
    """Return the schedule of a PingSource's `schedule` and `timezone`. Raises CronError."""
    fields = _MACROS.get(text, text).split()
    if len(fields) not in (5, 6):
        raise CronError(f"expected 5 to 6 fields, found {len(fields)}: {text!r}")
    seconds, minutes, hours, days, months, weekdays = fields if len(fields) == 6 else ["0", *fields]
    return Cron(
        seconds=_parse_field(seconds, 0, 59),
        minutes=_parse_field(minutes, 0, 59),
        hours=_parse_field(hours, 0, 23),
        days=_parse_field(days, 1, 31),
        months=_parse_field(months, 1, 12, _MONTHS),
        weekdays=_parse_field(weekdays, 0, 6, _WEEKDAYS),
        either=not (_is_any(days) or _is_any(weekdays)),
        zone=time_zone(zone),
    )


def find_impossibility(text: str) -> str:
    """Return why a schedule would not run as it reads, or "". Raises CronError.

    `parse` accepts such a schedule, because a deployed function may have one.
    """
    schedule = parse(text)
    for field, size in zip(reversed(text.split()), _FIELD_SIZES, strict=False):
        for step in re.findall(r"/0*([0-9]+)", field):
            if int(step) > size:
                return f"has the step {step} in a field of {size} values; use at most {size}"
    longest_month = max(calendar.monthrange(_LEAP_YEAR, month)[1] for month in schedule.months)
    if not schedule.either and min(schedule.days) > longest_month:
        return f"never runs, because none of its months has day {min(schedule.days)}; choose another date"
    return ""


def translate_from_aws(text: str) -> str:
    """Return the five fields for an expression in the format of AWS EventBridge, or else an empty string.

    AWS has the year as a sixth field, requires `?` as the day or the weekday, and counts Sunday as 1.
    """
    fields = text.strip().removeprefix("cron(").removesuffix(")").split()
    if len(fields) != 6 or "?" not in (fields[2], fields[4]):
        return ""
    fields[4] = re.sub(r"(?<![/\d])[1-7](?!\d)", lambda day: _WEEKDAYS[int(day[0]) - 1], fields[4])
    translated = " ".join(fields[:5]).replace("?", "*")
    try:
        parse(normalize(translated))
    except CronError:
        return ""
    return translated


def seconds_of(text: str) -> tuple[int, ...]:
    """Return the seconds of a minute at which a valid schedule is due, in order."""
    fields = text.split()
    return tuple(sorted(_parse_field(fields[0], 0, 59))) if len(fields) == 6 else (0,)


def time_zone(name: str) -> zoneinfo.ZoneInfo | datetime.timezone:
    """Return a time zone from the IANA database, or UTC for an empty name. Raises CronError."""
    try:
        return zoneinfo.ZoneInfo(name) if name and name != "UTC" else datetime.UTC
    except (ValueError, OSError, zoneinfo.ZoneInfoNotFoundError):
        raise CronError(f"provided bad location {name}: unknown time zone {name}") from None


def _is_any(field: str) -> bool:
    """Return whether a field is unrestricted, which means that it has a `*` without a step."""
    return any(
        entry.partition("/")[0] in "*?" and entry.partition("/")[2] in ("", "1") for entry in field.split(",")
    )


def _parse_field(field: str, minimum: int, maximum: int, names: Sequence[str] = ()) -> frozenset[int]:
    values: set[int] = set()
    for entry in field.split(","):
        if not (match := _ENTRY.fullmatch(entry)):
            raise CronError(f"{entry!r} is not a number, name or range with an optional step")
        first, last = minimum, maximum
        if match["low"]:
            first = _parse_value(match["low"], minimum, names)
            last = (
                _parse_value(match["high"], minimum, names)
                if match["high"]
                else last
                if match["step"]
                else first
            )
        if not minimum <= first <= last <= maximum:
            raise CronError(f"{entry!r} is not between {minimum} and {maximum}")
        values.update(range(first, last + 1, int(match["step"] or 1)))
    return frozenset(values)


def _parse_value(text: str, minimum: int, names: Sequence[str]) -> int:
    """Return the number that a name or digit string stands for, or -1."""
    if text.lower() in names:
        return minimum + names.index(text.lower())
    return int(text) if text.isdecimal() and len(text) < 9 else -1
