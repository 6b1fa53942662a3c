"""What is sent to functions for a call, and what becomes of their answers."""

import datetime
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.encoding import to_binary_headers
from automation.events.model import (
    Execution,
    FunctionAnswer,
    FunctionId,
    Invocation,
    JsonText,
    encode,
    identity,
)
from automation.events.types import NEWER, PING
from automation.functions.state import FunctionState
from automation.outbox.cloudevents import Message, callback, structured
from automation.outbox.outbox import BreakerPolicy, EventRefused, GuardedSink
from automation.outbox.sent_events import ended_execution
from automation.runs.record import ANSWERED, SUCCEEDED, Cause, Entry
from automation.threads import BoundedExecutor
from components.manifests.function import START_EVENT, start_source
from state_storage.system import REAL, System

# Answers of functions, and of gateways in their place, as events and as entries of runs.

MAX_ANSWER_BYTES: Final = 4 * 1024 * 1024
"""Maximum size of a response. It limits the memory for responses to concurrent calls."""
FAILS: Final = 400
"""Statuses from which on a call has failed."""
_GATEWAY_ERRORS: Final = frozenset({502, 503})
"""Statuses that are a gateway's own, the activator's or queue-proxy's, unless the answer is an event."""
_LATER: Final = frozenset({408, 425, 429})
"""Statuses of temporary refusals: the same request may succeed later."""
_KEPT: Final = frozenset({"content-type", "retry-after"})


@dataclass(frozen=True, kw_only=True)
class FunctionResponse:
    """HTTP response of a function."""

    status: int
    headers: Mapping[str, str]
    """Names in lower case."""
    body: bytes


class ResponseWithheld(Exception):
    """The response of a function is not passed on; the text says why."""


class CallBrokenOff(Exception):
    """The function may have run, and gave no answer; the text says what is known."""


def refuse_gateway_error(name: str, response: FunctionResponse) -> None:
    """Raise CallBrokenOff or DependencyUnavailable if a gateway has answered, and not the function `name`."""
    if response.status not in _GATEWAY_ERRORS or "ce-type" in response.headers:
        return
    if _was_reached(response):
        raise CallBrokenOff(
            f"the function's response was interrupted: the gateway returned {response.status}"
        )
    raise DependencyUnavailable(f"{name} could not be reached: the gateway returned {response.status}")


def _was_reached(response: FunctionResponse) -> bool:
    """Return whether a request may have reached the function, by the text of the proxy that gave up.

    queue-proxy answers 502 with Go's error. Gateways made of Envoy answer 503 with the reason of the reset.
    """
    if response.status == 502:
        return b"connection refused" not in response.body
    return b"connection termination" in response.body or b"remote reset" in response.body


def has_no_revision(response: FunctionResponse, state: FunctionState) -> bool:
    """Return whether a 404 is the gateway's, because no revision is ready.

    Responses of our wrappers always have an event type.
    """
    ours = state.deployment is not None and bool(state.deployment.content_hash)
    return ours and response.status == 404 and "ce-type" not in response.headers


def answered(
    call: Invocation, name: str, status: int, headers: Mapping[str, str], body: bytes, now: datetime.datetime
) -> FunctionAnswer:
    """Return a function's response as an event. Header names are in lower case.

    `name` is that of the function's Kubernetes objects. Images that others built may respond without an
    event.
    """
    own = {key: value for key, value in headers.items() if key.startswith("ce-") or key in _KEPT}
    if "ce-type" in own:
        return FunctionAnswer(status=status, headers=own, body=body)
    result = {"statusCode": status, "body": _content(body)}
    if status < 300:
        return event(call, name, status, {"result": result}, now)
    error = {
        "code": "TIMEOUT_ERROR" if status == 504 else "RUNTIME_ERROR",
        "message": f"the function returned {status}",
        "retryable": status >= 500 or status in _LATER,
    }
    return event(call, name, status, {"error": error, "result": result}, now)


def withheld(call: Invocation, name: str, why: str, now: datetime.datetime) -> FunctionAnswer:
    """Return the error for a call whose response is not passed on, although the function ran normally."""
    error = {"code": "SYSTEM_ERROR", "message": why, "retryable": False}
    return event(call, name, 500, {"error": error}, now)


def broken_off(call: Invocation, name: str, why: str, now: datetime.datetime) -> FunctionAnswer:
    """Return the error for a call during which the function ended."""
    return event(
        call, name, 500, {"error": {"code": "RUNTIME_ERROR", "message": why, "retryable": False}}, now
    )


def late(
    call: Invocation, name: str, seconds: float, now: datetime.datetime, why: str = ""
) -> FunctionAnswer:
    """Return the error for a call without a response in time; 0 s: the deadline was over before the call."""
    message = (
        f"the function did not respond within {seconds:.3g} s{why}"
        if seconds
        else "deadlineAt passed before the function could be invoked"
    )
    error = {"code": "TIMEOUT_ERROR", "message": message, "retryable": seconds > 0}
    return event(call, name, 504, {"error": error}, now)


def shown(answer: FunctionAnswer) -> dict[str, Any]:
    """Return the content of a response as a JSON object."""
    content = _content(answer.body)
    return content if isinstance(content, dict) else {"result": content}


def as_entry(call: Invocation, answer: FunctionAnswer, now: datetime.datetime) -> Entry:
    """Return the entry of an answer: the function's log may tell more, or nothing if its process ended."""
    failed = answer.status >= FAILS
    error = shown(answer).get("error") if failed else None
    told = error if isinstance(error, dict) else {}
    return Entry(
        kind=ANSWERED if failed else SUCCEEDED,
        function=call.function,
        event=Cause(id=call.meta.id, source=call.meta.source, type=call.meta.type),
        at=now,
        code=str(told.get("code", "")),
        message=str(told.get("message", "")) or (f"the function returned {answer.status}" if failed else ""),
        correlation_id=call.correlation_id,
        by=call.meta.sender.name if call.meta.sender else "",
    )


