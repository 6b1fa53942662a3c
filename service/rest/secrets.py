"""Endpoints that set, list and delete the keys of a function's Secret. Values are never returned."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from automation.events.field_readers import format_value
from automation.events.function_spec.env import VARIABLE_NAME
from automation.function_secrets import secret_name_of
from service.dependencies import ServiceDependencies
from service.errors import NotFound
from service.responses import JSONResponse
from service.rest.parameters import function_from_path, is_dry_run
from service.routing import Endpoint

PATH: Final = "/functions/{third_party_id}/{parser_id}/secrets"
MAX_VALUE_BYTES: Final = 127 * 1024
"""Linux cannot start a process with a variable of over 128 KiB, including its name."""


def endpoints(service: ServiceDependencies) -> list[Endpoint]:
    """Return the endpoints. The function need not exist, because its first deployment may need a secret."""
    automation = service.automation

    async def list_keys(request: Request) -> Response:
        function = function_from_path(request)
        keys = await automation.secrets.list_keys(function)
        return JSONResponse({"secret": secret_name_of(function), "keys": keys})

    async def set_value(request: Request) -> Response:
        function, key, dry_run = function_from_path(request), request.path_params["key"], is_dry_run(request)
        if not VARIABLE_NAME.accepts(key):
            raise InvalidEvent(f"key: {format_value(key)} is not allowed; allowed: {VARIABLE_NAME.allowed}")
        value = await service.read(request, limit_bytes=MAX_VALUE_BYTES)
        if b"\0" in value:
            raise InvalidEvent("environment variables cannot contain NUL bytes; encode the value in base64")
        await automation.secrets.write(function, key, value, dry_run=dry_run)
        return JSONResponse({"secret": secret_name_of(function), "key": key})

    async def delete(request: Request) -> Response:
        function, key, dry_run = function_from_path(request), request.path_params["key"], is_dry_run(request)
        if key not in await automation.secrets.list_keys(function):
            path = PATH.format(**vars(function))
            raise NotFound(f"{function} has no secret {format_value(key)}; GET {path} lists its keys")
        await automation.secrets.write(function, key, None, dry_run=dry_run)
        return JSONResponse({"secret": secret_name_of(function), "key": key})

    return [
        Endpoint("GET", PATH, list_keys),
        Endpoint("PUT", f"{PATH}/{{key}}", set_value),
        Endpoint("DELETE", f"{PATH}/{{key}}", delete),
    ]
