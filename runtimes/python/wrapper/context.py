"""The invocation context that handlers receive, and the IDs in log records."""

import contextvars
import logging
import os
import re
import threading
import time
from collections.abc import Mapping
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, NamedTuple

from .events import CHAIN_ATTRIBUTES, Envelope, new_id
from .settings import Settings

if TYPE_CHECKING:
    from typing import Protocol

    from .call_failures import Outcome

    class Outgoing(Protocol):
        """An outbound request of an invocation; see `outgoing_requests.py`."""

        sent: bytes
        received: bytes

        def as_record(self) -> dict[str, Any]: ...  # noqa: D102

    class Recording(Protocol):
        """The spans of an invocation; see `tracing.py`."""

        def record(self, outcome: Outcome, http: dict[str, Any] | None = None) -> None: ...  # noqa: D102
        def finish(self) -> None: ...  # noqa: D102


_TRACEPARENT = re.compile(
    r"[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(?:(?<!^00.{53})-[\x21-\x7e]*)?"
)
"""Version 00 allows no further fields."""
_TRACESTATE = re.compile(r"[\t\x20-\x7e]{0,512}")
"""W3C Trace Context requires propagating a tracestate of up to 512 characters. Longer ones are dropped."""
_LOGGER = logging.getLogger("function")
_CORRELATION = re.compile(r"[\x21-\x7e]{1,256}")


class Trace(NamedTuple):
    """A W3C trace context. Its fields are empty if the request had none, or a malformed one.

    It identifies the handler's span if spans are exported, otherwise the sender's.
    """

    traceparent: str = ""
    trace_id: str = ""
    span_id: str = ""
    flags: str = ""
    tracestate: str = ""


