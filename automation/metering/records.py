"""The stored usage of one hour, at `usage/{hour in UTC}.json`."""

import contextlib
import datetime
import json
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from automation.events.model import FunctionId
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
    function_seconds: dict[str, list[float]] = field(default_factory=dict)
    function_invocations: dict[str, dict[str, int]] = field(default_factory=dict)
    """The core- and GiB-seconds, and each replica's invocations, by function.

    Release 0.6.0 drops these two fields when it writes a record, so they may add up to less than the totals.
    """

    def add_pods(self, pods: Iterable[Lifetime], watched: Sequence[Interval], overdue: float) -> None:
        """Count the uncounted times that a replica has watched, and all of them before `overdue`."""
        rest = intervals.subtract(self.uncounted, [*watched, (0, overdue)])
        added, self.uncounted = intervals.subtract(self.uncounted, rest), rest
        self.unwatched = intervals.merge([*self.unwatched, *intervals.subtract(added, watched)])
        for pod in pods:
            if seconds := intervals.duration(intervals.clip(added, pod.start, pod.end)):
                tenant_id = pod.function.third_party_id
                own = self.function_seconds.setdefault(str(pod.function), [0, 0])
                for index, totals, request in (
                    (0, self.core_seconds, pod.cores),
                    (1, self.gib_seconds, pod.gib),
                ):
                    totals[tenant_id] = round(totals.get(tenant_id, 0) + request * seconds, 6)
                    own[index] = round(own[index] + request * seconds, 6)

    def set_invocations(self, replica: str, counts: Mapping[FunctionId, int]) -> None:
        """Replace the invocations that a replica has counted."""
        totals = self.invocations[replica] = Counter[str]()
        for function, count in counts.items():
            totals[function.third_party_id] += count
        self.function_invocations[replica] = {str(function): count for function, count in counts.items()}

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
        stored = {"function_seconds": {}, "function_invocations": {}, **json.loads(body or b"")}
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
