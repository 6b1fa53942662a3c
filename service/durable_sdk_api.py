"""The part of AWS Lambda's API that its durable execution SDKs use, for functions of this platform.

Beside it functions' wrappers tell how a call goes that takes long (`/call`).

Whoever names a checkpoint token or the id of a callback may use it: both are secrets of one run. All else
needs a token of the REST API. AWS's clients send it as their access key id; their signature counts nothing.
"""

import json
import re
from collections.abc import Awaitable, Callable
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.durable.operations import SUCCEEDED, Json, RequestRejected
from automation.durable.run_state import RUNNING, Execution
from automation.durable.runs import DurableRuns
from automation.errors import PlatformError
from automation.runs.redaction import WITHHELD
from service.data_access import DataAccess
from service.doors import Door
from service.errors import error_body, error_headers
from service.request_body import ReadBody
from service.responses import JSONResponse
from service.routing import Admit, Endpoint
from service.tokens import RIGHTS, Tokens

_PREFIX: Final = "/2025-12-01"
_RUN: Final = _PREFIX + "/durable-executions/{arn:path}"
_CALLBACK: Final = _PREFIX + "/durable-execution-callbacks/{callback:path}"
MAX_BYTES: Final = 8 * 1024 * 1024
"""Largest request: a checkpoint with a result of 6 MiB."""
_DATA: Final = ("Input", "Result", "Error")
_DENIED: Final = (401, 403)
_SIGNED: Final = re.compile(r"AWS4-HMAC-SHA256 +Credential=(.+?)/[0-9]{8}/")

Do = Callable[[Request, bytes], Awaitable[Response]]


async def is_data_restricted(automation: Automation, request: Request) -> bool:
    """Return whether the sender of a request may not see the data of the run that it names."""
    access, runs = DataAccess.of(automation, request), automation.durable_runs
    return not access.sees_data and await access.is_restricted(await runs.function_of(_run(request)))


async def _restrict_all(request: Request) -> bool:
    return True


def endpoints(
    runs: Callable[[], DurableRuns],
    read: ReadBody,
    is_restricted: Callable[[Request], Awaitable[bool]] = _restrict_all,
) -> list[Endpoint]:
    """Return the endpoints. Descriptions and histories omit a run's data where `is_restricted` says so."""

    def endpoint(method: str, path: str, do: Do) -> Endpoint:
        async def answer(request: Request) -> Response:
            try:
                return await do(request, await read(request) if method == "POST" else b"")
            except RequestRejected as error:
                told = {"Type": "User", "message": str(error)}
                return JSONResponse(told, error.status, headers={"X-Amzn-ErrorType": error.kind})

        return Endpoint(method, path, answer, _refusal)

    async def checkpoint(request: Request, raw: bytes) -> Response:
        body = _object(raw)
        updates = body.get("Updates") or []
        if not isinstance(updates, list):
            raise RequestRejected("Updates must be a list.")
        token = str(body.get("CheckpointToken"))
        return JSONResponse(await runs().checkpoint(_run(request), token, updates))

    async def report(request: Request, raw: bytes) -> Response:
        body = _object(raw)
        await runs().report(_run(request), str(body.get("CheckpointToken")), body.get("Output"))
        return JSONResponse({})

    async def state(request: Request, raw: bytes) -> Response:
        token = request.query_params.get("CheckpointToken", "")
        return JSONResponse(await runs().state(str(request.path_params["arn"]), token, *_page(request)))

    async def describe(request: Request, raw: bytes) -> Response:
        found = await runs().describe(_run(request))
        return JSONResponse(_redact_execution(found) if await is_restricted(request) else found)

    async def history(request: Request, raw: bytes) -> Response:
        asked = request.query_params
        events = await runs().history(_run(request))
        if asked.get("ReverseOrder") == "true":
            events.reverse()
        if asked.get("IncludeExecutionData") == "false" or await is_restricted(request):
            events = [_without_data(event) for event in events]
        first, most = _page(request)
        most = most or 1000
        more = {"NextMarker": str(first + most)} if len(events) > first + most else {}
        return JSONResponse({"Events": events[first : first + most], **more})

    async def stop(request: Request, raw: bytes) -> Response:
        return JSONResponse({"StopTimestamp": await runs().stop(_run(request), _object(raw) or None)})

    async def invoke(request: Request, raw: bytes) -> Response:
        headers = request.headers
        waits = headers.get("x-amz-invocation-type", "RequestResponse") != "Event"
        name = headers.get("x-amz-durable-execution-name", "")
        payload = raw.decode("utf-8", "replace") or "{}"
        function, sender = request.path_params["function"], request.state.holder.sender
        run = await runs().invoke(function, payload, name, sender=sender, waits=waits)
        run_headers = {"X-Amz-Durable-Execution-Arn": run.arn, "X-Amz-Executed-Version": "$LATEST"}
        if not waits:
            return Response(status_code=202, headers=run_headers)
        if (error := _invoke_error(run)) is not None:
            # Not a 5xx status: AWS's clients would retry it, and so start a second run.
            return JSONResponse(error, headers={**run_headers, "X-Amz-Function-Error": "Unhandled"})
        return Response(run.result or "null", headers=run_headers, media_type="application/json")

    def answers(outcome: str) -> Do:
        async def answer(request: Request, raw: bytes) -> Response:
            await runs().complete_callback(request.path_params["callback"], outcome, raw)
            return JSONResponse({})

        return answer

    return [
        endpoint("POST", f"{_RUN}/checkpoint", checkpoint),
        endpoint("POST", f"{_RUN}/call", report),
        endpoint("GET", f"{_RUN}/state", state),
        *(
            endpoint("POST", f"{_CALLBACK}/{each}", answers(each))
            for each in ("succeed", "fail", "heartbeat")
        ),
        endpoint("GET", f"{_RUN}/history", history),
        endpoint("POST", f"{_RUN}/stop", stop),
        endpoint("GET", _RUN, describe),
        endpoint("POST", "/2015-03-31/functions/{function:path}/invocations", invoke),
    ]


