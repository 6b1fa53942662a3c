"""Keeps the subscription index and the cached states in sync with the cluster, in a dedicated thread.

Every replica does this, because any of them may receive the next event. Events are rejected for redelivery
until the first list is read. After that, the last known state applies while the API server is unavailable,
since nothing can change then.
"""

import logging
from collections.abc import Iterator
from typing import Final, Protocol

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.invocations.state_cache import FunctionStateCache
from automation.invocations.subscribers import Subscribers, Subscription
from kn_common.system import REAL, System

_LOG: Final = logging.getLogger(__name__)

_WATCH_SECONDS: Final = 240.0
"""Interval at which all functions are listed again."""
_INITIAL_BACKOFF_SECONDS: Final = 0.5
_MAX_BACKOFF_SECONDS: Final = 10.0


class SubscriptionSource(Protocol):
    """Reads functions' subscriptions."""

    def list_all(self) -> tuple[dict[FunctionId, Subscription], str]:
        """Return subscriptions by function, and the version for `watch`. Raises DependencyUnavailable."""

    def watch(self, version: str, seconds: float) -> Iterator[tuple[FunctionId, Subscription]]:
        """Yield each function whose subscription or Knative Service changes, for up to `seconds`.

        A deleted function has an empty subscription. Raises DependencyUnavailable.
        """

    def close(self) -> None:
        """Close all connections, which ends `watch`."""


class SubscriptionWatcher:
    """Watches one source from `start` until `close`."""

    def __init__(
        self,
        source: SubscriptionSource,
        subscribers: Subscribers,
        states: FunctionStateCache,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._source = source
        self._subscribers = subscribers
        self._states = states
        self._loaded = system.event()
        self._closed = system.event()

    def start(self) -> None:
        """Start watching."""
        self._system.spawn(self._watch, "subscriptions")

    def read(self) -> str:
        """Load all subscriptions and return their version. Raises DependencyUnavailable."""
        functions, version = self._source.list_all()
        self._subscribers.replace(functions)
        self._loaded.set()
        return version

    def require_loaded(self) -> None:
        """Raise DependencyUnavailable until the subscriptions are loaded."""
        if not self._loaded.is_set():
            raise DependencyUnavailable("event subscriptions have not been loaded yet")

    def close(self) -> None:
        """Stop watching."""
        self._closed.set()
        self._source.close()

    def _apply_changes(self, version: str) -> None:
        self._states.reset(is_watched=True)
        try:
            for function, subscription in self._source.watch(version, _WATCH_SECONDS):
                self._states.invalidate(function)
                self._subscribers.put(function, subscription)
        finally:
            self._states.reset(is_watched=False)

    def _watch(self) -> None:
        backoff = _INITIAL_BACKOFF_SECONDS
        while not self._closed.is_set():
            started = self._system.monotonic()
            try:
                self._apply_changes(self.read())
            except DependencyUnavailable as error:
                if not self._closed.is_set():
                    _LOG.warning("failed to watch event subscriptions", extra={"kl_error": error.message})
            except Exception:  # a bug must not stop the thread
                _LOG.exception("failed to watch event subscriptions")
            if self._system.monotonic() - started > _MAX_BACKOFF_SECONDS:
                backoff = _INITIAL_BACKOFF_SECONDS  # reconnect immediately, so that no change is missed
            else:
                self._closed.wait(backoff)
                backoff = min(2 * backoff, _MAX_BACKOFF_SECONDS)
