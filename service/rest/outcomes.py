"""The endpoints that show and purge the outcomes of a tenant that wait for their callbacks."""

from dataclasses import asdict

from starlette.requests import Request
from starlette.responses import Response

from automation.functions.waiting_outcomes import TenantOutcomes
from automation.outbox.audit_log import AuditEntry, AuditLog
from automation.status.backlogs import Backlogs, Purged
from service.auth.token_creators import UNNAMED
from service.http.dry_runs import reject_dry_run
from service.http.responses import JSONResponse
from service.rest.parameters import tenant_from_path
from service.routes.routing import Endpoint


def endpoints(backlogs: Backlogs, audit_log: AuditLog) -> list[Endpoint]:
    """Return the endpoints."""

    async def show(request: Request) -> Response:
        tenant = tenant_from_path(request)
        waiting = await backlogs.read_outcomes()
        return JSONResponse(asdict(waiting.by_tenant.get(tenant, TenantOutcomes())))

    async def purge(request: Request) -> Response:
        await reject_dry_run(request)
        purged = await purge_outcomes(backlogs, audit_log, request, tenant_from_path(request))
        return JSONResponse({"purged": purged.queued, "complete": purged.complete})

    path = "/tenants/{tenant}/outcomes"
    return [Endpoint("GET", path, show), Endpoint("DELETE", path, purge)]


async def purge_outcomes(backlogs: Backlogs, audit_log: AuditLog, request: Request, tenant: str) -> Purged:
    """Delete a tenant's waiting outcomes, with an audit event. Raises PlatformError."""
    user = request.state.holder.name or UNNAMED
    entry = AuditEntry(action="outcomes.purge", resource_name=tenant, tenant=tenant, user=user)
    async with audit_log.record(entry):
        return await backlogs.purge_outcomes(tenant)
