"""Parses requests: path, body and parameters."""

import json
import re
from typing import Any, Literal, NamedTuple

import yaml
from aiohttp import web

from local.emulator.apiserver.errors import ApiError, bad_request
from local.emulator.apiserver.kinds import ACCESS_REVIEW, KINDS, Kind
from local.emulator.apiserver.patches import PatchType
from local.emulator.apiserver.protobuf import decode_object
from local.emulator.apiserver.store import Write
from local.emulator.http_server import read_at_most
from local.emulator.objects import Json

PATCH_TYPES: dict[str, PatchType | Literal["apply"]] = {
    "application/merge-patch+json": "merge",
    "application/json-patch+json": "json",
    "application/strategic-merge-patch+json": "strategic",
    "application/apply-patch+yaml": "apply",
}
MAX_BODY_BYTES = 3 << 20
"""The same limit as in the real API server."""

_PATH = re.compile(
    r"(/api/v1|/apis/[^/]+/[^/]+)(?:/namespaces/([^/]+)(?!/status))?/([^/]+)(?:/([^/]+)(?:/([^/]+))?)?/?"
)
_SERVED = {(kind.root, kind.plural): kind for kind in (*KINDS.values(), ACCESS_REVIEW)}


class Target(NamedTuple):
    """The resource that a path refers to.

    Without a name, it is a collection. A collection without a namespace spans all namespaces.
    """

    kind: Kind
    namespace: str
    name: str
    subresource: str

    @classmethod
    def of(cls, path: str) -> "Target | None":
        """Parse a resource path. Return None for other paths and for unknown kinds."""
        match = _PATH.fullmatch(path)
        root, namespace, plural, name, subresource = match.groups("") if match else [""] * 5
        kind = _SERVED.get((root, plural))
        if (
            kind is None
            or (namespace and not kind.namespaced)
            or (name and kind.namespaced and not namespace)
        ):
            return None
        return cls(kind, namespace, name, subresource)


def is_set(request: web.BaseRequest, name: str) -> bool:
    """Return the value of a boolean parameter."""
    return request.query.get(name, "").lower() in ("1", "true")


def choice(name: str, value: Any, *allowed: str) -> str:
    """Return an option's value, which defaults to the first allowed one. Raises ApiError 422."""
    if value and value not in allowed:
        raise ApiError(422, "Invalid", f"{name}: Unsupported value: {value!r}: supported values: {allowed}")
    return str(value or allowed[0])


def write_options(request: web.BaseRequest, target: Target) -> Write:
    """Return the parameters of a write. Raises ApiError 422."""
    query, program = request.query, request.headers.get("User-Agent", "").partition("/")[0]
    validation = choice("fieldValidation", query.get("fieldValidation"), "Warn", "Ignore", "Strict")
    return Write(
        manager=query.get("fieldManager") or program or "unknown",
        subresource=target.subresource,
        dry_run=bool(choice("dryRun", query.get("dryRun"), "", "All")),
        strict=validation == "Strict",
        force=is_set(request, "force"),
    )


async def read_body(request: web.BaseRequest) -> Any:
    """Return a body's document, from JSON, YAML or protobuf. Raises ApiError 400, 413, 415."""
    if (body := await read_at_most(request.content, MAX_BODY_BYTES)) is None:
        raise ApiError(413, "RequestEntityTooLarge", f"Request entity too large: limit is {MAX_BODY_BYTES}")
    if body and request.content_type == "application/vnd.kubernetes.protobuf":
        return decode_object(body)
    try:
        try:
            return json.loads(body or b"{}", parse_constant=_reject_constant)
        except ValueError:
            if "yaml" not in request.content_type:
                raise
            return yaml.load(body, Loader=_Loader)  # noqa: S506 - it is a safe loader
    except (ValueError, yaml.YAMLError, RecursionError) as error:
        raise bad_request(f"the object provided is unrecognized: {error}") from None


async def read_object(request: web.BaseRequest) -> Json:
    """Return a body that must be a JSON object. Raises ApiError like `read_body`."""
    if not isinstance(body := await read_body(request), dict):
        raise bad_request(f"the request's body must be a JSON object, not {type(body).__name__}")
    return body


def _reject_constant(name: str) -> None:
    raise ValueError(f"{name} is not a valid JSON number")


class _Loader(yaml.SafeLoader):
    """A YAML loader that keeps dates as strings, as Kubernetes does."""


_Loader.add_constructor("tag:yaml.org,2002:timestamp", lambda loader, node: node.value)
