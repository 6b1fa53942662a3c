"""Interfaces of the dead letter store, and its errors."""

import enum
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Any, Protocol

from automation.errors import DependencyUnavailable, StackBusy
from automation.events.amqp_message import AmqpMessage


class DeadLetterQueueFull(DependencyUnavailable):
    """The dead-letter queue is full, and nothing was stored."""


class DeadLetterStoreUnavailable(DependencyUnavailable):
    """The store is unreachable or failed. The dead letter may or may not have been stored."""


class SearchUnfinished(DependencyUnavailable):
    """The time for a search was over before its first match, so it is unknown whether there is one."""

    def __init__(self) -> None:
        super().__init__(
            "the dead-letter queue could not be searched in time; repeat the request to search the rest"
        )


class QueueInUse(StackBusy):
    """Another request has exclusive access to the dead-letter queue."""


class ReplayRejected(DependencyUnavailable):
    """The replay target rejects this event or all events. The dead letter was not changed."""


class ReplayTargetFull(ReplayRejected):
    """The replay target has no room now."""


class DeadLetterStore(Protocol):
    """The dead letter store."""

    async def put(self, message: AmqpMessage) -> None:
        """Return once the message is durably stored. A repeated call stores it twice.

        Raises DeadLetterQueueFull or DeadLetterStoreUnavailable.
        """

    async def publish(self, event: AmqpMessage) -> None:
        """Publish an event to the replay target. Raises DependencyUnavailable."""

    async def announce_shares(self, body: bytes) -> None:
        """Tell the consumers, if there are any, what each tenant holds. Raises DependencyUnavailable."""

    async def depth(self) -> int:
        """Return the number of waiting dead letters. Raises DeadLetterStoreUnavailable."""

    async def poison_depth(self) -> int:
        """Return the number of poison dead letters. Raises DeadLetterStoreUnavailable."""

    async def backlog_depth(self, queue: str) -> int:
        """Return the number of events that wait in a function's queue. Raises DeadLetterStoreUnavailable."""

    async def check(self) -> None:
        """Check that dead letters can be stored. Raises DeadLetterStoreUnavailable."""

    async def close(self) -> None:
        """Release connections."""


class DeadLetterQueue(enum.StrEnum):
    """Queues of dead letters."""

    WAITING = "waiting"
    """All dead letters except poison ones."""
    POISON = "poison"
    """Dead letters that failed again after too many replays."""


class Visit(enum.Enum):
    """What to do with a dead letter during a scan."""

    PASS = "pass"  # noqa: S105 - not a password
    """Skip it."""
    HOLD = "hold"
    """Select it, with its body."""
    MARK = "mark"
    """Select it, without its body."""
    DELETE = "delete"
    """Delete it permanently."""
    STOP = "stop"
    """Skip it and end the scan."""


@dataclass(frozen=True, kw_only=True)
class SelectedMessage:
    """A dead letter that a session has selected."""

    message: AmqpMessage
    receipt: Any
    """Identifies the dead letter in the store."""


@dataclass(frozen=True, kw_only=True)
class ReplayTarget:
    """State of the queue that replayed events go to."""

    waiting: int
    """Events in the queue."""
    takers: int
    """Number of consumers of the queue. Without a consumer, replayed events are not delivered."""


class QueueSession(Protocol):
    """Exclusive access to a queue. When it ends, dead letters that were not removed are requeued."""

    async def scan(self, visitor: Callable[[AmqpMessage], Visit]) -> tuple[list[SelectedMessage], bool]:
        """Visit each dead letter once. Return the selected ones, and whether all were visited.

        The visitor or a timeout may end it early. Every method raises DeadLetterStoreUnavailable.
        """

    async def target(self) -> ReplayTarget:
        """Return the state of the replay target."""

    async def replay(self, selected: SelectedMessage, message: AmqpMessage) -> None:
        """Publish an event, then remove its dead letter. Raises ReplayRejected.

        After an interruption, the event may be published while its dead letter remains. The next replay is
        then a duplicate.
        """

    async def delete(self, selected: SelectedMessage) -> None:
        """Delete the dead letter permanently."""

    async def purge_backlog(self, queue: str) -> int:
        """Delete the events that wait in a function's queue, and return their number."""


class QueueSessions(Protocol):
    """Opens sessions on dead letter queues."""

    def open(self, place: DeadLetterQueue) -> AbstractAsyncContextManager[QueueSession]:
        """Open a queue for exclusive access. Raises QueueInUse or DeadLetterStoreUnavailable."""
