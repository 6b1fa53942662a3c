"""Endpoints that create, list and revoke stored tokens."""

import datetime
from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from automation.events.field_readers import format_value
from automation.events.function_ids import NAME, SCOPE
from automation.outbox.audit_log import AuditEntry, AuditLog
from automation.secrets.stored_tokens import StoredToken, StoredTokens, find_descendants
from components.naming import stages
from components.settings.token_rules import NAME_ALLOWED, RIGHTS, digest_of, is_name
from service.auth.tenant_scope import select_tenant
from service.auth.token_creators import UNNAMED, Creators
from service.auth.token_proofs import find_token_id, generate_token, stored_hash
from service.auth.tokens import Holder, Tokens
from service.http.errors import AccessDenied, NotFound
from service.http.request_body import read_object
from service.http.responses import JSONResponse
from service.rest import parameters
from service.routes.routing import Endpoint

_EXAMPLE: Final = '{"name": "ci", "rights": ["deploy"], "tenant": "acme"}'
_FIELDS: Final = ("name", "rights", "tenant", "temporary_only", "ttl_seconds")
MAX_TTL_SECONDS: Final = 3650 * 86_400


def endpoints(tokens: Tokens, stored_tokens: StoredTokens, audit_log: AuditLog) -> list[Endpoint]:
    """Return the endpoints."""

    async def create(request: Request) -> Response:
        dry_run = parameters.is_dry_run(request)
        body = await read_object(request, _EXAMPLE)
        token = await issue_token(request, body, stored_tokens, audit_log, dry_run=dry_run)
        return JSONResponse(token, status_code=200 if dry_run else 201)

    async def list_tokens(request: Request) -> Response:
        query = parameters.validate(request.query_params, {"third_party_id": NAME})
        tenant = select_tenant(request, query.get("third_party_id", ""))
        stored = await stored_tokens.read_all()
        creators = tokens.find_creators(stored)
        described = _describe_visible(stored.values(), creators, tenant)
        return JSONResponse({"tokens": described, "count": len(described)})

    async def revoke(request: Request) -> Response:
        user, dry_run = request.state.holder, await parameters.read_dry_run(request)
        stored = await stored_tokens.read_all()
        token, creators = stored.get(request.path_params["token_id"]), tokens.find_creators(stored)
        holder = (creators.resolve(token) or creators.recorded_holder(token)) if token else None
        if token is None or holder is None or not user.may_access(holder.tenant):
            raise NotFound("token not found; GET /tokens lists the tokens that can be revoked")
        _require_permissions(user, holder.sorted_permissions, "revoke")
        descendants = find_descendants(stored, token.id)
        if not dry_run:
            entry = _audit("token.revoke", holder, user, revoked_with=[each.id for each in descendants])
            async with audit_log.record(entry):
                descendants = await stored_tokens.remove(token.id)
        names = {each.full_name for each in (token, *descendants)}
        unlinked = [each for each in stored.values() if not each.creator and each.created_by in names]
        return JSONResponse(
            {
                **_describe_current(token, creators),
                "revoked_with": _describe_visible(descendants, creators, user.tenant),
                "not_revoked": _describe_visible(unlinked, creators, user.tenant),
            }
        )

    return [
        Endpoint("GET", "/tokens", list_tokens),
        Endpoint("POST", "/tokens", create),
        Endpoint("DELETE", "/tokens/{token_id}", revoke),
    ]


async def issue_token(
    request: Request,
    body: Mapping[str, Any],
    stored_tokens: StoredTokens,
    audit_log: AuditLog,
    *,
    dry_run: bool = False,
) -> dict[str, Any]:
    """Create a token for a request's sender, and describe it with its value. Raises PlatformError."""
    creator, secret = request.state.holder, generate_token()
    token = _build_token(secret, creator, body, stored_tokens.now())
    holder = Creators((), {}).recorded_holder(token)
    async with audit_log.record(_audit("token.create", holder, creator), dry_run=dry_run):
        await stored_tokens.add(token, dry_run=dry_run)
    if dry_run:
        return {**_describe(holder), "id": None}
    request.state.context.log.update(token_id=token.id)
    return {**_describe(holder), "token": secret}


