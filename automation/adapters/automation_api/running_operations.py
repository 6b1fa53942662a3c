"""Tracks the running operations of an engine, so that all of them can be stopped when it closes."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from engine.cancellation import Cancellation
from engine.errors import (
    EngineError,
    UpdateCanceled,
)

TERMINATE_TIMEOUT_SECONDS: Final = 15.0
"""Time to wait for terminated operations to stop."""


class RunningOperations:
    """The running operations of an engine. Thread-safe."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._cancellations: set[Cancellation] = set()
        self._closed = False

    @contextmanager
    def stoppable(self, cancellation: Cancellation | None) -> Iterator[Cancellation]:
        """Yield a Cancellation that fires when the caller cancels or the engine closes."""
        own_cancellation, caller_cancellation = Cancellation(), cancellation or Cancellation()

        def propagate() -> None:
            (own_cancellation.terminate if caller_cancellation.terminated else own_cancellation.cancel)()

        with self._changed:
            if self._closed:
                raise EngineError("the engine is closed; create a new one")
            self._cancellations.add(own_cancellation)
        try:
            with caller_cancellation.heard_by(propagate):
                if own_cancellation.cancelled:
                    raise UpdateCanceled(
                        "the operation was canceled before it started", terminated=own_cancellation.terminated
                    )
                yield own_cancellation
        finally:
            with self._changed:
                self._cancellations.discard(own_cancellation)
                self._changed.notify_all()

    def close(self, grace_seconds: float) -> None:
        """Cancel all operations, terminate them after the grace period, and reject new ones."""
        with self._changed:
            self._closed = True
        for stop, seconds in (
            (Cancellation.cancel, grace_seconds),
            (Cancellation.terminate, TERMINATE_TIMEOUT_SECONDS),
        ):
            with self._changed:
                running = tuple(self._cancellations)
            for cancellation in running:
                stop(cancellation)
            with self._changed:
                if self._changed.wait_for(lambda: not self._cancellations, seconds):
                    return
