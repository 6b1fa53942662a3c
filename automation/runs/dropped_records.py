"""Stores how many invocation records were dropped, so that users know that a history has gaps.

The counts are stored with the tenant's budget. Releases before 0.4.0 wrote these keys instead:

    runs/dropped/{tenant}/{parser}/{time}/{count}/{unique ID}    empty
"""

import datetime
from itertools import islice
from typing import Final

from automation.concurrency.listings import MAX_SCANNED, TenantKeys, tenant_prefixes
from automation.events.model import FunctionId
from automation.ports import ObjectStore
from automation.quotas.storage_budget import StorageBudget, locate_budgets
from automation.runs.record import ROOTS, reverse_timestamp
from automation.runs.store import Query

WINDOW: Final = datetime.timedelta(days=1)
_PREFIX: Final = "runs/dropped/"
TENANT_KEYS: Final = (TenantKeys(_PREFIX), locate_budgets(ROOTS[0]))


class DroppedRecords:
    """Counts dropped records across replicas. Its methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, budget: StorageBudget) -> None:
        self._objects = objects
        self._budget = budget

    def add(self, function: FunctionId, count: int, now: datetime.datetime) -> None:
        """Store that records of a function were dropped."""
        self._budget.add_dropped(function, count, now.timestamp())

    def count(self, query: Query, now: datetime.datetime) -> int:
        """Return how many records of a query's functions were dropped within WINDOW."""
        tenant_id, name = query.third_party_id, query.parser_id
        prefixes = (
            [f"{_PREFIX}{tenant_id}/{name}/"] if tenant_id and name else tenant_prefixes(_PREFIX, tenant_id)
        )
        keys = (key for prefix in prefixes for key in islice(self._objects.keys(prefix), MAX_SCANNED))
        oldest = reverse_timestamp(now - WINDOW)
        current = sum(
            drop.items
            for drop in self._budget.list_dropped(tenant_id)
            if drop.at > (now - WINDOW).timestamp() and drop.function.matches(tenant_id, name)
        )
        return current + sum(
            int(count)
            for *ids, reverse_time, count, _ in (key.split("/")[-5:] for key in keys)
            if reverse_time < oldest and FunctionId(*ids).matches(tenant_id, name)
        )
