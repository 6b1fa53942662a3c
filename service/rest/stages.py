"""Endpoints that list and delete stages. A deployment creates a stage."""

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from automation.events.field_readers import format_value
from automation.events.function_ids import TENANT_ID
from automation.stages.manager import StageManager
from components.naming import stages
from service.auth.tenant_scope import select_tenant
from service.http.errors import NotFound
from service.http.responses import JSONResponse
from service.rest import parameters
from service.routes.routing import Endpoint


def endpoints(manager: StageManager) -> list[Endpoint]:
    """Return the endpoints."""

    async def list_stages(request: Request) -> Response:
        query = parameters.validate(request.query_params, {"third_party_id": TENANT_ID})
        scope = select_tenant(request, query.get("third_party_id", ""))
        found = await manager.list_stages(scope, skip_unreadable=True)
        described = [stage.as_json(tenant_id) for tenant_id, stage in found.items()]
        return JSONResponse({"stages": described, "count": len(described)})

    async def delete(request: Request) -> Response:
        tenant_id, dry_run = request.path_params["third_party_id"], await parameters.read_dry_run(request)
        is_visible = TENANT_ID.accepts(tenant_id) and request.state.holder.may_access(tenant_id)
        stage = (await manager.list_stages(tenant_id)).get(tenant_id) if is_visible else None
        if stage is None:
            raise NotFound(f"stage {format_value(tenant_id)} not found; GET /stages lists all stages")
        if not stages.stage_of(tenant_id):
            raise InvalidEvent(
                f"the {stages.PRODUCTION} stage cannot be deleted; delete its functions instead"
            )
        sender = request.state.context.sender
        remaining = [] if dry_run else await manager.delete(tenant_id, sender)
        names = sorted(function.parser_id for function in remaining)
        return JSONResponse({**stage.as_json(tenant_id), "remaining": names}, 202 if remaining else 200)

    return [Endpoint("GET", "/stages", list_stages), Endpoint("DELETE", "/stages/{third_party_id}", delete)]
