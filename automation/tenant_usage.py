"""Reports what tenants use of their quotas."""

from collections import Counter, defaultdict
from collections.abc import Mapping

from automation.builds.queue import BuildQueueReader
from automation.calls.job_runs import JobRuns
from automation.function_secrets import list_indexed
from automation.ports import ObjectStore
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.jobs import read_running_jobs
from automation.quotas.storage import StorageQuota
from components import stages
from components.settings.tenant_quotas import Quota


def read_usage(
    tenant: str,
    quotas: TenantQuotas,
    storage: StorageQuota,
    builds: BuildQueueReader,
    jobs: JobRuns,
    objects: ObjectStore,
) -> Mapping[str, Counter[str]]:
    """Return the usage of functions, storage, builds, Jobs and Secrets by tenant. Raises PlatformError.

    Stages count towards their tenant. An empty `tenant` selects all tenants that use anything.
    """
    usage = defaultdict[str, Counter[str]](Counter)
    recorded = quotas.read_functions(tenant) | read_running_jobs(jobs.queue(), tenant)
    for function, amounts in (recorded | storage.read_usage(tenant)).items():
        usage[function.owner].update(amounts)
    stage_ids = {name.third_party_id for name, amounts in recorded.items() if amounts.get(Quota.STAGES)}
    for name, count in Counter(map(stages.owner_of, stage_ids)).items():
        usage[name][Quota.STAGES] = count
    for function in list_indexed(objects, tenant):
        usage[function.owner][Quota.SECRETS] += 1
    for quota, queue in ((Quota.BUILDS, builds.read()), (Quota.JOBS, jobs.queue())):
        for name, running in queue.running.items():
            usage[name][quota] = running
    return {name: used for name, used in usage.items() if used and tenant in ("", name)}
