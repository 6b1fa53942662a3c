"""Shares the list of failing background tasks between replicas.

Some tasks run on one replica at a time, and any replica may serve `GET /status`. Each replica therefore
reports its failing tasks in a shared object in the context bucket, and reads the reports of the other
replicas. A lost write is repeated in the next run.
"""

import datetime
import json
from collections.abc import Callable, Mapping
from typing import Any, Final

from automation.periodic.periodic_tasks import PeriodicTasks, TaskFailure
from automation.ports import ObjectStore
from kn_common.system import REAL, System

SHARE_SECONDS: Final = 30.0
KEY: Final = "runs/failing-tasks"
EXPIRY: Final = datetime.timedelta(seconds=3 * SHARE_SECONDS)
"""Age at which a report is ignored, because its replica is assumed to have exited."""


class SharedTaskFailures:
    """The failing tasks of all replicas. Only `current` is thread-safe."""

    def __init__(
        self,
        tasks: PeriodicTasks,
        objects: ObjectStore,
        now: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._tasks = tasks
        self._objects = objects
        self._now = now
        self._replica = str(system.uuid())
        self._others: Mapping[str, Any] = {}

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Exchange reports, and return the number of failing tasks. Raises DependencyUnavailable."""
        reports = json.loads(self._objects.get(KEY) or "{}")
        had_report = reports.pop(self._replica, None) is not None
        self._others = {replica: report for replica, report in reports.items() if self._is_valid(report)}
        local_failures = [vars(failure) for failure in self._tasks.failures()]
        if local_failures or had_report:
            report = (
                {self._replica: {"at": self._now().isoformat(), "tasks": local_failures}}
                if local_failures
                else {}
            )
            self._objects.put(KEY, json.dumps({**self._others, **report}).encode(), "application/json")
        return len(self.current())

    def current(self) -> list[TaskFailure]:
        """Return one failure for each task that keeps failing on any replica."""
        reported = (
            TaskFailure(task=task["task"], since=task["since"], error=task["error"])
            for report in filter(self._is_valid, self._others.values())
            for task in report["tasks"]
        )
        return list({failure.task: failure for failure in (*reported, *self._tasks.failures())}.values())

    def _is_valid(self, report: Mapping[str, Any]) -> bool:
        return self._now() - datetime.datetime.fromisoformat(report["at"]) < EXPIRY
