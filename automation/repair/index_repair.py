"""Adds to the indexes and summaries what an earlier release or an interrupted write has left out.

Readers can therefore rely on their tenant's own keys, and never scan those of all tenants.
"""

import datetime
from collections.abc import Callable
from typing import Final

from automation.builds import entries
from automation.periodic.periodic_tasks import ShouldStop
from automation.ports import ObjectStore
from automation.runs import record
from automation.runs.failure_summary import FAILURE_WINDOW
from automation.runs.invocation_history import InvocationHistory
from automation.runs.store import RunStore

REPAIR_SECONDS: Final = 300.0
_INDEX_DELAY: Final = datetime.timedelta(minutes=2)
"""How long after a failure a replica may store it."""


class IndexRepair:
    """The periodic task."""

    def __init__(self, objects: ObjectStore, runs: RunStore, clock: Callable[[], datetime.datetime]) -> None:
        self._objects = objects
        self._runs = runs
        self._clock = clock
        self._since = clock() - FAILURE_WINDOW
        self._may_lack_keys = True
        """Only stored data of releases before 0.3.0 lacks keys, so one pass after the start adds them."""

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of added keys and failures. Raises DependencyUnavailable."""
        now = self._clock()
        added = self._runs.repair_summaries(self._since, should_stop)
        self._since = now - _INDEX_DELAY
        if self._may_lack_keys:
            for index in (*record.INDEXES.values(), InvocationHistory.INDEX, entries.INDEX):
                for key in index.find_missing_keys(self._objects):
                    if should_stop():
                        return added
                    self._objects.put(key, b"", "application/json")
                    added += 1
            self._may_lack_keys = False
        return added
