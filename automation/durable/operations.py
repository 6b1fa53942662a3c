"""Operations of a durable run as recorded by AWS's SDKs, such as steps, waits and callbacks.

The names and values follow the AWS Lambda API (version 2015-03-31, CheckpointDurableExecution). This module
has no side effects.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from typing import Any, Final, Self

from automation.events import untrusted_json

MAX_OPERATIONS: Final = 30_000
"""Maximum number of operations in one run."""
MAX_RUN_BYTES: Final = 100 * 1024 * 1024
"""Maximum amount of data that one run may record."""
MAX_PAYLOAD_BYTES: Final = 1024 * 1024
"""Maximum size of the result of a step or another operation."""
MAX_RESULT_BYTES: Final = 6 * 1024 * 1024
"""Maximum size of a run's result."""
MAX_RESPONSE_BYTES: Final = 16 * 1024 * 1024
"""Maximum size of a handler's response: a 6 MiB result, escaped as a JSON string."""
MAX_WAIT_SECONDS: Final = 366 * 24 * 3600
"""Maximum duration of a wait or a callback timeout."""
MAX_FAILURES: Final = 5
"""Number of consecutive invocations without a response after which the run fails."""


Json = Mapping[str, Any]

EXECUTION: Final = "EXECUTION"
CONTEXT: Final = "CONTEXT"
STEP: Final = "STEP"
WAIT: Final = "WAIT"
CALLBACK: Final = "CALLBACK"
CHAINED_INVOKE: Final = "CHAINED_INVOKE"

STARTED: Final = "STARTED"
PENDING: Final = "PENDING"
READY: Final = "READY"
SUCCEEDED: Final = "SUCCEEDED"
FAILED: Final = "FAILED"
TIMED_OUT: Final = "TIMED_OUT"
STOPPED: Final = "STOPPED"
OPEN: Final = frozenset({STARTED, PENDING, READY})
"""Statuses of operations that have not finished."""

MILLISECONDS: Final = 1000
"""Handlers receive times in milliseconds. API responses use seconds."""

_ACTIONS: Final = {
    EXECUTION: {"SUCCEED", "FAIL"},
    CONTEXT: {"START", "SUCCEED", "FAIL"},
    STEP: {"START", "SUCCEED", "FAIL", "RETRY"},
    WAIT: {"START"},
    CALLBACK: {"START"},
    CHAINED_INVOKE: {"START"},
}
TYPE_NAMES: Final = {
    CONTEXT: "Context",
    STEP: "Step",
    WAIT: "Wait",
    CALLBACK: "Callback",
    CHAINED_INVOKE: "ChainedInvoke",
}
"""For each type, the prefix of the names of its details, options and events."""
_TAGS: Final = frozenset(("n", "s", "i", "f", "b", "B", "u", "d", "dt", "D", "t", "l", "m", "br"))
"""Types of values, as the Python SDK writes them: `{"t": type, "v": value}`."""


class RequestRejected(Exception):
    """The SDK's or a sender's request is invalid. `kind` is the name of the AWS error."""

    def __init__(self, message: str, kind: str = "InvalidParameterValueException", status: int = 400) -> None:
        super().__init__(message)
        self.kind = kind
        self.status = status


