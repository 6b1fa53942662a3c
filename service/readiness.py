"""Readiness of the service: the state of all that it depends on."""

import asyncio
import datetime
import time
from collections.abc import Mapping
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse

from automation.app import Automation
from service import VERSION
from service.liveness import Lifecycle
from service.metrics import Metrics

REUSE_SECONDS: Final = 10.0
"""How long the console reuses a check: the kubelet triggers a new one every 5 seconds anyway."""


class Health(Lifecycle):
    """Answers probes, and keeps the latest check for the console."""

    def __init__(self, automation: Automation, metrics: Metrics) -> None:
        super().__init__()
        self._automation = automation
        self._metrics = metrics
        self._latest: tuple[float, Mapping[str, str]] | None = None
        self._checking = asyncio.Lock()
        self.since = datetime.datetime.now(datetime.UTC)
        """Start of this process."""

    async def ready(self, request: Request) -> JSONResponse:
        """Answer 200 if every dependency works, otherwise 503; both list the state of each."""
        dependencies = await self._check()
        is_ready = not self.draining and all(state == "ok" for state in dependencies.values())
        body = {
            "status": "draining" if self.draining else "ready" if is_ready else "not_ready",
            "ready": is_ready,
            "dependencies": dependencies,
            "version": VERSION,
        }
        return JSONResponse(body, status_code=200 if is_ready else 503)

    async def recent_states(self) -> Mapping[str, str]:
        """Return the state of each dependency, at most 10 seconds old; concurrent callers share one check."""
        async with self._checking:
            if self._latest and time.monotonic() - self._latest[0] < REUSE_SECONDS:
                return self._latest[1]
            return await self._check()

    async def _check(self) -> Mapping[str, str]:
        found = await self._automation.ready()
        self._metrics.show_dependencies(found)
        self._latest = time.monotonic(), found
        return found
