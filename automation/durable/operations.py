"""Operations of a durable run, as AWS's SDKs record them: steps, waits, callbacks, contexts, calls. Pure.

The names and values are those of AWS Lambda's API (version 2015-03-31, CheckpointDurableExecution).
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from typing import Any, Final, Self

from automation import untrusted_json

# Limits of durable runs: their operations, what these return, and how long they wait.

MOST_OPERATIONS: Final = 30_000
"""Operations of one run."""
MOST_BYTES: Final = 100 * 1024 * 1024
"""What one run may record."""
MAX_PAYLOAD_BYTES: Final = 1024 * 1024
"""Largest result of a step, or of another operation."""
MAX_RESULT_BYTES: Final = 6 * 1024 * 1024
"""Largest result of a run."""
MAX_ANSWER_BYTES: Final = 16 * 1024 * 1024
"""Longest answer of a handler: a result of 6 MiB, as a text within JSON."""
LONGEST_SECONDS: Final = 366 * 24 * 3600
"""Longest wait, and longest time for an answer."""
MOST_FAILURES: Final = 5
"""Calls in a row that may fail without an answer; then the run has failed."""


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
"""States of operations that have not ended."""

MILLISECONDS: Final = 1000
"""Times have this unit in what a handler gets, and are in seconds in the answers to calls of the API."""

_ACTIONS: Final = {
    EXECUTION: {"SUCCEED", "FAIL"},
    CONTEXT: {"START", "SUCCEED", "FAIL"},
    STEP: {"START", "SUCCEED", "FAIL", "RETRY"},
    WAIT: {"START"},
    CALLBACK: {"START"},
    CHAINED_INVOKE: {"START"},
}
NAMES: Final = {
    CONTEXT: "Context",
    STEP: "Step",
    WAIT: "Wait",
    CALLBACK: "Callback",
    CHAINED_INVOKE: "ChainedInvoke",
}
"""Types as the names of their details, options and events begin."""
_TAGS: Final = frozenset(("n", "s", "i", "f", "b", "B", "u", "d", "dt", "D", "t", "l", "m", "br"))
"""Types of values, as the Python SDK writes them: `{"t": type, "v": value}`."""


class Refused(Exception):
    """The SDK's or a sender's request is wrong. `kind` is the name of AWS's error."""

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
    """What the run, or a function that it calls, begins with."""
    payload: str | None = None
    """Its result, or the state that a condition waits with."""
    error: Json | None = None
    failure: Json | None = None
    """Error of the last failed attempt of a step that succeeded at last."""
    attempt: int = 0
    """Number of ended attempts of a step."""
    due_at: float | None = None
    """When it changes without anybody's doing: a wait ends, a step is tried again, a callback is too late."""
    seconds: int = 0
    """Length of a wait, or time between two signs of life of a callback."""
    silent_at: float | None = None
    """When a callback without a sign of life has failed."""
    callback_id: str = ""
    replays_children: bool = False
    """Whether the context's own result is too large to be kept, so that its code runs again."""
    target: Json | None = None
    """Beginning of the run of the function that is called."""
    changed: int = 0
    """Number of the change that it had last; the SDK gets those that it has not seen."""

    @property
    def is_open(self) -> bool:
        """Whether it has not ended."""
        return self.status in OPEN

    @property
    def next_at(self) -> float | None:
        """When it changes by itself."""
        moments = [at for at in (self.due_at, self.silent_at) if at is not None]
        return min(moments, default=None)

    def end(self, status: str, at: float, payload: str | None = None, error: Json | None = None) -> None:
        """End with a result or an error."""
        self.failure = None if error else self.error
        self.status, self.ended_at, self.payload, self.error = status, at, payload, error
        self.due_at = self.silent_at = None

    def wire(self, unit: int = 1) -> dict[str, Any]:
        """Return it as AWS's API does, with times of `unit` parts of a second."""

        def time(at: float | None) -> float | int | None:
            return at if at is None or unit == 1 else int(at * unit)

        found: dict[str, Any] = {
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
            found["ExecutionDetails"] = {"InputPayload": self.input}
        else:
            details = {"Result": self.payload, "Error": self.error} | self._own_details(time)
            found[f"{NAMES[self.type]}Details"] = _told(details)
        return _told(found)

    def _own_details(self, time: Callable[[float | None], float | int | None]) -> dict[str, Any]:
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
        """Return all that is known, for a snapshot."""
        values = {each.name: (getattr(self, each.name), each.default) for each in fields(self)}
        return {name: value for name, (value, default) in values.items() if value != default}


def _told(values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}


@dataclass(frozen=True, kw_only=True)
class Update:
    """One change that the SDK asks for."""

    id: str
    type: str
    action: str
    name: str = ""
    sub_type: str = ""
    parent_id: str = ""
    payload: str | None = None
    error: Json | None = None
    options: Json = field(default_factory=dict)
    """Those of its type."""

    @classmethod
    def parse(cls, data: Any) -> Self:
        """Read an update as AWS's API has it. Raises Refused."""
        if not isinstance(data, dict):
            raise Refused("An update must be an object.")
        kind, action, payload = data.get("Type"), data.get("Action"), data.get("Payload")
        if not isinstance(data.get("Id"), str) or not 1 <= len(data["Id"]) <= 64:
            raise Refused("Id must be a string of 1 to 64 characters.")
        if not (isinstance(kind, str) and isinstance(action, str) and action in _ACTIONS.get(kind, ())):
            raise Refused(f"Invalid action {action!r} for an operation of type {kind!r}.")
        if payload is not None and not isinstance(payload, str):
            raise Refused("Payload must be a string.")
        most = MAX_RESULT_BYTES if kind == EXECUTION else MAX_PAYLOAD_BYTES
        if size(payload) > most:
            raise Refused(f"{kind} payload size must be less than or equal to {most} bytes.")
        texts = {name: str(data.get(key) or "") for name, key in _TEXTS.items()}
        return cls(
            id=data["Id"],
            type=kind,
            action=action,
            payload=payload,
            error=checked_error(data.get("Error")),
            options=_options(kind, data),
            **texts,
        )

    def seconds(self, name: str, least: int = 0) -> int:
        """Return a number of seconds among the options."""
        return _seconds(self.options, name, least)


def size(text: str | None) -> int:
    """Return the length of a text in bytes."""
    if not text or text.isascii():
        return len(text or "")
    return len(text.encode("utf-8", "surrogatepass"))


def checked_error(error: Any) -> Json | None:
    """Return an error as AWS's API has it. Raises Refused."""
    if error is not None and not isinstance(error, dict):
        raise Refused("An error must be an object with ErrorType and ErrorMessage.")
    if untrusted_json.is_deeper_than(error, untrusted_json.MAX_DEPTH):
        raise Refused(f"The error is nested too deeply; allowed: {untrusted_json.MAX_DEPTH} levels.")
    if error and len(json.dumps(error)) > MAX_PAYLOAD_BYTES:
        raise Refused(f"Error object size must be less than {MAX_PAYLOAD_BYTES} bytes.")
    return error


_TEXTS: Final = {"name": "Name", "sub_type": "SubType", "parent_id": "ParentId"}


def _options(kind: str, data: Json) -> Json:
    options = (kind in NAMES and data.get(f"{NAMES[kind]}Options")) or {}
    if not isinstance(options, dict):
        raise Refused(f"{NAMES[kind]}Options must be an object.")
    if kind == WAIT:
        _seconds(options, "WaitSeconds", 1)
    if kind == STEP and data["Action"] == "RETRY":
        _seconds(options, "NextAttemptDelaySeconds", 1)
    if kind == CHAINED_INVOKE and not isinstance(options.get("FunctionName"), str):
        raise Refused("ChainedInvokeOptions.FunctionName is required.")
    return options


def _seconds(options: Json, name: str, least: int) -> int:
    value = options.get(name) or 0
    if type(value) is not int or not least <= value <= LONGEST_SECONDS:
        raise Refused(f"{name}: {value!r} is not allowed; allowed: {least} to {LONGEST_SECONDS}.")
    return value


def plain(text: str | None) -> Any:
    """Return the value of a recorded text: JSON, as the SDKs write it; else the text."""
    try:
        return _value(untrusted_json.loads(text or "null"))
    except ValueError:
        return text


def _value(found: Any) -> Any:
    match found:
        case {"t": str(tag), "v": value} if len(found) == 2 and tag in _TAGS:
            return _value(value)
        case dict():
            return {name: _value(value) for name, value in found.items()}
        case list():
            return [_value(value) for value in found]
    return found
