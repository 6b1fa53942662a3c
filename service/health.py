"""Liveness, readiness and draining, for every server."""

import asyncio
import datetime
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from starlette.requests import Request

from service import VERSION
from service.responses import JSONResponse
from service.routing import Endpoint, Handle

REUSE_SECONDS: Final = 10.0
"""How long the console reuses a check: the kubelet triggers a new one every 5 seconds anyway."""


class Health:
    """Answers probes; `check` returns `ok` or what is wrong for each dependency. The server drains it."""

    def __init__(self, check: Callable[[], Awaitable[Mapping[str, str]]]) -> None:
        self._check = check
        self._drains_since: float | None = None
        self._latest: tuple[float, Mapping[str, str]] | None = None
        self._checking = asyncio.Lock()
        self.since = datetime.datetime.now(datetime.UTC)
        """Start of this process."""

    @property
    def draining(self) -> bool:
        """Whether the process is shutting down and takes no new work."""
        return self._drains_since is not None

    def drain(self) -> float:
        """Begin to drain, unless it has begun; return its start on the monotonic clock, in seconds."""
        if self._drains_since is None:
            self._drains_since = time.monotonic()
        return self._drains_since

    def endpoints(self, metrics: Handle) -> list[Endpoint]:
        """Return the endpoints of probes, and of Prometheus."""
        return [
            *(Endpoint("GET", path, self._live) for path in ("/health", "/healthz")),
            *(Endpoint("GET", path, self._ready) for path in ("/ready", "/readyz")),
            Endpoint("GET", "/metrics", metrics),
        ]

    async def recent_states(self) -> Mapping[str, str]:
        """Return the state of each dependency, at most 10 seconds old; concurrent callers share one check."""
        async with self._checking:
            if self._latest and time.monotonic() - self._latest[0] < REUSE_SECONDS:
                return self._latest[1]
            return await self._states()

    async def _live(self, request: Request) -> JSONResponse:
        """Answer 200. Dependencies do not count: restarting this process would not repair them."""
        return JSONResponse({"status": "healthy", "healthy": True, "version": VERSION})

    async def _ready(self, request: Request) -> JSONResponse:
        """Answer 200 if every dependency works, otherwise 503; both list the state of each."""
        dependencies = await self._states()
        is_ready = not self.draining and all(state == "ok" for state in dependencies.values())
        status = "draining" if self.draining else "ready" if is_ready else "not_ready"
        body = {"status": status, "ready": is_ready, "dependencies": dependencies, "version": VERSION}
        return JSONResponse(body, status_code=200 if is_ready else 503)

    async def _states(self) -> Mapping[str, str]:
        found = await self._check()
        self._latest = time.monotonic(), found
        return found
