"""Builds the requests that invoke functions, and converts their responses."""

import datetime
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.calls.start_events import start_event_id
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.encoding import to_binary_headers
from automation.events.model import (
    Invocation,
    JsonText,
    ResponseEvent,
    SchedulerResult,
    derive_event_id,
    encode,
)
from automation.events.types import PING, TYPE_PREFIX
from automation.functions.state import FunctionState
from automation.outbox.cloudevents import Message, callback, structured
from automation.outbox.derived_events import scheduler_callback
from automation.outbox.outbox import BreakerPolicy, EventRejected, GuardedSink
from automation.requesters import requester
from automation.runs.record import FAILURE_RESPONSE, SUCCEEDED, Entry, TriggeringEvent
from automation.threads import BoundedExecutor
from components.manifests.function import START_EVENT, start_source
from kn_common.state_storage.system import REAL, System

# Converts the responses of functions and gateways to events and run entries.

MAX_RESPONSE_BYTES: Final = 4 * 1024 * 1024
"""Maximum size of a response. It bounds the memory that concurrent invocations use."""
MIN_ERROR_STATUS: Final = 400
"""Lowest response status that indicates a failed invocation."""
_GATEWAY_ERRORS: Final = frozenset({502, 503})
"""Statuses that come from a gateway, the activator or queue-proxy, unless the response is an event."""
_RETRYABLE_STATUSES: Final = frozenset({408, 425, 429})
"""Statuses of temporary rejections. The same request may succeed later."""
_FORWARDED_HEADERS: Final = frozenset({"content-type", "retry-after"})


@dataclass(frozen=True, kw_only=True)
class FunctionResponse:
    """HTTP response of a function."""

    status: int
    headers: Mapping[str, str]
    """Names in lower case."""
    body: bytes


class ResponseWithheld(Exception):
    """A function's response is not forwarded. The message says why."""


class InvocationInterrupted(Exception):
    """The function may have run but did not respond. The message has any known details."""


def raise_for_gateway_error(name: str, response: FunctionResponse) -> None:
    """Raise InvocationInterrupted or DependencyUnavailable if the response is from a gateway."""
    if response.status not in _GATEWAY_ERRORS or "ce-type" in response.headers:
        return
    if _was_reached(response):
        raise InvocationInterrupted(
            f"the function's response was interrupted: the gateway returned {response.status}"
        )
    raise DependencyUnavailable(f"{name} could not be reached: the gateway returned {response.status}")


def _was_reached(response: FunctionResponse) -> bool:
    """Return whether the request may have reached the function, from the proxy's error text.

    queue-proxy returns 502 with Go's error. Envoy-based gateways return 503 with the reset reason.
    """
    if response.status == 502:
        return b"connection refused" not in response.body
    return b"connection termination" in response.body or b"remote reset" in response.body


def has_no_revision(response: FunctionResponse, state: FunctionState) -> bool:
    """Return whether a 404 comes from the gateway because no revision is ready.

    Responses from the runtime wrappers always have an event type.
    """
    has_wrapper = state.deployment is not None and bool(state.deployment.content_hash)
    return has_wrapper and response.status == 404 and "ce-type" not in response.headers


def response_as_event(
    invocation: Invocation,
    name: str,
    status: int,
    headers: Mapping[str, str],
    body: bytes,
    now: datetime.datetime,
) -> ResponseEvent:
    """Return a function's response as an event. Header names are in lower case.

    `name` is the function's Kubernetes name. Prebuilt images may respond without an event.
    """
    forwarded = {
        key: value for key, value in headers.items() if key.startswith("ce-") or key in _FORWARDED_HEADERS
    }
    if "ce-type" in forwarded:
        return ResponseEvent(status=status, headers=forwarded, body=body)
    result = {"statusCode": status, "body": _decode_body(body)}
    if status < 300:
        return response_event(invocation, name, status, {"result": result}, now)
    error = {
        "code": "TIMEOUT_ERROR" if status == 504 else "RUNTIME_ERROR",
        "message": f"the function returned {status}",
        "retryable": status >= 500 or status in _RETRYABLE_STATUSES,
    }
    return response_event(invocation, name, status, {"error": error, "result": result}, now)


