"""Adds what the cluster knows to the outcome of a failed event.

Such an outcome is derived from a dead letter, which has only the status of a proxy's response.
"""

import asyncio
import contextlib
import datetime
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Final

from automation.errors import PlatformError
from automation.events.model import FunctionId, Notice, Outcome
from automation.functions.pod_status import ProcessExit
from automation.functions.state import FunctionState
from automation.invocations.capacity_monitor import CapacityMonitor
from automation.invocations.process_exits import PROCESS_EXIT_POLL_SECONDS, ProcessExits
from automation.runs.record import FAILURE_RESPONSE, Entry, TriggeringEvent
from kn_common.system import System

_EXIT_WINDOW: Final = datetime.timedelta(seconds=8)
"""How far an exit may be from its outcome. The kubelet reports an eviction once all containers have ended."""
_MAX_WAITING: Final = 10
"""Outcomes that may wait for an exit at a time. They hold slots that all tenants share."""


@dataclass(frozen=True, kw_only=True)
class FailureCauses:
    """Use it from one event loop only."""

    process_exits: ProcessExits
    capacity: CapacityMonitor
    get_state: Callable[[FunctionId], Awaitable[FunctionState]]
    record: Callable[[Entry], Awaitable[None]]
    system: System
    _waiting: Counter[str] = field(default_factory=Counter, init=False)
    """The waiting outcomes, by tenant."""

    async def explain(self, notice: Notice, outcome: Outcome) -> Outcome:
        """Return an outcome with the reason for a crash or a missing response. Record a crash as a run."""
        function = notice.function
        # A function chooses the data of its events, but not their tenant.
        if outcome.succeeded or function is None or function.third_party_id != outcome.tenant:
            return outcome
        message, separator, addition = outcome.error.partition("; ")
        if (
            outcome.gateway_status in (503, 504)
            and (shortage := self.capacity.find(function))
            and not shortage.has_instance
        ):
            message = f"the function is {shortage.message}"
            outcome = replace(outcome, code="SYSTEM_ERROR")
        elif outcome.gateway_status == 502 and notice.meta.is_from_broker:
            with contextlib.suppress(PlatformError):  # The scheduler's callbacks need no storage.
                if crash := await self._record_crash(await self.get_state(function), notice, outcome):
                    message, outcome = crash.interruption, replace(outcome, knative_revision=crash.revision)
        return replace(outcome, error=message + separator + addition)

    async def _record_crash(
        self, state: FunctionState, notice: Notice, outcome: Outcome
    ) -> ProcessExit | None:
        now = self.system.now()
        failed_at = min(notice.meta.time or now, now)
        if (process_exit := await self._await_exit(state.function, failed_at)) is None:
            return None
        # A wrapper reports a crash only if the same pod gets the event again.
        if outcome.event_source:
            numbers = (each.number for each in state.deployments if each.revision == process_exit.revision)
            entry = Entry(
                kind=FAILURE_RESPONSE,
                function=state.function,
                event=TriggeringEvent(
                    id=outcome.event_id, source=outcome.event_source, type=outcome.event_type
                ),
                at=failed_at,
                revision=max(numbers, default=None),
                code=outcome.code,
                message=process_exit.interruption,
                correlation_id=notice.meta.correlation_id,
            )
            await self.record(entry)
        return process_exit

    async def _await_exit(self, function: FunctionId, failed_at: datetime.datetime) -> ProcessExit | None:
        """The wait is relative to the failure, so outcomes that were queued do not wait again."""
        while True:
            process_exit = self.process_exits.last_before(function.name, failed_at + _EXIT_WINDOW)
            if process_exit and process_exit.at >= failed_at - _EXIT_WINDOW:
                return process_exit
            # A tenant's first outcome may always wait, so that another tenant cannot keep it from that.
            is_crowded = self._waiting[function.owner] and self._waiting.total() >= _MAX_WAITING
            if is_crowded or self.system.now() >= failed_at + _EXIT_WINDOW:
                return None
            self._waiting[function.owner] += 1
            try:
                await asyncio.sleep(PROCESS_EXIT_POLL_SECONDS)
            finally:
                self._waiting[function.owner] -= 1
