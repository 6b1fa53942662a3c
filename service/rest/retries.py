"""Endpoints that retry runs."""

import datetime
from dataclasses import replace
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from automation.concurrency import large_payloads
from automation.events.model import Invocation
from automation.events.results import MIN_ERROR_STATUS
from automation.invocations.responses import as_entry, response_json
from automation.periodic.periodic_tasks import RUNS
from automation.runs.record import DURABLE, JOB, RESENT, RUNNING, WAITING, Run
from automation.runs.redaction import redact_response
from service.clients import dead_letter_client
from service.http.cloudevents import STRUCTURED_HEADERS, read
from service.http.errors import StateConflict
from service.http.request_context import RequestContext
from service.http.responses import JSONResponse
from service.rest.runs import RunDependencies, conflict_if_rejected, get_requested_run
from service.routes.routing import Endpoint


def endpoints(service: RunDependencies) -> list[Endpoint]:
    """Return the endpoints."""

    async def retry(request: Request) -> Response:
        run = await get_requested_run(service, request)
        return JSONResponse(await retry_run(service, request, run))

    return [Endpoint("POST", "/runs/{run_id}/retry", retry)]


async def retry_run(
    service: RunDependencies, request: Request, run: Run, context: RequestContext | None = None
) -> dict[str, Any]:
    """Resend a run's event to the current revision, and return the result. Raises PlatformError.

    The event is stored if the invocation was synchronous. Otherwise it is a dead letter. A request that
    retries several runs passes a context for each.
    """
    if run.kind == JOB:
        if run.state in (WAITING, RUNNING):
            raise StateConflict(f"this run is {run.state}: wait until it finishes, or cancel it first")
        await service.readers.call(service.job_runs.retry, run, request.state.holder.name)
        service.periodic_tasks.trigger(RUNS)
        return {"run_id": run.id, "status": "accepted", "message": "the run is being retried", "result": None}
    if run.kind == DURABLE:
        return await _retry_durable(service, request, run)
    if run.succeeded_first_try:
        raise StateConflict(
            "cannot retry a successful invocation; to repeat it, send its data as a new invocation"
        )
    if run.next_try_at:
        raise StateConflict(
            f"the platform is still retrying this event (next attempt at {run.next_try_at:%H:%M:%S} UTC); "
            "retry it manually if that attempt also fails"
        )
    message, context = await service.runs.event(run.id), context or request.state.context
    # Take the time first: a fast function can fail again before the replay request returns.
    now = datetime.datetime.now(datetime.UTC)
    retry_entry = replace(
        run.entry, kind=RESENT, at=now, pod="", lines=(), more=0, by=request.state.holder.name
    )
    if message is None:
        await dead_letter_client.replay(service.letters, request, run)
        await service.runs.add(retry_entry)
        return {"run_id": run.id, "status": "accepted", "message": "the event was resent", "result": None}
    incoming = await large_payloads.run(len(message), read, STRUCTURED_HEADERS, message, context)
    await service.runs.add(retry_entry)
    event, reply = await service.cloud_events.process(incoming, context, again=True)
    if reply.answer is None or not isinstance(event, Invocation):
        return {"run_id": run.id, "status": "accepted", "message": reply.message, "result": None}
    await service.runs.add(as_entry(event, reply.answer, datetime.datetime.now(datetime.UTC)))
    status = "failed" if reply.answer.status >= MIN_ERROR_STATUS else "succeeded"
    result = redact_response(response_json(reply.answer)) if run.is_redacted else response_json(reply.answer)
    return {"run_id": run.id, "status": status, "message": reply.message, "result": result}


async def _retry_durable(service: RunDependencies, request: Request, run: Run) -> dict[str, Any]:
    """Start a new run with the data of a finished one, optionally `from` a step.

    Raises StateConflict.
    """
    step, user_name = request.query_params.get("from", ""), request.state.holder.name
    new_run_id = await conflict_if_rejected(service.durable_runs.retry_run(run.id, step, user_name))
    return {
        "run_id": new_run_id,
        "status": "accepted",
        "message": f"the run is being retried as {new_run_id}",
        "result": None,
    }
