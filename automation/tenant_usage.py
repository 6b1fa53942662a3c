"""Reports what tenants use of their quotas."""

from collections import Counter, defaultdict
from collections.abc import Mapping

from automation.builds.queue import BuildQueueReader
from automation.calls.job_runs import JobRuns
from automation.function_secrets import list_indexed
from automation.function_stacks.function_list import FunctionList
from automation.functions import quota_usage
from automation.ports import ObjectStore
from components import stages
from components.settings.tenant_quotas import Quota


def read_usage(
    tenant: str, functions: FunctionList, builds: BuildQueueReader, jobs: JobRuns, objects: ObjectStore
) -> Mapping[str, Counter[str]]:
    """Return the usage of functions, builds, Jobs and Secrets by tenant. Raises PlatformError.

    Stages count towards their tenant. An empty `tenant` selects all tenants that use anything.
    """
    usage = defaultdict[str, Counter[str]](Counter)
    for entry in functions.summaries(tenant):
        usage[stages.owner_of(entry["third_party_id"])].update(quota_usage.from_list_entry(entry))
    for function in list_indexed(objects, tenant):
        usage[function.owner][Quota.SECRETS] += 1
    for quota, queue in ((Quota.BUILDS, builds.read()), (Quota.JOBS, jobs.queue())):
        for name, running in queue.running.items():
            usage[name][quota] = running
    return {name: used for name, used in usage.items() if used and tenant in ("", name)}
