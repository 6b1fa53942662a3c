"""Tells an outage of a callback's receiver from its refusal of some outcomes.

The status does not say which it is. A receiver responds with 500 both without its database, and to a result
that the database cannot store. It responds with 400 both to an invalid result, and if its key is wrong.
`ReceiverHealth._is_refusal` decides as the table under "Failed callbacks" in docs/reference/retries.md does.
"""

import math
from dataclasses import dataclass
from itertools import accumulate
from typing import Final

from automation.errors import CallbackFailed, OutcomeRefused
from automation.events.refused_outcomes import REJECTION_STATUSES
from components.manifests.trigger import MAX_PARALLELISM
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import System

_RECENT_SECONDS: Final = 60.0
"""Longer than any backoff. An outcome that has not returned by then was accepted through another replica."""
_FAILING_SHARE: Final = 0.15
"""Below this share, the usual retries suffice: about one outcome in 100,000 fails six times by chance."""
_HALF_LIFE_SECONDS: Final = 15.0

# The slots of a Trigger's dispatcher, which all tenants share, stay taken during a backoff.
_RETRY_SECONDS: Final = 25.0
"""How long a Trigger retries a refused outcome, which is almost as long as it retries other events."""
_SLOTS_PER_TENANT: Final = 2
_CROWDED_SLOTS: Final = MAX_PARALLELISM // 2
_UNAVAILABLE_STATUSES: Final = (408, 429, 502, 503, 504)
"""These rarely depend on the outcome."""
_BRIEF_OUTAGE_SECONDS: Final = 3.0
_MAX_DEAD_LETTERS_IN_OUTAGE: Final = 1000


@dataclass
class Outage:
    """An outage of a receiver, with its latest error."""

    started_at: float
    stalled_at: float
    """When it began, or when the receiver last accepted an outcome in spite of it."""
    seconds: float = 0.0
    status: int | None = None
    error: str = ""
    dead_letters: int = 0


@dataclass
class _Failure:
    first_at: float
    status: int | None = None
    first_refused_at: float = math.inf


@dataclass
class _Tenant:
    failures: ExpiringCache[int, _Failure]
    failing_since: float | None = None
    """When a new outcome failed, unless a later callback has succeeded."""
    attempts: float = 0.0
    failed_attempts: float = 0.0
    counted_at: float = -math.inf

    @property
    def is_failing(self) -> bool:
        return self.failing_since is not None or self.failed_attempts > _FAILING_SHARE * self.attempts

    def count_first_attempt(self, now: float, *, has_failed: bool) -> None:
        """Retries do not count, because a few refused outcomes would then look like an outage."""
        weight, self.counted_at = 0.5 ** ((now - self.counted_at) / _HALF_LIFE_SECONDS), now
        self.attempts = weight * self.attempts + 1
        self.failed_attempts = weight * self.failed_attempts + has_failed


