"""Stores the summaries of failures.

runs/failures/{tenant without stage}/{tenant}/{parser}    a function's summary
runs/failure-changes                                      when each summary last changed, for pollers
"""

import datetime
import posixpath
from collections.abc import Callable, Collection, Iterable
from itertools import takewhile
from typing import Final

from automation.concurrency.documents import Document, Documents
from automation.concurrency.listings import TenantKeys
from automation.events.model import FunctionId
from automation.ports import ObjectStore
from automation.runs.failure_summary import FailureSummary
from kn_common.system import REAL, System

_FOLDER: Final = "runs/failures/"
TENANT_KEYS: Final = (TenantKeys(_FOLDER),)
_CHANGES: Final = "runs/failure-changes"
_MAX_CHANGES: Final = 5000
_CHANGE_SECONDS: Final = 60
"""How long one recorded change covers further ones. All tenants share that object."""
_CLOCK_SKEW_SECONDS: Final = 20
_READERS: Final = 8


class SummaryStore:
    """The summaries of all functions. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(
        self,
        objects: ObjectStore,
        clock: Callable[[], datetime.datetime],
        retention_seconds: float,
        system: System = REAL,
    ) -> None:
        self._objects = objects
        self._documents = Documents(objects, system)
        self._clock = clock
        self._retention_seconds = retention_seconds
        self._system = system

    def read(self, function: FunctionId) -> FailureSummary:
        """Return a function's summary, which is empty if it has not failed."""
        return FailureSummary(self._documents.read(_key(function)))

    def read_all(self, functions: Collection[FunctionId]) -> dict[FunctionId, FailureSummary]:
        """Return the summaries of several functions."""
        with self._system.executor(_READERS, "summaries") as threads:
            return dict(zip(functions, threads.map(self.read, functions), strict=True))

    def delete(self, function: FunctionId) -> None:
        """Delete a function's summary."""
        self._objects.delete(_key(function))

    def select_failed(self, functions: Iterable[FunctionId]) -> list[FunctionId]:
        """Return those of the functions that have a summary."""
        if not (by_key := {_key(function): function for function in functions}):
            return []
        first, last = min(by_key), max(by_key)
        folder = posixpath.commonpath([posixpath.dirname(first), last])
        keys = takewhile(lambda key: key <= last, self._objects.keys(f"{folder}/"))
        return [by_key[key] for key in keys if key in by_key]

    def list_changes(self) -> dict[FunctionId, float]:
        """Return for each summary a Unix time. A copy that was read after that time is current."""
        return {
            FunctionId(*name.split("/")): at + _CHANGE_SECONDS + _CLOCK_SKEW_SECONDS
            for name, at in self._documents.read(_CHANGES).items()
        }

    def update(self, function: FunctionId, change: Callable[[FailureSummary], bool]) -> None:
        """Change a summary. `change` returns whether pollers must read it again."""

        def announce(changes: Document) -> None:
            if (now := int(self._clock().timestamp())) >= changes.get(str(function), 0) + _CHANGE_SECONDS:
                changes[str(function)] = now
                for position, name in enumerate(sorted(changes, key=lambda name: -changes[name])):
                    if position >= _MAX_CHANGES or changes[name] < now - self._retention_seconds:
                        del changes[name]

        if self._documents.update(_key(function), lambda document: change(FailureSummary(document))):
            self._documents.update(_CHANGES, announce)


def _key(function: FunctionId) -> str:
    return f"{_FOLDER}{function.owner}/{function}"
