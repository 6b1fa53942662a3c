"""The endpoint that returns the trace of a run as a tree."""

import datetime

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.runs import TraceJson
from automation.app import Automation
from automation.runs.record import CALL, RUNNING, WAITING, Run
from automation.runs.trace_tree import build_tree
from automation.runs.traces import find_trace
from service.auth.data_access import DataAccess
from service.dependencies import ServiceDependencies
from service.http.responses import JSONResponse
from service.rest.runs import get_requested_run
from service.routes.routing import Endpoint


def endpoints(service: ServiceDependencies) -> list[Endpoint]:
    """Return the endpoints."""
    automation = service.automation

    async def get_trace(request: Request) -> Response:
        run = await get_requested_run(automation, request)
        return JSONResponse(await describe_trace(automation, request, run))

    return [Endpoint("GET", "/runs/{run_id}/trace", get_trace)]


async def describe_trace(automation: Automation, request: Request, run: Run) -> TraceJson:
    """Return a run's trace as JSON, redacted as needed for the sender. Raises PlatformError."""
    deps = automation.deps
    trace = await automation.readers.call(
        find_trace, run, deps.function_list, deps.runs, deps.invocation_history
    )
    nodes = build_tree(await DataAccess.for_request(automation, request).runs(trace.runs))
    start = min(node.run.began_at for node in nodes)
    return {
        "correlation_id": run.entry.correlation_id or None,
        "complete": trace.is_complete,
        "runs": [
            {
                **node.run.as_json(),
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
        return run.entry.duration_ms
    return None if run.state in (WAITING, RUNNING) else _to_milliseconds(run.ended_at - run.began_at)


def _to_milliseconds(duration: datetime.timedelta) -> float:
    return round(duration / datetime.timedelta(milliseconds=1), 3)
