"""Parses `spec.schedules`: the times at which a function is invoked."""

import json
from typing import Final

from automation.events import cron
from automation.events.configuration import Schedule
from automation.events.field_readers import Fields, reject_unknown_fields
from automation.events.string_formats import Syntax, matching

MAX_SCHEDULES: Final = 20
MAX_PAYLOAD_BYTES: Final = 16 * 1024
"""Total limit for all schedules, because the state stores them with every retained revision."""


def is_schedule(text: str) -> bool:
    """Return whether a string is a cron schedule: 5 fields, 6 with seconds first, or a macro."""
    try:
        cron.parse(cron.normalize(text))
    except cron.CronError:
        return False
    return True


SCHEDULE: Final = Syntax("a cron schedule such as `0 3 * * mon-fri`, or @daily", is_schedule)
_NAME: Final = matching(
    r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?",
    "1 to 63 lower-case letters, digits and '-', starting and ending with a letter or digit",
)


def _is_time_zone(text: str) -> bool:
    """Return whether a string is `UTC` or a time zone in this machine's IANA database."""
    try:
        return bool(text and cron.time_zone(text))
    except cron.CronError:
        return False


_TIME_ZONE: Final = Syntax("a time zone name such as Europe/Berlin", _is_time_zone)


def schedules(spec: Fields) -> tuple[Schedule, ...]:
    """Return the schedules, sorted by name."""
    value = spec.value("schedules")
    if value is not None and not isinstance(value, list):
        spec.reject("spec.schedules", value, "a list of objects")
    by_name: dict[str, Schedule] = {}
    for number, entry in enumerate(value if isinstance(value, list) else ()):
        if not isinstance(entry, dict):
            spec.reject("spec.schedules", entry, "an object")
            continue
        schedule = _parse_schedule(Fields(entry, spec.problems, f"spec.schedules[{number}]"))
        if schedule.name in by_name:
            spec.add_problem(
                "spec.schedules", f"duplicate schedule name {schedule.name}; choose another name"
            )
        by_name[schedule.name] = schedule
    if (
        len(by_name) > MAX_SCHEDULES
        or sum(len(item.payload) for item in by_name.values()) > MAX_PAYLOAD_BYTES
    ):
        allowed = f"{MAX_SCHEDULES} schedules with {MAX_PAYLOAD_BYTES} bytes of payload in total"
        spec.add_problem("spec.schedules", f"too large; allowed: at most {allowed}")
    return tuple(by_name[name] for name in sorted(by_name))


def _parse_schedule(fields: Fields) -> Schedule:
    reject_unknown_fields(fields, "spec.schedules", "name", "schedule", "time_zone", "payload")
    syntax = SCHEDULE
    if translated := cron.translate_from_aws(str(fields.value("schedule"))):
        syntax = Syntax(f"a cron schedule; for this expression of AWS, write `{translated}`", is_schedule)
    schedule = Schedule(
        name=fields.required("name", syntax=_NAME),
        cron=cron.normalize(fields.required("schedule", syntax=syntax)),
        time_zone=fields.text("time_zone", syntax=_TIME_ZONE) or "",
        payload=json.dumps(fields.value("payload"), separators=(",", ":")),
    )
    if is_schedule(schedule.cron) and (problem := cron.find_impossibility(schedule.cron)):
        fields.add_problem("spec.schedules", f"`{schedule.cron}` {problem}")
    return schedule
