"""Stores how many invocation records were dropped, so that users know that a history has gaps.

runs/dropped/{tenant}/{parser}/{time}/{count}/{unique ID}    empty
"""

import datetime
from itertools import islice
from typing import Final

from automation.concurrency.listings import MAX_SCANNED, tenant_prefixes
from automation.events.model import FunctionId
from automation.ports import ObjectStore
from automation.runs.record import reverse_timestamp
from automation.runs.store import Query
from kn_common.system import REAL, System

WINDOW: Final = datetime.timedelta(days=1)
_PREFIX: Final = "runs/dropped/"


class DroppedRecords:
    """Counts dropped records across replicas. Its methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, system: System = REAL) -> None:
        self._objects = objects
        self._system = system

    def add(self, function: FunctionId, count: int, now: datetime.datetime) -> None:
        """Store that records of a function were dropped."""
        key = f"{_PREFIX}{function}/{reverse_timestamp(now)}/{count}/{self._system.uuid()}"
        self._objects.put(key, b"", "application/json")

    def count(self, query: Query, now: datetime.datetime) -> int:
        """Return how many records of a query's functions were dropped within WINDOW."""
        tenant_id, name = query.third_party_id, query.parser_id
        prefixes = (
            [f"{_PREFIX}{tenant_id}/{name}/"] if tenant_id and name else tenant_prefixes(_PREFIX, tenant_id)
        )
        keys = (key for prefix in prefixes for key in islice(self._objects.keys(prefix), MAX_SCANNED))
        oldest = reverse_timestamp(now - WINDOW)
        return sum(
            int(count)
            for *ids, reverse_time, count, _ in (key.split("/")[-5:] for key in keys)
            if reverse_time < oldest and FunctionId(*ids).matches(tenant_id, name)
        )
