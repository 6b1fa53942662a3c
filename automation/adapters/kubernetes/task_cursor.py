"""Stores the position of a periodic task in a ConfigMap that all replicas share."""

import contextlib
import datetime
from typing import Final

from automation.adapters.kubernetes.client import NamespaceClient
from automation.periodic.task_leases import Position
from automation.settings import AutomationSettings

DRIFT: Final = "drift"


class KubernetesTaskCursor(NamespaceClient):
    """See TaskCursor."""

    def __init__(self, settings: AutomationSettings, task: str = DRIFT) -> None:
        super().__init__(settings)
        self._task = task
        self._ERROR_PREFIX = f"cannot read or acquire the Lease for {task}"

    def position(self) -> Position:
        data, version = self._read_shared(self._task)
        return Position(last=data.get("last", ""), at=_parse_time(data.get("at", "")), version=version)

    def advance(self, place: Position) -> bool:
        data = {"last": place.last, "at": place.at.isoformat() if place.at else ""}
        return bool(self._write_shared(self._task, data, place.version))


def _parse_time(text: str) -> datetime.datetime | None:
    """Parse a timestamp. Return None if it is invalid, for example after a manual edit.

    Checks then resume immediately.
    """
    with contextlib.suppress(ValueError):
        timestamp = datetime.datetime.fromisoformat(text)
        return timestamp if timestamp.tzinfo else None
    return None
