"""Applies `storageContextDays` to the objects below `naming.EXPIRING`, and expires the data of events.

On AWS, lifecycle rules delete them. Elsewhere this task does, if `storageExpiry` is set and the bucket is
this environment's. A lifecycle rule knows only an object's age, so the task protects what is still needed on
every storage. It copies the documents of retained revisions to the state bucket, because those are needed for
years. It rewrites the objects of pending work when half of their time is over, which resets their age.
"""

import datetime
import logging
from collections.abc import Callable, Iterator
from itertools import takewhile
from typing import Final, Protocol

from automation.errors import DependencyUnavailable
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.periodic.task_leases import TaskCursor, TaskLease
from automation.ports import DeploymentEngine
from automation.retention.holds import HoldFinder, Holds
from automation.retention.ownership import BucketOwnership
from components import naming
from components.settings.storage import StorageSettings, compute_event_data_days
from kn_common.system import System

TASK: Final = "retention"
RETENTION_SECONDS: Final = 3600.0
_RETRY_SECONDS: Final = 300.0
_LEASE_TIME: Final = datetime.timedelta(seconds=RETENTION_SECONDS)
_LOG: Final = logging.getLogger(__name__)


class AgingObjects(Protocol):
    """The objects of an ObjectStore with their ages. Methods raise DependencyUnavailable."""

    def list_modified(self, prefix: str) -> Iterator[tuple[str, datetime.datetime]]:
        """Yield each key with the time of its last write."""

    def delete_if_older(self, key: str, cutoff: datetime.datetime) -> bool:
        """Delete an object unless it was written since `cutoff`. Return whether it was deleted."""

    def renew(self, key: str) -> None:
        """Reset an object's age."""

    def copy(self, source: str, target: str) -> None:
        """Copy an object, if it exists."""


def delete_older(
    objects: AgingObjects, prefix: str, cutoff: datetime.datetime, holds: Holds, should_stop: ShouldStop
) -> int:
    """Delete the objects that were last written before `cutoff` and have no hold. Return their number."""
    listed = takewhile(lambda _: not should_stop(), objects.list_modified(prefix))
    expired = (key for key, modified in listed if modified < cutoff and not holds.include(key))
    return sum(objects.delete_if_older(key, cutoff) for key in expired)


class ObjectExpiry:
    """The periodic task. Its lease only saves requests: replicas may run it at the same time."""

    def __init__(
        self,
        *,
        settings: StorageSettings,
        objects: AgingObjects,
        holds: HoldFinder,
        ownership: BucketOwnership,
        stacks: DeploymentEngine,
        cursor: TaskCursor,
        clock: Callable[[], datetime.datetime],
        system: System,
    ) -> None:
        self._retention = datetime.timedelta(days=settings.context_days)
        self._event_data_retention = datetime.timedelta(days=compute_event_data_days(settings.context_days))
        self._is_enabled = settings.expiry
        self._ownership = ownership
        self._objects = objects
        self._holds = holds
        self._stacks = stacks
        self._lease = TaskLease(cursor, clock, _LEASE_TIME, system)
        self._clock = clock
        self._has_failed = False

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of expired objects that it has deleted. Raises PlatformError."""
        self._has_failed = True
        count = self._run(should_stop) if self._lease.try_acquire() else 0
        self._has_failed = False
        if count:
            _LOG.info("deleted expired objects", extra={"kl_count": count})
        return count

    def next_interval(self) -> float | None:
        """Return a shorter interval after a failure."""
        return _RETRY_SECONDS if self._has_failed else None

    def _run(self, should_stop: ShouldStop) -> int:
        now = self._clock()
        cutoff, count = now - self._retention, 0
        deletes = self._is_enabled and self._ownership.is_proven()
        if deletes:  # First, because these have no holds, and the other steps need room.
            count += delete_older(self._objects, naming.LOGS, cutoff, Holds(), should_stop)
            data_cutoff = now - self._event_data_retention
            count += delete_older(self._objects, naming.EVENT_DATA, data_cutoff, Holds(), should_stop)
        holds = self._holds.find_all(should_stop)
        copies = dict(self._objects.list_modified(naming.RETAINED_BUILDS))
        candidates = self._list_candidates(holds, deletes=deletes)
        for key, modified in takewhile(lambda _: not should_stop(), candidates):
            with Isolated("failed to apply the retention of an object"):
                copy = naming.retained_build_key(key)
                if holds.include_build(key) and (copy not in copies or copies[copy] < modified):
                    self._objects.copy(key, copy)
                if holds.include(key):
                    if modified < now - self._retention / 2:
                        self._objects.renew(key)
                elif deletes and key not in holds.undecided:
                    # A held event is deleted when it gets its outcome, which an outage may have delayed.
                    limit = cutoff - self._retention if key.startswith(naming.HELD_EVENTS) else cutoff
                    count += modified < limit and self._objects.delete_if_older(key, limit)
        for key, modified in takewhile(lambda _: not should_stop(), copies.items()):
            if modified < cutoff and not holds.include_build(key) and key not in holds.undecided:
                count += self._objects.delete_if_older(key, cutoff)
        count += delete_older(self._objects, naming.HEARTBEATS, cutoff, Holds(), should_stop)
        self._stacks.remove_leftovers(should_stop)
        if holds.unreadable:
            raise DependencyUnavailable(
                f"the record of stack {holds.unreadable[0]} is unreadable, so only its tenant's logs expire"
            )
        return count

    def _list_candidates(self, holds: Holds, *, deletes: bool) -> Iterator[tuple[str, datetime.datetime]]:
        for prefix in naming.EXPIRING:
            if prefix == naming.BUILDS or (prefix != naming.LOGS and (deletes or holds.names)):
                yield from self._objects.list_modified(prefix)
