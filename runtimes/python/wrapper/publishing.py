"""Implements `emit`, which publishes a custom event through the control plane.

The event gets the same attributes as one that a handler returns. The control plane adds the tenant. This
module is imported at the first `emit`, in the wrapper's process or in that of a project's own server.
"""

import base64
import contextlib
import contextvars
import http.client
import json
import os
import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future, InvalidStateError, wait
from functools import partial
from typing import Any, Protocol
from urllib.parse import SplitResult, quote, urlsplit

from .events import new_id
from .limits import MAX_EVENT_BYTES
from .results import encode_json, invalid_value_path

TIMEOUT_SECONDS = 10.0
"""The time limit of one `emit`, including its retries."""
CONNECT_INTERVAL_SECONDS = 1.0
"""Until a connection opens, another attempt starts this often, and the earlier ones continue.

One attempt can use up the time limit: the resolver waits 5 seconds for each lost DNS packet, and a Service
sends all of TCP's retries to the same unreachable pod. Only the first connection gets the event.
"""
RETRY_DELAYS = (0.1, 0.5, 2.0)
"""Seconds before each retry. All attempts have the same event ID."""
_PERMANENT_STATUSES = (400, 403, 413)
"""Others are retried: a control plane of an earlier release responds with 404 during an upgrade."""
_HEADERS = {"Content-Type": "application/cloudevents+json"}
_MAX_ERROR_CHARACTERS = 500


class EmitError(Exception):
    """An event was not published, or it is unknown whether it was."""

    __module__ = "builtins"  # Error messages show only the class name.

    def __init__(self, message: str, retryable: bool = False) -> None:
        super().__init__(message)
        self.retryable = retryable
        """Whether a later attempt may succeed."""


class InvocationContext(Protocol):
    """The members of a handler's `Context` that affect publishing."""

    is_replay_check: bool

    def remaining_seconds(self) -> float:
        """Return the seconds until the handler's deadline."""


def emit(
    event_type: str,
    data: Any,
    attributes: Mapping[str, Any],
    context: InvocationContext | None,
    inherited: Mapping[str, str],
) -> str:
    """Publish an event, and return its ID. Raises EmitError.

    `context` is None in a project's own server and outside of invocations.
    """
    event_id, body = encode_event(event_type, data, attributes, inherited)
    if not os.environ.get("KNATIVE_LAMBDA_TRIAL") and not (context and context.is_replay_check):
        remaining = context.remaining_seconds() if context else 0
        seconds = min(TIMEOUT_SECONDS, remaining or TIMEOUT_SECONDS)
        # Without the current invocation, the request is not recorded as one of the handler's.
        contextvars.Context().run(_deliver, event_type, body, time.monotonic() + seconds)
    return event_id


def encode_event(
    event_type: str, data: Any, attributes: Mapping[str, Any], inherited: Mapping[str, str]
) -> tuple[str, bytes]:
    """Return an event's ID and its structured form. `FakeContext` uses it too. Raises EmitError."""
    if not isinstance(event_type, str) or not event_type:
        raise EmitError(f"the event type is {event_type!r}; it must be a string such as 'order.paid'")
    defaults = {
        "id": new_id(),
        "source": f"io.knative.lambda/{os.environ.get('FUNCTION_NAME') or os.environ.get('K_SERVICE')}",
        "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
    }
    explicit = {name: value for name, value in attributes.items() if value is not None}
    event = {
        **defaults,
        **_data_fields(data),
        **explicit,
        **inherited,
        "specversion": "1.0",
        "type": event_type,
    }
    return str(event["id"]), _encode(event)


def _data_fields(data: Any) -> dict[str, Any]:
    if isinstance(data, bytes | bytearray):
        return {"datacontenttype": "application/octet-stream", "data_base64": base64.b64encode(data).decode()}
    return {} if data is ... else {"datacontenttype": "application/json", "data": data}


def _encode(event: dict[str, Any]) -> bytes:
    try:
        body = encode_json(event).encode("utf-8", "backslashreplace")
    except (TypeError, ValueError, RecursionError) as error:
        raise EmitError(
            f"the event {event['type']} is not JSON-serializable: {error}{invalid_value_path(event)}"
        ) from None
    if len(body) > MAX_EVENT_BYTES:
        raise EmitError(
            f"the event {event['type']} is {len(body)} bytes, but at most {MAX_EVENT_BYTES} are allowed; "
            "store the data and publish its location"
        )
    return body


def _deliver(event_type: str, body: bytes, deadline: float) -> None:
    prefix = f"cannot publish {event_type}"
    if not (records_url := os.environ.get("KNATIVE_LAMBDA_RECORDS")):
        raise EmitError(
            f"{prefix}: no control plane is configured; use `kn-lambda deploy` or `kn-lambda dev`"
        )
    for delay in (*RETRY_DELAYS, TIMEOUT_SECONDS):
        status, reason, retry_after = _post(records_url, body, deadline)
        if status == 202:
            return
        pause, is_retryable = max(delay, retry_after), status not in _PERMANENT_STATUSES
        if not is_retryable or time.monotonic() + pause >= deadline:
            raise EmitError(f"{prefix}: {reason}", is_retryable)
        time.sleep(pause)


def _post(records_url: str, body: bytes, deadline: float) -> tuple[int, str, int]:
    """Return the response's status, error message and Retry-After. The status is 0 without a response."""
    function = (quote(os.environ.get(name, ""), safe="") for name in ("THIRD_PARTY_ID", "PARSER_ID"))
    try:
        with contextlib.closing(_connect(urlsplit(records_url), deadline)) as connection:
            connection.request("POST", f"/publish/{'/'.join(function)}", body, _HEADERS)
            response = connection.getresponse()
            content = response.read()
    except (OSError, http.client.HTTPException) as error:
        return 0, f"the control plane is unavailable: {error}", 0
    retry_after = response.getheader("Retry-After", "")
    return (
        response.status,
        _error_message(response.status, content),
        int(retry_after) if retry_after.isdecimal() else 0,
    )


def _connect(url: SplitResult, deadline: float) -> http.client.HTTPConnection:
    """Return the first connection that opens, or raise the first error."""
    kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
    first: Future[http.client.HTTPConnection] = Future()
    while not first.done():
        attempt = partial(_attempt_connection, kind(url.netloc, timeout=_seconds_until(deadline)), first)
        try:
            threading.Thread(target=attempt, name="emit", daemon=True).start()  # A lookup has no timeout.
        except RuntimeError:  # The interpreter is exiting, or has too many threads.
            attempt()
        wait([first], min(CONNECT_INTERVAL_SECONDS, _seconds_until(deadline)))
        if time.monotonic() >= deadline and first.cancel():
            raise TimeoutError("timed out while connecting")
    connection = first.result()
    connection.sock.settimeout(_seconds_until(deadline))
    return connection


def _attempt_connection(
    connection: http.client.HTTPConnection, first: Future[http.client.HTTPConnection]
) -> None:
    try:
        connection.connect()
        first.set_result(connection)
    except Exception as error:  # It is an InvalidStateError if this attempt is too late.
        connection.close()
        with contextlib.suppress(InvalidStateError):
            first.set_exception(error)


def _seconds_until(deadline: float) -> float:
    return max(0.01, deadline - time.monotonic())


def _error_message(status: int, content: bytes) -> str:
    with contextlib.suppress(ValueError, TypeError, KeyError):
        document = json.loads(content)
        return "; ".join([document["error"], *document.get("details", ())])[:_MAX_ERROR_CHARACTERS]
    return f"the control plane responded with status {status}"
