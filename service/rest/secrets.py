"""Endpoints that set, list and delete the keys of a function's Secret or a tenant's shared Secret.

Values are never returned.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import ApprovalPending, InvalidEvent
from automation.events.field_readers import format_value
from automation.events.function_ids import TENANT_ID
from automation.events.model import FunctionId
from automation.events.string_formats import PLAN_ID, VARIABLE_NAME
from automation.policies.secret_rotation import SecretRotation
from automation.secrets import secret_values
from automation.secrets.function_secrets import FunctionSecrets, secret_name_of, shared_owner
from automation.secrets.secret_changes import Restart, SecretChange, SecretChangeStore, Status
from service.auth.tenant_scope import select_tenant
from service.dependencies import ServiceDependencies
from service.http.errors import NotFound
from service.http.request_body import read_object
from service.http.responses import JSONResponse
from service.rest.parameters import function_from_path, is_dry_run, read_dry_run
from service.routes.routing import Endpoint

PATH: Final = "/functions/{third_party_id}/{parser_id}/secrets"
SHARED_PATH: Final = "/tenants/{third_party_id}/secrets"

_EXAMPLE: Final = '{"values": {"API_KEY": "…"}, "restart": true}'
_FIELDS: Final = ("values", "restart", "versioned")
_MAX_KEYS: Final = 1000
_MAX_BODY_BYTES: Final = 2 * 1024 * 1024
"""Kubernetes limits a Secret to 1 MiB, and JSON needs room for escapes."""


def endpoints(
    service: ServiceDependencies,
    secrets: FunctionSecrets,
    rotation: SecretRotation,
    changes: SecretChangeStore,
) -> list[Endpoint]:
    """Return the endpoints. The function need not exist, because its first deployment may need a secret."""

    async def list_keys(request: Request) -> Response:
        owner = owner_from_path(request)
        keys, ended = await secrets.list_keys(owner)
        restored = await secrets.inspect(owner, secret_values.restored_keys)
        optional = {"restored": restored, "ended": [key for key in ended if key in keys]}
        present = {name: value for name, value in optional.items() if value}
        return JSONResponse({"secret": secret_name_of(owner), "keys": keys, **present})

    async def store(request: Request, values: Mapping[str, bytes], *, restart: bool) -> SecretChange:
        owner, sender = owner_from_path(request), request.state.holder.sender
        return await rotation.set_values(owner, values, sender, restart=restart, dry_run=is_dry_run(request))

    async def set_values(request: Request) -> Response:
        owner = owner_from_path(request)
        values, restart, is_versioned = _parse_request(await read_object(request, _EXAMPLE, _MAX_BODY_BYTES))
        validate_values(values)
        keys, notes = sorted(values), _describe_notes(values)
        if is_versioned:
            stored = await secrets.inspect(owner, dict)
            versions = secret_values.choose_versions(stored, values)
            keys = sorted(versions.values())
            current = stored.keys() - (await secrets.list_keys(owner))[1]
            values = {key: values[variable] for variable, key in versions.items() if key not in current}
        return JSONResponse(
            _describe(await store(request, values, restart=restart), request) | {"keys": keys} | notes
        )

    async def set_value(request: Request) -> Response:
        owner, key = owner_from_path(request), request.path_params["key"]
        value = await service.read(request, limit_bytes=secret_values.MAX_VALUE_BYTES)
        validate_values({key: value})
        change = await store(request, {key: value}, restart=False)
        if (
            change.status is Status.PENDING_APPROVAL
        ):  # Clients of this route take any success for a stored value.
            message = (
                f"{key} is not stored: it is pending approval (gates: {', '.join(change.gates)}); "
                f"have another user approve {change.id}, and then restart the functions that use the value"
            )
            raise ApprovalPending(
                "; ".join([message, *secret_values.list_notes({key: value})]), details=(change.id,)
            )
        return JSONResponse({"secret": secret_name_of(owner), "key": key} | _describe_notes({key: value}))

    async def delete(request: Request) -> Response:
        owner, key, dry_run = (
            owner_from_path(request),
            request.path_params["key"],
            await read_dry_run(request),
        )
        if key not in await secrets.inspect(owner, secret_values.user_keys):
            path = (PATH if "parser_id" in request.path_params else SHARED_PATH).format(**vars(owner))
            raise NotFound(
                f"the Secret {secret_name_of(owner)} has no key {format_value(key)}; "
                f"GET {path} lists its keys"
            )
        sender, scope = request.state.holder.sender, select_tenant(request)
        await rotation.delete(owner, key, sender, scope, dry_run=dry_run)
        return JSONResponse({"secret": secret_name_of(owner), "key": key})

    async def get_change(request: Request) -> Response:
        change_id = request.path_params["plan_id"]
        change = await service.readers.call(changes.find, change_id) if PLAN_ID.accepts(change_id) else None
        if change is None or not change.owner.matches(select_tenant(request)):
            raise NotFound("no change of secrets has this ID")
        return JSONResponse(_describe(change, request))

    return [
        Endpoint("GET", "/secret-changes/{plan_id}", get_change),
        *(
            endpoint
            for path in (PATH, SHARED_PATH)
            for endpoint in (
                Endpoint("GET", path, list_keys),
                Endpoint("POST", path, set_values),
                Endpoint("PUT", f"{path}/{{key}}", set_value),
                Endpoint("DELETE", f"{path}/{{key}}", delete),
            )
        ),
    ]


def _parse_request(body: Mapping[str, Any]) -> tuple[dict[str, bytes], bool, bool]:
    """Return `values`, `restart` and `versioned`. Raises InvalidEvent, which quotes nothing of the body."""
    values, restart = body.get("values"), body.get("restart", True)
    is_versioned = body.get("versioned", False)
    is_valid = isinstance(values, dict) and values and all(isinstance(text, str) for text in values.values())
    if not (is_valid and {type(restart), type(is_versioned)} == {bool} and body.keys() <= set(_FIELDS)):
        raise InvalidEvent(f"invalid body: send one or more strings by their keys, such as {_EXAMPLE}")
    assert isinstance(values, dict)
    return {key: text.encode(errors="surrogatepass") for key, text in values.items()}, restart, is_versioned


def validate_values(values: Mapping[str, bytes]) -> None:
    """Check keys and values. Raises InvalidEvent, which quotes no value."""
    if len(values) > _MAX_KEYS:
        raise InvalidEvent(f"the request has {len(values)} secrets; allowed: {_MAX_KEYS}; send them in parts")
    if problems := [problem for entry in values.items() if (problem := _find_problem(*entry))]:
        raise InvalidEvent("; ".join(problems), details=tuple(problems))


def _find_problem(key: str, value: bytes) -> str:
    if not VARIABLE_NAME.accepts(key):
        return f"key: {format_value(key)} is not allowed; allowed: {VARIABLE_NAME.allowed}"
    problem = secret_values.find_problem(value)
    return problem and f"the value of {key} is not allowed: {problem}"


def _describe_notes(values: Mapping[str, bytes]) -> dict[str, Any]:
    return {"notes": notes} if (notes := secret_values.list_notes(values)) else {}


def _describe(change: SecretChange, request: Request) -> dict[str, Any]:
    def describe_restarts(restarts: Iterable[Restart]) -> list[dict[str, Any]]:
        return [
            {
                "name": str(restart.function),
                "result": restart.result,
                "message": restart.message or None,
                "revision": restart.revision or None,
            }
            for restart in restarts
            if restart.function.matches(select_tenant(request))
        ]

    return {
        "id": change.id,
        "secret": secret_name_of(change.owner),
        "keys": change.keys,
        "status": change.status,
        "gates": change.gates,
        "restarts": describe_restarts(change.restarts),
        "restored": change.restored,
        "recoveries": describe_restarts(change.recoveries),
    }


def owner_from_path(request: Request) -> FunctionId:
    """Return the function in the path, or else the owner of the tenant's shared Secret. Raises NotFound."""
    if "parser_id" in request.path_params:
        return function_from_path(request)
    tenant = request.path_params["third_party_id"]
    if not TENANT_ID.accepts(tenant):
        raise NotFound(f"{format_value(tenant)} is not a valid tenant; allowed: {TENANT_ID.allowed}")
    select_tenant(request, tenant)
    return shared_owner(tenant)
