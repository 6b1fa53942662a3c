"""Caches the records of deployed functions briefly, so that an invocation needs no storage request."""

from collections.abc import Callable
from typing import Final

from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from kn_common.system import REAL, System

MAX_AGE_SECONDS: Final = 1.0
"""How late this replica notices that another one has changed or deleted a function."""


class InvocationStateCache:
    """Thread-safe. Only states that accept invocations are cached, so a rejection is never out of date."""

    def __init__(self, read: Callable[[FunctionId], FunctionState], system: System = REAL) -> None:
        self._system = system
        self._read = read
        self._lock = system.lock()
        self._states: dict[FunctionId, FunctionState] = {}
        self._expires_at = 0.0
        """All entries expire together, which also bounds their memory."""

    def get(self, function: FunctionId) -> FunctionState:
        """Return a function's state. Raises PlatformError."""
        with self._lock:
            now = self._system.monotonic()
            if now >= self._expires_at:
                self._states, self._expires_at = {}, now + MAX_AGE_SECONDS
            states = self._states
        if (state := states.get(function)) is None:
            state = self._read(function)
            if state.deployment and not state.rollout:
                states[function] = state
        return state

    def invalidate(self, function: FunctionId) -> None:
        """Forget a function that this replica may have changed."""
        with self._lock:
            # A read that is in progress stores its result in the previous dictionary.
            self._states = {other: state for other, state in self._states.copy().items() if other != function}
