"""Reads and purges the backlogs of functions, in both delivery modes.

The consumer and the local Broker report their backlogs at BROKER_URL. eventing-rabbitmq reports nothing, so
the dead-letter service, which has a connection to RabbitMQ, counts the events in a Trigger's queue. Their age
stays unknown: AMQP shows a message only by delivering it. That service also purges all kinds of queues,
together with the overflow in the dead-letter queue. The held events of a paused function count as well.
"""

import asyncio
import contextlib
import datetime
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final, NamedTuple, Protocol

from automation.callbacks.stored_callbacks import StoredCallbacks
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import BuildRequest, FunctionEvent, FunctionId, FunctionRollback, ServiceDelete
from automation.functions.backlog import MAX_PURGED_HELD, Backlog
from automation.functions.missed_work import DeadLetterReport
from automation.functions.state import FunctionState, Phase
from automation.functions.waiting_outcomes import WaitingOutcomes
from automation.ports import Topology
from automation.settings import AutomationSettings
from components import naming
from components.manifests.rabbitmq_topology import ORDERED_EVENTS, TENANT_OUTCOMES, backlog_queue
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import System

READ_TIMEOUT_SECONDS: Final = 2.0
"""A function's status does not wait longer for its backlog."""
REPORT_CACHE_SECONDS: Final = 1.0

_LOG: Final = logging.getLogger(__name__)


class QueuesInaccessible(PlatformError):
    """The environment's settings give the control plane no access to queues."""

    status = 409
    error_type = "conflict"


@dataclass(frozen=True, kw_only=True)
class DeliveryReport:
    """What the consumer or the local Broker reports."""

    backlogs: Mapping[str, Backlog] = field(default_factory=dict)
    """By the subscriber's name, which is a function's Kubernetes name."""
    stalled_seconds: float = 0.0
    """The time without progress while events wait."""
    alarm: str = ""
    """Why RabbitMQ blocks publishers."""
    lost_outcomes: Mapping[str, float] = field(default_factory=dict)
    """See `LostOutcomes.read`."""
    outcomes: WaitingOutcomes = field(default_factory=WaitingOutcomes)


class DeliveryReports(Protocol):
    """The consumer or the local Broker."""

    def read(self) -> DeliveryReport:
        """Return the current report within seconds. Raises DependencyUnavailable."""

    def close(self) -> None:
        """Release connections."""


class Purged(NamedTuple):
    """The numbers of events that a purge has deleted."""

    queued: int
    overflow: int
    complete: bool
    """Whether the whole dead-letter queue was read, and no held event is left."""


class FunctionQueues(Protocol):
    """The dead-letter service. Its methods raise PlatformError."""

    def is_configured(self) -> bool:
        """Return whether there is such a service, and a credential for it."""

    def count(self, queue: str) -> int:
        """Return the number of events that wait in a queue."""

    def count_dead_letters(self) -> DeadLetterReport:
        """Return the numbers of dead letters."""

    def purge(self, function: FunctionId, queues: Sequence[str]) -> Purged:
        """Delete a function's overflow, and the events that wait in its queues."""

    def purge_dead_letters(self, function: FunctionId, until: datetime.datetime) -> None:
        """Delete a function's dead letters that were stored until a time."""

    def purge_outcomes(self, tenant: str, queue: str) -> int:
        """Delete a tenant's outcomes, and return the number of those that were in its queue."""


class HeldBacklogs(Protocol):
    """The events of paused and suspended functions. Its methods raise PlatformError."""

    def read_backlog(self, function: FunctionId) -> Backlog:
        """Return the number and the age of a function's events."""

    def discard(self, function: FunctionId, limit: int) -> int:
        """Delete a function's oldest events, and return their number."""