def withheld_error(invocation: Invocation, name: str, reason: str, now: datetime.datetime) -> ResponseEvent:
    """Return the error event for a response that is not forwarded although the function ran."""
    error = {"code": "SYSTEM_ERROR", "message": reason, "retryable": False}
    return response_event(invocation, name, 500, {"error": error}, now)


def interrupted_error(
    invocation: Invocation, name: str, reason: str, now: datetime.datetime
) -> ResponseEvent:
    """Return the error event for an invocation during which the function exited."""
    return response_event(
        invocation,
        name,
        500,
        {"error": {"code": "RUNTIME_ERROR", "message": reason, "retryable": False}},
        now,
    )


def timeout_error(
    invocation: Invocation, name: str, seconds: float, now: datetime.datetime, detail: str = ""
) -> ResponseEvent:
    """Return the error event for a timeout. `seconds` is 0 if the deadline had already passed."""
    message = (
        f"the function did not respond within {seconds:.3g} s{detail}"
        if seconds
        else "deadlineAt passed before the function could be invoked"
    )
    error = {"code": "TIMEOUT_ERROR", "message": message, "retryable": seconds > 0}
    return response_event(invocation, name, 504, {"error": error}, now)


def response_json(response: ResponseEvent) -> dict[str, Any]:
    """Return the content of a response as a JSON object."""
    content = _decode_body(response.body)
    return content if isinstance(content, dict) else {"result": content}


def as_entry(invocation: Invocation, response: ResponseEvent, now: datetime.datetime) -> Entry:
    """Return the run entry for a response. The function's log may add details, unless it crashed."""
    failed = response.status >= MIN_ERROR_STATUS
    error = response_json(response).get("error") if failed else None
    error_fields = error if isinstance(error, dict) else {}
    return Entry(
        kind=FAILURE_RESPONSE if failed else SUCCEEDED,
        function=invocation.function,
        event=TriggeringEvent(
            id=invocation.meta.id, source=invocation.meta.source, type=invocation.meta.type
        ),
        at=now,
        code=str(error_fields.get("code", "")),
        message=str(error_fields.get("message", ""))
        or (f"the function returned {response.status}" if failed else ""),
        correlation_id=invocation.correlation_id,
        by=invocation.meta.sender.name if invocation.meta.sender else "",
    )


def response_event(
    invocation: Invocation, name: str, status: int, data: Mapping[str, Any], now: datetime.datetime
) -> ResponseEvent:
    """Return a response event on the function's behalf: success, timeout or error, by its status."""
    kind = "success" if status < 300 else "timeout" if status == 504 else "error"
    attributes = {
        "id": derive_event_id(
            str(invocation.function), invocation.meta.source, invocation.meta.id, f"{kind} {now.isoformat()}"
        ),
        "type": f"{TYPE_PREFIX}response.{kind}",
        "source": f"io.knative.lambda/{name}",
        "subject": name,
        "time": now.isoformat(),
        "correlationid": invocation.correlation_id,
        "causationid": invocation.meta.id,
        **invocation.chain,
    }
    ids = {
        "functionName": name,
        "invocationId": invocation.invocation_id,
        "correlationId": invocation.correlation_id,
    }
    return ResponseEvent(
        status=status,
        headers={"content-type": "application/json", **to_binary_headers(attributes)},
        body=json.dumps({**ids, **data}, ensure_ascii=False).encode("utf-8", "backslashreplace"),
    )


def _decode_body(body: bytes) -> Any:
    """Decode a body as JSON, or as text if it is not JSON."""
    try:
        return json.loads(body) if body else None
    except (ValueError, RecursionError):
        return body.decode("utf-8", "replace")


# Converts invocations to events and requests for functions.
#
# A function has one Trigger. It matches events of type `parser.start` with the function's tenant as source
# and its name as subject. An invocation is sent as such an event, with the payload as data. Its other fields,
# including the original event's id, source and type, are in the extension `invocation` as a JSON string. The
# runtime wrappers restore them (runtimes/*/events).
#
# The Trigger cannot also match the invocation events themselves, because the RabbitMQ Broker binds a Trigger
# by equal attributes. A second Trigger would keep two more pods running.

