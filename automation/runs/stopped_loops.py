"""Records a stopped loop as a failed run, which the function's status then reports."""

from collections.abc import Mapping
from typing import Final

from automation.events.model import FunctionId
from automation.functions.failure_groups import LOOP_STOPPED
from automation.runs.record import FAILURE_RESPONSE, Entry, TriggeringEvent
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import System

INTERVAL_SECONDS: Final = 15.0
"""A loop that branches is stopped at many events. One of them is recorded for each function and interval."""


class StoppedLoops:
    """Selects the stopped events to record. Use it from one event loop only."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._recorded = ExpiringCache[FunctionId, bool](INTERVAL_SECONDS, system)

    def sample(self, function: FunctionId, attributes: Mapping[str, str], reason: str) -> Entry | None:
        """Return the entry for an event that a function did not get, or None if there is a recent one."""
        if self._recorded.get(function):
            return None
        self._recorded.put(function, True)
        return Entry(
            kind=FAILURE_RESPONSE,
            function=function,
            event=TriggeringEvent.of(attributes),
            at=self._system.now(),
            code=LOOP_STOPPED,
            message=reason,
            correlation_id=attributes.get("correlationid", ""),
            causation_id=attributes.get("causationid", ""),
        )