class ReceiverHealth:
    """What one replica has seen of one receiver in the last minute. Use it from one event loop only."""

    def __init__(self, system: System, *, counts_tenants: bool = True) -> None:
        self._system = system
        self._counts_tenants = counts_tenants
        self._tenants = ExpiringCache[str, _Tenant](_RECENT_SECONDS, system)
        self._outage = ExpiringCache[None, Outage](_RECENT_SECONDS, system)
        self._accepted_at = self._rejection_reversed_at = -math.inf

    def record_success(self, name: str, outcome_key: int, duration_seconds: float = 0.0) -> None:
        """Note that a tenant's outcome was accepted. Its callback may have begun before an outage."""
        tenant, now = self._find_tenant(name), self._system.monotonic()
        self._accepted_at = max(self._accepted_at, started_at := now - duration_seconds)
        if tenant.failing_since is not None and tenant.failing_since <= started_at:
            tenant.failing_since = None
        if failure := tenant.failures.get(outcome_key):
            tenant.failures.discard(outcome_key)
            if failure.status in REJECTION_STATUSES:
                self._rejection_reversed_at = now
        else:
            tenant.count_first_attempt(now, has_failed=False)
        if outage := self._outage.get(None):
            if outage.status in REJECTION_STATUSES and now - outage.stalled_at >= _RETRY_SECONDS:
                self._rejection_reversed_at = now  # A Trigger may have no retry left that could show it.
            outage.stalled_at = now
            if not self._do_most_tenants_fail():
                self._outage.clear()

    def record_failure(
        self, name: str, outcome_key: int, status: int | None, message: str, *, is_reachable: bool
    ) -> CallbackFailed:
        """Note that a tenant's callback has failed, and return the error for the Broker."""
        tenant, now = self._find_tenant(name), self._system.monotonic()
        if not (failure := tenant.failures.get(outcome_key)):
            failure = _Failure(now)
            tenant.count_first_attempt(now, has_failed=True)
            if tenant.failing_since is None:
                tenant.failing_since = now
                if self._do_most_tenants_fail() or not self._counts_tenants:
                    self._accepted_at = -math.inf  # Until the next success, this may be a total outage.
        tenant.failures.put(outcome_key, failure).status = status
        if is_reachable and self._is_refusal(tenant, status, now):
            self._outage.clear()
            failure.first_refused_at = min(failure.first_refused_at, now)
            is_overdue = now - failure.first_refused_at >= _RETRY_SECONDS
            return OutcomeRefused(message, should_dead_letter=is_overdue or self._is_crowding(tenant))
        outage = self._outage.put(None, self._outage.get(None) or Outage(now, now))
        outage.seconds, outage.status, outage.error = now - outage.started_at, status, message
        makes_way = self._should_make_way(tenant, failure, outage, now)
        outage.dead_letters += makes_way
        return CallbackFailed(message, should_dead_letter=makes_way)

    def find_outage(self) -> Outage | None:
        """Return the current outage, once it has lasted a minute."""
        outage = self._outage.get(None)
        return outage if outage and outage.seconds >= _RECENT_SECONDS else None

    def _is_refusal(self, tenant: _Tenant, status: int | None, now: float) -> bool:
        recently = now - _RECENT_SECONDS
        if self._accepted_at < max(recently, tenant.failing_since or recently):
            return False
        # A receiver that accepts what it has rejected before has the wrong key in only some of its pods.
        if status in REJECTION_STATUSES and self._rejection_reversed_at < recently:
            return True
        return not self._do_most_tenants_fail()

    def _do_most_tenants_fail(self) -> bool:
        tenants = self._tenants.values() if self._counts_tenants else []
        return sum(tenant.is_failing for tenant in tenants) > len(tenants) / 2

    def _is_crowding(self, tenant: _Tenant) -> bool:
        """Return whether failures could hold half of a dispatcher's slots, and a tenant more than its own."""
        totals = accumulate(len(each.failures) for each in self._tenants.values())
        return len(tenant.failures) > _SLOTS_PER_TENANT and any(total > _CROWDED_SLOTS for total in totals)

    def _should_make_way(self, tenant: _Tenant, failure: _Failure, outage: Outage, now: float) -> bool:
        """A burst of refused outcomes looks like an outage until the dispatcher gets past it."""
        if outage.status is None or outage.dead_letters >= _MAX_DEAD_LETTERS_IN_OUTAGE:
            return False
        if outage.status in _UNAVAILABLE_STATUSES:
            return now - outage.stalled_at >= _RETRY_SECONDS and self._is_crowding(tenant)
        is_due = now - failure.first_at >= _RETRY_SECONDS or self._is_crowding(tenant)
        return is_due and now - outage.stalled_at >= _BRIEF_OUTAGE_SECONDS

    def _find_tenant(self, name: str) -> _Tenant:
        tenant = self._tenants.get(name) or _Tenant(ExpiringCache(_RECENT_SECONDS, self._system))
        return self._tenants.put(name, tenant)
