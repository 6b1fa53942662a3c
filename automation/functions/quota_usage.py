"""What a function uses of its tenant's quotas."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Literal

from automation.api_types.functions import FunctionSummaryJson, QuotaUsageJson
from automation.events.configuration import Configuration
from automation.functions.program import resource_args
from automation.functions.state import FunctionState
from components.manifests.function import FunctionArgs
from components.naming import stages
from components.settings.tenant_quotas import MIB, Quota
from kn_common import quantities

PUBLIC_INSTANCES_FIELD: Final = "public_instances"
_ListField = Literal["max_instances", "public_instances", "max_cpu_millicores", "max_memory_mib"]
_LIST_FIELDS: Final[Mapping[Quota, _ListField]] = {
    Quota.INSTANCES: "max_instances",
    Quota.PUBLIC_INSTANCES: PUBLIC_INSTANCES_FIELD,
    Quota.CPU: "max_cpu_millicores",
    Quota.MEMORY: "max_memory_mib",
}
"""The fields of a function's list entry that report its usage."""


@dataclass(frozen=True)
class Usage:
    """How much of a quota a tenant uses."""

    used: int
    limit: int | None
    """None means no limit."""
    increase: int = 0
    """The part of `used` that a planned change adds."""


def usage_of(state: FunctionState) -> dict[str, int]:
    """Return a function's usage by quota. It covers the function both now and after its build or rollout."""
    if state.is_gone:
        return {}
    # A replay test that passes rolls out its candidate without another check.
    tested = state.replay_test.candidate if state.replay_test and state.replay_test.is_running else None
    deployments = (state.deployment, state.serving, tested)
    running = [deployment.configuration for deployment in deployments if deployment]
    peaks = [_usage_at_max_scale(configuration) for configuration in (state.configuration, *running)]
    usage = {quota.value: max(peak[quota] for peak in peaks) for quota in _LIST_FIELDS}
    return usage | _count_function(state.function.third_party_id)


def usage_of_requests(cores: float, memory_bytes: float, count: int = 1) -> dict[str, int]:
    """Return the usage of containers with these requests."""
    return {Quota.CPU: count * round(1000 * cores), Quota.MEMORY: count * math.ceil(memory_bytes / MIB)}


def to_list_fields(state: FunctionState) -> QuotaUsageJson:
    """Return the fields of a function's list entry that report its usage."""
    usage, fields = usage_of(state), QuotaUsageJson()
    for quota, field in _LIST_FIELDS.items():
        if usage.get(quota):
            fields[field] = usage[quota]
    return fields


def from_list_entry(entry: FunctionSummaryJson) -> dict[str, int]:
    """Return the usage that a function's list entry reports."""
    usage: dict[str, int] = {quota: entry[field] for quota, field in _LIST_FIELDS.items() if field in entry}
    return usage | _count_function(entry["third_party_id"]) if usage else {}


def _usage_at_max_scale(configuration: Configuration) -> dict[str, int]:
    scale = configuration.max_scale or FunctionArgs.max_scale
    cpu, memory = resource_args(configuration)["requests"]
    return {
        Quota.INSTANCES: scale,
        Quota.PUBLIC_INSTANCES: scale if configuration.public else 0,
        **usage_of_requests(quantities.number(cpu), quantities.number(memory), scale),
    }


def _count_function(tenant_id: str) -> dict[str, int]:
    return {Quota.FUNCTIONS: 1, Quota.STAGES: 1 if stages.stage_of(tenant_id) else 0}
