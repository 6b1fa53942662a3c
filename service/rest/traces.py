"""The endpoint that returns the trace of a run as a tree."""

import datetime
from collections.abc import Callable

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.runs import TraceJson
from automation.runs.record import CALL, RUNNING, WAITING, Run
from automation.runs.trace_tree import build_tree
from automation.runs.traces import Trace
from service.http.responses import JSONResponse
from service.rest.runs import RunDependencies, get_requested_run
from service.routes.routing import Endpoint

FindTrace = Callable[[Run], Trace]


def endpoints(service: RunDependencies, find_trace: FindTrace) -> list[Endpoint]:
    """Return the endpoints."""

    async def get_trace(request: Request) -> Response:
        run = await get_requested_run(service, request)
        return JSONResponse(await describe_trace(service, find_trace, request, run))

    return [Endpoint("GET", "/runs/{run_id}/trace", get_trace)]


async def describe_trace(
    service: RunDependencies, find_trace: FindTrace, request: Request, run: Run
) -> TraceJson:
    """Return a run's trace as JSON, redacted as needed for the sender. Raises PlatformError."""
    trace = await service.readers.call(find_trace, run)
    nodes = build_tree(service.data_access(request).runs(trace.runs))
    # Only its journal or its pod tells whether a run that has started is waiting.
    started = [node.run for node in nodes if node.run.state == RUNNING]
    states = {observed["id"]: observed["state"] for observed in await service.live_status.runs(started)}
    start = min(node.run.began_at for node in nodes)
    return {
        "correlation_id": run.entry.correlation_id or None,
        "complete": trace.is_complete,
        "runs": [
            {
                **node.run.as_json(),
                "state": states.get(node.run.id, node.run.state),
                "parent": node.parent,
                "parent_is_ambiguous": node.is_ambiguous,
                "depth": node.depth,
                "offset_ms": _to_milliseconds(node.run.began_at - start),
                "duration_ms": _duration_ms(node.run),
                "selected": node.run.entry.run_id == run.entry.run_id,
            }
            for node in nodes
        ],
    }


def _duration_ms(run: Run) -> float | None:
    """Return how long an invocation's last attempt took, or a whole Job or durable run."""
    if run.kind == CALL:
        return run.last_attempt.duration_ms
    return None if run.state in (WAITING, RUNNING) else _to_milliseconds(run.ended_at - run.began_at)


def _to_milliseconds(duration: datetime.timedelta) -> float:
    return round(duration / datetime.timedelta(milliseconds=1), 3)
