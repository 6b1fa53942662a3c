"""Keeps requests from storing anything under the ID of a deleted tenant."""

from starlette.requests import Request

from automation.quotas.tenant_records import TenantRecords
from service.route_policy import RoutePolicy
from service.routes.routing import Admit, Recheck


def block_deleted_tenants(authenticate: Admit, records: TenantRecords) -> Admit:
    """Return a function that authenticates a request, and then checks the tenant in its path."""

    async def admit(request: Request, policy: RoutePolicy) -> Recheck | None:
        recheck = await authenticate(request, policy)
        holder, tenant_id = getattr(request.state, "holder", None), request.path_params.get("third_party_id")
        if holder and tenant_id and policy.method not in ("GET", "HEAD") and holder.may_access(tenant_id):
            await records.load()
            records.require_existing(tenant_id)
        return recheck

    return admit
