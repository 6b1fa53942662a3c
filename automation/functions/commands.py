"""The commands that the state machine returns and `automation.event_processor` executes. Pure."""

from dataclasses import dataclass

from automation.events.model import (
    Reply,
)


@dataclass(frozen=True, kw_only=True)
class StoreContext:
    """Store the build context that was made last in the bucket."""

    key: str


@dataclass(frozen=True, kw_only=True)
class RemoveContexts:
    """Remove all build contexts of the function, or one of them."""

    key: str = ""
    """Key of the one context to remove; empty: all that the function's record knows."""


@dataclass(frozen=True, kw_only=True)
class ApplyStack:
    """Bring the function's stack to the decided state and record that state in it."""

    message: str
    restore: bool = False
    """Refresh the stack first, and restore objects that have drifted."""
    records: bool = False
    """Only record the state, and leave all objects as they are."""


@dataclass(frozen=True, kw_only=True)
class RemoveStack:
    """Remove the function's stack, which has no resources left."""


@dataclass(frozen=True, kw_only=True)
class SendReply:
    """Send the reply to the event, after all earlier commands in the list."""

    reply: Reply


Command = StoreContext | RemoveContexts | ApplyStack | RemoveStack | SendReply
