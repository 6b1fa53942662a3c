"""Serves the JSON Schemas of all event types, and converts `build.start` data between versions."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation import schemas
from automation.concurrency import large_payloads
from automation.errors import InvalidEvent
from automation.events.data_versions import BUILD_START, convert
from automation.events.field_readers import format_value
from automation.events.json_text import to_json_text
from automation.events.types import TYPES
from service import asyncapi, openapi
from service.dependencies import ServiceDependencies
from service.http import strict_json
from service.http.errors import NotFound
from service.http.responses import JSONResponse
from service.routes.routing import Endpoint

DOCUMENT_PATH: Final = schemas.PATH + "/{event_type}/{version}"


def endpoints(service: ServiceDependencies) -> list[Endpoint]:
    """Return the endpoints."""

    async def convert_data(request: Request) -> Response:
        """Convert `build.start` data from the version in the query to the one in the path."""
        _, target = _parse_type_and_version(request)
        source = request.query_params.get("from", "")
        if request.path_params["event_type"] != BUILD_START:
            raise NotFound(f"only {BUILD_START} data can be converted; other types have a single version")
        if source not in TYPES[BUILD_START].versions:
            raise InvalidEvent(
                f"from: {format_value(source)} is not allowed; allowed: "
                f"{', '.join(TYPES[BUILD_START].versions)}"
            )
        body = await service.read(request)
        large_payloads.admit(len(body))
        return Response(
            await large_payloads.run(len(body), _convert_body, body, source, target),
            media_type="application/json",
        )

    return [
        Endpoint("GET", schemas.PATH, _list_types),
        Endpoint("GET", "/asyncapi.json", _asyncapi),
        Endpoint("GET", "/openapi.json", openapi.serve),
        Endpoint("GET", DOCUMENT_PATH, _document),
        Endpoint("POST", DOCUMENT_PATH, convert_data),
    ]


async def _list_types(request: Request) -> Response:
    """List every type with its direction and the paths of its schemas."""
    types = [
        {
            "type": kind.name,
            "direction": kind.direction.value,
            "schemas": {version: schemas.path(kind.name, version) for version in kind.versions},
        }
        for kind in TYPES.values()
    ]
    return JSONResponse({"types": types})


async def _asyncapi(request: Request) -> Response:
    """Return the AsyncAPI document, which references the schemas served here."""
    return JSONResponse(asyncapi.document())


async def _document(request: Request) -> Response:
    """Return the schema of the type and version in the path."""
    event_type, version = _parse_type_and_version(request)
    return JSONResponse(schemas.document(event_type, version), media_type="application/schema+json")


def _parse_type_and_version(request: Request) -> tuple[str, str]:
    """Return the event type and version from the path. Raises NotFound."""
    event_type, version = request.path_params["event_type"], request.path_params["version"]
    if event_type not in TYPES:
        raise NotFound(f"event type not found; GET {schemas.PATH} lists all types")
    if version not in TYPES[event_type].versions:
        raise NotFound(
            "version not found for this event type; available versions: "
            f"{', '.join(TYPES[event_type].versions)}"
        )
    return event_type, version


def _convert_body(body: bytes, source: str, target: str) -> bytes:
    try:
        data = strict_json.loads(body)
    except strict_json.InvalidJson as error:
        raise InvalidEvent(f"data: {error}") from None
    if not isinstance(data, dict):
        raise InvalidEvent(f"data: {format_value(data)} is not allowed; allowed: a JSON object")
    return to_json_text(convert(data, source, target))
