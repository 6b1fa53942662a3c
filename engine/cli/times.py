"""Formats and parses times and durations, as Pulumi's CLI does."""

import argparse
import datetime
from typing import Final

from kn_common.durations import parse_go_duration

_UNITS: Final = (
    ("year", 31_536_000),
    ("month", 2_592_000),
    ("week", 604_800),
    ("day", 86_400),
    ("hour", 3_600),
    ("minute", 60),
    ("second", 1),
)


def ago(moment: datetime.datetime, now: datetime.datetime) -> str:
    """Return `3 minutes ago`, or `now`."""
    seconds = int((now - moment).total_seconds())
    for unit, size in _UNITS:
        count = seconds // size
        if count >= 1:
            return f"{count} {unit}{'s' if count > 1 else ''} ago"
    return "now"


def iso(moment: datetime.datetime) -> str:
    """Return a time as in Pulumi's JSON: UTC, milliseconds."""
    return moment.astimezone(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%f")[:-3] + "Z"


def step_seconds(duration: float) -> str:
    """Return the duration of a step: `0.25s`, `12s`."""
    return f"{duration:.2f}s" if duration < 1 else f"{int(duration)}s"


def duration(seconds: float) -> str:
    """Return the duration of an operation: `12s`, `3m12s`."""
    minutes, rest = divmod(int(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{f'{hours}h' if hours else ''}{f'{minutes}m' if hours or minutes else ''}{rest}s"


def seconds(text: str) -> float:
    """Parse `90`, `1.5s`, `2m30s` or `1h` as seconds. Raises ArgumentTypeError if it is invalid."""
    try:
        return parse_go_duration(f"{text}s" if text[-1:].isdecimal() else text)
    except ValueError:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a duration such as 90, 1.5s, 2m30s or 1h"
        ) from None
