"""The stored usage of one hour, at `usage/{hour in UTC}.json`."""

import contextlib
import datetime
import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from automation.metering import intervals
from automation.metering.intervals import Interval
from automation.metering.lifetimes import Lifetime
from components.naming import USAGE

HOUR: Final = 3600
STORE_SECONDS: Final = 60.0
"""Interval at which each replica updates the records."""


@dataclass(kw_only=True)
class HourRecord:
    """The usage by tenant ID. All replicas update it with conditional writes."""

    uncounted: list[Interval]
    """The times whose pods are not in the totals yet. Whoever adds a time removes it here."""
    unwatched: list[Interval] = field(default_factory=list)
    """The times that were counted afterwards, from the pods that still existed."""
    core_seconds: dict[str, float] = field(default_factory=dict)
    gib_seconds: dict[str, float] = field(default_factory=dict)
    invocations: dict[str, dict[str, int]] = field(default_factory=dict)
    """The totals of each replica. It replaces its own, so a repeated write adds nothing."""
    open_replicas: dict[str, float] = field(default_factory=dict)
    """The time of the last write of each replica that may have received more invocations."""

    def add_pods(self, pods: Iterable[Lifetime], watched: Sequence[Interval], overdue: float) -> None:
        """Count the uncounted times that a replica has watched, and all of them before `overdue`."""
        rest = intervals.subtract(self.uncounted, [*watched, (0, overdue)])
        added, self.uncounted = intervals.subtract(self.uncounted, rest), rest
        self.unwatched = intervals.merge([*self.unwatched, *intervals.subtract(added, watched)])
        for pod in pods:
            if seconds := intervals.duration(intervals.clip(added, pod.start, pod.end)):
                for totals, request in ((self.core_seconds, pod.cores), (self.gib_seconds, pod.gib)):
                    totals[pod.tenant_id] = round(totals.get(pod.tenant_id, 0) + request * seconds, 6)

    def find_gaps(self) -> list[Interval]:
        """Return the times for which pods or invocations may be missing. They can reach the next hour."""
        unwritten = [(written_at, written_at + STORE_SECONDS) for written_at in self.open_replicas.values()]
        return [*self.uncounted, *self.unwatched, *unwritten]

    def dumps(self) -> bytes:
        """Return the stored form."""
        return json.dumps(vars(self), separators=(",", ":")).encode()


def load_record(hour: int, body: bytes | None) -> HourRecord:
    """Parse the record of an hour. If it is missing or invalid, nothing in that hour is counted."""
    with contextlib.suppress(ValueError, TypeError, KeyError):
        stored = json.loads(body or b"")
        record = HourRecord(**{name: stored[name] for name in HourRecord.__dataclass_fields__})
        record.uncounted = [(start, end) for start, end in record.uncounted]
        record.unwatched = [(start, end) for start, end in record.unwatched]
        return record
    return HourRecord(uncounted=[(hour, hour + HOUR)])


def start_of_hour(seconds: float) -> int:
    """Round a time down to a whole hour."""
    return int(seconds // HOUR * HOUR)


def is_record_key(key: str) -> bool:
    """Return whether `key_of` can return a key. An existing bucket may have others below the prefix."""
    return re.fullmatch(rf"{USAGE}\d{{4}}-\d\d-\d\dT\d\d\.json", key) is not None


def key_of(hour: int) -> str:
    """Return the key of an hour's record. Keys sort by time."""
    return f"{USAGE}{datetime.datetime.fromtimestamp(hour, datetime.UTC):%Y-%m-%dT%H}.json"
