"""The commands that the state machine returns and `automation.updates.event_processor` executes."""

from dataclasses import dataclass

from automation.events.model import (
    Reply,
)


@dataclass(frozen=True, kw_only=True)
class StoreContext:
    """Store the prepared build context in the bucket."""

    key: str


@dataclass(frozen=True, kw_only=True)
class RemoveContexts:
    """Remove all build contexts of the function, or one of them."""

    key: str = ""
    """Key of the context to remove. If it is empty, all contexts in the function's record are removed."""


@dataclass(frozen=True, kw_only=True)
class ApplyStack:
    """Update the function's stack to the next state, and record that state in it."""

    message: str
    restore: bool = False
    """Refresh the stack first, and restore objects that have drifted."""
    records: bool = False
    """Record the state without changing any objects."""


@dataclass(frozen=True, kw_only=True)
class RemoveStack:
    """Remove the function's stack, which has no resources left."""


@dataclass(frozen=True, kw_only=True)
class SendReply:
    """Send the reply to the event, after all earlier commands in the list."""

    reply: Reply


Command = StoreContext | RemoveContexts | ApplyStack | RemoveStack | SendReply
