"""Isolation, quotas and placement of the tenants of an environment."""

from dataclasses import dataclass
from typing import ClassVar, Final

from components.manifests.placement import Placement
from components.settings import tenant_placement, tenant_quotas, values
from components.settings.fields import Group, setting
from components.settings.tenant_placement import Workload
from components.settings.tenant_tables import EVERY_TENANT

FAILOVER_SECONDS: Final = 20


@dataclass(frozen=True, kw_only=True)
class TenantSettings(Group):
    """Whether tenants have to trust each other, what they may use, and where their pods run."""

    PREFIX: ClassVar[str] = "tenant"

    isolation: bool = setting(values.flag, True, variable="TENANT_ISOLATION")
    """Whether a tenant's functions and builds are isolated from those of other tenants.

    With `false`, all tenants trust each other: the code of any of them can read and change all functions.
    Before you switch it on, `kn-lambda env doctor` lists what would stop working.
    """
    placement: str = setting(values.checked(tenant_placement.parse), "", variable="TENANT_PLACEMENT")
    """The `runtimeClassName`, `nodeSelector` and `tolerations` of functions, Jobs and builds, by tenant.

    An example is `{"*": {"runtimeClassName": "gvisor"}, "acme": {"nodeSelector": {"pool": "acme"}}}`. `*` has
    the defaults. A change also applies to running functions.

    Type: JSON object.
    Default: any node, and its default runtime.
    """

    failover_seconds: int = setting(values.within(0, 3600), 0, variable="TENANT_FAILOVER_SECONDS")
    """Seconds after which the instances of functions are replaced if their node is not ready.

    With 0, the cluster's default applies, which is usually 300. Other values need Knative's feature flag
    `kubernetes.podspec-tolerations`. A change also applies to running functions.

    Default: `20`, or `0` if `knativeManaged` is `false`.
    """

    quotas: str = setting(values.checked(tenant_quotas.parse), "", variable="TENANT_QUOTAS")
    """Limits by tenant: `functions`, `instances`, `publicInstances`, `builds`, `jobs`, `eventsPerSecond`,
    `secrets`, `tokens`, `cpuMillicores`, `memoryMib`, `storageMib` and `stages`.

    An example is `{"*": {"functions": 20}, "acme": {"functions": 200}}`. `*` applies to all tenants, and
    `null` means no limit. A limit that the key does not name keeps its default.

    Type: JSON object.
    Default: see [Quotas](../operations/tenants.md).
    """

    logs_mib: int = setting(values.within(0, 1_000_000_000), 102_400, variable="TENANT_LOGS_MIB")
    """Storage for the logs and failed invocations of each tenant with its stages, in MiB. 0 means no limit.

    Above the limit, log lines and failed invocations are only counted.

    Default: a quarter of `storesVolumeGib` with the in-cluster storage; otherwise `102400`.
    """

    usage_days: int = setting(values.count, 400, variable="TENANT_USAGE_DAYS")
    """Days for which the hourly usage of tenants is kept. `kn-lambda tenants --since` reports it."""

    def __post_init__(self) -> None:
        """Complete the quotas, so that raising one limit keeps the others."""
        object.__setattr__(self, "quotas", tenant_quotas.add_defaults(self.quotas))

    def quotas_of(self, tenant: str) -> tenant_quotas.Limits:
        """Return the limits of a tenant, from `tenantQuotas` and its defaults."""
        return tenant_quotas.resolve(self.quotas, tenant)

    @property
    def quota_overrides(self) -> list[str]:
        """The tenants that have their own entry in `tenantQuotas`."""
        return [tenant for tenant in tenant_quotas.parse(self.quotas) if tenant != EVERY_TENANT]

    def placement_of(self, tenant: str, workload: Workload) -> Placement:
        """Return where a tenant's pods of one kind run."""
        placement = tenant_placement.resolve(self.placement, tenant, workload)
        # Jobs and builds would lose their work, so they wait longer for their node to return.
        if self.failover_seconds and workload is Workload.FUNCTIONS:
            return placement.leave_failed_nodes(self.failover_seconds)
        return placement

    @property
    def placements(self) -> dict[tuple[str, Workload], Placement]:
        """The placement of each workload, for the defaults and for each tenant with overrides."""
        tenants = tenant_placement.parse(self.placement)
        return {(tenant, kind): self.placement_of(tenant, kind) for tenant in tenants for kind in Workload}

    @property
    def function_pod_fields(self) -> tuple[str, ...]:
        """The pod fields that the placement of any tenant's functions sets. Knative must allow them."""
        tenants = (EVERY_TENANT, *tenant_placement.parse(self.placement))
        placements = [self.placement_of(tenant, Workload.FUNCTIONS) for tenant in tenants]
        return tuple(sorted({name for placement in placements for name in placement.pod_fields()}))
