"""What a function uses of its tenant's quotas."""

from collections.abc import Mapping
from typing import Any, Final

from automation.functions.state import FunctionState
from components.manifests.function import FunctionArgs
from components.settings.tenant_quotas import Quota

PUBLIC_INSTANCES_FIELD: Final = "public_instances"
_LIST_FIELDS: Final = {Quota.INSTANCES: "max_instances", Quota.PUBLIC_INSTANCES: PUBLIC_INSTANCES_FIELD}
"""The fields of a function's list entry that report its usage."""


def usage_of(state: FunctionState) -> dict[str, int]:
    """Return a function's usage by quota. It covers the function both now and after its build or rollout."""
    if state.is_gone:
        return {}
    # A replay test that passes rolls out its candidate without another check.
    tested = state.trial.candidate if state.trial and state.trial.is_running else None
    deployments = (state.deployment, state.serving, tested)
    running = [deployment.configuration for deployment in deployments if deployment]
    scales = [
        (configuration.max_scale or FunctionArgs.max_scale, configuration.public)
        for configuration in (state.configuration, *running)
    ]
    return {
        Quota.FUNCTIONS: 1,
        Quota.INSTANCES: max(scale for scale, _ in scales),
        Quota.PUBLIC_INSTANCES: max(scale if public else 0 for scale, public in scales),
    }


def to_list_fields(state: FunctionState) -> dict[str, int]:
    """Return the fields of a function's list entry that report its usage."""
    usage = usage_of(state)
    return {field: usage[quota] for quota, field in _LIST_FIELDS.items() if usage.get(quota)}


def from_list_entry(entry: Mapping[str, Any]) -> dict[str, int]:
    """Return the usage that a function's list entry reports."""
    usage: dict[str, int] = {quota: entry[field] for quota, field in _LIST_FIELDS.items() if field in entry}
    return {Quota.FUNCTIONS: 1, **usage} if usage else {}
