"""Keeps a token that is limited to temporary stages from changing a permanent stage through a route.

`automation.policies.event_admission` checks its events.
"""

from starlette.requests import Request

from automation.policies.event_admission import require_temporary_stage
from automation.stages.manager import StageManager
from service.route_policy import RoutePolicy
from service.routes.routing import Admit, Recheck


def protect_permanent_stages(authenticate: Admit, stages: StageManager) -> Admit:
    """Return a function that authenticates a request, and then checks the stage in its path."""

    async def admit(request: Request, policy: RoutePolicy) -> Recheck | None:
        recheck = await authenticate(request, policy)
        holder, tenant_id = (
            getattr(request.state, "holder", None),
            request.path_params.get("third_party_id", ""),
        )
        is_change = policy.method not in ("GET", "HEAD")
        # The route itself rejects a stage that the holder cannot access, without revealing it.
        if holder and holder.temporary_only and is_change and holder.may_access(tenant_id):
            await require_temporary(stages, tenant_id)
        return recheck

    return admit


async def require_temporary(stages: StageManager, tenant_id: str) -> None:
    """Reject a limited token's change of a permanent stage. Raises PlatformError."""
    require_temporary_stage(tenant_id, (await stages.list_stages(tenant_id)).get(tenant_id))
