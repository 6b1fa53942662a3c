"""Reconciles a function's objects with its record, without a client event.

This is needed after a failed or interrupted update, and when the environment's settings require other objects
than the stack has, such as a Trigger.

Every replica lists all stacks twice a minute and reads those that have changed. It updates an out-of-date
stack only if the stack is unchanged for two runs, so it does not interfere with a client that is retrying.
It also compares each stack with the environment's settings. `renewals` updates those that lag behind.
"""

import datetime
from collections.abc import Callable
from typing import Final

from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.function_stacks.steps import JOB
from automation.functions.inputs import Observation, Reconcile
from automation.functions.program import ADDRESS_TYPE, function_program, replay_test_job
from automation.functions.public_access import has_outdated_wrapper
from automation.functions.state import FunctionState
from automation.invocations.job_queue import JobCluster
from automation.outbox.outbox import Outbox
from automation.periodic.periodic_tasks import Isolated
from automation.ports import DeploymentEngine, Snapshot, StackEntry
from automation.quotas.tenant_records import TenantRecords
from automation.repair.renewals import Renewals
from automation.settings import AutomationSettings
from components.resources.declarations import Program

RECONCILER_SECONDS: Final = 30.0
"""Interval between runs."""


class Reconciler:
    """Updates out-of-date stacks. Not thread-safe."""

    def __init__(
        self,
        *,
        settings: AutomationSettings,
        stacks: DeploymentEngine,
        function_list: FunctionList,
        jobs: JobCluster,
        renewals: Renewals,
        outbox: Outbox | None,
        tenants: TenantRecords,
        clock: Callable[[], datetime.datetime],
        apply: Callable[[FunctionId, Observation, str], bool],
    ) -> None:
        self._settings = settings
        self._stacks = stacks
        self._function_list = function_list
        self._jobs = jobs
        self._renewals = renewals
        self._outbox = outbox
        self._clock = clock
        self._apply = apply
        self._tenants = tenants
        self._up_to_date: dict[str, str] = {}
        """Stacks that needed no update, with their change markers at that time."""
        self._out_of_date: dict[str, str] = {}
        """Stacks that needed an update in the last run, with their versions."""
        self._failed: set[str] = set()
        """Stacks whose update failed. They are retried on every run, so a persistent failure alerts."""

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Return the number of reconciled stacks. Raises DependencyUnavailable if listing fails."""
        up_to_date, out_of_date = dict[str, str](), dict[str, str]()
        stacks = self._function_list.refresh_listing()
        with Isolated("failed to remove abandoned locks"):
            self._stacks.remove_abandoned_locks()
        for stack in stacks:
            if should_stop():
                return 0
            if stack.mark and self._up_to_date.get(stack.name) == stack.mark:
                up_to_date[stack.name] = stack.mark
                continue
            with Isolated("failed to reconcile a function", kl_stack=stack.name):
                if version := self._reconcile_stack(stack):
                    out_of_date[stack.name] = version
                else:
                    up_to_date[stack.name] = stack.mark
        updated = len(out_of_date.items() & self._out_of_date.items())
        self._up_to_date, self._out_of_date = up_to_date, out_of_date
        return updated + self._renewals.run_batch(stacks, self._apply, should_stop)

    def _reconcile_stack(self, stack: StackEntry) -> str:
        """Return the version of an out-of-date stack, or "". Update it if it has waited for one run."""
        snapshot = self._stacks.outputs(stack.name)
        state = snapshot.state()
        self._function_list.cache_summary(stack, state)
        # the replica that recorded the events may have crashed before sending them
        if state and self._outbox:
            self._outbox.schedule_abandoned(stack.name, state, self._clock())
        awaits_renewal = self._renewals.compare(stack, snapshot, state)  # which also corrects a mismatch
        needs_update = snapshot.is_unfinished or (
            not awaits_renewal and self._has_resource_mismatch(state, snapshot)
        )
        if state and ADDRESS_TYPE in snapshot.resources.values():  # It must not wait for its renewal.
            needs_update |= has_outdated_wrapper(state)
        if state and state.deployment:  # A restored record can be older than that of its tenant.
            needs_update |= not self._tenants.is_applied(
                state.function, suspended=state.suspended, shutdown=state.shutdown
            )
        is_testing = state is not None and state.replay_test is not None and state.replay_test.is_running
        has_waited = self._out_of_date.get(stack.name) == snapshot.version or stack.name in self._failed
        self._failed.discard(stack.name)
        if not (needs_update or is_testing):
            return ""
        if has_waited:
            self._failed.add(stack.name)
            self._repair(stack, snapshot, state, needs_update=needs_update)
            self._failed.discard(stack.name)
        return snapshot.version

    def _repair(
        self, stack: StackEntry, snapshot: Snapshot, state: FunctionState | None, *, needs_update: bool
    ) -> None:
        if state and state.replay_test and state.replay_test.is_running:
            # The Job is created before it is recorded, and is deleted if recording takes minutes.
            self._jobs.create(replay_test_job(state, self._settings))
        if state and needs_update:
            self._apply(state.function, Reconcile(), snapshot.version)
        elif needs_update:
            message = "deleted the objects of an unfinished first update"
            self._stacks.up(stack.name, Program(), expect=snapshot.version, message=message)

    def _has_resource_mismatch(self, state: FunctionState | None, snapshot: Snapshot) -> bool:
        """Whether the stack lacks a required object or has an extra one."""
        program = function_program(state, self._settings) if state else Program()
        needed = {
            resource.name: resource.type
            for component in program.components
            for resource in component.resources
        }
        # A Job that finished and was deleted must not run again.
        missing = {name for name, kind in needed.items() if kind != JOB} - snapshot.resources.keys()
        return bool(missing or snapshot.resources.keys() - needed.keys())
