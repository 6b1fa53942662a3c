"""What operators have set for tenants at run time: quotas, suspension and deletion.

All records are one document in the state bucket, of which every replica has a copy in memory. A writer then
changes a marker in a ConfigMap. Replicas poll only that marker, which costs no storage request.
"""

import asyncio
import enum
import itertools
import math
from collections import ChainMap, defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from automation.concurrency.documents import Bucket, Document, Documents
from automation.errors import Suspended, TenantDeleted
from automation.events.model import EventMeta, FunctionId
from automation.functions.state import Shutdown
from automation.periodic.periodic_tasks import ShouldStop
from automation.periodic.task_leases import TaskCursor
from automation.settings import BuildLimits
from components import naming
from components.naming import stages
from components.settings.tenant_quotas import Limits, Quota
from kn_common.system import System

TASK: Final = "tenants"
POLL_SECONDS: Final = 2.0
MAX_AGE_SECONDS: Final = 60.0
"""The copy is also renewed without a new marker, because a writer may exit before it writes one."""
_CLOCK_SKEW_SECONDS: Final = 60.0
"""How far a sender's clock may lag. A deletion on a cluster takes longer than this."""


class State(enum.StrEnum):
    """The state of a tenant."""

    ACTIVE = "active"
    SUSPENDED = "suspended"
    DELETING = "deleting"
    """Its functions are being deleted. An approver can still reject that."""
    ERASING = "erasing"
    """Its data is being deleted. The API reports this as `deleting`."""
    DELETED = "deleted"


@dataclass(frozen=True, kw_only=True)
class TenantRecord:
    """One tenant with all of its stages. Field names are stored, and times are Unix times."""

    state: str = State.ACTIVE
    quotas: Limits = field(default_factory=dict)
    paused: Sequence[str] = ()
    """The full names of its paused functions."""
    changed_at: float = 0
    """When `state` or `paused` changed. 0 once the functions have followed."""
    deletion: str = ""
    """The ID of the running deletion."""
    deleted_by: Sequence[str] = ()
    """The names of the user who requested it."""
    recreated_at: float = 0
    """Anything older belongs to a former tenant with this ID."""

    @property
    def is_being_deleted(self) -> bool:
        """Whether a deletion is running."""
        return self.state in (State.DELETING, State.ERASING)

    @property
    def is_gone(self) -> bool:
        """Whether it is deleted, or its deletion can no longer be rejected."""
        return self.state in (State.ERASING, State.DELETED)

    @property
    def may_hold_events(self) -> bool:
        """Whether any of its functions can have held events."""
        return bool(self.state != State.ACTIVE or self.paused or self.changed_at)

    def explain_suspension(self, function: FunctionId) -> str:
        """Return why one of its functions must not run, or an empty string."""
        state = "being deleted" if self.is_being_deleted else self.state
        if str(function) not in self.paused:
            return "" if state == State.ACTIVE else f"the function's tenant is {state}"
        return "the function is paused" + ("" if state == State.ACTIVE else f", and its tenant is {state}")

    def suspends(self, function: FunctionId) -> bool:
        """Return whether one of its functions must not run."""
        return self.state != State.ACTIVE or str(function) in self.paused

    def as_json(self, tenant: str) -> dict[str, Any]:
        """Return the record as the API describes it."""
        return {
            "tenant": tenant,
            "state": State.DELETING if self.is_being_deleted else self.state,
            "quota_overrides": self.quotas,
            "paused_functions": self.paused,
        }


_DEFAULT: Final = TenantRecord()


