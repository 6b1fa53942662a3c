"""Records an event that a loop or a failed filter kept from a function, as a run that its status reports."""

from collections.abc import Mapping
from typing import Final

from automation.events.model import FunctionId
from automation.runs.record import FAILURE_RESPONSE, Entry, TriggeringEvent
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import System

INTERVAL_SECONDS: Final = 15.0
"""One cause can skip many events. One of them is recorded for each function, cause and interval."""


class SkippedEvents:
    """Selects the skipped events to record. Use it from one event loop only."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._recorded = ExpiringCache[tuple[FunctionId, str], bool](INTERVAL_SECONDS, system)

    def sample(
        self, code: str, function: FunctionId, attributes: Mapping[str, str], reason: str
    ) -> Entry | None:
        """Return the entry for an event that a function did not get, or None if there is a recent one."""
        if self._recorded.get((function, code)):
            return None
        self._recorded.put((function, code), True)
        return Entry(
            kind=FAILURE_RESPONSE,
            function=function,
            event=TriggeringEvent.of(attributes),
            at=self._system.now(),
            code=code,
            message=reason,
            correlation_id=attributes.get("correlationid", ""),
            causation_id=attributes.get("causationid", ""),
        )
