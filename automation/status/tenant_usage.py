"""Reports what tenants use of their quotas."""

from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass

from automation.builds.queue import BuildQueueReader
from automation.jobs.job_runs import JobRuns
from automation.ports import ObjectStore
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.jobs import read_running_jobs
from automation.quotas.storage import StorageQuota
from automation.secrets.function_secrets import list_indexed
from components.naming import stages
from components.settings.tenant_quotas import Quota


@dataclass(frozen=True, kw_only=True)
class TenantUsage:
    """Collects usage from the components that enforce each quota. Thread-safe."""

    quotas: TenantQuotas
    storage_quota: StorageQuota
    build_queue: BuildQueueReader
    job_runs: JobRuns
    objects: ObjectStore

    def read(self, tenant: str) -> Mapping[str, Counter[str]]:
        """Return the usage of functions, storage, builds, Jobs and Secrets by tenant. Raises PlatformError.

        Stages count towards their tenant. An empty `tenant` selects all tenants that use anything.
        """
        usage = defaultdict[str, Counter[str]](Counter)
        recorded = self.quotas.read_functions(tenant, skip_unreadable=True)
        recorded |= read_running_jobs(self.job_runs.queue(), tenant)
        stored = self.storage_quota.read_usage(tenant, skip_unreadable=True)
        for function, amounts in (recorded | stored).items():
            usage[function.owner].update(amounts)
        stage_ids = {name.third_party_id for name, amounts in recorded.items() if amounts.get(Quota.STAGES)}
        for name, count in Counter(map(stages.owner_of, stage_ids)).items():
            usage[name][Quota.STAGES] = count
        for function in list_indexed(self.objects, tenant):
            usage[function.owner][Quota.SECRETS] += 1
        for quota, queue in ((Quota.BUILDS, self.build_queue.read()), (Quota.JOBS, self.job_runs.queue())):
            for name, running in queue.running.items():
                usage[name][quota] = running
        return {name: used for name, used in usage.items() if used and tenant in ("", name)}
