"""Rejects changes that would take a tenant above a quota.

Only a change that increases a function's usage is checked. A tenant that is above a lowered quota can
therefore still deploy, shrink and delete its functions. Builds and Jobs wait in `BuildQueue` instead, and
`service.events.event_quota` limits events.

A preview must fit next to everything that its tenant uses. Production and the permanent stages must fit only
next to each other, so previews never block them.
"""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Set

from automation.errors import StackBusy
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.functions import quota_usage
from automation.functions.quota_usage import Usage
from automation.quotas.rejections import quota_exceeded
from automation.quotas.reservations import Amounts, Reservations
from automation.quotas.stage_expiries import Expiries
from automation.quotas.tenant_records import TenantRecords
from automation.settings import AutomationSettings
from components.naming import stages
from components.settings.tenant_quotas import KEY, Quota
from kn_common.system import System

ReadUsage = Callable[[], Mapping[FunctionId, Amounts]]
"""Returns the recorded usage of a tenant's functions in all stages. Raises PlatformError."""


class TenantQuotas:
    """Checks changes against the quotas. Thread-safe."""

    def __init__(
        self,
        settings: AutomationSettings,
        records: TenantRecords,
        reservations: Reservations,
        expiries: Expiries,
        functions: FunctionList,
        system: System,
    ) -> None:
        self._settings = settings
        self.records = records
        self._reservations = reservations
        self._expiries = expiries
        self._functions = functions
        self._lock = system.lock()
        self.rejections = Counter[Quota]()
        """Number of rejected requests since this process started."""

    def limit(self, tenant: str, quota: Quota) -> int | None:
        """Return a tenant's limit, or None if it has none. Its record overrides the stack."""
        return self.records.get(tenant).quotas.get(quota, self._settings.quota_of(tenant, quota))

    def find_origin(self, tenant: str, quota: Quota) -> str:
        """Return how an operator raises a limit, as the end of a sentence."""
        if quota in self.records.get(tenant).quotas:
            return f"for this tenant (CLI: `kn-lambda tenant set {tenant} --quota {quota}=LIMIT`)"
        has_own_key = quota is Quota.PUBLIC_INSTANCES and quota not in self._settings.tenants.quotas_of(
            tenant
        )
        return f"in the stack key {'functionPublicInstances' if has_own_key else KEY}"

    def limits(self, tenant: str, quotas: Iterable[str]) -> dict[Quota, int]:
        """Return a tenant's limits for those of the quotas that have one."""
        limits = {quota: self.limit(tenant, quota) for quota in map(Quota, quotas)}
        return {quota: limit for quota, limit in limits.items() if limit is not None}

    def read_functions(self, tenant: str, *, skip_unreadable: bool = False) -> dict[FunctionId, Amounts]:
        """Return the recorded usage of the functions of a tenant, or of all. Raises PlatformError."""
        return {
            FunctionId.from_json(entry): quota_usage.from_list_entry(entry)
            for entry in self._functions.summaries(tenant, skip_unreadable=skip_unreadable)
        }

    def read_previews(self, tenant: str) -> set[str]:
        """Return the tenant IDs of a tenant's temporary stages. Raises PlatformError."""
        return set(self._expiries.read_all(tenant))

    @contextlib.contextmanager
    def reserve(
        self,
        function: FunctionId,
        before: Amounts,
        after: Amounts,
        read_usage: ReadUsage,
        *,
        dry_run: bool,
        has_ttl: bool = False,
    ) -> Iterator[dict[Quota, Usage]]:
        """Reserve what a function will use, while the block records the change.

        Yields the tenant's new usage of each limited quota that increases. Raises QuotaExceeded, or StackBusy
        if the result depends on changes that are still in progress. `has_ttl` means that the change makes
        its stage temporary.
        """
        tenant, stage = function.owner, function.stage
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
            in_use = {name.third_party_id for name in (*recorded, *(other.function for other in ahead))}
            ignored = set() if has_ttl else self._find_ignored_stages(function, in_use, increased)
            for quota in increased:
                others = {
                    name: amounts.get(quota, 0)
                    for name, amounts in recorded.items()
                    if name != function and name.third_party_id not in ignored
                }
                if quota is Quota.STAGES and any(others[name] for name in others if name.stage == stage):
                    continue  # The stage exists already.
                self._require(function.third_party_id, quota, after[quota], _by_stage(quota, others, stage))
                for reservation in ahead:
                    if (name := reservation.function) != function and name.third_party_id not in ignored:
                        others[name] = max(others.get(name, 0), reservation.amounts.get(quota, 0))
                used = after[quota] + _by_stage(quota, others, stage).total()
                usage[quota] = Usage(used, self.limit(tenant, quota), after[quota] - before.get(quota, 0))
            for quota, expected in usage.items():
                if expected.limit is not None and expected.used > expected.limit:
                    raise StackBusy(
                        f"changes in progress have reserved the rest of the {quota} quota of tenant {tenant} "
                        f"({expected.limit}); retry shortly"
                    )
            yield usage

    def require(self, tenant: str, quota: Quota, requested: int, others: int) -> None:
        """Raise QuotaExceeded if a request does not fit next to the tenant's other usage."""
        self._require(tenant, quota, requested, Counter({"": others}))

    def require_job(self, function: FunctionId, amounts: Amounts) -> None:
        """Raise Suspended, or QuotaExceeded if a Job would not fit even after the others have ended."""
        self.records.require_active(function.owner, function)
        job = FunctionId(function.third_party_id, "_job")
        with self.reserve(job, {}, amounts, lambda: self.read_functions(function.owner), dry_run=True):
            pass

    def count_rejection(self, quota: Quota) -> None:
        """Count a request that a quota has rejected."""
        with self._lock:
            self.rejections[quota] += 1

    def _require(self, tenant_id: str, quota: Quota, requested: int, others_by_stage: Counter[str]) -> None:
        tenant = stages.owner_of(tenant_id)
        limit = self.limit(tenant, quota)
        if limit is not None and requested + others_by_stage.total() > limit:
            self.count_rejection(quota)
            raise quota_exceeded(
                tenant_id, quota, limit, requested, others_by_stage, self.find_origin(tenant, quota)
            )

    def _find_ignored_stages(self, function: FunctionId, in_use: Set[str], quotas: list[Quota]) -> Set[str]:
        """Return the tenant IDs whose usage a change need not fit next to: previews, unless it is in one."""
        candidates = {tenant_id for tenant_id in in_use if stages.stage_of(tenant_id)}
        if not candidates:
            return set()
        previews = self.read_previews(function.owner)
        # A preview gets its secrets and uploads before the deployment that sets its expiry.
        if Quota.SECRETS in quotas or Quota.STORAGE in quotas:
            functions = self.read_functions(function.owner)
            deployed = {name.third_party_id for name, amounts in functions.items() if amounts}
            previews |= {*candidates, function.third_party_id} - deployed - {function.owner}
        return set() if function.third_party_id in previews else previews


def _by_stage(quota: Quota, amounts: Mapping[FunctionId, int], own_stage: str) -> Counter[str]:
    """Sum the other usage of a quota by stage. The functions of a stage together count as one stage."""
    if quota is Quota.STAGES:
        return Counter({name.stage: 1 for name in amounts if amounts[name] and name.stage != own_stage})
    by_stage = Counter[str]()
    for name, amount in amounts.items():
        by_stage[name.stage] += amount
    return by_stage
