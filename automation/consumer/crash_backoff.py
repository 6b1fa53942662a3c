"""Slows down the deliveries to a function whose process crashes on every event.

Concurrent deliveries would make Knative add pods, and each would poll for the restart. So one delivery at a
time probes the function, and later one a minute. The other events wait in its backlog, where they use neither
attempts nor memory. Any response of the handler ends that.
"""

import zlib
from dataclasses import dataclass
from typing import Final

from automation.consumer.function_responses import has_found_no_instance
from automation.consumer.http_client import HttpResponse
from automation.consumer.slots import Slots
from automation.invocations.function_events import is_event
from automation.invocations.gateway_errors import CRASH_LOOP_CRASHES, CRASH_LOOP_GAP, is_connection_lost
from kn_common.system import System

_PROBE_SECONDS: Final = 60
_SERIAL_CRASHES: Final = 2
"""After this many crashes in a row, a function gets one delivery at a time."""


@dataclass
class _Streak:
    failed_at: float
    crashes: int = 0
    revision: int = 0


class CrashBackoff:
    """Counts consecutive crashes by subscriber. Use it from one event loop only."""

    def __init__(self, slots: Slots, system: System) -> None:
        self._slots = slots
        self._system = system
        self._streaks: dict[str, _Streak] = {}

    def is_active(self, subscriber: str) -> bool:
        """Return whether a function gets one delivery at a time."""
        streak = self._streaks.get(subscriber)
        return streak is not None and streak.crashes >= _SERIAL_CRASHES and not self._has_expired(streak)

    def compute_limit(self, subscriber: str, revision: int) -> int:
        """Return 1 if a probe may start now, and otherwise 0. The backoff must be active."""
        streak = self._streaks[subscriber]
        if revision != streak.revision:  # The deployment may fix the crash.
            streak.revision, streak.crashes = revision, _SERIAL_CRASHES
        # All replicas probe a function at the same second of a minute, so that they cause only one crash.
        probe_at = streak.failed_at + (zlib.crc32(subscriber.encode()) - streak.failed_at) % _PROBE_SECONDS
        is_paused = streak.crashes >= CRASH_LOOP_CRASHES and self._system.time() < probe_at
        return 0 if is_paused or self._slots.is_busy(subscriber) else 1

    def reset(self, subscriber: str) -> None:
        """Record that the handler has responded."""
        self._streaks.pop(subscriber, None)

    def record_refusal(self, subscriber: str) -> bool:
        """Record that the process is restarting, and return whether the delivery should stop waiting."""
        streak = self._open_streak(subscriber)
        streak.crashes = max(streak.crashes, 1)  # Another replica's delivery may have caused it.
        if is_active := self.is_active(subscriber):
            streak.failed_at = self._system.time()
        return is_active

    def record_failure(
        self, subscriber: str, response: HttpResponse, started_at: float, retries: int
    ) -> None:
        """Record the result of a failed delivery that started at a Unix time."""
        if is_connection_lost(response.status, response.body) and not is_event(response.headers):
            streak = self._open_streak(subscriber)
            # Concurrent deliveries fail in the same crash, and one event's retries say nothing about others.
            is_further = started_at >= streak.failed_at and (self.is_active(subscriber) or not retries)
            if is_further or not streak.crashes:
                streak.crashes += 1
                streak.failed_at = self._system.time()
        elif not has_found_no_instance(response):
            self.reset(subscriber)

    def _open_streak(self, subscriber: str) -> _Streak:
        if (streak := self._streaks.get(subscriber)) is None or self._has_expired(streak):
            self._streaks = {
                name: each for name, each in self._streaks.items() if not self._has_expired(each)
            }
            streak = self._streaks[subscriber] = _Streak(self._system.time())
        return streak

    def _has_expired(self, streak: _Streak) -> bool:
        return self._system.time() - streak.failed_at > CRASH_LOOP_GAP.total_seconds()