class Context:
    """The second argument of `handler(event, context)`."""

    event: Envelope
    """The event's context attributes."""
    function_name: str
    function_namespace: str
    third_party_id: str
    parser_id: str
    invocation_id: str
    """Unique for every invocation, including a redelivery of the same event."""
    correlation_id: str
    """The same for all events and invocations that result from one event."""
    trace: Trace
    metadata: Mapping[str, Any]
    """An invocation event's metadata, such as `retryCount` and `deadlineAt`. Empty for other events."""
    cold_start: bool
    """Whether this is the instance's first invocation."""
    deadline: float
    """The handler's deadline, as a time.monotonic() value. It is set when the handler starts."""
    context_id: str
    """The scheduler's `contextId` if the reply must contain it, otherwise empty."""
    is_event_stream = False
    """Whether the timeout has closed an event stream. Its generator stops only at its next event."""
    logger: logging.Logger
    """A logger whose records include the invocation's IDs. All loggers do so while the handler runs."""
    recording: "Recording | None"
    """The spans of the invocation, or None if it is not sampled."""
    requests: "tuple[Outgoing, ...]" = ()
    """The invocation's outbound requests, if they are recorded."""
    logged_error: BaseException | None = None
    """The last exception that was logged as an error. Flask and Django log one, and then respond with 500."""
    is_replay_check = False
    """Whether the invocation only replays durable runs, and must publish nothing."""
    is_debugged = False
    """Whether the invocation has stopped at a `breakpoint()`, which lifts its timeout."""

    def __init__(
        self,
        settings: Settings,
        event: Envelope,
        *,
        correlation_id: str,
        trace: Trace,
        metadata: Mapping[str, Any] | None,
        cold_start: bool,
        invocation_id: str | None = None,
    ) -> None:
        self.event = event
        self.function_name = settings.function_name
        self.function_namespace = settings.function_namespace
        self.third_party_id = settings.third_party_id
        self.parser_id = settings.parser_id
        self.invocation_id = invocation_id or new_id()
        self.correlation_id = correlation_id
        self.trace = trace
        self.metadata = metadata or {}
        self.cold_start = cold_start
        self.context_id = ""
        self.logger = _LOGGER
        self.recording = None

    def emit(self, event_type: str, data: Any = ..., /, **attributes: Any) -> str:
        """Publish an event, and return its ID once it is stored. Raises EmitError."""
        from . import publishing  # Imported lazily: http.client slows a cold start.

        return publishing.emit(event_type, data, attributes, self, self.inherited_attributes())

    async def emit_async(self, event_type: str, data: Any = ..., /, **attributes: Any) -> str:
        """Like `emit`, but does not block the event loop."""
        import asyncio

        return await asyncio.to_thread(self.emit, event_type, data, **attributes)

    def inherited_attributes(self) -> dict[str, str]:
        """Return the attributes that link a published event to this invocation."""
        attributes = {
            "correlationid": self.correlation_id,
            "causationid": self.event.id,
            **{name: self.event.extensions.get(name) for name in CHAIN_ATTRIBUTES},
            "traceparent": self.trace.traceparent,
            "tracestate": self.trace.tracestate,
        }
        return {name: value for name, value in attributes.items() if value}

    # The members up to `__repr__` are those of AWS Lambda's context.
    tenant_id = client_context = None
    identity = SimpleNamespace(cognito_identity_id=None, cognito_identity_pool_id=None)
    function_version = "$LATEST"

    @property
    def invoked_function_arn(self) -> str:
        """An ARN with the function's name. Its region and account are placeholders."""
        return f"arn:aws:lambda:local:000000000000:function:{self.function_name}"

    @property
    def memory_limit_in_mb(self) -> str:
        """The container's memory limit."""
        return memory_limit_in_mb()

    @property
    def log_group_name(self) -> str:
        """The name that the function's log group would have on AWS."""
        return f"/aws/lambda/{self.function_name}"

    @property
    def log_stream_name(self) -> str:
        """The name of the instance."""
        return os.environ.get("HOSTNAME", self.function_name)

    def log(self, message: object) -> None:
        """Write a message to the function's log."""
        self.logger.info("%s", message)

    @property
    def aws_request_id(self) -> str:
        """An alias of `invocation_id`."""
        return self.invocation_id

    def get_remaining_time_in_millis(self) -> int:
        """Return `remaining_seconds` in milliseconds."""
        return int(self.remaining_seconds() * 1000)

    def __repr__(self) -> str:
        return f"Context({', '.join(f'{name}={value!r}' for name, value in vars(self).items())})"

    def remaining_seconds(self) -> float:
        """Return the seconds until the handler's deadline. The result is never negative."""
        return max(0.0, self.deadline - time.monotonic())


current: contextvars.ContextVar[Context | None] = contextvars.ContextVar("current", default=None)
"""The invocation that the running code belongs to."""


def current_invocation() -> Context | None:
    """Return the invocation of the running code, or the one that started its thread."""
    return current.get() or getattr(threading.current_thread(), "call", None)


_NO_TRACE = Trace()


def parse_trace(*carriers: Mapping[str, str]) -> Trace:
    """Return the trace context of the first carrier with a valid traceparent, or an empty Trace."""
    for carrier in carriers:
        text = carrier.get("traceparent")
        match = _TRACEPARENT.fullmatch(text) if text else None
        if match and text and match[1].strip("0") and match[2].strip("0") and not text.startswith("ff"):
            state = carrier.get("tracestate", "")
            return Trace(text, match[1], match[2], match[3], state if _TRACESTATE.fullmatch(state) else "")
    return _NO_TRACE


def correlation_id(*candidates: str | None) -> str:
    """Return the first candidate that is safe for a header and a log line, or else a new ID."""
    for text in candidates:
        if text and _CORRELATION.fullmatch(text):
            return text
    return new_id()


def memory_limit_in_mb() -> str:
    """Return the container's memory limit, as a string like on AWS. It is 128 if there is no limit."""
    try:
        with open("/sys/fs/cgroup/memory.max") as limit:
            return str(int(limit.read()) >> 20)
    except (OSError, ValueError):
        return "128"
