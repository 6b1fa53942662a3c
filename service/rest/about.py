"""Endpoints that tell of the replica that answers: whom it takes a token for, and its event queue."""

import datetime
from collections.abc import Callable

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from service import VERSION
from service.rest.authorization import Endpoint


def endpoints(
    automation: Automation, environment: str, namespace: str, draining: Callable[[], bool]
) -> list[Endpoint]:
    """Return the endpoints; `draining` returns whether the process is shutting down."""

    async def whoami(request: Request) -> Response:
        holder = request.state.holder
        return JSONResponse(
            {
                "name": holder.name or None,
                "rights": holder.sorted_rights,
                "environment": environment,
                "namespace": namespace,
                "version": VERSION,
            }
        )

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

    return [
        Endpoint("GET", "/whoami", whoami),
        Endpoint("GET", "/async-jobs/stats", stats),
    ]
