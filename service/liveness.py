"""Liveness and draining, for every server."""

import time
from abc import ABC, abstractmethod

from starlette.requests import Request
from starlette.responses import JSONResponse

from service import VERSION
from service.routing import Endpoint, Handle


class Lifecycle(ABC):
    """Answers liveness probes, and records when the process began to drain; `service.server` drains it."""

    def __init__(self) -> None:
        self._drains_since: float | None = None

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
            *(Endpoint("GET", path, self.live) for path in ("/health", "/healthz")),
            *(Endpoint("GET", path, self.ready) for path in ("/ready", "/readyz")),
            Endpoint("GET", "/metrics", metrics),
        ]

    @abstractmethod
    async def ready(self, request: Request) -> JSONResponse:
        """Answer 200 if all works that the program needs, otherwise 503; both say what does not."""

    async def live(self, request: Request) -> JSONResponse:
        """Answer 200. Dependencies do not count: restarting this process would not repair them."""
        return JSONResponse({"status": "healthy", "healthy": True, "version": VERSION})

    def _by_rabbitmq(self, state: str) -> JSONResponse:
        """Return the readiness of a program that needs nothing else."""
        is_ready = state == "ok" and not self.draining
        body = {"ready": is_ready, "dependencies": {"rabbitmq": state}, "version": VERSION}
        return JSONResponse(body, status_code=200 if is_ready else 503)
