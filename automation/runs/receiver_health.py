"""Tells an outage of a callback's receiver from its refusal of some outcomes.

The status does not say which it is: a receiver responds with 500 both without its database, and to a result
that the database cannot store. A failure is therefore a refusal only if the receiver accepts other outcomes.
"""

from collections import Counter
from dataclasses import dataclass
from typing import Final

from automation.errors import CallbackFailed, OutcomeRefused
from components.manifests.trigger import MAX_PARALLELISM
from kn_common.system import System

_UNAVAILABLE_STATUSES: Final = (None, 408, 429, 502, 503, 504)
"""These rarely depend on the outcome. None means no response."""
_MEMORY_SECONDS: Final = 120.0
"""Longer than any backoff. An outcome that has not returned by then was accepted through another replica."""
_MAX_REMEMBERED: Final = 10_000
_RETRY_SECONDS: Final = 25.0
"""How long a Trigger retries a refused outcome, which is almost as long as it retries other events."""
_BRIEF_OUTAGE_SECONDS: Final = 3.0
_REPORTED_OUTAGE_SECONDS: Final = 60.0
_CROWDED_SLOTS: Final = MAX_PARALLELISM // 2
_SLOTS_PER_TENANT: Final = 2
"""Once recent failures could hold half of a dispatcher's slots, a tenant gets retries for only this many."""
_MAX_DEAD_LETTERS_IN_OUTAGE: Final = 1000
"""A burst of refused outcomes looks like an outage until the dispatcher gets past it."""


@dataclass
class _Failure:
    tenant: str
    first_at: float
    last_at: float
    accepted_count: int
    """How many outcomes the receiver had accepted before the latest attempt failed."""


class ReceiverHealth:
    """What one replica has seen of one receiver. Use it from one event loop only."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._accepted_count = 0
        self._failures: dict[int, _Failure] = {}
        """The outcomes that have failed recently, in the order of their latest attempts."""
        self._failure_counts = Counter[str]()
        self._failing_tenants: set[str] = set()
        """The tenants whose latest callback has failed."""
        self._outage_started_at: float | None = None
        """When a further tenant began to fail, unless an outcome was accepted since."""
        self._outage_dead_letters = 0
        self._last_error = ""

    def record_success(self, tenant: str, outcome_key: int) -> None:
        """Note that the receiver has accepted an outcome."""
        self._accepted_count += 1
        self._outage_started_at, self._outage_dead_letters = None, 0
        self._failing_tenants.discard(tenant)
        self._forget(outcome_key)

    def record_failure(
        self, tenant: str, outcome_key: int, status: int | None, message: str, *, is_reachable: bool
    ) -> CallbackFailed:
        """Note a failure that may be temporary, and return the error for the Broker."""
        now, self._last_error = self._system.monotonic(), message
        self._forget_old(now)
        if self._outage_started_at is None and not (is_reachable and tenant in self._failing_tenants):
            self._outage_started_at = now
        previous = self._forget(outcome_key)
        failure = _Failure(tenant, previous.first_at if previous else now, now, self._accepted_count)
        self._failures[outcome_key] = failure
        self._failure_counts[tenant] += 1
        self._failing_tenants.add(tenant)
        if not is_reachable:
            return CallbackFailed(message)
        is_overdue = now - failure.first_at >= _RETRY_SECONDS
        is_crowding = (
            len(self._failures) > _CROWDED_SLOTS and self._failure_counts[tenant] > _SLOTS_PER_TENANT
        )
        was_overtaken = previous is not None and previous.accepted_count < self._accepted_count
        if was_overtaken or self._outage_started_at is None:
            return OutcomeRefused(message, should_dead_letter=is_overdue or is_crowding)
        outage_seconds = now - self._outage_started_at
        if status in _UNAVAILABLE_STATUSES:
            is_due = is_crowding and outage_seconds >= _RETRY_SECONDS
        else:
            is_due = is_overdue or (is_crowding and outage_seconds >= _BRIEF_OUTAGE_SECONDS)
        self._outage_dead_letters += is_due
        has_budget = self._outage_dead_letters <= _MAX_DEAD_LETTERS_IN_OUTAGE
        return CallbackFailed(message, should_dead_letter=is_due and has_budget)

    def describe_outage(self) -> str:
        """Return the latest error if all callbacks have been failing for a while, or an empty string."""
        self._forget_old(self._system.monotonic())
        if self._outage_started_at is None:
            return ""
        seconds = next(reversed(self._failures.values())).last_at - self._outage_started_at
        return self._last_error if seconds >= _REPORTED_OUTAGE_SECONDS else ""

    def _forget(self, outcome_key: int) -> _Failure | None:
        if failure := self._failures.pop(outcome_key, None):
            self._failure_counts[failure.tenant] -= 1
            if not self._failure_counts[failure.tenant]:
                del self._failure_counts[failure.tenant]
                self._failing_tenants.discard(failure.tenant)
        return failure

    def _forget_old(self, now: float) -> None:
        while self._failures:
            outcome_key, oldest = next(iter(self._failures.items()))
            if len(self._failures) < _MAX_REMEMBERED and now - oldest.last_at < _MEMORY_SECONDS:
                return
            self._forget(outcome_key)
        self._outage_started_at = None
