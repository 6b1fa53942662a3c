"""Endpoint for the event queue: its length, its limit, and its workers."""

import datetime
from collections.abc import Callable

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from service.rest.authorization import Endpoint


def endpoints(automation: Automation, draining: Callable[[], bool]) -> list[Endpoint]:
    """Return the endpoint; `draining` returns whether the process is shutting down."""

    async def stats(request: Request) -> Response:
        numbers = automation.stats
        return JSONResponse(
            {
                "worker_count": numbers.workers,
                "queue_size": numbers.queue_depth,
                "max_queue_size": numbers.limit,
                "results_count": numbers.active,
                "is_shutdown": draining(),
                "timestamp": datetime.datetime.now(datetime.UTC).isoformat(),
            }
        )

    return [Endpoint("GET", "/async-jobs/stats", stats)]
