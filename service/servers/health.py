"""Liveness, readiness and draining, for every server."""

import asyncio
import datetime
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from starlette.requests import Request

from kn_common.expiring_cache import ExpiringCache
from service import VERSION
from service.http.responses import JSONResponse
from service.routes.routing import Endpoint, Handle

CACHE_SECONDS: Final = 10.0
"""How long the console caches a check. The kubelet triggers a new one every 5 seconds anyway."""


class Health:
    """Serves probes. `check` returns `ok` or an error for each dependency.

    With `survives_outages`, the dependencies must work only once, which shows that the replica is configured
    correctly. All replicas share them, so an outage would otherwise remove every replica from its Service,
    and also stop the requests that do not need them.
    """

    def __init__(
        self, check: Callable[[], Awaitable[Mapping[str, str]]], *, survives_outages: bool = False
    ) -> None:
        self._check = check
        self._survives_outages = survives_outages
        self._has_worked = False
        self._draining_since: float | None = None
        self._states = ExpiringCache[None, Mapping[str, str]](CACHE_SECONDS)
        self._checking = asyncio.Lock()
        self.since = datetime.datetime.now(datetime.UTC)
        """The start time of this process."""

    @property
    def draining(self) -> bool:
        """Whether the process is shutting down and accepts no new work."""
        return self._draining_since is not None

    @property
    def connection_headers(self) -> dict[str, str]:
        """Response headers that make clients reconnect, and so reach another replica, while draining."""
        return {"connection": "close"} if self.draining else {}

    def drain(self) -> float:
        """Start draining, if not already started. Return the monotonic start time in seconds."""
        if self._draining_since is None:
            self._draining_since = time.monotonic()
        return self._draining_since

    def endpoints(self, metrics: Handle) -> list[Endpoint]:
        """Return the probe endpoints and the metrics endpoint."""
        return [
            *(Endpoint("GET", path, self._live) for path in ("/health", "/healthz")),
            *(Endpoint("GET", path, self._ready) for path in ("/ready", "/readyz")),
            Endpoint("GET", "/metrics", metrics),
        ]

    async def recent_states(self) -> Mapping[str, str]:
        """Return the state of each dependency, cached for up to 10 seconds.

        Concurrent callers share one check.
        """
        async with self._checking:
            states = self._states.get(None)
            return await self._check_dependencies() if states is None else states

    async def _live(self, request: Request) -> JSONResponse:
        """Return 200. Dependencies are ignored, because restarting this process would not fix them."""
        return JSONResponse({"status": "healthy", "healthy": True, "version": VERSION})

    async def _ready(self, request: Request) -> JSONResponse:
        """Return 200 if the replica should get requests, otherwise 503. Both list each dependency's state."""
        # Each check costs requests to the storage, and the kubelet reads only the status.
        is_kubelet = request.headers.get("user-agent", "").startswith("kube-probe/")
        is_decided = is_kubelet and self._survives_outages and self._has_worked
        recent = self._states.get(None) if is_decided else None
        dependencies = recent or await self._check_dependencies()
        is_working = all(state == "ok" for state in dependencies.values())
        self._has_worked |= is_working
        is_ready = not self.draining and (self._has_worked if self._survives_outages else is_working)
        status = "draining" if self.draining else "ready" if is_ready else "not_ready"
        body = {"status": status, "ready": is_ready, "dependencies": dependencies, "version": VERSION}
        return JSONResponse(body, status_code=200 if is_ready else 503)

    async def _check_dependencies(self) -> Mapping[str, str]:
        return self._states.put(None, await self._check())
