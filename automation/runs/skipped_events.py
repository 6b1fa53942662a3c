"""Records an event that a loop or a failed filter kept from a function, as a run that its status reports."""

import asyncio
from collections.abc import Mapping
from typing import Final

from automation.events.model import FunctionId
from automation.runs.record import FAILURE_RESPONSE, Entry, TriggeringEvent
from automation.runs.store import Runs
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import System

INTERVAL_SECONDS: Final = 15.0
"""One cause can skip many events. One of them is recorded for each function, cause and interval."""


class SkippedEvents:
    """Use it from one event loop only."""

    def __init__(self, runs: Runs, system: System) -> None:
        self._runs = runs
        self._system = system
        self._recorded = ExpiringCache[tuple[FunctionId, str], bool](INTERVAL_SECONDS, system)
        self._writes: set[asyncio.Task[None]] = set()

    def record(self, code: str, function: FunctionId, attributes: Mapping[str, str], reason: str) -> None:
        """Record an event that a function did not get, unless there is a recent one. `code` is the cause."""
        if self._recorded.get((function, code)):
            return
        self._recorded.put((function, code), True)
        entry = Entry(
            kind=FAILURE_RESPONSE,
            function=function,
            event=TriggeringEvent.of(attributes),
            at=self._system.now(),
            code=code,
            message=reason,
            correlation_id=attributes.get("correlationid", ""),
            causation_id=attributes.get("causationid", ""),
        )
        self._writes.add(write := asyncio.create_task(self._runs.add(entry)))
        write.add_done_callback(self._writes.discard)

    async def drain(self) -> None:
        """Wait until the events are recorded."""
        await asyncio.gather(*self._writes)