class Backlogs:
    """Call coroutines from one event loop, and other methods from threads. IDs must have their names."""

    def __init__(
        self,
        settings: AutomationSettings,
        reports: DeliveryReports | None,
        topology: Topology | None,
        get_queues: Callable[[], FunctionQueues | None],
        get_state: Callable[[FunctionId], FunctionState],
        held: HeldBacklogs,
        stored_callbacks: StoredCallbacks,
        system: System,
    ) -> None:
        self._held = held
        self.stored_callbacks = stored_callbacks
        self._environment = settings.environment
        self._has_consumer = not settings.triggers or bool(settings.switching_to)
        self._reports = reports
        self._topology = topology if settings.triggers else None
        self._get_queues = get_queues
        self._get_state = get_state
        self._threads = BoundedExecutor(what="requests about backlogs are in progress", system=system)
        self._report_cache = ExpiringCache[None, DeliveryReport](REPORT_CACHE_SECONDS, system)

    async def observe(self, function: FunctionId) -> Backlog | None:
        """Return a function's backlog, or None if this process observes none."""
        try:
            async with asyncio.timeout(READ_TIMEOUT_SECONDS):
                return await self._threads.run(partial(self._read, function), requester())
        except TimeoutError:
            return Backlog(events=None, error=f"no response within {READ_TIMEOUT_SECONDS:g} seconds")
        except PlatformError as error:
            return Backlog(events=None, error=error.message)

    async def observe_blocked(self) -> Mapping[str, Backlog]:
        """Return the backlogs of blocked functions by Kubernetes name, or none after an error."""
        with contextlib.suppress(TimeoutError, PlatformError):
            async with asyncio.timeout(READ_TIMEOUT_SECONDS):
                return _select_blocked(await self.report() or DeliveryReport())
        return {}

    async def observe_dead_letters(self) -> DeadLetterReport:
        """Like `count_dead_letters`, but empty after an error, which the environment's status reports."""
        with contextlib.suppress(TimeoutError, PlatformError):
            async with asyncio.timeout(READ_TIMEOUT_SECONDS):
                return await self._threads.run(self.count_dead_letters, requester())
        return DeadLetterReport()

    def count_dead_letters(self) -> DeadLetterReport:
        """Return the numbers of dead letters. Raises PlatformError."""
        queues = self._find_queues()
        return queues.count_dead_letters() if queues else DeadLetterReport()

    def purge_dead_letters(self, function: FunctionId, until: datetime.datetime) -> None:
        """See FunctionQueues. Without access to the dead-letter service, nothing is deleted."""
        if queues := self._find_queues():
            queues.purge_dead_letters(function, until)

    async def report(self) -> DeliveryReport | None:
        """Return a recent report, or None if Triggers deliver new events. Raises PlatformError."""
        return await self._threads.run(self._read_report, requester()) if self._reports else None

    async def purge(self, function: FunctionId) -> Purged:
        """Delete the events that wait for a function. Raises PlatformError."""
        return await self._threads.run(partial(self._purge_with_held, function), requester())

    async def read_outcomes(self) -> WaitingOutcomes:
        """Return the outcomes that wait for their callbacks. Raises PlatformError.

        They are in the consumer's queues or in the bucket, and in both after a switch of the delivery mode.
        """
        report, stored = await self.report() if self._has_consumer else None, self.stored_callbacks.waiting
        if not (report and report.outcomes.by_tenant):
            return stored
        return replace(report.outcomes, by_tenant={**stored.by_tenant, **report.outcomes.by_tenant})

    async def observe_outcomes(self) -> WaitingOutcomes:
        """Like `read_outcomes`, but without the consumer's after an error, which the status reports."""
        with contextlib.suppress(TimeoutError, PlatformError):
            async with asyncio.timeout(READ_TIMEOUT_SECONDS):
                return await self.read_outcomes()
        return self.stored_callbacks.waiting

    async def purge_outcomes(self, tenant: str) -> Purged:
        """Delete the waiting outcomes of a tenant and its stages. Raises PlatformError."""
        queued = await self._threads.call(self._purge_outcome_queue, tenant) if self._has_consumer else 0
        stored = await self.stored_callbacks.purge(tenant, MAX_PURGED_HELD)
        return Purged(queued + stored, 0, complete=stored < MAX_PURGED_HELD)

    async def purge_deleted_tenant(self, tenant: str) -> None:
        """Delete a tenant's outcomes from the consumer's queues, if it has any. Raises PlatformError."""
        if self._has_consumer and self._find_queues():
            await self._threads.call(self._purge_outcome_queue, tenant)

    @contextlib.contextmanager
    def purge_deleted(self, event: FunctionEvent) -> Iterator[None]:
        """Keep the events of a deleted function from its successor, while the block processes an event.

        A deletion does not depend on the purge. Creating the function again repeats it, and fails with
        PlatformError unless it succeeds. A Trigger needs neither, because its queue is deleted with it.
        """
        applies = self._has_consumer and not event.meta.dry_run and self._find_queues()
        if applies and isinstance(event, BuildRequest | FunctionRollback):
            try:
                self._purge_if_deleted(event.function)
            except PlatformError as error:
                raise DependencyUnavailable(
                    f"cannot create {event.function} again until its earlier events are purged: "
                    + error.message
                ) from error
        yield
        if applies and isinstance(event, ServiceDelete):
            try:
                self._purge_if_deleted(event.function)
            except PlatformError as error:
                extra = {"kl_function": str(event.function), "kl_error": error.message}
                _LOG.warning("failed to purge the backlog of a deleted function", extra=extra)

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    def read_queued(self, function: FunctionId) -> Backlog | None:
        """Like `observe`, but without held events, and block the calling thread."""
        try:
            return self._count_queued(function) if self._reports or self._topology else None
        except PlatformError as error:
            return Backlog(events=None, error=error.message)

    def _read(self, function: FunctionId) -> Backlog | None:
        held, queued = self._held.read_backlog(function), self.read_queued(function)
        if not (held.events and queued):
            return held if held.events else queued
        events = held.events + (queued.events or 0)
        return replace(
            held, events=events, full=queued.full, error=held.error or queued.error, blocker=queued.blocker
        )

    def _purge_with_held(self, function: FunctionId) -> Purged:
        """Purge the queues first, because their events become held ones. Those need no access to queues."""
        is_only_held = not self._find_queues() and self._held.read_backlog(function).events
        queued, overflow, complete = Purged(0, 0, complete=True) if is_only_held else self._purge(function)
        held = self._held.discard(function, MAX_PURGED_HELD)
        return Purged(queued + held, overflow, complete and held < MAX_PURGED_HELD)

    def _count_queued(self, function: FunctionId) -> Backlog:
        """Return the sum of a function's queues. It has several while the delivery mode is switched."""
        backlog = self._read_report().backlogs.get(function.name, Backlog())
        unreported = self._trigger_queues(function) if self._reports else self._all_queues(function)
        count = sum(self._require_queues().count(queue) for queue in unreported)
        return replace(backlog, events=(backlog.events or 0) + count, age_seconds=None) if count else backlog

    def _read_report(self) -> DeliveryReport:
        return self._report_cache.get_or_load(None, self._reports.read) if self._reports else DeliveryReport()

    def _purge(self, function: FunctionId) -> Purged:
        is_blocked = False
        with contextlib.suppress(PlatformError):  # RabbitMQ does not count the event that the consumer holds.
            is_blocked = self._has_consumer and function.name in _select_blocked(self._read_report())
        purged = self._require_queues().purge(function, self._all_queues(function))
        self._report_cache.clear()
        return purged._replace(queued=purged.queued + is_blocked)

    def _purge_outcome_queue(self, tenant: str) -> int:
        queue = backlog_queue(naming.events_queue(self._environment), TENANT_OUTCOMES + tenant)
        count = self._require_queues().purge_outcomes(tenant, queue)
        self._report_cache.clear()
        return count

    def _purge_if_deleted(self, function: FunctionId) -> None:
        state = self._get_state(function)
        has_more = state.phase is Phase.DELETED
        while has_more:
            purged = self._purge(state.function)
            has_more = purged.overflow > 0 and not purged.complete

    def _trigger_queues(self, function: FunctionId) -> Sequence[str]:
        return self._topology.list_trigger_queues(function.name) if self._topology else ()

    def _all_queues(self, function: FunctionId) -> Sequence[str]:
        if self._environment == "local" and not self._has_consumer:
            return [function.name]
        names = (function.name, ORDERED_EVENTS + function.name) if self._has_consumer else ()
        own = (backlog_queue(naming.events_queue(self._environment), name) for name in names)
        return [*self._trigger_queues(function), *own]

    def _find_queues(self) -> FunctionQueues | None:
        queues = self._get_queues()
        return queues if queues and queues.is_configured() else None

    def _require_queues(self) -> FunctionQueues:
        if not (queues := self._find_queues()):
            raise QueuesInaccessible(
                "access to queues needs the platform's dead-letter service, and a token in serviceApiTokens "
                "that has the operate permission and no tenant"
            )
        return queues


def _select_blocked(report: DeliveryReport) -> dict[str, Backlog]:
    return {name: backlog for name, backlog in report.backlogs.items() if backlog.blocker}
