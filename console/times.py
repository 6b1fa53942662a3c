"""Times and durations as the console shows them. Pure."""

import datetime
from typing import Final

from markupsafe import Markup

from automation.functions import texts

MINUTE: Final = 60
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
"""Seconds."""


def when(moment: str | None) -> str:
    """Return an element with a time as people say it, and the full time as its title."""
    if not moment:
        return ""
    now = datetime.datetime.now(datetime.UTC)
    return Markup('<time datetime="{0}" title="{1}">{2}</time>').format(
        moment, full(moment), texts.format_past_time(moment, now)
    )


def left(moment: str) -> str:
    """Return how long it is until a time, such as `48 minutes`."""
    now = datetime.datetime.now(datetime.UTC)
    minutes = max(0, int((datetime.datetime.fromisoformat(moment) - now).total_seconds() // 60))
    for unit, size in (("day", 1440), ("hour", 60)):
        if minutes >= 2 * size:
            return f"{minutes // size} {unit}s"
    return "1 minute" if minutes == 1 else f"{minutes} minutes"


def ahead(moment: str) -> str:
    """Return an element with a time to come, as `when` does."""
    now = datetime.datetime.now(datetime.UTC)
    return Markup('<time datetime="{0}" title="{1}">{2}</time>').format(
        moment, full(moment), texts.format_future_time(moment, now)
    )


def full(moment: str | None) -> str:
    """Format a time of RFC 3339 for display."""
    if not moment:
        return ""
    return f"{datetime.datetime.fromisoformat(moment).astimezone(datetime.UTC):%Y-%m-%d %H:%M:%S} UTC"


def clock(moment: str) -> str:
    """Format a time of RFC 3339 as the time of day in UTC."""
    return f"{datetime.datetime.fromisoformat(moment).astimezone(datetime.UTC):%H:%M:%S}"


def duration(milliseconds: float) -> str:
    """Format a duration in milliseconds."""
    return texts.format_duration(milliseconds / 1000)


def span(value: float) -> str:
    """Format a duration that may be one of days."""
    for unit, name in ((DAY, "days"), (HOUR, "hours"), (MINUTE, "min")):
        if value >= 2 * unit:
            return f"{value / unit:.0f} {name}"
    return texts.format_duration(value)
