"""Restricts a request to the tenant of its credential."""

from starlette.requests import Request

from automation.errors import FunctionUnknown
from automation.events.model import FunctionId
from components.naming import stages
from service.http.errors import AccessDenied, NotFound
from service.route_policy import TenantScope


def enforce_scope(request: Request) -> None:
    """Check the route's tenant scope for an authenticated request. Raises AccessDenied or a 404 error."""
    tenant, policy = request.state.context.tenant, request.scope["route_policy"]
    if not tenant:
        return
    if policy.scope is TenantScope.DENIED:
        raise AccessDenied(
            f"{policy.method} {policy.path} concerns all tenants, but this credential is restricted to "
            f"tenant {tenant}; use a token without a tenant"
        )
    if policy.scope is TenantScope.PATH:
        ids = request.path_params
        require_own_function(tenant, FunctionId(ids["third_party_id"], ids["parser_id"]))


def require_own_function(tenant: str, function: FunctionId) -> None:
    """Raise the error for a missing function if it belongs to another tenant. No tenant means all tenants."""
    if not function.matches(tenant):
        raise FunctionUnknown.for_unknown_function(function)


def select_tenant(request: Request, requested: str = "") -> str:
    """Return the tenant filter of a list. An empty string selects all tenants. Raises NotFound."""
    tenant: str = request.state.context.tenant
    if requested and not stages.includes(tenant, requested):
        raise NotFound(f"tenant {requested} not found; this credential can access only tenant {tenant}")
    return requested or tenant
