"""Makes functions follow their tenant's record after it was suspended or resumed.

The control plane refuses work by the record alone. Triggers, schedules and public addresses bypass it, so
each function also needs an update of its stack, which reads the record. See `functions.suspensions`.
"""

import contextlib
import datetime
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from automation.dependencies import Dependencies
from automation.errors import BacklogFull
from automation.events.model import FunctionId
from automation.functions.backlog import LARGE_EVENTS, Backlog
from automation.functions.inputs import Reconcile
from automation.functions.state import FunctionState
from automation.periodic.periodic_tasks import Isolated, ShouldStop, map_in_context
from automation.periodic.task_leases import TaskLease
from automation.quotas.tenant_records import MAX_AGE_SECONDS, State, TenantRecord
from automation.repair.renewals import ApplyObservation
from automation.tenants.held_events import HeldEvents

TASK: Final = "suspensions"
SOURCE: Final = "io.knative.lambda/suspensions"
CHECK_SECONDS: Final = 3.0
SETTLING_SECONDS: Final = 2 * MAX_AGE_SECONDS
"""How long other replicas and the consumer may still act on the previous record."""
DRAIN_SECONDS: Final = 45.0
"""How long a suspended tenant's Services remain, for the deliveries that are still on their way to them."""
_BUSY_SECONDS: Final = 1.0
"""Lets the size of a backlog reflect the previous batch."""
_BATCH_STEP: Final = 10
_MAX_BATCH: Final = 200
_LEASE_TIME: Final = datetime.timedelta(seconds=20)
_THREADS: Final = 8


class Suspensions:
    """The periodic task. It makes no request unless a record has changed."""

    def __init__(
        self,
        deps: Dependencies,
        held: HeldEvents,
        apply: ApplyObservation,
        wake_run: Callable[[str], None],
        *,
        read_queued: Callable[[FunctionId], Backlog | None],
        rebuild: Callable[[FunctionId], None],
        has_outcome_room: Callable[[str], bool],
    ) -> None:
        self._has_outcome_room = has_outcome_room
        self._deps = deps
        self._held = held
        self._apply = apply
        self._wake_run = wake_run
        self._lease = TaskLease(deps.task_cursor(TASK), deps.clock, _LEASE_TIME, deps.system)
        self._read_queued = read_queued
        self._rebuild = rebuild
        self._released: dict[FunctionId, int] = {}
        self._previously_released: dict[FunctionId, int] = {}

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of events that were released. Raises DependencyUnavailable."""
        self._previously_released, self._released = self._released, {}
        for tenant, record in self._deps.tenants.cached.items():
            if record.changed_at and not record.is_gone:
                if should_stop() or not self._lease.try_acquire():
                    break
                with Isolated("failed to suspend or resume a tenant", kl_third_party=tenant):
                    self._reconcile(tenant, record)
        return sum(self._released.values())

    def next_interval(self) -> float | None:
        """Return a shorter interval while events are being released."""
        return _BUSY_SECONDS if any(self._released.values()) else None

    def _reconcile(self, tenant: str, record: TenantRecord) -> None:
        deps, started_at = self._deps, self._deps.clock().timestamp()
        functions = deps.function_list.list_deployed(tenant)
        outdated = [
            each
            for each in functions
            if not deps.tenants.is_applied(each.function, suspended=each.is_suspended, shutdown=each.shutdown)
        ]
        is_draining = record.state != State.ACTIVE and started_at < record.changed_at + DRAIN_SECONDS
        due = [each.function for each in outdated if not (is_draining and each.is_suspended)]
        with deps.system.executor(_THREADS, TASK) as pool:
            map_in_context(pool, self._update, due)
        if not self._has_outcome_room(tenant):
            return
        unsettled = {each.function for each in outdated}
        unsettled |= {each.function for each in functions if each.shutdown and each.shutdown.is_resuming}
        resumed = [
            function for function in self._held.list_functions(tenant) if not record.suspends(function)
        ]
        for function in (function for function in resumed if function not in unsettled):
            with (
                Isolated("failed to release held events", kl_function=str(function)),
                contextlib.suppress(BacklogFull),
            ):
                self._release(deps.state(function))
        if not (unsettled or resumed) and started_at > record.changed_at + SETTLING_SECONDS:
            # The readable functions have followed. This fails while another one may not have.
            list(deps.function_list.ids(tenant))
            deps.tenants.update(
                tenant, lambda current: replace(current, changed_at=0) if current == record else current
            )

    def _release(self, state: FunctionState) -> None:
        """Publish a batch of held events. Batches grow only while the function keeps up with them."""
        function, build = state.function, state.build
        if state.is_gone:
            self._held.discard(function)
        # A build of the deployed code may replace a lost image.
        if not state.deployment or (build and build.is_live and build.content_hash in state.content_hashes):
            return
        queued = self._read_queued(function) or Backlog()
        if not queued.full and (queued.events or 0) <= LARGE_EVENTS:
            size = _BATCH_STEP + (0 if queued.events else self._previously_released.get(function, 0))
            self._released[function] = self._held.release(function, min(size, _MAX_BATCH))

    def _update(self, function: FunctionId) -> None:
        with Isolated("failed to suspend or resume a function", kl_function=str(function)):
            if not self._deps.tenants.is_suspended(function):
                self._rebuild(function)
            self._apply(function, Reconcile(), "")
            if not self._deps.tenants.is_suspended(function):
                for open_run in self._deps.open_runs.list_for(function):
                    self._wake_run(open_run.run)