def event(
    call: Invocation, name: str, status: int, data: Mapping[str, Any], now: datetime.datetime
) -> FunctionAnswer:
    """Return a response event on the function's behalf: success, timeout or error, by its status."""
    kind = "success" if status < 300 else "timeout" if status == 504 else "error"
    attributes = {
        "id": identity(str(call.function), call.meta.source, call.meta.id, f"{kind} {now.isoformat()}"),
        "type": f"{NEWER}response.{kind}",
        "source": f"io.knative.lambda/{name}",
        "subject": name,
        "time": now.isoformat(),
        "correlationid": call.correlation_id,
        "causationid": call.meta.id,
    }
    ids = {"functionName": name, "invocationId": call.invocation_id, "correlationId": call.correlation_id}
    return FunctionAnswer(
        status=status,
        headers={"content-type": "application/json", **to_binary_headers(attributes)},
        body=json.dumps({**ids, **data}).encode(),
    )


def _content(body: bytes) -> Any:
    """Return a body as JSON, or as text if it is no JSON."""
    try:
        return json.loads(body) if body else None
    except (ValueError, RecursionError):
        return body.decode("utf-8", "replace")


# Converts calls to events and requests for functions.
#
# A function has one Trigger, for events of type `parser.start` with its third party as source and its parser
# as subject. Their data is the payload. A call is sent as such an event. Its other fields, including the id,
# source and type of the original event, are in the extension `invocation`, a JSON text. The functions'
# wrappers restore them (runtimes/*/events).
#
# The Trigger cannot match events of calls as well: RabbitMQ's Broker binds a Trigger by equal attributes. A
# further Trigger would keep two more pods running.

SCHEDULED: Final = NEWER + "invoke.scheduled"


def start(call: Invocation, **attributes: str | None) -> Message:
    """Return the event for the function's Trigger; a repeated call gives an event with the same id.

    The handler sees further `attributes` of the original event.
    """
    function, meta = call.function, call.meta
    said = {
        "id": meta.id,
        "source": meta.source,
        "type": _type(call),
        "invocationId": call.invocation_id,
        "metadata": call.metadata,
    }
    return _structured(
        call,
        id=start_id(function, meta.source, meta.id),
        type=START_EVENT,
        source=start_source(function.third_party_id),
        subject=function.parser_id,
        causationid=meta.id,
        invocation=json.dumps({name: value for name, value in said.items() if value} | attributes),
        data=call.payload,
    )


def start_id(function: FunctionId, source: str, event_id: str) -> str:
    """Return the id of the event for the function's Trigger that a call with this event becomes."""
    return identity(str(function), source, event_id, START_EVENT)


def request(call: Invocation, deadline: datetime.datetime | None) -> Message:
    """Return the request for a direct call of the function, which may have a deadline."""
    metadata = {name: value for name, value in call.metadata.items() if name != "deadlineAt"}
    if deadline:
        metadata["deadlineAt"] = deadline.isoformat()
    if call.is_bytes:  # Data of an event can be bytes, but no part of it.
        return start(replace(call, metadata=metadata))
    data = {
        "functionName": call.function.parser_id,
        "namespace": call.function.third_party_id,
        "invocationId": call.invocation_id,
        "correlationId": call.correlation_id,
        "payload": call.payload,
        "metadata": metadata,
    }
    return _structured(
        call,
        id=call.meta.id,
        type=_type(call),
        source=call.meta.source,
        subject=str(call.function),
        data=encode(data),
    )


def _type(call: Invocation) -> str:
    """Return the event type for the handler, which does not see that of a schedule's PingSource."""
    return SCHEDULED if call.meta.type == PING else call.meta.type


def _structured(call: Invocation, *, data: JsonText | None, **attributes: str) -> Message:
    meta = call.meta
    document = {
        **attributes,
        "time": meta.time.isoformat() if meta.time else None,
        "datacontenttype": "application/octet-stream" if call.is_bytes else "application/json",
        "correlationid": call.correlation_id,
        "traceparent": meta.traceparent,
        "tracestate": meta.tracestate or None,
        "data_base64" if call.is_bytes else "data": data,
    }
    return structured(document)


# Reports the results of function runs to Notifi's scheduler: platform contract, section 9.
#
# A run that the scheduler requested has a `contextId`, which the function's response repeats. The response
# comes from the Broker. If the report fails, the response is not accepted, and the Broker sends it again.

SECONDS: Final = 5.0
"""Time limit of one report."""
PATIENCE: Final = BreakerPolicy(failures=5, open_seconds=60.0)
"""Failures after which no reports are sent for a while."""


class SchedulerCallbacks:
    """Reports to the scheduler. For one event loop."""

    def __init__(self, scheduler: GuardedSink, system: System = REAL) -> None:
        self._scheduler = scheduler
        self._readers = BoundedExecutor(what="run results are being reported", system=system)

    async def report(self, run: Execution) -> None:
        """Return once the scheduler has accepted the result. Raises PlatformError."""
        message = callback(ended_execution(run.context_id, run.succeeded, run.entries, run.error))
        try:
            await self._readers.run(lambda: self._scheduler.send(message))
        except EventRefused as error:
            raise InvalidEvent(
                f"the scheduler did not accept the result of {run.context_id}: {error}"
            ) from error

    def close(self) -> None:
        """Send no more reports."""
        self._readers.close()
        self._scheduler.sink.close()
