"""Caches the states of deployed functions, so that invocations and their results need no storage request.

An update that changes what runs also changes the function's Knative Service, before any pod of the new
revision exists. Each replica watches those Services for their subscriptions, so a state stays valid until
that watch reports its function. Pauses and suspensions are in the tenant's record, which has its own copy.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.events.model import FunctionId
from automation.function_stacks.records import Record
from automation.functions.state import FunctionState
from kn_common.system import REAL, System

MAX_AGE_SECONDS: Final = 1.0
"""Applies while the watch is down, and during an update, which writes its record after its Service."""
MAX_FUNCTIONS: Final = 2000


@dataclass
class _Entry:
    """It is added before its read begins, so an invalidation during the read also removes the result."""

    state: FunctionState | None = None
    expires_at: float = -math.inf


class FunctionStateCache:
    """Thread-safe. Only states with a deployment are cached, so a new function is found at once."""

    def __init__(
        self, read: Callable[[FunctionId], Record], readers: BoundedExecutor, system: System = REAL
    ) -> None:
        self._system = system
        self._read = read
        self._readers = readers
        self._lock = system.lock()
        self._entries: dict[FunctionId, _Entry] = {}
        self._is_watched = False

    def get(self, function: FunctionId) -> FunctionState:
        """Return a function's state. The progress of its rollout may be outdated. Raises PlatformError."""
        return self._find(function) or self._load(function)

    async def get_async(self, function: FunctionId) -> FunctionState:
        """Like `get`, but never block the event loop."""
        if state := self._find(function):
            return state
        return await self._readers.run(lambda: self.get(function), requester(function.owner))

    def get_with_rollout(self, function: FunctionId) -> FunctionState:
        """Like `get`, but read a rollout's progress, which changes without a change of the Service."""
        state = self._find(function)
        return state if state and not state.rollout else self._load(function)

    def invalidate(self, function: FunctionId) -> None:
        """Forget a function that may have changed."""
        with self._lock:
            self._entries.pop(function, None)

    def reset(self, *, is_watched: bool) -> None:
        """Forget all functions. `is_watched` promises a call of `invalidate` for each later change."""
        with self._lock:
            self._entries, self._is_watched = {}, is_watched

    def _find(self, function: FunctionId) -> FunctionState | None:
        entry = self._entries.get(function)
        return entry.state if entry and self._system.monotonic() < entry.expires_at else None

    def _load(self, function: FunctionId) -> FunctionState:
        started_at = self._system.monotonic()
        with self._lock:
            entry = self._entries.setdefault(function, _Entry())
            if len(self._entries) > MAX_FUNCTIONS:
                del self._entries[next(iter(self._entries))]
        record = self._read(function)
        with self._lock:
            if not record.state.deployment:
                self._entries.pop(function, None)
            elif self._entries.get(function) is entry:
                is_stable = self._is_watched and not (record.snapshot.is_unfinished or record.state.shutdown)
                expires_at = math.inf if is_stable else started_at + MAX_AGE_SECONDS
                self._entries[function] = _Entry(record.state, expires_at)
        return record.state