class TenantRecords:
    """Thread-safe. Until the first read has succeeded, `read` and the checks block or raise PlatformError."""

    def __init__(self, objects: Bucket, marker: TaskCursor, system: System) -> None:
        self._documents = Documents(objects, system)
        self._marker = marker
        self._system = system
        self._lock = system.lock()
        self._reads = itertools.count(1)
        self._latest_read = 0
        self._read_at = -math.inf
        self._seen_marker = ""
        self._limits: Mapping[str, dict[str, int]] = {}
        self._suspended = frozenset[str]()
        self.cached: Mapping[str, TenantRecord] = {}

    def get(self, tenant_id: str) -> TenantRecord:
        """Return the cached record of a tenant or a stage, without blocking."""
        return self.cached.get(stages.owner_of(tenant_id), _DEFAULT)

    def read(self, tenant_id: str) -> TenantRecord:
        """Like `get`, but never assume that a tenant is active because nothing was read yet."""
        if not self._latest_read:
            self.reload()
        return self.get(tenant_id)

    async def load(self) -> None:
        """Make the first read, so that the event loop can call the checks."""
        if not self._latest_read:
            await asyncio.to_thread(self.reload)

    def is_suspended(self, function: FunctionId) -> bool:
        """Return whether a function must not run."""
        return self.read(function.owner).suspends(function)

    def must_stop(self, function: FunctionId) -> bool:
        """Return whether a function must have no pods. A paused one keeps them, so that a fix can start."""
        return self.read(function.owner).state != State.ACTIVE

    def is_applied(self, function: FunctionId, *, suspended: bool, shutdown: Shutdown | None) -> bool:
        """Return whether a function in this state follows its tenant's record, or will once it is ready."""
        if shutdown:
            return shutdown.is_resuming != self.must_stop(function)
        return suspended == self.is_suspended(function) and not self.must_stop(function)

    def require_existing(self, tenant_id: str) -> None:
        """Raise TenantDeleted if an ID is blocked."""
        if self.read(tenant_id).is_gone:
            tenant = stages.owner_of(tenant_id)
            raise TenantDeleted(
                f"tenant {tenant} was deleted; an operator can create it again "
                f"(CLI: `kn-lambda tenant set {tenant}`)"
            )

    def require_current(self, tenant_id: str, meta: EventMeta) -> None:
        """Raise TenantDeleted for a queued event of a former tenant with the same ID. Does not block."""
        created_at = self.get(tenant_id).recreated_at
        is_comparable = created_at and meta.is_from_broker
        if is_comparable and meta.time and meta.time.timestamp() < created_at - _CLOCK_SKEW_SECONDS:
            raise TenantDeleted(f"the event is older than tenant {stages.owner_of(tenant_id)}")

    def require_active(self, tenant_id: str, function: FunctionId | None = None) -> None:
        """Raise Suspended unless a tenant, and optionally one of its functions, accepts new work."""
        self.require_existing(tenant_id)
        tenant, record = stages.owner_of(tenant_id), self.get(tenant_id)
        if record.is_being_deleted:
            raise Suspended(f"tenant {tenant} is being deleted", str(function or ""))
        if record.state != State.ACTIVE:
            remedy = f"an operator can resume it (CLI: `kn-lambda tenant resume {tenant}`)"
            raise Suspended(f"tenant {tenant} is suspended; {remedy}", str(function or ""))
        if function and record.suspends(function):
            remedy = f"an operator can resume it (CLI: `kn-lambda resume {function}`)"
            raise Suspended(f"{function.label} is paused; {remedy}", str(function))

    def override_limits(self, limits: BuildLimits, quota: Quota) -> BuildLimits:
        """Return the limits of the queue of builds or of Jobs, with those of the records."""
        overrides = ChainMap(self._limits.get(quota, {}), dict(limits.overrides))
        return replace(limits, overrides=overrides, suspended=self._suspended)

    def update(self, tenant: str, change: Callable[[TenantRecord], TenantRecord]) -> TenantRecord:
        """Store and return a changed record. `change` must not raise, because writes are batched."""

        def apply(document: Document) -> TenantRecord:
            stored = document.get(tenant, {})
            record = change(parse_record(stored))
            document[tenant] = {name: value for name, value in (stored | vars(record)).items() if value}
            return record

        record = self._documents.update(naming.TENANTS, apply)
        self.reload()
        # After a conflict, the other writer's marker is also newer than this change.
        self._marker.advance(replace(self._marker.position(), last=self._system.uuid().hex))
        return record

    def poll(self, should_stop: ShouldStop = lambda: False) -> int:
        """Renew the copy if it may be outdated, and return the number of records."""
        if self._system.monotonic() - self._read_at >= MAX_AGE_SECONDS:
            self.reload()
        if (marker := self._marker.position().last) != self._seen_marker:
            self.reload()
            self._seen_marker = marker
        return len(self.cached)

    def reload(self) -> None:
        """Renew the copy."""
        number = next(self._reads)
        records = {
            tenant: parse_record(stored) for tenant, stored in self._documents.read(naming.TENANTS).items()
        }
        limits = defaultdict[str, dict[str, int]](dict)
        for tenant, record in records.items():
            for quota, limit in record.quotas.items():
                limits[quota][tenant] = limit or 0
        suspended = frozenset(tenant for tenant, record in records.items() if record.state != State.ACTIVE)
        with self._lock:
            if number > self._latest_read:
                self.cached, self._limits, self._suspended = records, limits, suspended
                self._latest_read, self._read_at = number, self._system.monotonic()


def parse_record(stored: Document) -> TenantRecord:
    """Return a record without the fields of later releases, which `update` preserves."""
    return TenantRecord(**{name: value for name, value in stored.items() if name in vars(_DEFAULT)})
