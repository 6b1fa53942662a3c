"""The part of the AWS Lambda API that the durable execution SDKs use.

In addition, runtime wrappers report on long invocations at `/call`.

A checkpoint token or a callback ID authorizes its own use, because both are secrets of one run. Everything
else needs a REST API token. AWS clients send it as their access key ID. Their signature is ignored.
"""

import json
import re
from collections.abc import Awaitable, Callable
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.durable.operations import SUCCEEDED, Json, RequestRejected
from automation.durable.run_cache import not_found_error
from automation.durable.run_state import RUNNING, Execution
from automation.durable.runs import DurableRuns
from automation.errors import PlatformError
from automation.runs.redaction import WITHHELD
from service.auth.tokens import RIGHTS, Tokens
from service.http.errors import error_body, error_headers
from service.http.request_body import ReadBody
from service.http.responses import JSONResponse
from service.route_policy import RoutePolicy
from service.routes.routing import Admit, Endpoint

_PREFIX: Final = "/2025-12-01"
_RUN: Final = _PREFIX + "/durable-executions/{arn:path}"
_CALLBACK: Final = _PREFIX + "/durable-execution-callbacks/{callback:path}"
MAX_BYTES: Final = 8 * 1024 * 1024
"""Maximum request size. It allows for a checkpoint with a 6 MiB result."""
_DATA_FIELDS: Final = ("Input", "Result", "Error")
_DENIED_STATUSES: Final = (401, 403)
_SIGV4_CREDENTIAL: Final = re.compile(r"AWS4-HMAC-SHA256 +Credential=(.+?)/[0-9]{8}/")

Operation = Callable[[Request, bytes], Awaitable[Response]]


def endpoints(
    runs: Callable[[], DurableRuns],
    read: ReadBody,
    is_restricted: Callable[[Request], bool] = lambda request: True,
    charge_event: Callable[[str], None] = lambda tenant: None,
) -> list[Endpoint]:
    """Return the endpoints. Descriptions and histories omit a run's data if `is_restricted`.

    `charge_event` applies the events quota to an invocation with a tenant's token.
    """

    def endpoint(method: str, path: str, operation: Operation) -> Endpoint:
        async def handle(request: Request) -> Response:
            try:
                return await operation(request, await read(request) if method == "POST" else b"")
            except RequestRejected as error:
                body = {"Type": "User", "message": str(error)}
                return JSONResponse(body, error.status, headers={"X-Amzn-ErrorType": error.kind})

        return Endpoint(method, path, handle, _aws_error_response)

    async def checkpoint(request: Request, raw: bytes) -> Response:
        body = _parse_object(raw)
        updates = body.get("Updates") or []
        if not isinstance(updates, list):
            raise RequestRejected("Updates must be a list.")
        token = str(body.get("CheckpointToken"))
        return JSONResponse(await runs().checkpoint(_run_id(request), token, updates))

    async def report(request: Request, raw: bytes) -> Response:
        body = _parse_object(raw)
        await runs().report(_run_id(request), str(body.get("CheckpointToken")), body.get("Output"))
        return JSONResponse({})

    async def state(request: Request, raw: bytes) -> Response:
        token = request.query_params.get("CheckpointToken", "")
        return JSONResponse(
            await runs().state(str(request.path_params["arn"]), token, *_parse_paging(request))
        )

    async def find_own_run(request: Request) -> str:
        """Return the ID of the requested run, unless it belongs to another tenant."""
        run_id, tenant = _run_id(request), request.state.context.tenant
        if tenant and not (await runs().function_of(run_id)).matches(tenant):
            raise not_found_error()
        return run_id

    async def describe(request: Request, raw: bytes) -> Response:
        execution = await runs().describe(await find_own_run(request))
        return JSONResponse(_redact_execution(execution) if is_restricted(request) else execution)

    async def history(request: Request, raw: bytes) -> Response:
        query = request.query_params
        events = await runs().history(await find_own_run(request))
        if query.get("ReverseOrder") == "true":
            events.reverse()
        if query.get("IncludeExecutionData") == "false" or is_restricted(request):
            events = [_without_data(event) for event in events]
        offset, limit = _parse_paging(request)
        limit = limit or 1000
        next_marker = {"NextMarker": str(offset + limit)} if len(events) > offset + limit else {}
        return JSONResponse({"Events": events[offset : offset + limit], **next_marker})

    async def stop(request: Request, raw: bytes) -> Response:
        return JSONResponse(
            {"StopTimestamp": await runs().stop(await find_own_run(request), _parse_object(raw) or None)}
        )

    async def invoke(request: Request, raw: bytes) -> Response:
        headers = request.headers
        waits = headers.get("x-amz-invocation-type", "RequestResponse") != "Event"
        name = headers.get("x-amz-durable-execution-name", "")
        payload = raw.decode("utf-8", "replace") or "{}"
        function, sender = request.path_params["function"], request.state.holder.sender
        tenant = request.state.context.tenant
        if tenant:
            charge_event(tenant)
        run = await runs().invoke(function, payload, name, sender=sender, waits=waits, tenant=tenant)
        run_headers = {"X-Amz-Durable-Execution-Arn": run.arn, "X-Amz-Executed-Version": "$LATEST"}
        if not waits:
            return Response(status_code=202, headers=run_headers)
        if (error := _invoke_error(run)) is not None:
            # Do not return a 5xx status, because AWS clients would retry and start a second run.
            return JSONResponse(error, headers={**run_headers, "X-Amz-Function-Error": "Unhandled"})
        return Response(run.result or "null", headers=run_headers, media_type="application/json")

    def callback_operation(outcome: str) -> Operation:
        async def complete_callback(request: Request, raw: bytes) -> Response:
            await runs().complete_callback(request.path_params["callback"], outcome, raw)
            return JSONResponse({})

        return complete_callback

    return [
        endpoint("POST", f"{_RUN}/checkpoint", checkpoint),
        endpoint("POST", f"{_RUN}/call", report),
        endpoint("GET", f"{_RUN}/state", state),
        *(
            endpoint("POST", f"{_CALLBACK}/{outcome}", callback_operation(outcome))
            for outcome in ("succeed", "fail", "heartbeat")
        ),
        endpoint("GET", f"{_RUN}/history", history),
        endpoint("POST", f"{_RUN}/stop", stop),
        endpoint("GET", _RUN, describe),
        endpoint("POST", "/2015-03-31/functions/{function:path}/invocations", invoke),
    ]


