"""Rejects changes that would take a tenant above a quota.

Only a change that increases a function's usage is checked. A tenant that is above a lowered quota can
therefore still deploy, shrink and delete its functions. Builds and Jobs wait in `BuildQueue` instead, and
`service.event_quota` limits events.
"""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from automation.errors import QuotaExceeded, StackBusy
from automation.events.model import FunctionId
from automation.quotas.reservations import Amounts, Reservations
from automation.settings import AutomationSettings
from components.settings import tenant_quotas
from components.settings.tenant_quotas import Quota
from kn_common.state_storage.system import System

_SCALE_REMEDY: Final = "set spec.scaling.maxReplicas to {available}"
_TEXTS: Final = {
    Quota.FUNCTIONS: ("", "delete a function"),
    Quota.INSTANCES: (
        "this function requests {requested} and the others use {others}",
        "lower spec.scaling.maxReplicas of another function",
    ),
    Quota.PUBLIC_INSTANCES: (
        "this function requests {requested} and the others use {others}",
        "remove `public`",
    ),
    Quota.SECRETS: ("", "remove all secrets of another function, or all shared secrets"),
    Quota.TOKENS: ("", "revoke a token"),
}
"""For each quota: how an error describes the usage if it is not a count, and the remedy if none is left."""

ReadUsage = Callable[[], Mapping[FunctionId, Amounts]]
"""Returns the recorded usage of a tenant's functions in all stages. Raises PlatformError."""


@dataclass(frozen=True)
class Usage:
    """How much of a quota a tenant uses."""

    used: int
    limit: int | None
    """None means no limit."""


class TenantQuotas:
    """Checks changes against the quotas. Thread-safe."""

    def __init__(self, settings: AutomationSettings, reservations: Reservations, system: System) -> None:
        self._settings = settings
        self._reservations = reservations
        self._lock = system.lock()
        self.rejections = Counter[Quota]()
        """Number of rejected requests since this process started."""

    def limit(self, tenant: str, quota: Quota) -> int | None:
        """Return a tenant's limit, or None if it has none."""
        return self._settings.quota_of(tenant, quota)

    @contextlib.contextmanager
    def reserve(
        self, function: FunctionId, before: Amounts, after: Amounts, read_usage: ReadUsage, *, dry_run: bool
    ) -> Iterator[dict[Quota, Usage]]:
        """Reserve what a function will use, while the block records the change.

        Yields the tenant's new usage of each limited quota that increases. Raises QuotaExceeded, or StackBusy
        if the result depends on changes that are still in progress.
        """
        tenant = function.owner
        increased = [
            quota
            for quota in Quota
            if after.get(quota, 0) > before.get(quota, 0) and self.limit(tenant, quota) is not None
        ]
        if not increased:
            yield {}
            return
        with contextlib.ExitStack() as cleanup:
            ahead = [] if dry_run else cleanup.enter_context(self._reservations.reserve(function, after))
            recorded, usage = read_usage(), {}
            for quota in increased:
                others = {name: amounts.get(quota, 0) for name, amounts in recorded.items()}
                others.pop(function, None)
                self.require(tenant, quota, after[quota], sum(others.values()))
                for reservation in ahead:
                    if (name := reservation.function) != function:
                        others[name] = max(others.get(name, 0), reservation.amounts.get(quota, 0))
                usage[quota] = Usage(after[quota] + sum(others.values()), self.limit(tenant, quota))
            for quota, expected in usage.items():
                if expected.limit is not None and expected.used > expected.limit:
                    raise StackBusy(
                        f"changes in progress have reserved the rest of the {quota} quota of tenant {tenant} "
                        f"({expected.limit}); retry shortly"
                    )
            yield usage

    def require(self, tenant: str, quota: Quota, requested: int, others: int) -> None:
        """Raise QuotaExceeded if a request does not fit next to the tenant's other usage."""
        limit = self.limit(tenant, quota)
        if limit is None or requested + others <= limit:
            return
        self.count_rejection(quota)
        usage, remedy = _TEXTS[quota]
        if limit > others:
            remedy = _SCALE_REMEDY.format(available=limit - others)
        usage = usage.format(requested=requested, others=others) or f"it already has {others}"
        is_in_table = quota in self._settings.tenants.quotas_of(tenant)
        key = "functionPublicInstances" if quota is Quota.PUBLIC_INSTANCES and not is_in_table else None
        # With a limit of 0, the tenant cannot free anything.
        own_remedy = f"{remedy}, or " if limit or quota is Quota.PUBLIC_INSTANCES else ""
        raise QuotaExceeded(
            f"quota exceeded: the {quota} quota of tenant {tenant} is {limit}; {usage}; {own_remedy}"
            f"ask the operator to raise it in the stack key {key or tenant_quotas.KEY}"
        )

    def count_rejection(self, quota: Quota) -> None:
        """Count a request that a quota has rejected."""
        with self._lock:
            self.rejections[quota] += 1
