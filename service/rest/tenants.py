"""The endpoints that list tenants with their quotas, and with their usage over a period."""

from collections import Counter
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.events.field_readers import parse_time
from automation.events.function_ids import NAME
from automation.events.string_formats import Syntax
from automation.metering.report import UsageReports
from automation.secrets.stored_tokens import StoredTokens
from automation.settings import AutomationSettings
from automation.status.tenant_usage import TenantUsage
from components import stages
from components.settings.tenant_quotas import Quota
from service.auth.tenant_scope import select_tenant
from service.dependencies import ServiceDependencies
from service.http.responses import JSONResponse
from service.rest import parameters
from service.routes.routing import Endpoint

_TIME: Final = Syntax("a time such as 2026-11-01T00:00:00Z", lambda text: parse_time(text) is not None)


def endpoints(
    service: ServiceDependencies,
    *,
    settings: AutomationSettings,
    tenant_usage: TenantUsage,
    stored_tokens: StoredTokens,
    usage_reports: UsageReports,
) -> list[Endpoint]:
    """Return the endpoints."""

    async def list_tenants(request: Request) -> Response:
        query = parameters.validate(request.query_params, {"third_party_id": NAME})
        selected = stages.owner_of(select_tenant(request, query.get("third_party_id", "")))
        usage = await service.readers.call(tenant_usage.read, selected)
        rates = service.event_quota.rates()
        tokens = Counter(stages.owner_of(token.tenant) for token in (await stored_tokens.read_all()).values())
        known = {*usage, *rates, *tokens, *settings.tenants.quota_overrides} - {""}
        tenants = []
        for tenant in [selected] if selected else sorted(known):
            used: dict[str, float] = {
                **usage.get(tenant, {}),
                Quota.EVENTS_PER_SECOND: rates.get(tenant, 0),
                Quota.TOKENS: tokens[tenant],
            }
            quotas = {
                quota: {"used": used.get(quota, 0), "limit": settings.quota_of(tenant, quota)}
                for quota in Quota
            }
            tenants.append({"tenant": tenant, "quotas": quotas})
        return JSONResponse({"tenants": tenants, "count": len(tenants)})

    async def get_usage(request: Request) -> Response:
        allowed = {"third_party_id": NAME, "since": _TIME, "until": _TIME}
        query = parameters.validate(request.query_params, allowed)
        scope = select_tenant(request, query.get("third_party_id", ""))
        since, until = parse_time(query.get("since")), parse_time(query.get("until"))
        return JSONResponse(await usage_reports.read(scope, since, until))

    return [Endpoint("GET", "/tenants", list_tenants), Endpoint("GET", "/usage", get_usage)]
