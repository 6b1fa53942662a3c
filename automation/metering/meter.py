"""Adds what this replica has seen to the usage records.

Every replica watches all pods. A record says which seconds of its hour are counted, and a replica adds only
the others. No pod counts twice, and any replica can continue where a killed one has stopped. Invocations
reach only one replica, so each stores its own totals.
"""

import datetime
from collections import Counter, defaultdict
from collections.abc import Callable
from itertools import takewhile
from typing import Final

from automation.events.model import FunctionId
from automation.metering import intervals
from automation.metering.intervals import Interval
from automation.metering.lifetimes import Lifetime, PodLifetimes
from automation.metering.records import HOUR, is_record_key, key_of, load_record, start_of_hour
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.ports import ObjectStore
from components.naming import USAGE
from kn_common.system import System

_STATUS_DELAY_SECONDS: Final = 10
"""Time that a node has to report a pod's start, before that second is counted."""
_HANDOVER_SECONDS: Final = 300
"""How long a time that this replica has not watched is left to a replica that has."""
_RECENT_SECONDS: Final = 15
"""A watch that works is confirmed at least this often."""
_MAX_CATCH_UP_HOURS: Final = 7 * 24


class UsageMeter:
    """Stores usage. Thread-safe."""

    def __init__(
        self,
        objects: ObjectStore,
        watch_pods: Callable[[], PodLifetimes],
        retention_days: int,
        clock: Callable[[], datetime.datetime],
        system: System,
    ) -> None:
        self._objects = objects
        self._watch_pods = watch_pods
        self._retention_seconds = retention_days * 24 * HOUR
        self._clock = clock
        self._replica = system.uuid().hex
        self._started_at = clock().timestamp()
        self._invocations = defaultdict[int, Counter[FunctionId]](Counter)
        """By hour and function."""
        self._invocations_lock = system.lock()
        self._store_lock = system.lock()
        self._first_open_hour: int | None = None
        """The first hour to which this replica may have something to add. None before the first run."""
        self._is_closed = False

    def count_invocations(self, function: FunctionId, count: int) -> None:
        """Count invocations that a function's pod has just reported."""
        if count:
            with self._invocations_lock:
                self._invocations[start_of_hour(self._clock().timestamp())][function] += count

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Update the records of all open hours, and return their number. Raises DependencyUnavailable."""
        with self._store_lock:
            lifetimes, now = self._watch_pods(), self._clock().timestamp()
            if self._first_open_hour is None:
                self._first_open_hour = self._find_first_open_hour(now)
            pods, watched = lifetimes.snapshot()
            watched = self._limit_to_known(watched, now)
            hours = range(self._first_open_hour, start_of_hour(now) + 1, HOUR)
            for hour in takewhile(lambda _: not should_stop(), hours):
                if self._store_hour(hour, pods, watched, now) and hour == self._first_open_hour:
                    self._first_open_hour += HOUR
                    with self._invocations_lock:
                        self._invocations.pop(hour, None)
            lifetimes.forget(self._first_open_hour)
            return len(hours)

    def delete_expired(self, should_stop: ShouldStop = lambda: False) -> int:
        """Delete the records that are older than the retention. Raises DependencyUnavailable."""
        oldest = key_of(start_of_hour(max(0, self._clock().timestamp() - self._retention_seconds)))
        expired = list(takewhile(lambda key: key < oldest, filter(is_record_key, self._objects.keys(USAGE))))
        for key in takewhile(lambda _: not should_stop(), expired):
            self._objects.delete(key)
        return len(expired)

    def close(self) -> None:
        """Store the rest, so that a regular shutdown leaves no gap."""
        self._is_closed = True
        if self._first_open_hour is not None:
            with Isolated("failed to store the usage of tenants"):
                self.run_once()

    def _find_first_open_hour(self, now: float) -> int:
        """Return where the previous replicas have stopped. Their last two records may both be open."""
        own_hour = start_of_hour(min(now, self._started_at))
        hours = range(own_hour - _MAX_CATCH_UP_HOURS * HOUR, own_hour + 1, HOUR)
        keys = set(self._objects.keys(USAGE, after=key_of(hours[0])))
        return min([hour for hour in hours if key_of(hour) in keys][-2:], default=own_hour)

    def _limit_to_known(self, watched: list[Interval], now: float) -> list[Interval]:
        """Return the part of the watched time that can be counted now."""
        if not watched:
            return []
        start, confirmed_at = watched[-1]
        if self._is_closed and now - confirmed_at < _RECENT_SECONDS:
            return [*watched[:-1], (start, now)]
        return intervals.clip(watched, 0, confirmed_at - _STATUS_DELAY_SECONDS)

    def _store_hour(self, hour: int, pods: list[Lifetime], watched: list[Interval], now: float) -> bool:
        """Update one record, and return whether this replica has nothing more to add to it."""
        with self._invocations_lock:
            invocations = dict(self._invocations.get(hour, {}))
        overdue = min(now - _HANDOVER_SECONDS, watched[-1][1]) if watched else 0
        is_over, is_counted = now >= hour + HOUR, False

        def update(body: bytes | None) -> bytes | None:
            nonlocal is_counted
            record = load_record(hour, body)
            record.add_pods(pods, watched, overdue)
            is_counted = not record.uncounted
            if invocations:
                record.set_invocations(self._replica, invocations)
            if is_over or self._is_closed:
                record.open_replicas.pop(self._replica, None)
            else:
                record.open_replicas[self._replica] = now
            updated = record.dumps()
            return None if updated == body else updated

        self._objects.update(key_of(hour), update)
        return is_over and is_counted
