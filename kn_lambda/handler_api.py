"""The types and functions that a handler imports from `kn_lambda`, for editors and unit tests.

In a running function, the runtime replaces them with its own; see runtimes/python/wrapper/preload.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any


class EmitError(Exception):
    """An event was not published, or it is unknown whether it was."""

    def __init__(self, message: str, retryable: bool = False) -> None:
        super().__init__(message)
        self.retryable = retryable
        """Whether a later attempt may succeed."""


@dataclass(frozen=True, kw_only=True)
class Event:
    """The attributes of the event that invoked a handler."""

    id: str
    source: str
    type: str
    subject: str | None = None
    time: str | None = None
    extensions: Mapping[str, str] = field(default_factory=dict)


class Context:
    """The second argument of a handler. Unit tests create one with `kn_lambda.testing.FakeContext`."""

    event: Event
    function_name: str
    third_party_id: str
    """The function's tenant."""
    parser_id: str
    """The function's name within its tenant."""
    invocation_id: str
    """Unique for every invocation, including a redelivery of the same event."""
    correlation_id: str
    """The same for all events and invocations that result from one event."""
    metadata: Mapping[str, Any]
    """Invocation metadata, such as `retryCount` and `schedule`."""
    cold_start: bool
    """Whether this is the instance's first invocation."""
    logger: logging.Logger
    """A logger whose records include the invocation's IDs."""

    def remaining_seconds(self) -> float:
        """Return the seconds until the invocation times out."""
        raise NotImplementedError

    def emit(self, event_type: str, data: Any = ..., /, **attributes: Any) -> str:
        """Publish an event, and return its ID once it is stored. Raises EmitError."""
        raise NotImplementedError

    async def emit_async(self, event_type: str, data: Any = ..., /, **attributes: Any) -> str:
        """Like `emit`, but does not block the event loop."""
        return self.emit(event_type, data, **attributes)


publishers: list[Callable[..., str]] = []
"""The `emit` methods of the active test contexts. The last one receives the events."""


def emit(event_type: str, data: Any = ..., /, **attributes: Any) -> str:
    """Publish an event, and return its ID once it is stored. Raises EmitError."""
    if not publishers:
        raise EmitError(
            f"cannot publish {event_type} outside of a function; use `kn-lambda dev`, or in a unit test "
            "`with kn_lambda.testing.FakeContext():`"
        )
    return publishers[-1](event_type, data, **attributes)


async def emit_async(event_type: str, data: Any = ..., /, **attributes: Any) -> str:
    """Like `emit`, but does not block the event loop."""
    return emit(event_type, data, **attributes)