@dataclass(kw_only=True, slots=True)
class Operation:
    """One operation. Times are in seconds since 1970."""

    id: str
    type: str
    started_at: float
    status: str = STARTED
    name: str = ""
    sub_type: str = ""
    parent_id: str = ""
    ended_at: float | None = None
    input: str | None = None
    """The input of the run, or of a function that it invokes."""
    payload: str | None = None
    """The result, or the current state of a wait-for-condition step."""
    error: Json | None = None
    failure: Json | None = None
    """The last error of a step that eventually succeeded."""
    attempt: int = 0
    """Number of completed attempts of a step."""
    due_at: float | None = None
    """When the operation is due: a wait elapses, a step is retried, or a callback times out."""
    seconds: int = 0
    """Duration of a wait, or heartbeat timeout of a callback."""
    silent_at: float | None = None
    """When a callback fails unless it gets a heartbeat."""
    callback_id: str = ""
    replays_children: bool = False
    """Whether the context's result is too large to store, so that its code runs again."""
    target: Json | None = None
    """The first journal entry of the invoked function's run."""
    changed: int = 0
    """Sequence number of its last change. The SDK receives the changes that it has not seen."""

    @property
    def is_open(self) -> bool:
        """Whether the operation has not finished."""
        return self.status in OPEN

    @property
    def next_at(self) -> float | None:
        """The time of the operation's next timer-driven change."""
        due_times = [at for at in (self.due_at, self.silent_at) if at is not None]
        return min(due_times, default=None)

    def end(self, status: str, at: float, payload: str | None = None, error: Json | None = None) -> None:
        """Complete the operation with a result or an error."""
        self.failure = None if error else self.error
        self.status, self.ended_at, self.payload, self.error = status, at, payload, error
        self.due_at = self.silent_at = None

    def to_wire(self, unit: int = 1) -> dict[str, Any]:
        """Return the operation in the format of the AWS API, with `unit` ticks per second."""

        def time(at: float | None) -> float | int | None:
            return at if at is None or unit == 1 else int(at * unit)

        document: dict[str, Any] = {
            "Id": self.id,
            "Type": self.type,
            "Status": self.status,
            "StartTimestamp": time(self.started_at),
            "EndTimestamp": time(self.ended_at),
            "Name": self.name or None,
            "SubType": self.sub_type or None,
            "ParentId": self.parent_id or None,
        }
        if self.type == EXECUTION:
            document["ExecutionDetails"] = {"InputPayload": self.input}
        else:
            details = {"Result": self.payload, "Error": self.error} | self._type_details(time)
            document[f"{TYPE_NAMES[self.type]}Details"] = _without_none(details)
        return _without_none(document)

    def _type_details(self, time: Callable[[float | None], float | int | None]) -> dict[str, Any]:
        match self.type:
            case "STEP":
                return {"Attempt": self.attempt, "NextAttemptTimestamp": time(self.due_at)}
            case "WAIT":
                return {"ScheduledEndTimestamp": time(self.started_at + self.seconds)}
            case "CALLBACK":
                return {"CallbackId": self.callback_id}
            case "CONTEXT" if self.replays_children:
                return {"ReplayChildren": True}
        return {}

    def as_json(self) -> dict[str, Any]:
        """Return all non-default fields, for a snapshot."""
        values = {spec.name: (getattr(self, spec.name), spec.default) for spec in fields(self)}
        return {name: value for name, (value, default) in values.items() if value != default}


def _without_none(values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}


@dataclass(frozen=True, kw_only=True)
class Update:
    """One change that the SDK requests."""

    id: str
    type: str
    action: str
    name: str = ""
    sub_type: str = ""
    parent_id: str = ""
    payload: str | None = None
    error: Json | None = None
    options: Json = field(default_factory=dict)
    """The options for its type."""

    @classmethod
    def parse(cls, data: Any) -> Self:
        """Parse an update in the format of AWS's API. Raises RequestRejected."""
        if not isinstance(data, dict):
            raise RequestRejected("An update must be an object.")
        kind, action, payload = data.get("Type"), data.get("Action"), data.get("Payload")
        if not isinstance(data.get("Id"), str) or not 1 <= len(data["Id"]) <= 64:
            raise RequestRejected("Id must be a string of 1 to 64 characters.")
        if not (isinstance(kind, str) and isinstance(action, str) and action in _ACTIONS.get(kind, ())):
            raise RequestRejected(f"Invalid action {action!r} for an operation of type {kind!r}.")
        if payload is not None and not isinstance(payload, str):
            raise RequestRejected("Payload must be a string.")
        max_bytes = MAX_RESULT_BYTES if kind == EXECUTION else MAX_PAYLOAD_BYTES
        if byte_size(payload) > max_bytes:
            raise RequestRejected(f"{kind} payload size must be less than or equal to {max_bytes} bytes.")
        texts = {name: str(data.get(key) or "") for name, key in _STRING_FIELDS.items()}
        return cls(
            id=data["Id"],
            type=kind,
            action=action,
            payload=payload,
            error=_parse_error(data),
            options=_parse_options(kind, data),
            **texts,
        )

    def seconds(self, name: str, minimum: int = 0) -> int:
        """Return an option that is a number of seconds."""
        return _parse_seconds(self.options, name, minimum)


