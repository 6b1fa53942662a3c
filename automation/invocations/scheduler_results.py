"""Reports the results of function runs to Notifi's scheduler.

A run that the scheduler requested has a `contextId`, which the function's response repeats. The response
comes from the Broker. If the report fails, the response is not acknowledged, and the Broker redelivers it.
"""

from typing import Final

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import InvalidEvent
from automation.events.model import SchedulerResult
from automation.outbox.cloudevents import callback
from automation.outbox.derived_events import scheduler_callback
from automation.outbox.sinks import BreakerPolicy, EventRejected, GuardedSink
from kn_common.system import REAL, System

SCHEDULER_TIMEOUT_SECONDS: Final = 5.0
"""Time limit of one report."""
SCHEDULER_BREAKER_POLICY: Final = BreakerPolicy(failures=5, open_seconds=60.0)
"""Pauses reports after repeated failures."""


class SchedulerCallbacks:
    """Reports results to the scheduler. Use it from one event loop only."""

    def __init__(self, scheduler: GuardedSink, system: System = REAL) -> None:
        self._scheduler = scheduler
        self._readers = BoundedExecutor(what="run results are being reported", system=system)

    async def report(self, run: SchedulerResult) -> None:
        """Return once the scheduler has accepted the result. Raises PlatformError."""
        message = callback(scheduler_callback(run.context_id, run.succeeded, run.entries, run.error))
        try:
            await self._readers.run(lambda: self._scheduler.send(message), requester())
        except EventRejected as error:
            raise InvalidEvent(
                f"the scheduler did not accept the result of {run.context_id}: {error}"
            ) from error

    def close(self) -> None:
        """Stop sending reports."""
        self._readers.close()
        self._scheduler.sink.close()
