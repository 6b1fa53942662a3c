"""Human-readable times: `26 min ago`, `on Wednesday, 12:00`, `5m`."""

import datetime


def format_past_time(timestamp: str, now: datetime.datetime) -> str:
    """Format a past RFC 3339 time: `26 min ago`, `yesterday, 17:20`, `14 December`."""
    then = datetime.datetime.fromisoformat(timestamp).astimezone(datetime.UTC)
    seconds = (now - then).total_seconds()
    if seconds < 60:
        return "just now"
    if seconds < 3600:
        return f"{int(seconds // 60)} min ago"
    days = (now.date() - then.date()).days
    if days == 0 or seconds < 6 * 3600:
        hours = int(seconds // 3600)
        return f"{hours} hour{'' if hours == 1 else 's'} ago"
    if days == 1:
        return f"yesterday, {then:%H:%M} UTC"
    if days < 7:
        return f"{then:%A}, {then:%H:%M} UTC"
    return f"{then.day} {then:%B}" + ("" if then.year == now.year else f" {then.year}")


def format_future_time(timestamp: str, now: datetime.datetime) -> str:
    """Format a future RFC 3339 time: `in 26 min`, `on Wednesday, 12:00`, `on 14 December`."""
    then = datetime.datetime.fromisoformat(timestamp).astimezone(datetime.UTC)
    seconds = max(0, int((then - now).total_seconds()))
    if not seconds:
        return "shortly"
    if seconds < 12 * 3600:
        size, unit = (1, "s") if seconds < 120 else (60, "min") if seconds < 7200 else (3600, "hours")
        return f"in {seconds // size} {unit}"
    if (then.date() - now.date()).days < 7:
        return f"on {then:%A}, {then:%H:%M} UTC"
    return f"on {then.day} {then:%B}" + ("" if then.year == now.year else f" {then.year}")


def format_age(timestamp: str, now: datetime.datetime) -> str:
    """Return the age of an RFC 3339 time, such as `5m`."""
    return format_seconds((now - datetime.datetime.fromisoformat(timestamp)).total_seconds())


def format_seconds(value: float) -> str:
    """Return an age in its largest suitable unit, such as `5m`."""
    seconds = max(0, int(value))
    for unit, size in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size}{unit}"
    return f"{seconds}s"


def format_duration(value: float) -> str:
    """Return a duration, such as `3 ms`."""
    if value < 1:
        return f"{value * 1000:.{1 if 0 < value < 0.01 else 0}f} ms"
    return f"{value:.1f} s" if value < 100 else f"{value:.0f} s"
