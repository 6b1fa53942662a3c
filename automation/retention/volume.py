"""Reserves room for the state on the volume of the in-cluster storage.

All buckets share that volume, and a rollback must write to it. As it fills up, the control plane therefore
warns, then gives up logs and the details of failures, and finally rejects new code. The last part of the
volume is left to stacks, durable runs, approvals and audit events.
"""

import datetime
import logging
from collections.abc import Callable
from typing import Final

from automation.errors import DependencyUnavailable
from automation.logs import stored_logs
from automation.periodic.periodic_tasks import ShouldStop
from automation.quotas import storage_budget
from automation.retention.expiry import AgingObjects, delete_older
from automation.retention.holds import Holds
from automation.runs import invocation_history, record
from components.manifests.storage_volume import REMEDY, REPORT_SECONDS, WARNING_SHARE, FreeSpace
from components.settings.storage import StorageSettings
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import REAL, System

_EVICTION_SHARE: Final = 0.15
_DETAIL_SHARE: Final = 0.10
_CODE_SHARE: Final = 0.05
"""The free shares of the volume below which old detail is deleted, and new detail and code are rejected."""
_REPORT_DELAY_SECONDS: Final = 5 * REPORT_SECONDS
"""How long a volume that was full may take to write its report again."""
_MIN_AGE: Final = datetime.timedelta(minutes=10)
_DETAIL: Final = (stored_logs.FOLDER, *invocation_history.EVICTABLE, *record.EVICTABLE)
"""Logs, invocation histories and finished runs, each after its indexes."""
_LOG: Final = logging.getLogger(__name__)


class StorageVolume:
    """The free space on the volume. Without `measure`, the storage is external. Thread-safe."""

    def __init__(self, measure: Callable[[], FreeSpace] = FreeSpace, system: System = REAL) -> None:
        self._measure = measure
        self._recent = ExpiringCache[None, FreeSpace](REPORT_SECONDS, system)
        self._last = FreeSpace()
        self._system = system
        self._report_due_at = 0.0

    def read(self) -> FreeSpace:
        """Return the free space. Raises DependencyUnavailable."""
        self._last = self._recent.get_or_load(None, self._estimate)
        return self._last

    def describe_shortage(self) -> str:
        """Return what was running out at the last measurement, or an empty string."""
        return str(self._last) if self._last.share < WARNING_SHARE else ""

    def has_room_for_detail(self) -> bool:
        """Return whether logs, histories and failures may be stored. Raises DependencyUnavailable."""
        return self.read().share >= _DETAIL_SHARE

    def has_room_for_event_data(self) -> bool:
        """Return whether events' data may be stored. It displaces no logs. Raises DependencyUnavailable."""
        return self.read().share >= WARNING_SHARE

    def require_room_for_code(self) -> None:
        """Raise DependencyUnavailable unless an upload or a build context may be stored."""
        if (free := self.read()).share < _CODE_SHARE:
            raise DependencyUnavailable(
                f"the storage's volume has no room for new code: {free}, and the rest is reserved for "
                f"rollbacks and deletions; an operator must {REMEDY}"
            )

    def _estimate(self) -> FreeSpace:
        """Measure the volume. Without its report, a full one seems empty as soon as a single write fits."""
        free, now = self._measure(), self._system.monotonic()
        if not free.share:
            self._report_due_at = now + _REPORT_DELAY_SECONDS
        return self._last if free == FreeSpace() and now < self._report_due_at else free


class Eviction:
    """The periodic task. While room is short, each run halves the retention of detail."""

    def __init__(
        self,
        *,
        settings: StorageSettings,
        volume: StorageVolume,
        objects: AgingObjects,
        find_holds: Callable[[], Holds],
        clock: Callable[[], datetime.datetime],
    ) -> None:
        self._may_delete = settings.expiry
        self._retention = self._max_age = datetime.timedelta(days=settings.context_days)
        self._volume = volume
        self._objects = objects
        self._find_holds = find_holds
        self._clock = clock

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of deleted objects. Raises DependencyUnavailable, also if none can make room."""
        if self._has_room():
            self._max_age = self._retention
            return 0
        count = self._evict(lambda: should_stop() or self._has_room()) if self._may_delete else 0
        if count:
            _LOG.warning("deleted logs and histories early to free the volume", extra={"kl_count": count})
        elif not (self._may_delete and self._max_age):
            raise DependencyUnavailable(f"the volume is nearly full: {self._volume.read()}; {REMEDY}")
        self._max_age = self._max_age / 2 if self._max_age > _MIN_AGE else datetime.timedelta()
        return count

    def _evict(self, should_stop: ShouldStop) -> int:
        cutoff, holds = self._clock() - self._max_age, self._find_holds()
        holds.names.add(storage_budget.FOLDER)  # It has the counts of what was dropped.
        return sum(delete_older(self._objects, prefix, cutoff, holds, should_stop) for prefix in _DETAIL)

    def _has_room(self) -> bool:
        return self._volume.read().share >= _EVICTION_SHARE
