"""Endpoints that create, list and revoke stored tokens."""

import datetime
from collections.abc import Collection, Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from automation.events.field_readers import NAME, SCOPE, format_value
from automation.stored_tokens import StoredToken
from components import stages
from components.settings.token_rules import DATA, NAME_ALLOWED, RIGHTS, digest_of, is_name
from service.dependencies import ServiceDependencies
from service.errors import AccessDenied, NotFound
from service.request_body import read_object
from service.responses import JSONResponse
from service.rest import parameters
from service.routing import Endpoint
from service.tenant_scope import select_tenant
from service.token_proofs import find_token_id, generate_token, stored_hash
from service.tokens import Holder

_EXAMPLE: Final = '{"name": "ci", "rights": ["deploy"], "tenant": "acme"}'
_FIELDS: Final = ("name", "rights", "tenant")
_UNNAMED: Final = "unnamed"


def endpoints(service: ServiceDependencies) -> list[Endpoint]:
    """Return the endpoints."""
    automation = service.automation

    async def create(request: Request) -> Response:
        creator, dry_run = request.state.holder, parameters.is_dry_run(request)
        name, permissions, tenant = _parse_request(await read_object(request, _EXAMPLE))
        _require_permissions(creator, permissions, "create")
        if tenant and not creator.may_access(tenant):
            raise AccessDenied(
                f"cannot create a token for tenant {tenant}: this token is restricted to {creator.tenant}"
            )
        secret = generate_token()
        token = StoredToken(
            id=find_token_id(secret),
            hash=stored_hash(digest_of(secret)).hex(),
            name=name,
            issuer=creator.stored.issuer if creator.stored else creator.name or _UNNAMED,
            rights=permissions,
            tenant=tenant or creator.tenant,
            created_by=creator.name or _UNNAMED,
            created_at=datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds"),
        )
        await automation.stored_tokens.add(token, dry_run=dry_run)
        if dry_run:
            return JSONResponse({**_describe(token), "id": None})
        request.state.context.log.update(token_id=token.id)
        return JSONResponse({**_describe(token), "token": secret}, status_code=201)

    async def list_tokens(request: Request) -> Response:
        query = parameters.validate(request.query_params, {"third_party_id": NAME})
        tenant = select_tenant(request, query.get("third_party_id", ""))
        tokens = (await automation.stored_tokens.read_all()).values()
        described = [_describe(token) for token in tokens if stages.includes(tenant, token.tenant)]
        return JSONResponse({"tokens": described, "count": len(described)})

    async def revoke(request: Request) -> Response:
        holder, dry_run = request.state.holder, parameters.is_dry_run(request)
        token = (await automation.stored_tokens.read_all()).get(request.path_params["token_id"])
        if token is None or not holder.may_access(token.tenant):
            raise NotFound("token not found; GET /tokens lists the tokens that can be revoked")
        _require_permissions(holder, token.rights, "revoke")
        if not dry_run:
            await automation.stored_tokens.remove(token.id)
        return JSONResponse(_describe(token))

    return [
        Endpoint("GET", "/tokens", list_tokens),
        Endpoint("POST", "/tokens", create),
        Endpoint("DELETE", "/tokens/{token_id}", revoke),
    ]


def _parse_request(body: Mapping[str, Any]) -> tuple[str, list[str], str]:
    """Return the name, all implied permissions and the tenant of a new token. Raises InvalidEvent."""
    name, requested, tenant = body.get("name"), body.get("rights"), body.get("tenant")
    problems = [
        f"unknown field {format_value(key)}; allowed: {', '.join(_FIELDS)}"
        for key in body
        if key not in _FIELDS
    ]
    if not (isinstance(name, str) and is_name(name)):
        problems.append(f"name: {format_value(name)} is not allowed; allowed: {NAME_ALLOWED}")
    permissions = requested if isinstance(requested, list) else []
    if not permissions or not all(isinstance(item, str) and item in RIGHTS for item in permissions):
        allowed = f"a list with one or more of {', '.join(RIGHTS)}"
        problems.append(f"rights: {format_value(requested)} is not allowed; allowed: {allowed}")
    if tenant is not None and not (isinstance(tenant, str) and SCOPE.accepts(tenant)):
        problems.append(f"tenant: {format_value(tenant)} is not allowed; allowed: {SCOPE.allowed}")
    if problems:
        raise InvalidEvent(f"invalid body: {'; '.join(problems)}", details=tuple(problems))
    implied = [permission for permission in RIGHTS if any(permission in RIGHTS[item] for item in permissions)]
    return str(name), implied, tenant or ""


def _require_permissions(holder: Holder, permissions: Collection[str], action: str) -> None:
    """Raise AccessDenied unless the holder has all permissions of the token that it acts on."""
    granted = holder.rights | {DATA} if holder.sees_data else holder.rights
    if missing := [permission for permission in permissions if permission not in granted]:
        raise AccessDenied(
            f"cannot {action} a token with the {', '.join(missing)} permission, which this token lacks "
            f"(granted: {', '.join(holder.sorted_permissions)}); use a token that has it"
        )


def _describe(token: StoredToken) -> dict[str, Any]:
    return {
        "id": token.id,
        "name": token.full_name,
        "rights": token.rights,
        "tenant": token.tenant or None,
        "created_by": token.created_by,
        "created_at": token.created_at,
    }
