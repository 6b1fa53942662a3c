"""Balances a revision's requests across its pods, with queueing and concurrency limits.

The least loaded pod is chosen first. This replaces Knative's activator throttler and queue-proxy breaker. It
does not handle HTTP or start pods. `on_demand` is called when a request must wait, so that the caller can
start one.
"""

import asyncio
import math
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass


class Unavailable(Exception):
    """A request cannot be served. The message is returned to the client."""


@dataclass(eq=False)
class Backend:
    """The throttler's state of one pod."""

    host: str
    port: int
    in_flight: int = 0
    ready: bool = False
    """Whether new requests may go to it."""
    on_idle: Callable[[], None] | None = None
    """Called whenever its last request finishes."""


class Throttler:
    """Assigns requests to backends. `limit` is the concurrency per backend, or 0 for no limit."""

    def __init__(self, limit: int, max_queued: int, on_demand: Callable[[], None]) -> None:
        self._limit = limit
        self._max_queued = max_queued
        self._on_demand = on_demand
        self._backends: list[Backend] = []
        self._waiting: deque[asyncio.Future[Backend]] = deque()
        self._active = 0
        self._request_seconds, self._since, self._window_start = 0.0, 0.0, 0.0

    @property
    def concurrency(self) -> int:
        """Number of running and waiting requests."""
        return self._active + len(self._waiting)

    @property
    def has_ready(self) -> bool:
        """Whether any backend accepts requests."""
        return any(backend.ready for backend in self._backends)

    async def acquire(self) -> Backend:
        """Return a backend with capacity for one more request, waiting in order of arrival.

        Raises Unavailable. The caller must release the backend. Cancellation, such as a timeout, ends the
        wait.
        """
        backend = None if self._waiting else self._least_loaded()
        if backend is not None:
            self._assign(backend)
            return backend
        if len(self._waiting) >= self._max_queued:
            raise Unavailable(
                f"{len(self._waiting)} requests are already queued for this revision; try again later"
            )
        waiter: asyncio.Future[Backend] = asyncio.get_running_loop().create_future()
        self._integrate()
        self._waiting.append(waiter)
        self._on_demand()
        try:
            return await waiter
        except asyncio.CancelledError:
            self._cancel_wait(waiter)
            raise

    def release(self, backend: Backend) -> None:
        """Record that a request has finished."""
        self._integrate()
        backend.in_flight -= 1
        self._active -= 1
        self._dispatch()
        if not backend.in_flight and backend.on_idle is not None:
            backend.on_idle()

    def add(self, backend: Backend) -> None:
        """Add a backend. It gets requests once it is ready."""
        self._backends.append(backend)
        self._dispatch()

    def remove(self, backend: Backend) -> None:
        """Remove a backend. Its running requests are released as usual."""
        backend.ready = False
        if backend in self._backends:
            self._backends.remove(backend)

    def set_ready(self, backend: Backend, ready: bool) -> None:
        """Set whether a backend gets new requests."""
        backend.ready = ready
        if ready:
            self._dispatch()

    def fail_waiting(self, error: Unavailable) -> None:
        """Fail every waiting request."""
        self._integrate()
        while self._waiting:
            waiter = self._waiting.popleft()
            if not waiter.done():
                waiter.set_exception(error)

    def mean_concurrency(self) -> float:
        """Return the mean of `concurrency` over time since the last call."""
        self._integrate()
        span = self._since - self._window_start
        mean = self._request_seconds / span if span > 0 else float(self.concurrency)
        self._request_seconds, self._window_start = 0.0, self._since
        return mean

    def _integrate(self) -> None:
        now = asyncio.get_running_loop().time()
        self._request_seconds += self.concurrency * (now - self._since) if self._since else 0.0
        self._window_start = self._window_start or now
        self._since = now

    def _least_loaded(self) -> Backend | None:
        limit = self._limit or math.inf
        available = [backend for backend in self._backends if backend.ready and backend.in_flight < limit]
        return min(available, key=lambda backend: backend.in_flight, default=None)

    def _assign(self, backend: Backend) -> None:
        self._integrate()
        backend.in_flight += 1
        self._active += 1

    def _dispatch(self) -> None:
        while self._waiting and (backend := self._least_loaded()) is not None:
            self._integrate()
            waiter = self._waiting.popleft()
            if not waiter.done():
                self._assign(backend)
                waiter.set_result(backend)

    def _cancel_wait(self, waiter: asyncio.Future[Backend]) -> None:
        # A backend may have been assigned in the loop iteration in which the waiting request was cancelled.
        if waiter.done() and not waiter.cancelled() and waiter.exception() is None:
            self.release(waiter.result())
        elif waiter in self._waiting:
            self._integrate()
            self._waiting.remove(waiter)
