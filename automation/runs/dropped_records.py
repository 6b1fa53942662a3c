"""Stores how many invocation records were dropped, so that users know that a history has gaps.

The counts are stored with the tenant's budget.
"""

import datetime
from typing import Final

from automation.concurrency.listings import TenantKeys
from automation.events.model import FunctionId
from automation.quotas.storage_budget import StorageBudget, locate_budgets
from automation.runs.record import ROOTS
from automation.runs.store import Query

WINDOW: Final = datetime.timedelta(days=1)
_OLD_PREFIX: Final = "runs/dropped/"
"""Releases before 0.4.0 stored the counts here. A tenant's deletion removes what is left."""
TENANT_KEYS: Final = (TenantKeys(_OLD_PREFIX), locate_budgets(ROOTS[0]))


class DroppedRecords:
    """Counts dropped records across replicas. Its methods raise DependencyUnavailable."""

    def __init__(self, budget: StorageBudget) -> None:
        self._budget = budget

    def add(self, function: FunctionId, count: int, now: datetime.datetime) -> None:
        """Store that records of a function were dropped."""
        self._budget.add_dropped(function, count, now.timestamp())

    def count(self, query: Query, now: datetime.datetime) -> int:
        """Return how many records of a query's functions were dropped within WINDOW."""
        return sum(
            drop.items
            for drop in self._budget.list_dropped(query.third_party_id)
            if drop.at > (now - WINDOW).timestamp() and query.includes(drop.function)
        )