def create_authenticator(tokens: Tokens) -> Admit:
    """Return a function that checks tokens. The read rate limit does not apply to invocations."""

    async def admit(request: Request, policy: RoutePolicy) -> None:
        if policy.requirement in RIGHTS:
            authorization = _to_bearer_header(request.headers.get("authorization"))
            await tokens.load(authorization)
            request.state.holder = holder = tokens.check(authorization, policy.requirement)
            request.state.context.set_sender(holder.sender, holder.tenant)

    return admit


def _invoke_error(run: Execution) -> Json | None:
    """Return why a synchronous invocation has no result, or None if it has one."""
    status = run.status  # Read the status once, because the run may finish concurrently.
    if status == RUNNING:
        kind = "DurableExecutionStillRunning"
        message = f"The run is still RUNNING. Get its result with GetDurableExecution: {run.arn}"
    elif run.error is not None or status == SUCCEEDED:
        return run.error
    else:
        kind, message = "DurableExecutionEnded", f"The run ended as {status}: {run.arn}"
    return {"ErrorType": kind, "ErrorMessage": message, "Status": status, "DurableExecutionArn": run.arn}


def _aws_error_response(request: Request, error: PlatformError) -> Response:
    """Return an error response that also has the fields that AWS clients read."""
    fault_type = "User" if error.status < 500 else "Service"
    body = {**error_body(error, request.state.context), "Type": fault_type, "message": error.message}
    type_header = {"X-Amzn-ErrorType": "AccessDeniedException"} if error.status in _DENIED_STATUSES else {}
    return JSONResponse(body, error.status, headers={**error_headers(error), **type_header})


def _to_bearer_header(authorization: str | None) -> str | None:
    """Convert a SigV4 Authorization header to a bearer token, using its access key ID."""
    match = _SIGV4_CREDENTIAL.match(authorization or "")
    return f"Bearer {match[1]}" if match else authorization


def _run_id(request: Request) -> str:
    """Return the run ID at the end of the request's ARN."""
    return str(request.path_params["arn"]).rpartition("/")[2]


def _parse_paging(request: Request) -> tuple[int, int]:
    """Return a page's offset and maximum size, which is 0 for the default. Raises RequestRejected."""
    marker, limit = (request.query_params.get(name, "") for name in ("Marker", "MaxItems"))
    if not all(text.isdecimal() for text in (marker, limit) if text):
        raise RequestRejected("Marker and MaxItems must be numbers.")
    return int(marker or 0), int(limit or 0)


def _parse_object(raw: bytes) -> dict[str, Any]:
    try:
        body = json.loads(raw or b"{}")
    except (ValueError, RecursionError) as error:
        raise RequestRejected(f"The body is not valid JSON: {error}") from error
    if not isinstance(body, dict):
        raise RequestRejected("The body must be a JSON object.")
    return body


def _redact_execution(execution: dict[str, Any]) -> dict[str, Any]:
    """Return the description of a run without its input, result and error text."""
    redacted = {name: value for name, value in execution.items() if name not in ("InputPayload", "Result")}
    if "Error" in execution:
        redacted["Error"] = {"ErrorType": execution["Error"].get("ErrorType"), "ErrorMessage": WITHHELD}
    return redacted


def _without_data(event: dict[str, Any]) -> dict[str, Any]:
    """Return an event of a history without results, inputs and errors."""
    kind = f"{event['EventType']}Details"
    details = {name: {} if name in _DATA_FIELDS else value for name, value in event[kind].items()}
    return {**event, kind: details}
