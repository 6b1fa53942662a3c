"""Finds the stage that a request selects, within the stages that its credential can access."""

from starlette.requests import Request

from automation.errors import InvalidEvent
from automation.events.function_ids import TENANT_ID
from components.naming import stages
from service.auth.tenant_scope import select_tenant
from service.console.scope import ALL, PARAMETER, Scope
from service.rest.parameters import parameter_errors


def requested_scope(request: Request) -> Scope:
    """Return the stage in a request's path or query. Raises InvalidEvent and NotFound."""
    if PARAMETER in request.path_params:  # The page itself rejects a path that it cannot serve.
        return scope_of(request, request.path_params[PARAMETER])
    tenant_id = request.query_params.get(PARAMETER, "")
    if tenant_id in ("", ALL):
        only_stage = request.state.holder.tenant
        return scope_of(request, only_stage) if stages.stage_of(only_stage) else Scope()
    if problems := parameter_errors(PARAMETER, tenant_id, {PARAMETER: TENANT_ID}):
        raise InvalidEvent(problems[0])
    return Scope(select_tenant(request, tenant_id))


def scope_of(request: Request, name: str) -> Scope:
    """Return the stage of a tenant ID or of a function's full name, if the user can access it."""
    tenant_id = name.partition("/")[0]
    is_accessible = TENANT_ID.accepts(tenant_id) and request.state.holder.may_access(tenant_id)
    return Scope(tenant_id if is_accessible else "")


def enter_stage(request: Request, name: str, field: str) -> None:
    """Select the stage of the tenant ID or function that a form names. Raises InvalidEvent.

    A user who has selected a stage other than production must not change anything outside it.
    """
    selected, named = request.state.scope, scope_of(request, name)
    if named and not selected.is_production and named != selected:
        raise InvalidEvent(
            f"{field}: {name} is outside the selected stage; use the tenant {selected.tenant_id}, or switch "
            "to the other stage first"
        )
    request.state.scope = named or selected
