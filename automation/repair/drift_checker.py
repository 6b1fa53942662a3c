"""Checks functions' objects for drift, and repairs them if the policy allows, within one rate limit.

A check previews a refresh and changes nothing. Drift is recorded by an update of the function's stack, and
only if the stack still has the checked version. An update in progress therefore never counts as drift.
"""

import datetime
import logging
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import islice, takewhile
from typing import Final

from automation.concurrency.threads import ThreadSafeCounter
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.functions.drift import DriftedResource, drifted_resources
from automation.functions.inputs import DriftHeal, DriftObserved
from automation.periodic.periodic_tasks import Isolated
from automation.periodic.task_leases import Position, TaskCursor
from automation.ports import DeploymentEngine, StackEntry
from components.settings.drift import ALL_KINDS, DriftSettings
from kn_common.system import System

DRIFT_SECONDS: Final = 20.0
"""Interval of drift checks. After a pause, at most one minute of missed checks is caught up."""

MINUTE: Final = datetime.timedelta(minutes=1)
OUTCOMES: Final = ("clean", "drifted", "healed", "failed")
_LOG: Final = logging.getLogger(__name__)


Apply = Callable[[FunctionId, DriftObserved | DriftHeal, str], bool]
"""Records the drift observed at a stack version, and returns whether the state changed.

Raises PlatformError.
"""


class DriftChecker:
    """Checks for drift. Call `run_once` from one thread only. `check` is thread-safe.

    A function is repaired if the settings list the kinds of all its drifted objects.
    """

    def __init__(
        self,
        *,
        settings: DriftSettings,
        stacks: DeploymentEngine,
        list_stacks: Callable[[str], Iterable[StackEntry]],
        clock: Callable[[], datetime.datetime],
        system: System,
        cursor: TaskCursor,
        apply: Apply,
    ) -> None:
        self._settings = settings
        self._stacks = stacks
        self._list_stacks = list_stacks
        self._clock = clock
        self._cursor = cursor
        self._apply = apply
        self.counts = ThreadSafeCounter(OUTCOMES, system)
        """Number of checks that this process ran, by outcome."""

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Check the stacks that are due, and return how many have drifted.

        A stack that cannot be checked waits for the next pass. So do the remaining stacks once `should_stop`
        returns true. Raises DependencyUnavailable if the position cannot be read.
        """
        if not (per_minute := self._settings.checks_per_minute):
            return 0
        next_position, due = select_due_stacks(
            self._cursor.position(), self._stack_names, per_minute, self._clock()
        )
        if not due or not self._cursor.advance(next_position):
            return 0
        return sum(self._try_check_stack(stack) for stack in due if not should_stop())

    def _stack_names(self, after: str) -> Iterator[str]:
        return (stack.name for stack in self._list_stacks(after))

    def check(self, function: FunctionId) -> None:
        """Check one function now, and repair it if the policy allows. Raises PlatformError."""
        self._check_stack(records.find_stack(self._stacks, function))

    def _try_check_stack(self, stack: str) -> bool:
        with Isolated("failed to detect or repair drift", kl_stack=stack):
            return self._check_stack(stack)
        self.counts.add("failed")
        return False

    def _check_stack(self, stack: str) -> bool:
        """Check one stack and return whether it has drifted."""
        snapshot = self._stacks.outputs(stack)
        state = snapshot.state()
        if state is None or state.deployment is None:
            return False
        resources = drifted_resources(self._stacks.drift(stack, snapshot))
        if not resources and state.drift and self._may_heal(state.drift.resources):
            # An earlier repair was interrupted. Complete it.
            self._heal(state.function)
            return True
        # There is nothing to record unless drift is present now or was recorded earlier.
        has_drift_to_record = resources or state.drift
        state_changed = has_drift_to_record and self._apply(
            state.function, DriftObserved(resources=resources), snapshot.version
        )
        is_recorded = state_changed or (state.drift and state.drift.resources == resources)
        if resources and not is_recorded:
            # The stack was updated during the check, so the differences may be that update's own changes.
            return False
        self.counts.add("drifted" if resources else "clean")
        if resources and state_changed:
            names = ", ".join(f"{resource.kind} {resource.name} {resource.change}" for resource in resources)
            extra = {"kl_function": str(state.function), "kl_drift": names}
            _LOG.warning("function has drifted", extra=extra)
        if resources and self._may_heal(resources):
            self._heal(state.function)
        return bool(resources)

    def _may_heal(self, resources: tuple[DriftedResource, ...]) -> bool:
        healed_kinds = self._settings.heal
        return ALL_KINDS in healed_kinds or all(resource.kind in healed_kinds for resource in resources)

    def _heal(self, function: FunctionId) -> None:
        if self._apply(function, DriftHeal(), ""):
            self.counts.add("healed")
            _LOG.info("repaired function drift", extra={"kl_function": str(function)})


def select_due_stacks(
    position: Position, stacks: Callable[[str], Iterable[str]], per_minute: int, now: datetime.datetime
) -> tuple[Position, tuple[str, ...]]:
    """Return the next position and the stacks to check.

    `stacks` lazily returns the sorted names after a given name. After a pause, at most one minute's worth of
    stacks is selected, without duplicates. Stacks that a replica selected but did not check are checked in
    the next pass.
    """
    interval = MINUTE / per_minute
    since = max(position.at, now - MINUTE) if position.at else now - MINUTE
    count = max(0, int((now - since) / interval))
    if not count:
        return position, ()
    due = list(islice(stacks(position.last), count))
    if len(due) < count and position.last:
        due += takewhile(lambda name: name <= position.last, islice(stacks(""), count - len(due)))
    if not due:
        return position, ()
    return replace(position, last=due[-1], at=since + len(due) * interval), tuple(due)
