"""The endpoints that list, change and delete tenants, and report their usage over a period."""

import asyncio
import datetime
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from automation.events.field_readers import TIME, format_value, parse_time
from automation.events.function_ids import NAME
from automation.metering.report import UsageReports
from automation.secrets.stored_tokens import StoredTokens
from automation.settings import AutomationSettings
from automation.stages.manager import StageManager
from automation.status.tenant_usage import TenantUsage
from automation.tenants import remains
from automation.tenants.manager import TenantManager
from components.naming import stages
from components.settings.tenant_quotas import Limits, Quota, parse_limits
from components.settings.tenant_tables import check_fields
from service.auth.event_signatures import Signatures
from service.auth.tenant_scope import select_tenant
from service.auth.tokens import Tokens
from service.dependencies import ServiceDependencies
from service.http.request_body import read_object
from service.http.responses import JSONResponse
from service.rest import parameters
from service.routes.routing import Endpoint

_EXAMPLE: Final = '{"quotas": {"functions": 20}, "suspended": false}'
_PAUSE_PATH: Final = "/functions/{third_party_id}/{parser_id}/pause"


@dataclass(frozen=True)
class TenantList:
    """Lists tenants for the API and the console."""

    service: ServiceDependencies
    settings: AutomationSettings
    usage: TenantUsage
    stored_tokens: StoredTokens
    usage_reports: UsageReports

    async def read(self, scope: str, also: Iterable[str] = ()) -> list[dict[str, Any]]:
        """Return the tenant of a scope, or all tenants, with quotas and usage. Raises PlatformError.

        The tenants in `also` are among all tenants even if they have nothing left.
        """
        selected, quotas, rates = stages.owner_of(scope), self.usage.quotas, self.service.event_quota.rates()
        tokens = Counter(
            stages.owner_of(token.tenant) for token in (await self.stored_tokens.read_all()).values()
        )

        def describe(tenant: str, stored: Counter[str]) -> dict[str, Any]:
            used = {**stored, Quota.EVENTS_PER_SECOND: rates.get(tenant, 0), Quota.TOKENS: tokens[tenant]}
            record = quotas.records.get(tenant)
            return {
                **record.as_json(tenant),
                "paused_functions": [
                    name for name in record.paused if stages.includes(scope, name.partition("/")[0])
                ],
                "quotas": {
                    quota: {"used": used.get(quota, 0), "limit": quotas.limit(tenant, quota)}
                    for quota in Quota
                },
            }

        def describe_all() -> list[dict[str, Any]]:
            quotas.records.poll()
            usage = self.usage.read(selected)
            known = {*usage, *rates, *tokens, *quotas.records.cached, *self.settings.tenants.quota_overrides}
            tenants = [selected] if selected else sorted(known.union(also) - {""})
            return [describe(tenant, usage.get(tenant, Counter())) for tenant in tenants]

        return await self.service.readers.call(describe_all)

    async def read_usage(
        self,
        request: Request,
        scope: str,
        since: datetime.datetime | None,
        until: datetime.datetime | None = None,
        *,
        by_function: bool = False,
    ) -> dict[str, Any]:
        """Return the usage report of a period, as the request's user may see it. Raises PlatformError."""
        records = self.usage.quotas.records
        await records.load()
        # Operators still see a former tenant's usage, for its last bill.
        not_before = records.get(request.state.holder.tenant).recreated_at
        return await self.usage_reports.read(scope, since, until, not_before, by_function=by_function)


