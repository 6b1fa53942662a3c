"""Changes to an environment's default quota."""

import dataclasses
from dataclasses import dataclass
from typing import ClassVar

from components.manifests.capacity import Capacity
from components.manifests.quota import enlarge_capacity
from components.settings import values
from components.settings.environment_defaults import CAPACITIES
from components.settings.fields import Group, setting
from components.settings.functions import FunctionSettings


@dataclass(frozen=True, kw_only=True)
class QuotaSettings(Group):
    """Overrides for the values of the same name in CAPACITIES. None keeps the default."""

    PREFIX: ClassVar[str] = "quota"

    requests_cores: int | None = setting(values.count, None)
    """Total CPU requests of all functions, in cores."""
    requests_gib: int | None = setting(values.count, None)
    """Total memory requests of all functions, in GiB."""
    limits_cores: int | None = setting(values.count, None)
    """Total CPU limits of all functions, in cores.

    With `functionLimitsMillicores` or `functionKeepWarmSeconds`, the default is enough for `quotaPods`
    instances.
    """
    limits_gib: int | None = setting(values.count, None)
    """Total memory limits of all functions, in GiB."""
    pods: int | None = setting(values.count, None)
    """Maximum number of function pods.

    With `functionKeepWarmSeconds`, the default grows by `quotaFunctions`, and the defaults of the requests
    and limits grow to match.
    """
    functions: int | None = setting(values.count, None)
    """Maximum number of functions, including idle ones. With Triggers, each has a dispatcher pod.

    An additional function is rejected with an error that names the quota.
    """
    builds: int | None = setting(values.count, None)
    """Maximum number of concurrent builds. Additional builds are queued."""
    volume_claims: int | None = setting(values.count, None)
    """Maximum number of PersistentVolumeClaims."""

    def capacity(self, environment: str, functions: FunctionSettings) -> Capacity | None:
        """Return the environment's quota, or None in `local`, which does not enforce one."""
        row = CAPACITIES.get(environment)
        if row is None:
            return None
        warm_pods = row.functions if self.functions is None else self.functions
        row = enlarge_capacity(
            row,
            pods=self.pods,
            warm_pods=warm_pods if functions.keep_warm_seconds else 0,
            millicores=functions.limits_millicores,
            proxy=functions.queue_proxy,
        )
        overrides = {name: value for name, value in dataclasses.asdict(self).items() if value is not None}
        return dataclasses.replace(row, helper_millicores=functions.helper_millicores, **overrides)

    def compare_requests(self, environment: str, functions: FunctionSettings) -> list[str]:
        """Reject requests above the limits, defaults included."""
        effective = self.capacity(environment, functions) or self
        errors = []
        for unit, title in (("cores", "Cores"), ("gib", "Gib")):
            request, limit = (getattr(effective, f"{kind}_{unit}") for kind in ("requests", "limits"))
            if request is not None and limit is not None and request > limit:
                errors.append(
                    f"quotaRequests{title} is {request} and quotaLimits{title} is {limit}:"
                    " requests cannot exceed limits; raise the limits or lower the requests"
                )
        return errors
