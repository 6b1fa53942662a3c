"""Applies the quotas of CPU and memory to Jobs.

An event can change the size of its Job, so a Job counts while it runs and not by its function's settings. It
waits in the queue until it fits next to its tenant's functions and running Jobs.
"""

from collections import Counter, defaultdict
from collections.abc import Set
from dataclasses import dataclass

from automation.events.model import FunctionId
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.periodic.periodic_tasks import Isolated
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.reservations import Amounts


def read_running_jobs(queue: BuildQueue, tenant: str) -> dict[FunctionId, Amounts]:
    """Return the usage of a tenant's running Jobs, each under an ID that no function can have."""
    return {
        FunctionId(job.function.third_party_id, f"_{job.name}"): job.amounts
        for job in queue.jobs
        if not job.waits and tenant in ("", job.function.owner)
    }


@dataclass(frozen=True)
class _TenantUsage:
    by_tenant_id: defaultdict[str, Counter[str]]
    previews: Set[str]


class JobAdmission:
    """Decides which Jobs fit, for one pass over the queue. It reads each tenant's usage once."""

    def __init__(self, quotas: TenantQuotas, queue: BuildQueue) -> None:
        self._quotas = quotas
        self._queue = queue
        self._usage: dict[str, _TenantUsage | None] = {}
        """None if a tenant's usage is unknown. Its Jobs then wait."""

    def admit(self, job: BuildJob) -> bool:
        """Return whether a queued Job fits. If so, it counts as running."""
        tenant, own_id = job.function.owner, job.function.third_party_id
        if not (limits := self._quotas.limits(tenant, job.amounts)):
            return True
        if tenant not in self._usage:
            self._usage[tenant] = None
            with Isolated("failed to read the quota usage of a tenant", kl_tenant=tenant):
                self._usage[tenant] = self._read_usage(tenant)
        if (usage := self._usage[tenant]) is None:
            return False
        total = Counter(job.amounts)
        for tenant_id, amounts in usage.by_tenant_id.items():
            if own_id in usage.previews or tenant_id not in usage.previews:
                total.update(amounts)
        if any(total[quota] > limit for quota, limit in limits.items()):
            return False
        usage.by_tenant_id[own_id].update(job.amounts)
        return True

    def _read_usage(self, tenant: str) -> _TenantUsage:
        usage = _TenantUsage(defaultdict(Counter), self._quotas.read_previews(tenant))
        recorded = self._quotas.read_functions(tenant) | read_running_jobs(self._queue, tenant)
        for function, amounts in recorded.items():
            usage.by_tenant_id[function.third_party_id].update(amounts)
        return usage
