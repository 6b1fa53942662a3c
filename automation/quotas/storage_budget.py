"""Limits what each tenant stores of logs or of failures, and counts what is dropped.

    {root}_budgets/{tenant without stage}    the remaining budget, and the dropped items by hour and function

The budget is a token bucket that holds one day's share of the limit, and refills in a day. What a tenant
writes within the retention period therefore fits the limit, and nothing has to be listed or deleted.
"""

from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from automation.concurrency.documents import Document, Documents
from automation.concurrency.listings import TenantKeys
from automation.events.model import FunctionId
from automation.ports import ObjectStore
from components.manifests.storage_volume import BYTES_PER_INODE
from components.naming import stages
from kn_common.system import REAL, System

FOLDER: Final = "_budgets"
_BLOCK_BYTES: Final = 4096
_HOUR: Final = 3600
_DAY: Final = 24 * _HOUR
_MAX_DROPS: Final = 2000
_ADVANCE: Final = 0.001
"""The part of the remaining budget that a replica takes at once, so that few objects need a second write."""


class Drop(NamedTuple):
    """The items of one function that were dropped within an hour."""

    at: float
    """Time of the last one, in seconds since the Unix epoch."""
    function: FunctionId
    items: int


def compute_cost(size: int, inodes: int) -> int:
    """Return the part of a volume, in bytes, that files and folders with this total size use.

    Each inode costs at least its share of the volume, so that one limit bounds both bytes and inodes.
    """
    return max(size + inodes * _BLOCK_BYTES, inodes * BYTES_PER_INODE)


def locate_budgets(root: str) -> TenantKeys:
    """Return the keys of the budgets below a root."""
    return TenantKeys(f"{root}{FOLDER}/", -1)


class StorageBudget:
    """The budgets of all tenants. A `limit` of 0 bytes means none. Methods raise DependencyUnavailable."""

    def __init__(
        self,
        objects: ObjectStore,
        root: str,
        limit: int = 0,
        days: int = 7,
        system: System = REAL,
        has_room: Callable[[], bool] | None = None,
    ) -> None:
        self.is_limited = limit > 0 or has_room is not None
        self.has_room = has_room or (lambda: True)
        """Returns whether the volume can take the detail of any tenant."""
        self.retention_seconds = days * _DAY
        self._capacity = limit / (days + 1)
        self._objects = objects
        self._documents = Documents(objects, system)
        self._folder = locate_budgets(root).prefix
        self._system = system
        self._advances = Counter[str]()
        self._lock = system.lock()

    def spend(self, function: FunctionId, cost: int, reserve: float = 0.0) -> bool:
        """Charge a function's tenant, or return False if less than the fraction `reserve` would remain."""
        if not self.has_room():
            return False
        if not self._capacity:
            return True
        with self._lock:
            if self._advances[function.owner] >= cost:
                self._advances[function.owner] -= cost
                return True

        def charge(budget: Document) -> int:
            now = max(self._system.time(), charged_at := budget.get("at", 0))
            used = max(0, budget.get("used", 0) - (now - charged_at) * self._capacity / _DAY)
            if cost > (room := self._capacity * (1 - reserve) - used):
                return 0
            amount = max(cost, int(room * _ADVANCE))
            budget.update(used=used + amount, at=now)
            return amount

        if charged := self._documents.update(f"{self._folder}{function.owner}", charge):
            with self._lock:
                self._advances[function.owner] += charged - cost
        return bool(charged)

    def add_dropped(self, function: FunctionId, items: int, at: float) -> None:
        """Count items that were not stored."""

        def add(budget: Document) -> None:
            drops, name = budget.get("dropped", {}), f"{int(at // _HOUR)}/{function}"
            last_at, total = drops.get(name, (at, 0))
            drops[name] = max(at, last_at), total + items
            retained = sorted(item for item in drops.items() if item[1][0] > at - self.retention_seconds)
            budget["dropped"] = dict(retained[-_MAX_DROPS:])

        self._documents.update(self._folder + function.owner, add)

    def list_dropped(self, scope: str) -> list[Drop]:
        """Return what was dropped of a scope's tenant, or of all tenants, oldest first."""
        tenant = stages.owner_of(scope)
        return sorted(
            Drop(at, FunctionId(*name.split("/")[1:]), items)
            for key in ([self._folder + tenant] if tenant else self._objects.keys(self._folder))
            for name, (at, items) in self._documents.read(key).get("dropped", {}).items()
        )
