"""Which replica runs a background task, and how far the task has progressed.

Both are stored in one versioned Kubernetes object per task. A replica updates it before it does any work,
so that no two replicas do the same work.
"""

import datetime
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Protocol

from kn_common.system import REAL, System


@dataclass(frozen=True, kw_only=True)
class Position:
    """Position of a task."""

    last: str = ""
    """The last stack that was checked, or the name of the replica that holds the task."""
    at: datetime.datetime | None = None
    """When the rate limit or the replica's lease expires. None if the task has not started."""
    version: str = ""
    """Version of the stored object. Empty if it does not exist."""


class TaskCursor(Protocol):
    """Stores the position of a task for all replicas.

    Every method except `close` raises DependencyUnavailable.
    """

    def position(self) -> Position:
        """Return the current position."""

    def advance(self, place: Position) -> bool:
        """Store the position. If another replica has changed it, store nothing and return False."""

    def close(self) -> None:
        """Close all connections."""


class TaskLease:
    """Lets one replica at a time run a task. Another takes over if the lease is not renewed."""

    def __init__(
        self,
        cursor: TaskCursor,
        now: Callable[[], datetime.datetime],
        duration: datetime.timedelta,
        system: System = REAL,
    ) -> None:
        self._cursor = cursor
        self._now = now
        self._duration = duration
        self._name = str(system.uuid())

    def try_acquire(self) -> bool:
        """Acquire or renew the lease, and return whether that succeeded. Raises DependencyUnavailable."""
        position, now = self._cursor.position(), self._now()
        if position.last != self._name and position.at and position.at > now:
            return False
        return self._cursor.advance(replace(position, last=self._name, at=now + self._duration))