def byte_size(text: str | None) -> int:
    """Return the length of a string in bytes."""
    if not text or text.isascii():
        return len(text or "")
    return len(text.encode("utf-8", "surrogatepass"))


def validate_error(error: Any) -> Json | None:
    """Validate and return an error in the format of AWS's API. Raises RequestRejected."""
    if error is not None and not isinstance(error, dict):
        raise RequestRejected("An error must be an object with ErrorType and ErrorMessage.")
    if untrusted_json.is_deeper_than(error, untrusted_json.MAX_DEPTH):
        raise RequestRejected(f"The error is nested too deeply; allowed: {untrusted_json.MAX_DEPTH} levels.")
    if error and len(json.dumps(error)) > MAX_PAYLOAD_BYTES:
        raise RequestRejected(f"Error object size must be less than {MAX_PAYLOAD_BYTES} bytes.")
    return error


def _parse_error(update: Json) -> Json | None:
    """Return an update's error, including the copy without secrets that the Node.js wrapper adds."""
    error, redacted = validate_error(update.get("Error")), validate_error(update.get(_REDACTED_ERROR))
    return {**error, _REDACTED_ERROR: redacted} if error and redacted else error


def select_shown_error(error: Json) -> Json:
    """Return an error's copy without secrets, if it has one. Only a replay needs the original."""
    redacted = error.get(_REDACTED_ERROR)
    return redacted if isinstance(redacted, dict) else error


_REDACTED_ERROR: Final = "RedactedError"
_STRING_FIELDS: Final = {"name": "Name", "sub_type": "SubType", "parent_id": "ParentId"}


def _parse_options(kind: str, data: Json) -> Json:
    options = (kind in TYPE_NAMES and data.get(f"{TYPE_NAMES[kind]}Options")) or {}
    if not isinstance(options, dict):
        raise RequestRejected(f"{TYPE_NAMES[kind]}Options must be an object.")
    if kind == WAIT:
        _parse_seconds(options, "WaitSeconds", 1)
    if kind == STEP and data["Action"] == "RETRY":
        _parse_seconds(options, "NextAttemptDelaySeconds", 1)
    if kind == CHAINED_INVOKE and not isinstance(options.get("FunctionName"), str):
        raise RequestRejected("ChainedInvokeOptions.FunctionName is required.")
    return options


def _parse_seconds(options: Json, name: str, minimum: int) -> int:
    value = options.get(name) or 0
    if type(value) is not int or not minimum <= value <= MAX_WAIT_SECONDS:
        raise RequestRejected(f"{name}: {value!r} is not allowed; allowed: {minimum} to {MAX_WAIT_SECONDS}.")
    return value


def decode_payload(text: str | None) -> Any:
    """Decode a recorded string as the SDKs' JSON, or return it unchanged."""
    try:
        return _untag(untrusted_json.loads(text or "null"))
    except ValueError:
        return text


def _untag(data: Any) -> Any:
    match data:
        case {"t": str(tag), "v": value} if len(data) == 2 and tag in _TAGS:
            return _untag(value)
        case dict():
            return {name: _untag(value) for name, value in data.items()}
        case list():
            return [_untag(value) for value in data]
    return data