def admitting(tokens: Tokens) -> Admit:
    """Return the check of tokens. The limit of readers' rates does not count here: functions are called."""

    async def admit(request: Request, door: Door) -> None:
        if door.wants in RIGHTS:
            given = _bearer(request.headers.get("authorization"))
            request.state.holder = holder = tokens.check(given, door.wants)
            request.state.context.set_sender(holder.sender)

    return admit


def _invoke_error(run: Execution) -> Json | None:
    """Return why a synchronous invocation has no result; None if it has one."""
    status = run.status  # read once, because the run may end meanwhile
    if status == RUNNING:
        kind = "DurableExecutionStillRunning"
        message = f"The run is still RUNNING. Get its result with GetDurableExecution: {run.arn}"
    elif run.error is not None or status == SUCCEEDED:
        return run.error
    else:
        kind, message = "DurableExecutionEnded", f"The run ended as {status}: {run.arn}"
    return {"ErrorType": kind, "ErrorMessage": message, "Status": status, "DurableExecutionArn": run.arn}


def _refusal(request: Request, error: PlatformError) -> Response:
    """Answer an error also in the fields that AWS's clients read."""
    whose = "User" if error.status < 500 else "Service"
    told = {**error_body(error, request.state.context), "Type": whose, "message": error.message}
    kind = {"X-Amzn-ErrorType": "AccessDeniedException"} if error.status in _DENIED else {}
    return JSONResponse(told, error.status, headers={**error_headers(error), **kind})


def _bearer(authorization: str | None) -> str | None:
    """Return the header with the access key id of AWS's clients as its token."""
    found = _SIGNED.match(authorization or "")
    return f"Bearer {found[1]}" if found else authorization


def _run(request: Request) -> str:
    """Return the id of a run, which its ARN ends with."""
    return str(request.path_params["arn"]).rpartition("/")[2]


def _page(request: Request) -> tuple[int, int]:
    """Return where a page begins, and how many items it has at most; 0: as usual. Raises Refused."""
    marker, most = (request.query_params.get(name, "") for name in ("Marker", "MaxItems"))
    if not all(text.isdecimal() for text in (marker, most) if text):
        raise RequestRejected("Marker and MaxItems must be numbers.")
    return int(marker or 0), int(most or 0)


def _object(raw: bytes) -> dict[str, Any]:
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
    kept = {name: {} if name in _DATA else value for name, value in event[kind].items()}
    return {**event, kind: kept}
