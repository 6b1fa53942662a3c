"""The quota `eventsPerSecond`, for events from a tenant's credentials and from its functions.

Events that a handler returns count too. They wait instead of being rejected.

Each replica counts only the events that it receives. Duplicates count again, because a sender chooses its
event IDs. An event of a stage must fit next to all events of its tenant, but one of production only next
to production's.
"""

from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from automation.quotas.enforcement import TenantQuotas
from components.naming import stages
from components.settings.tenant_quotas import Quota
from service.http.rate_limits import TENANT, Bucket, Rate, RateLimited, touch

WINDOW_SECONDS: Final = 10
"""The period over which the reported rate is averaged."""


class EventQuotaExceeded(RateLimited):
    """A tenant sends more events than its quota allows. None of the request's events was accepted."""

    def __init__(self, tenant: str, rate: Rate, wait_seconds: float, origin: str) -> None:
        super().__init__(TENANT, rate, wait_seconds, tenant)
        self.message = (
            f"quota exceeded: the {Quota.EVENTS_PER_SECOND} quota of tenant {tenant} is {rate.burst}; retry "
            f"in {max(wait_seconds, 0.1):.1f} s, or ask the operator to raise it {origin}"
        )
        self.args = (self.message,)


@dataclass
class _Allowance:
    """How much of a rate a tenant has used."""

    production: Bucket = field(default_factory=Bucket)
    total: Bucket = field(default_factory=Bucket)

    def take(self, rate: Rate, now: float, count: int, *, is_production: bool) -> float:
        """Add events and return 0. If they do not fit, return the seconds to wait instead."""
        wait = self.total.wait(rate, now, min(count, rate.burst))
        if is_production:
            wait = self.production.wait(rate, now, min(count, rate.burst))
        if not wait:
            self.total.level += count
            self.production.level += count if is_production else 0
        return wait

    def room(self, rate: Rate, now: float, size: int, *, is_production: bool) -> int:
        """Return how many events fit before the level reaches `size`."""
        bucket = self.production if is_production else self.total
        bucket.wait(rate, now)
        return max(0, int(size - bucket.level))


@dataclass
class _Account:
    """One tenant's recent events."""

    events: _Allowance = field(default_factory=_Allowance)
    commands: _Allowance = field(default_factory=_Allowance)
    counts: dict[int, int] = field(default_factory=dict)
    """Number of accepted events, by second."""


class EventQuota:
    """Charges events to tenants. `clock` returns monotonic seconds. Use it from one event loop."""

    def __init__(self, quotas: Callable[[], TenantQuotas], clock: Callable[[], float]) -> None:
        self._quotas = quotas
        self._clock = clock
        self._accounts = OrderedDict[str, _Account]()

    def charge(self, tenant_id: str, count: int = 1, *, is_command: bool = False) -> None:
        """Charge all events of a request to a tenant, or raise EventQuotaExceeded and charge none.

        More events than the quota are accepted together if it is unused, and later requests wait longer.
        Commands have a separate allowance, so that a tenant can delete a function that uses up the quota.
        """
        tenant, stage = stages.split_tenant(tenant_id)
        account, now = touch(self._accounts, tenant, _Account()), self._clock()
        if limit := self._quotas().limit(tenant, Quota.EVENTS_PER_SECOND):
            allowance, rate = account.commands if is_command else account.events, Rate(limit, limit)
            if wait := allowance.take(rate, now, count, is_production=not stage):
                self._quotas().count_rejection(Quota.EVENTS_PER_SECOND)
                raise EventQuotaExceeded(
                    tenant, rate, wait, self._quotas().find_origin(tenant, Quota.EVENTS_PER_SECOND)
                )
        if int(now) not in account.counts:
            account.counts = {**_recent(account.counts, now), int(now): 0}
        account.counts[int(now)] += count

    def charge_available(self, tenant_id: str, count: int, *, leaves_room: bool) -> int:
        """Charge as many events as fit now, and return their number. See `delayed_events.Allowance`."""
        tenant, stage = stages.split_tenant(tenant_id)
        if tenant and (limit := self._quotas().limit(tenant, Quota.EVENTS_PER_SECOND)):
            allowance = touch(self._accounts, tenant, _Account()).events
            size = (limit + 1) // 2 if leaves_room else limit
            count = min(
                count, allowance.room(Rate(limit, limit), self._clock(), size, is_production=not stage)
            )
        if tenant and count:
            self.charge(tenant_id, count)
        return count

    def rates(self) -> dict[str, float]:
        """Return the events per second that this replica has recently accepted, by tenant."""
        now = self._clock()
        counts = {tenant: _recent(account.counts, now) for tenant, account in self._accounts.items()}
        return {tenant: sum(recent.values()) / WINDOW_SECONDS for tenant, recent in counts.items() if recent}


def _recent(counts: dict[int, int], now: float) -> dict[int, int]:
    return {second: count for second, count in counts.items() if now - second < WINDOW_SECONDS}