def _build_token(
    secret: str, creator: Holder, body: Mapping[str, Any], now: datetime.datetime
) -> StoredToken:
    """Return the record of a requested token. Raises InvalidEvent or AccessDenied."""
    name, permissions, tenant = _parse_request(body)
    _require_permissions(creator, permissions, "create")
    if tenant and not creator.may_access(tenant):
        raise AccessDenied(
            f"cannot create a token for tenant {tenant}: this token is restricted to {creator.tenant}"
        )
    scope, temporary_only = tenant or creator.tenant, body.get("temporary_only") or creator.temporary_only
    if temporary_only and not stages.stage_of(scope):
        raise InvalidEvent(
            "a token for temporary stages must be restricted to stages; send a tenant such as "
            f"{scope or 'acme'}{stages.SEPARATOR}pr-* (CLI: add --stage 'pr-*')"
        )
    expiries = [creator.stored.expires_at] if creator.stored and creator.stored.expires_at else []
    if ttl_seconds := body.get("ttl_seconds"):
        expiries.append((now + datetime.timedelta(seconds=ttl_seconds)).isoformat(timespec="seconds"))
    return StoredToken(
        id=find_token_id(secret),
        hash=stored_hash(digest_of(secret)).hex(),
        name=name,
        issuer=creator.stored.issuer if creator.stored else creator.name or UNNAMED,
        rights=permissions,
        tenant=scope,
        created_by=creator.name or UNNAMED,
        created_at=now.isoformat(timespec="seconds"),
        expires_at=min(expiries, default=""),
        user_names=(creator.name, *creator.also) if creator.identified else (),
        temporary_only=temporary_only,
        creator=creator.stored.id if creator.stored else creator.fingerprint,
    )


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
    if not isinstance(limit := body.get("temporary_only", False), bool):
        problems.append(f"temporary_only: {format_value(limit)} is not allowed; allowed: true or false")
    if (ttl := body.get("ttl_seconds")) is not None and not (type(ttl) is int and 0 < ttl <= MAX_TTL_SECONDS):
        allowed = f"an integer from 1 to {MAX_TTL_SECONDS}, which is ten years"
        problems.append(f"ttl_seconds: {format_value(ttl)} is not allowed; allowed: {allowed}")
    if problems:
        raise InvalidEvent(f"invalid body: {'; '.join(problems)}", details=tuple(problems))
    implied = [permission for permission in RIGHTS if any(permission in RIGHTS[item] for item in permissions)]
    return str(name), implied, tenant or ""


def _require_permissions(holder: Holder, permissions: Collection[str], action: str) -> None:
    """Raise AccessDenied unless the holder has all permissions of the token that it acts on."""
    if missing := [permission for permission in permissions if permission not in holder.granted]:
        raise AccessDenied(
            f"cannot {action} a token with the {', '.join(missing)} permission, which this token lacks "
            f"(granted: {', '.join(holder.sorted_permissions)}); use a token that has it"
        )


def _audit(action: str, holder: Holder, user: Holder, **details: object) -> AuditEntry:
    described = _describe(holder)
    return AuditEntry(
        action=action,
        resource_name=holder.name,
        tenant=holder.tenant,
        user=user.name or UNNAMED,
        details={
            **{key: described[key] for key in ("id", "rights", "tenant", "temporary_only", "expires_at")},
            "user_token_id": user.stored.id if user.stored else None,  # Names are not unique.
            **details,
        },
    )


def _describe_visible(tokens: Iterable[StoredToken], creators: Creators, scope: str) -> list[dict[str, Any]]:
    described = (_describe_current(token, creators) for token in tokens)
    return [token for token in described if stages.includes(scope, token["tenant"] or "")]


def _describe_current(token: StoredToken, creators: Creators) -> dict[str, Any]:
    """Describe a token with the access that its creator leaves it."""
    holder = creators.resolve(token)
    return {
        **_describe(holder or creators.recorded_holder(token)),
        "valid": holder is not None,
        "creator_problem": creators.find_problem(token) or None,
    }


def _describe(holder: Holder) -> dict[str, Any]:
    token = holder.stored
    assert token is not None
    return {
        "id": token.id,
        "name": token.full_name,
        "rights": holder.sorted_permissions,
        "tenant": holder.tenant or None,
        "temporary_only": token.temporary_only,
        "created_by": token.created_by,
        "creator_id": (token.has_stored_creator and token.creator) or None,
        "created_at": token.created_at,
        "expires_at": token.expires_at or None,
    }
