"""Brings a function's objects in line with its record, without an event from its sender.

That is needed after an update that failed or was interrupted, and when the environment's settings require
other objects than the stack has, such as a Trigger.

Every replica lists all stacks twice a minute, and reads those that have changed. It updates a stack that
needs it and is unchanged in two rounds, so that it does not get in the way of a sender that is retrying.
"""

from collections.abc import Callable
from typing import Final

from automation.events.model import FunctionId
from automation.function_stacks.objects import JOB
from automation.functions.program import function_program, trial_job
from automation.functions.state import FunctionState, InternalStimulus, Reconcile
from automation.parts import Parts
from automation.periodic_tasks import Isolated
from automation.ports import Listed, Snapshot
from components.declarations import Program

RECONCILER_SECONDS: Final = 30.0
"""Interval of the rounds."""


class Reconciler:
    """One round at a time, in one thread."""

    def __init__(self, parts: Parts, apply: Callable[[FunctionId, InternalStimulus, str], bool]) -> None:
        self._parts = parts
        self._apply = apply
        self._settled: dict[str, str] = {}
        """Stacks that needed nothing, with their marks at that time."""
        self._behind: dict[str, str] = {}
        """Stacks that needed an update in the last round, with their versions."""
        self._failed: set[str] = set()
        """Stacks whose update has failed. They do not wait a round, so a lasting failure raises the alert."""

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Return how many stacks were attended to. Raises DependencyUnavailable if they cannot be listed."""
        settled, behind = dict[str, str](), dict[str, str]()
        for stack in self._parts.stacks.listed():
            if ended():
                return 0
            if stack.mark and self._settled.get(stack.name) == stack.mark:
                settled[stack.name] = stack.mark
                continue
            with Isolated("failed to reconcile a function", kl_stack=stack.name):
                if version := self._check(stack):
                    behind[stack.name] = version
                else:
                    settled[stack.name] = stack.mark
        updated = len(behind.items() & self._behind.items())
        self._settled, self._behind = settled, behind
        return updated

    def _check(self, stack: Listed) -> str:
        """Return the version of a stack that needs an update, else nothing. Update it if it has waited."""
        parts = self._parts
        snapshot = parts.stacks.outputs(stack.name)
        state = snapshot.state()
        if state and parts.outbox:  # the replica that recorded the events may have died before sending them
            parts.outbox.found(stack.name, state, parts.clock())
        needs_update = snapshot.is_unfinished or self._differs(state, snapshot)
        is_testing = state is not None and state.trial is not None and state.trial.is_running
        has_waited = self._behind.get(stack.name) == snapshot.version or stack.name in self._failed
        self._failed.discard(stack.name)
        if not (needs_update or is_testing):
            return ""
        if has_waited:
            self._failed.add(stack.name)
            self._repair(stack, snapshot, state, needs_update=needs_update)
            self._failed.discard(stack.name)
        return snapshot.version

    def _repair(
        self, stack: Listed, snapshot: Snapshot, state: FunctionState | None, *, needs_update: bool
    ) -> None:
        parts = self._parts
        if state and state.trial and state.trial.is_running:
            # The Job is created before it is recorded, and is deleted if the record takes minutes to follow.
            parts.jobs.create(trial_job(state, parts.settings))
        if state and needs_update:
            self._apply(state.function, Reconcile(), snapshot.version)
        elif needs_update:
            message = "deleted the objects of an unfinished first update"
            parts.stacks.up(stack.name, Program(), expect=snapshot.version, message=message)

    def _differs(self, state: FunctionState | None, snapshot: Snapshot) -> bool:
        """Whether the stack lacks an object that the function needs, or has one too many."""
        program = function_program(state, self._parts.settings) if state else Program()
        needed = {one.name: one.type for component in program.components for one in component.resources}
        # A Job that has finished and is gone must not run again.
        missing = {name for name, kind in needed.items() if kind != JOB} - snapshot.resources.keys()
        return bool(missing or snapshot.resources.keys() - needed.keys())
