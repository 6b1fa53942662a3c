"""Periodic maintenance of all function stacks.

It removes the stacks of functions deleted 24 hours ago, reports lost builds, and retains revision code. It
schedules a check of rollouts whose last step a killed replica did not record. Like the reconciler, it passes
the stacks to `renewals`.

Expired approvals are found by object name within a minute, and the hourly run catches the rest. A stack that
needs no further work is read again only after the stack list shows that it changed. A lost build is reported
to the Broker as its monitor would report it, so that metrics and subscribers get the event.
"""

import datetime
import itertools
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from automation.builds.revision_code import RevisionCodeStore
from automation.builds.unreported import lost_build_event
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.functions import access, approval_policy, deployment_transitions
from automation.functions.inputs import TombstoneExpired
from automation.functions.state import FunctionState, Phase
from automation.outbox.outbox import Outbox
from automation.periodic.periodic_tasks import Isolated
from automation.plans.pending_plan_index import PendingPlanIndex
from automation.ports import BuildObserver, DeploymentEngine, StackEntry
from automation.repair.renewals import ApplyObservation, Renewals
from automation.rollouts.rollout_watcher import RolloutObserver
from monitor.events import Message

EXPIRY_SECONDS: Final = 30.0
"""Interval between checks for expired approvals, if there are approval rules."""

CLEANUP_SECONDS: Final = 3600.0
"""Interval between scans of all function stacks for tombstones and lost builds."""

_EXPIRY_LOOKBACK: Final = datetime.timedelta(hours=1)
"""Period in which expired approvals are found by name. A full run finds older ones."""

_LOG: Final = logging.getLogger(__name__)


class StackCleanup:
    """Scans the stacks. Use it from one thread only, for one run at a time."""

    def __init__(
        self,
        *,
        stacks: DeploymentEngine,
        builds: BuildObserver,
        plans: PendingPlanIndex,
        revision_code: RevisionCodeStore,
        function_list: FunctionList,
        rollouts: RolloutObserver,
        renewals: Renewals,
        outbox: Outbox | None,
        clock: Callable[[], datetime.datetime],
        apply: ApplyObservation,
        expire: Callable[[FunctionId], bool],
        report_build: Callable[[Message], None] | None = None,
    ) -> None:
        self._report_build = report_build
        self._stacks = stacks
        self._builds = builds
        self._plans = plans
        self._revision_code = revision_code
        self._function_list = function_list
        self._rollouts = rollouts
        self._renewals = renewals
        self._outbox = outbox
        self._clock = clock
        self._apply = apply
        self._expire = expire
        self._expired_until = clock() - _EXPIRY_LOOKBACK
        self._up_to_date: dict[str, str] = {}
        """Stacks that need no further work, with their change markers at that time."""

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Remove the stacks of deleted functions and report lost builds. Return the number handled.

        A stack that cannot be changed waits for the next run. So do the remaining stacks once `should_stop`
        returns true. Raises PlatformError if stacks or Jobs cannot be listed.
        """
        now = self._clock()
        jobs = self._builds.job_names()
        previous, self._up_to_date = self._up_to_date, {}
        changed_count = 0
        stacks = list(self._stacks.list_stacks())
        for stack in itertools.takewhile(lambda _: not should_stop(), stacks):
            if stack.mark and previous.get(stack.name) == stack.mark:
                self._up_to_date[stack.name] = stack.mark
            else:
                changed_count += self._run_isolated(stack.name, partial(self._sweep, stack, now, jobs))
        self._renewals.run_batch(stacks, self._apply, should_stop)
        return changed_count

    def expire_approvals(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Record the approvals that have expired since the last run, and return their number.

        An approval that cannot be recorded waits for the next run. Raises DependencyUnavailable if approvals
        cannot be listed.
        """
        now = self._clock()
        functions = self._plans.expired(max(self._expired_until, now - _EXPIRY_LOOKBACK), now)
        self._expired_until = now
        expire = self._expire
        return sum(
            self._run_isolated(function.stack, partial(expire, function))
            for function in functions
            if not should_stop()
        )

    def _run_isolated(self, stack: str, change: Callable[[], bool]) -> bool:
        with Isolated("failed to clean up a stack", kl_stack=stack):
            return change()
        return False

    def _sweep(self, stack: StackEntry, now: datetime.datetime, jobs: frozenset[str]) -> bool:
        retained_hashes = self._revision_code.hashes(stack.name)
        snapshot = self._stacks.outputs(stack.name)
        if (state := snapshot.state()) is None:
            return False
        is_tombstone_expired = state.pending_approval is None and deployment_transitions.is_tombstone_expired(
            state, now
        )
        self._function_list.cache_summary(stack, state)  # so that lists do not have to read it
        self._revision_code.reconcile(state, retained_hashes, forgotten=is_tombstone_expired)
        self._renewals.compare(stack, snapshot, state)
        if state.rollout or access.needs_probe(state):
            self._rollouts.needs_recheck.add(state.function)
        has_unsent_events = self._outbox is not None and self._outbox.schedule_abandoned(
            stack.name, state, now
        )
        if not has_unsent_events and _is_settled(state):
            self._up_to_date[stack.name] = stack.mark
            return False
        current = approval_policy.with_expiry(state, now)
        if current is not state and self._expire(state.function):
            return True
        if current.pending_approval:
            self._plans.add(state.function, current.pending_approval)
        if report := lost_build_event(state, now, jobs):
            (self._report_build or self._builds.report)(report)
            _LOG.warning(
                "reported the result of an unreported build", extra={"kl_function": str(state.function)}
            )
            return True
        # A function's last events are sent before its stack is removed.
        return (
            not has_unsent_events
            and is_tombstone_expired
            and self._apply(state.function, TombstoneExpired(), "")
        )


def _is_settled(state: FunctionState) -> bool:
    """Return whether a stack needs no work until its function changes."""
    has_pending_work = state.pending_approval is not None or (state.build is not None and state.build.is_live)
    return not has_pending_work and state.phase is not Phase.ABSENT and state.deleted_at is None