def endpoints(
    service: ServiceDependencies,
    *,
    tenant_list: TenantList,
    manager: TenantManager,
    stage_manager: StageManager,
    tokens: Tokens,
    signatures: Signatures,
) -> list[Endpoint]:
    """Return the endpoints."""
    settings = tenant_list.settings

    def find_grants(tenant: str) -> list[str]:
        credentials = {
            "serviceApiTokens": [holder.tenant for _, holder in tokens.entries()],
            "serviceSignatureKeys": signatures.list_tenants(),
        }
        return remains.find_grants(tenant, settings, credentials)

    async def list_tenants(request: Request) -> Response:
        query = parameters.validate(request.query_params, {"third_party_id": NAME})
        tenants = await tenant_list.read(select_tenant(request, query.get("third_party_id", "")))
        return JSONResponse({"tenants": tenants, "count": len(tenants)})

    async def put(request: Request) -> Response:
        tenant, dry_run = parameters.tenant_from_path(request), parameters.is_dry_run(request)
        quotas, suspended = _parse_changes(await read_object(request, _EXAMPLE))
        sender, grants = request.state.holder.sender, find_grants(tenant)
        record = await manager.put(
            tenant, sender, quotas=quotas, suspended=suspended, grants=grants, dry_run=dry_run
        )
        return JSONResponse(record.as_json(tenant))

    async def delete(request: Request) -> Response:
        tenant, holder = parameters.tenant_from_path(request), request.state.holder
        dry_run = await parameters.read_dry_run(request)
        found, grants = (await stage_manager.list_stages(tenant)).values(), find_grants(tenant)
        ownership_problem = await manager.find_ownership_problem()
        record = await (manager.read(tenant) if dry_run else manager.delete(tenant, holder.sender))
        claim = service.settings.identity.tenant_claim if service.settings.identity else ""
        body: dict[str, Any] = {
            "tenant": tenant,
            "state": record.as_json(tenant)["state"],
            "functions": sorted(str(function) for stage in found for function in stage.functions),
            "pending_approvals": sorted(plan for stage in found for plan in stage.pending_deletions.values()),
            "remains": remains.list_remains(tenant, settings, grants, claim, ownership_problem),
        }
        if dry_run and not record.is_being_deleted:  # Clients poll a running deletion with dry runs.
            counts, images = await asyncio.gather(manager.count_objects(tenant), manager.list_images(tenant))
            body |= {"objects": vars(counts), "images": images}
        return JSONResponse(body, 202 if record.is_being_deleted and not dry_run else 200)

    async def set_paused(request: Request) -> Response:
        function, dry_run = parameters.function_from_path(request), await parameters.read_dry_run(request)
        sender, paused = request.state.holder.sender, request.method == "PUT"
        record = await manager.set_paused(function, sender, paused=paused, dry_run=dry_run)
        return JSONResponse(record.as_json(function.owner))

    async def get_usage(request: Request) -> Response:
        allowed = {"third_party_id": NAME, "since": TIME, "until": TIME}
        allowed["by_function"] = parameters.BOOLEAN
        query = parameters.validate(request.query_params, allowed)
        scope = select_tenant(request, query.get("third_party_id", ""))
        since, until = parse_time(query.get("since")), parse_time(query.get("until"))
        by_function = query.get("by_function") == "true"
        return JSONResponse(
            await tenant_list.read_usage(request, scope, since, until, by_function=by_function)
        )

    return [
        Endpoint("GET", "/tenants", list_tenants),
        Endpoint("PUT", "/tenants/{tenant}", put),
        Endpoint("DELETE", "/tenants/{tenant}", delete),
        *(Endpoint(method, _PAUSE_PATH, set_paused) for method in ("PUT", "DELETE")),
        Endpoint("GET", "/usage", get_usage),
    ]


def _parse_changes(fields: dict[str, Any]) -> tuple[Limits | None, bool | None]:
    try:
        check_fields(fields, ("quotas", "suspended"))
        if not isinstance(fields.get("suspended", False), bool):
            raise ValueError(f"suspended is {format_value(fields['suspended'])}: expected true or false")
        return parse_limits(fields["quotas"]) if "quotas" in fields else None, fields.get("suspended")
    except ValueError as error:
        raise InvalidEvent(f"body: {error}; send JSON such as {_EXAMPLE}") from None
