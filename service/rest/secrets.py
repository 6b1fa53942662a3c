"""Endpoints that set, list and delete the keys of a function's Secret or a tenant's shared Secret.

Values are never returned.
"""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from automation.events.field_readers import TENANT_ID, format_value
from automation.events.function_spec.env import VARIABLE_NAME
from automation.events.model import FunctionId
from automation.function_secrets import secret_name_of, shared_owner
from service.dependencies import ServiceDependencies
from service.errors import NotFound
from service.responses import JSONResponse
from service.rest.parameters import function_from_path, is_dry_run
from service.routing import Endpoint
from service.tenant_scope import select_tenant

PATH: Final = "/functions/{third_party_id}/{parser_id}/secrets"
SHARED_PATH: Final = "/tenants/{third_party_id}/secrets"
MAX_VALUE_BYTES: Final = 127 * 1024
"""Linux cannot start a process with a variable of over 128 KiB, including its name."""


def endpoints(service: ServiceDependencies) -> list[Endpoint]:
    """Return the endpoints. The function need not exist, because its first deployment may need a secret."""
    automation = service.automation

    async def list_keys(request: Request) -> Response:
        owner = _owner_from_path(request)
        keys = await automation.secrets.list_keys(owner)
        return JSONResponse({"secret": secret_name_of(owner), "keys": keys})

    async def set_value(request: Request) -> Response:
        owner, key, dry_run = _owner_from_path(request), request.path_params["key"], is_dry_run(request)
        if not VARIABLE_NAME.accepts(key):
            raise InvalidEvent(f"key: {format_value(key)} is not allowed; allowed: {VARIABLE_NAME.allowed}")
        value = await service.read(request, limit_bytes=MAX_VALUE_BYTES)
        if b"\0" in value:
            raise InvalidEvent("environment variables cannot contain NUL bytes; encode the value in base64")
        await automation.secrets.write(owner, key, value, dry_run=dry_run)
        return JSONResponse({"secret": secret_name_of(owner), "key": key})

    async def delete(request: Request) -> Response:
        owner, key, dry_run = _owner_from_path(request), request.path_params["key"], is_dry_run(request)
        if key not in await automation.secrets.list_keys(owner):
            path = (PATH if "parser_id" in request.path_params else SHARED_PATH).format(**vars(owner))
            raise NotFound(
                f"the Secret {secret_name_of(owner)} has no key {format_value(key)}; "
                f"GET {path} lists its keys"
            )
        await automation.secrets.write(owner, key, None, dry_run=dry_run)
        return JSONResponse({"secret": secret_name_of(owner), "key": key})

    return [
        endpoint
        for path in (PATH, SHARED_PATH)
        for endpoint in (
            Endpoint("GET", path, list_keys),
            Endpoint("PUT", f"{path}/{{key}}", set_value),
            Endpoint("DELETE", f"{path}/{{key}}", delete),
        )
    ]


def _owner_from_path(request: Request) -> FunctionId:
    """Return the function in the path, or else the owner of the tenant's shared Secret. Raises NotFound."""
    if "parser_id" in request.path_params:
        return function_from_path(request)
    tenant = request.path_params["third_party_id"]
    if not TENANT_ID.accepts(tenant):
        raise NotFound(f"{format_value(tenant)} is not a valid tenant; allowed: {TENANT_ID.allowed}")
    select_tenant(request, tenant)
    return shared_owner(tenant)
