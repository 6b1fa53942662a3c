"""The error for a change that exceeds a quota: what uses the quota, and how to free it."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from automation.errors import QuotaExceeded
from components.naming import stages
from components.settings.tenant_quotas import Quota

_INSTANCE_QUOTAS: Final = (Quota.INSTANCES, Quota.PUBLIC_INSTANCES)
_SIZE_QUOTAS: Final = (Quota.CPU, Quota.MEMORY, Quota.STORAGE)
_LOWER_REQUESTS: Final = "lower spec.resources.requests, spec.scaling.maxReplicas or the resources of Jobs"
_REMEDIES: Final = {
    Quota.FUNCTIONS: "delete a function",
    Quota.INSTANCES: "lower spec.scaling.maxReplicas of another function",
    Quota.PUBLIC_INSTANCES: "lower spec.scaling.maxReplicas of another public function",
    Quota.SECRETS: "remove all secrets of another function, or all shared secrets",
    Quota.TOKENS: "revoke a token",
    Quota.CPU: _LOWER_REQUESTS,
    Quota.MEMORY: _LOWER_REQUESTS,
    Quota.STORAGE: "delete a function, or wait until earlier uploads and build contexts expire",
    Quota.STAGES: "deploy to an existing stage",
}
"""How to reduce the other usage of each quota."""
_MAX_LISTED_STAGES: Final = 12


def quota_exceeded(
    tenant_id: str, quota: Quota, limit: int, requested: int, others: Counter[str], origin: str
) -> QuotaExceeded:
    """Return the error for a request. `others` is the other usage by stage, where production is empty.

    `origin` says where the limit is set.
    """
    tenant, stage = stages.split_tenant(tenant_id)
    usage = f"it already has {others.total()}"
    if quota in _INSTANCE_QUOTAS:
        usage = f"this function requests {requested} and the others use {others.total()}"
    elif quota in _SIZE_QUOTAS:
        usage = f"this request needs {requested} and the rest uses {others.total()}"
    remedies = (
        *_list_remedies(stage, quota, limit, requested, others),
        f"ask the operator to raise it {origin}",
    )
    summary = f"quota exceeded: the {quota} quota of tenant {tenant} is {limit}; {usage}"
    advice = ", or ".join(remedies)
    return QuotaExceeded(f"{summary}{_format_stages(others)}; {advice}", public=f"{summary}; {advice}")


def _list_remedies(
    stage: str, quota: Quota, limit: int, requested: int, others: Counter[str]
) -> Iterator[str]:
    """Yield what the tenant can do itself. With a limit of 0, it cannot free anything."""
    available = limit - others.total()
    if quota in _INSTANCE_QUOTAS and available > 0:
        override = " in this stage's entry under `stages:`" if stage else ""
        yield f"set spec.scaling.maxReplicas to {available}{override}"
    elif limit:
        yield _REMEDIES[quota]
    deletable = sum(amount for name, amount in others.items() if name not in ("", stage))
    if requested <= available + deletable:
        yield "delete functions in stages that you no longer need (CLI: `kn-lambda stage delete STAGE`)"
    if quota is Quota.PUBLIC_INSTANCES and available <= 0:
        yield "remove `public`"


def _format_stages(usage: Counter[str]) -> str:
    """List the usage by stage, largest first. The result is empty if only production uses the quota."""
    ranked = sorted((+usage).items(), key=lambda item: (-item[1], item[0]))
    if not any(stage for stage, _ in ranked):
        return ""
    parts = [f"{stage or stages.PRODUCTION}: {amount}" for stage, amount in ranked[:_MAX_LISTED_STAGES]]
    if rest := ranked[_MAX_LISTED_STAGES:]:
        parts.append(f"other stages: {sum(amount for _, amount in rest)}")
    return f" ({', '.join(parts)})"