SCHEDULED: Final = TYPE_PREFIX + "invoke.scheduled"


def start_event(invocation: Invocation, **attributes: str | None) -> Message:
    """Return the event for the function's Trigger. A duplicate invocation gets the same event ID.

    `attributes` are further attributes of the original event, which the handler sees.
    """
    function, meta = invocation.function, invocation.meta
    original = {
        "id": meta.id,
        "source": meta.source,
        "type": _handler_event_type(invocation),
        "invocationId": invocation.invocation_id,
        "metadata": invocation.metadata,
    }
    return _structured(
        invocation,
        id=start_event_id(function, meta.source, meta.id),
        type=START_EVENT,
        source=start_source(function.third_party_id),
        subject=function.parser_id,
        causationid=meta.id,
        invocation=json.dumps({name: value for name, value in original.items() if value} | attributes),
        data=invocation.payload,
    )


def direct_request(invocation: Invocation, deadline: datetime.datetime | None) -> Message:
    """Return the request for a direct invocation, with an optional deadline."""
    metadata = {name: value for name, value in invocation.metadata.items() if name != "deadlineAt"}
    if deadline:
        metadata["deadlineAt"] = deadline.isoformat()
    if invocation.is_bytes:  # An event's data can be binary, but a field within the data cannot.
        return start_event(replace(invocation, metadata=metadata))
    data = {
        "functionName": invocation.function.parser_id,
        "namespace": invocation.function.third_party_id,
        "invocationId": invocation.invocation_id,
        "correlationId": invocation.correlation_id,
        "payload": invocation.payload,
        "metadata": metadata,
    }
    return _structured(
        invocation,
        id=invocation.meta.id,
        type=_handler_event_type(invocation),
        source=invocation.meta.source,
        subject=str(invocation.function),
        data=encode(data),
    )


def _handler_event_type(invocation: Invocation) -> str:
    """Return the event type that the handler sees. A schedule's PingSource type is replaced."""
    return SCHEDULED if invocation.meta.type == PING else invocation.meta.type


def _structured(invocation: Invocation, /, *, data: JsonText | None, **attributes: str) -> Message:
    meta = invocation.meta
    document = {
        **attributes,
        **invocation.chain,
        "time": meta.time.isoformat() if meta.time else None,
        "datacontenttype": "application/octet-stream" if invocation.is_bytes else "application/json",
        "correlationid": invocation.correlation_id,
        "traceparent": meta.traceparent,
        "tracestate": meta.tracestate or None,
        "data_base64" if invocation.is_bytes else "data": data,
    }
    return structured(document)


# Reports the results of function runs to Notifi's scheduler.
#
# A run that the scheduler requested has a `contextId`, which the function's response repeats. The response
# comes from the Broker. If the report fails, the response is not acknowledged, and the Broker redelivers it.

SCHEDULER_TIMEOUT_SECONDS: Final = 5.0
"""Time limit of one report."""
SCHEDULER_BREAKER_POLICY: Final = BreakerPolicy(failures=5, open_seconds=60.0)
"""Pauses reports after repeated failures."""


class SchedulerCallbacks:
    """Reports results to the scheduler. Use it from one event loop only."""

    def __init__(self, scheduler: GuardedSink, system: System = REAL) -> None:
        self._scheduler = scheduler
        self._readers = BoundedExecutor(what="run results are being reported", system=system)

    async def report(self, run: SchedulerResult) -> None:
        """Return once the scheduler has accepted the result. Raises PlatformError."""
        message = callback(scheduler_callback(run.context_id, run.succeeded, run.entries, run.error))
        try:
            await self._readers.run(lambda: self._scheduler.send(message), requester())
        except EventRejected as error:
            raise InvalidEvent(
                f"the scheduler did not accept the result of {run.context_id}: {error}"
            ) from error

    def close(self) -> None:
        """Stop sending reports."""
        self._readers.close()
        self._scheduler.sink.close()
