"""Accompanies the creation and the deletion of a function's Trigger. See `trigger_changes`."""

from collections.abc import Callable
from typing import Final

from automation.events.model import Event, FunctionId
from automation.functions.backlog import Backlog
from automation.functions.state import FunctionState
from automation.invocations.function_triggers import TRIGGER_CACHE_SECONDS, FunctionTriggers
from automation.periodic.periodic_tasks import Isolated
from kn_common.system import System

MAX_DRAIN_SECONDS: Final = 10.0
"""What is still queued after this time is a backlog, which is deleted with its function."""
_POLL_SECONDS: Final = 0.5


class TriggerLifecycle:
    """An UpdateObserver. With `has_other_replicas`, events may arrive that this process does not see."""

    def __init__(
        self,
        triggers: FunctionTriggers,
        read_queued: Callable[[FunctionId], Backlog | None],
        system: System,
        *,
        has_other_replicas: bool,
    ) -> None:
        self._triggers = triggers
        self._read_queued = read_queued
        self._system = system
        self._has_other_replicas = has_other_replicas

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """Keep a Trigger until every replica knows of its end, and it has delivered the earlier events."""
        if not (old.deployment and new.is_gone) or old.suspended:
            return
        function, system = old.function, self._system
        with Isolated("failed to close a Trigger", kl_function=str(function)):
            if not self._triggers.close(function):
                return
            closed_at = system.monotonic()
            if self._has_other_replicas or self._triggers.has_recent_event(function.name):
                system.sleep(TRIGGER_CACHE_SECONDS)
            while system.monotonic() < closed_at + MAX_DRAIN_SECONDS and self._is_draining(function):
                system.sleep(_POLL_SECONDS)

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """Read a new Trigger, so that its probe travels while the function starts."""
        if new.deployment and not old.deployment:
            with Isolated("failed to probe a Trigger", kl_function=str(new.function)):
                self._triggers.find_unready([new.function.name])

    def _is_draining(self, function: FunctionId) -> bool:
        queued = self._read_queued(function)
        return bool(queued and queued.events and not queued.blocker)
