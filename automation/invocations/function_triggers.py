"""Checks whether events reach functions. The Broker drops events until a Trigger is ready."""

import math
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any, Final

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.trigger_status import DeliveryProblem, trigger_problem
from automation.invocations.trigger_changes import TriggerChanges
from components import naming
from kn_common.system import REAL, System

TRIGGER_CACHE_SECONDS: Final = 2.0
"""How long a Trigger's readiness is cached. A deletion waits for that long after it has closed one."""
TRIGGER_LIST_CACHE_SECONDS: Final = 60.0
"""The cache time for function lists, which need one request per Trigger."""


class FunctionTriggers:
    """Checks the readiness of Triggers. Thread-safe.

    `find_trigger` looks up a Trigger by name. If it is None, Triggers are not used. `sends_to_broker` is
    false while both delivery modes run and new events go to the consumer.
    """

    def __init__(
        self,
        find_trigger: Callable[[str], Mapping[str, Any] | None] | None,
        system: System = REAL,
        *,
        sends_to_broker: bool = True,
        changes: TriggerChanges | None = None,
    ) -> None:
        self.changes = changes
        self._event_at: dict[str, float] = {}
        self._system = system
        self._sends_to_broker = sends_to_broker
        self._find_trigger = find_trigger
        self._ready_at: dict[str, float] = {}
        """When each Trigger was last seen ready. The entry is removed when it is seen not ready."""
        self.unreachable: set[FunctionId] = set()
        """Functions that received no events at the last check. A list cannot read every Trigger."""

    def check_delivery(self, function: FunctionId, *, takes_others: bool = False) -> DeliveryProblem | None:
        """Return why events do not reach a function, or None. Raises DependencyUnavailable.

        For a function with subscriptions, the platform's Trigger for custom events is also checked.
        """
        names = [function.name]
        names += [naming.CUSTOM_EVENTS_TRIGGER] if takes_others else []
        problem = next(filter(None, map(self._check_trigger, names)), None)
        if not problem and self.changes and self.changes.awaits_probe(function.name):
            problem = DeliveryProblem(f"the Trigger {function.name} is being tested", is_cut_off=False)
        (self.unreachable.add if problem else self.unreachable.discard)(function)
        return problem

    def check_delivery_cached(self, function: FunctionId) -> DeliveryProblem | None:
        """Return why a function's events must not be sent now, or None if they may be sent."""
        if problem := self._check_cached(function.name):
            self.unreachable.add(function)
        return problem

    def are_known_ready(self, names: Iterable[str]) -> bool:
        """Return whether the cached checks of these Triggers pass without a request."""
        return all(self._was_ready(name, TRIGGER_CACHE_SECONDS) for name in names)

    def is_known_delivered(self, name: str, arrived_at: float, *, was_checked: bool) -> bool:
        """Return whether `find_loss` has nothing to report, without a request."""
        if not self.are_known_ready([name]):
            return False
        self._event_at[name] = self._system.monotonic()
        return not (self.changes and self.changes.find_doubt(name, arrived_at, was_checked=was_checked))

    def find_loss(self, function: FunctionId, arrived_at: float, *, was_checked: bool) -> str:
        """Return why the Broker has dropped a start event or may have, given the arrival of its copy."""
        if self.is_known_delivered(function.name, arrived_at, was_checked=was_checked):
            return ""
        if function.name in self._ready_at:  # Another replica may have received the probe since.
            self._ready_at[function.name] = -math.inf
        problem = self.check_delivery_cached(function)
        if problem and not problem.has_queue:
            return f"{function} cannot receive events: {problem.why}; deploy it, and replay the event"
        self._event_at[function.name] = self._system.monotonic()
        doubt = self.changes and self.changes.find_doubt(function.name, arrived_at, was_checked=was_checked)
        return f"{function} may not have received the event, because {doubt}" if doubt else ""

    def has_recent_event(self, name: str) -> bool:
        """Return whether this process has just seen a start event for a Trigger."""
        return self._system.monotonic() - self._event_at.get(name, -math.inf) < TRIGGER_CACHE_SECONDS

    def close(self, function: FunctionId) -> bool:
        """Announce the deletion of a function's Trigger. Return whether it has one. Raises PlatformError."""
        is_closed = bool(self.changes and self.changes.close(function.name))
        self._ready_at.pop(function.name, None)
        return is_closed

    def require_ready(self, function: FunctionId) -> None:
        """Raise DependencyUnavailable while a function's events must not be sent."""
        if problem := self.check_delivery_cached(function):
            raise DependencyUnavailable(f"events cannot be delivered to {function} yet: {problem.why}")

    def require_subscriptions(self) -> None:
        """Raise DependencyUnavailable while the Broker would drop custom events."""
        if problem := self._check_cached(naming.CUSTOM_EVENTS_TRIGGER):
            raise DependencyUnavailable(f"custom events cannot be delivered: {problem.why}")

    def find_unready(self, names: Iterable[str]) -> list[DeliveryProblem]:
        """Return the reason for each Trigger that is not ready. Raises DependencyUnavailable."""
        stale = (name for name in names if not self._was_ready(name, TRIGGER_CACHE_SECONDS))
        return [problem for problem in map(self._check_trigger, stale) if problem]

    def refresh(self, functions: Iterable[FunctionId], limit: int) -> None:
        """Update `unreachable` for functions not checked recently. Raises DependencyUnavailable."""
        stale = (
            candidate
            for candidate in functions
            if not self._was_ready(candidate.name, TRIGGER_LIST_CACHE_SECONDS)
        )
        for function in islice(
            (candidate for candidate in stale if candidate not in self.unreachable), limit
        ):
            self.check_delivery(function)

    def _check_cached(self, name: str) -> DeliveryProblem | None:
        if not self._sends_to_broker or self._was_ready(name, TRIGGER_CACHE_SECONDS):
            return None
        try:
            return self._check_trigger(name)
        except DependencyUnavailable:
            if name not in self._ready_at:
                return DeliveryProblem(f"cannot read the Trigger {name}", is_cut_off=False)
            # A Trigger that was ready keeps delivering while the API server is unavailable.
            self._ready_at[name] = self._system.monotonic()
            return None

    def _was_ready(self, name: str, seconds: float) -> bool:
        return self._system.monotonic() - self._ready_at.get(name, -math.inf) < seconds

    def _check_trigger(self, name: str) -> DeliveryProblem | None:
        started_at, problem = self._system.monotonic(), None
        if self._find_trigger:
            trigger = self._find_trigger(name)
            problem = trigger_problem(name, trigger, self._system.now())
            if self.changes:
                self.changes.observe(name, None if problem and not problem.has_queue else trigger)
        if problem:
            self._ready_at.pop(name, None)
        else:
            self._ready_at[name] = started_at
        return problem
