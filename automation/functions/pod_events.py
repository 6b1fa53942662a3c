"""The Kubernetes events of a build's pod as lines of text."""

from collections.abc import Iterable, Mapping
from typing import Any

from automation.events.model import (
    MAX_POD_EVENTS,
    POD_EVENT_CHARACTERS,
)
from monitor.build_log import clean


def event_lines(events: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    """Return a pod's latest events, oldest first, such as `FailedScheduling: 0/3 nodes are available`.

    `events` are objects of the core API. Secrets in their messages are masked as in logs.
    """
    latest = sorted(events, key=_last_seen)[-MAX_POD_EVENTS:]
    return tuple(map(_format_event, latest))


def _format_event(event: Mapping[str, Any]) -> str:
    message = " ".join(clean(event.get("message") or "").split())
    count = (event.get("series") or {}).get("count") or event.get("count") or 1
    repeats = f" ({count} times)" if count > 1 else ""
    return f"{event.get('reason') or 'Event'}: {message}"[: POD_EVENT_CHARACTERS - len(repeats)] + repeats


def _last_seen(event: Mapping[str, Any]) -> tuple[str, int]:
    """Return an event's sort key: the time it was last seen, then its resource version.

    The scheduler and the kubelet fill in different fields. Most times are in whole seconds, so the resource
    version breaks ties.
    """
    series = event.get("series") or {}
    observed_at = series.get("lastObservedTime") or event.get("lastTimestamp") or event.get("eventTime")
    resource_version = event["metadata"].get("resourceVersion") or "0"
    return str(observed_at or event["metadata"].get("creationTimestamp") or "")[:19], int(resource_version)
