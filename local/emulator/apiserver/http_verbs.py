"""Handles the HTTP verbs on objects and collections by calling the store."""

import asyncio
import contextlib
from typing import Any

from aiohttp import web

from local.emulator.apiserver.errors import ApiError, object_details, status
from local.emulator.apiserver.etcd import Watch
from local.emulator.apiserver.kinds import ACCESS_REVIEW
from local.emulator.apiserver.kubectl_columns import table
from local.emulator.apiserver.requests import (
    PATCH_TYPES,
    Target,
    choice,
    is_set,
    read_body,
    read_object,
    write_options,
)
from local.emulator.apiserver.store import Store, with_identity
from local.emulator.json_lines import encode
from local.emulator.objects import Json, at, key

_MAX_WATCH_SECONDS = 3600


def reply(value: Any, code: int = 200) -> web.Response:
    """Return a response with a JSON value."""
    return web.Response(body=encode(value), status=code, content_type="application/json")


def verb_of(request: web.BaseRequest, target: Target) -> str:
    """Return a request's RBAC verb. Raises ApiError 405."""
    verbs = {"GET": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
    if target.kind is ACCESS_REVIEW:
        verbs = {"POST": "create"}
    elif not target.name:
        verbs = {"GET": "watch" if is_set(request, "watch") else "list"}
        if target.namespace or not target.kind.namespaced:
            verbs |= {"POST": "create", "DELETE": "deletecollection"}
    elif not target.subresource:
        del verbs["POST"]
    if request.method not in verbs:
        raise ApiError(
            405, "MethodNotAllowed", "the server does not allow this method on the requested resource"
        )
    return verbs[request.method]


class Verbs:
    """A handler for each verb. `watches` contains the open watches."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.watches: set[Watch] = set()

    async def get(self, request: web.BaseRequest, target: Target) -> web.Response:
        """Respond with one object."""
        return reply(_render(request, target, self._store.get(target.kind, target.namespace, target.name)))

    async def list(self, request: web.BaseRequest, target: Target) -> web.Response:
        """Respond with the selected objects."""
        kind, revision = target.kind, str(self._store.storage.revision)
        items = self._store.list(kind, target.namespace, **_selectors(request))
        if _wants_table(request):
            return reply(table(kind, items, revision))
        head = {"kind": f"{kind.kind}List", "apiVersion": kind.api_version}
        return reply(head | {"metadata": {"resourceVersion": revision}, "items": items})

    async def watch(self, request: web.BaseRequest, target: Target) -> web.StreamResponse:
        """Stream one JSON line per change until the timeout or the client disconnects."""
        choice("sendInitialEvents", request.query.get("sendInitialEvents"), "false")  # clients list instead
        since, seconds = (request.query.get(name, "") for name in ("resourceVersion", "timeoutSeconds"))
        try:
            watch = self._store.watch(target.kind, target.namespace, since=since, **_selectors(request))
        except ApiError as error:
            if error.code != 410:
                raise
            # Clients expect this error as a watch event.
            return web.Response(body=_line("ERROR", error.status()), content_type="application/json")
        self.watches.add(watch)
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        try:
            with contextlib.suppress(TimeoutError, ConnectionError):
                await response.prepare(request)
                async with asyncio.timeout((seconds.isdecimal() and int(seconds)) or _MAX_WATCH_SECONDS):
                    async for type_, obj in watch:
                        await response.write(_line(type_, _render(request, target, obj)))
        finally:
            watch.close()
            self.watches.discard(watch)
        return response

    async def create(self, request: web.BaseRequest, target: Target) -> web.Response:
        """Create an object."""
        body = with_identity(target.kind, await read_body(request), target.namespace)
        return reply(self._store.create(target.kind, body, write_options(request, target)), 201)

    async def update(self, request: web.BaseRequest, target: Target) -> web.Response:
        """Replace an object or its status."""
        body = with_identity(target.kind, await read_body(request), target.namespace, target.name)
        return reply(self._store.update(target.kind, body, write_options(request, target)))

    async def patch(self, request: web.BaseRequest, target: Target) -> web.Response:
        """Patch an object or its status, or apply a configuration."""
        if (patch_type := PATCH_TYPES.get(request.content_type)) is None:
            raise ApiError(
                415, "UnsupportedMediaType", f"accepted media types include: {', '.join(PATCH_TYPES)}"
            )
        location = (target.kind, target.namespace, target.name)
        body, write = await read_body(request), write_options(request, target)
        if patch_type != "apply":
            return reply(self._store.patch(*location, body, patch_type, write))
        if not request.query.get("fieldManager"):
            raise ApiError(422, "Invalid", "fieldManager: Required value: is required for apply patch")
        code = 200 if self._store.find(*location) else 201
        return reply(self._store.apply(*location, body, write), code)

    async def delete(self, request: web.BaseRequest, target: Target) -> web.Response:
        """Delete an object. If its deletion is pending, the response contains the object."""
        location = (target.kind, target.namespace, target.name)
        last = self._store.delete(*location, **await _delete_options(request))
        if self._store.find(*location):
            return reply(last)
        return reply(
            status(
                "Success", details=object_details(target.kind, target.name) | {"uid": last["metadata"]["uid"]}
            )
        )

    async def deletecollection(self, request: web.BaseRequest, target: Target) -> web.Response:
        """Delete the selected objects."""
        options, list_response = await _delete_options(request), await self.list(request, target)
        for obj in self._store.list(target.kind, target.namespace, **_selectors(request)):
            if self._store.find(target.kind, *key(obj)):  # it may have been deleted with its owner
                self._store.delete(target.kind, *key(obj), **options)
        return list_response


def _line(type_: str, obj: Json) -> bytes:
    return encode({"type": type_, "object": obj}) + b"\n"


def _selectors(request: web.BaseRequest) -> dict[str, str]:
    return {
        "labels": request.query.get("labelSelector", ""),
        "fields": request.query.get("fieldSelector", ""),
    }


def _wants_table(request: web.BaseRequest) -> bool:
    return "as=Table" in request.headers.get("Accept", "")


def _render(request: web.BaseRequest, target: Target, obj: Json) -> Json:
    return table(target.kind, [obj], obj["metadata"]["resourceVersion"]) if _wants_table(request) else obj


async def _delete_options(request: web.BaseRequest) -> Json:
    options = await read_object(request) | dict(request.query)
    policy = options.get("propagationPolicy")
    if not policy and options.get("orphanDependents") in (True, "true"):  # the deprecated form of the option
        policy = "Orphan"
    return {
        "propagation": choice("propagationPolicy", policy, "Background", "Foreground", "Orphan"),
        "uid": at(options, "preconditions.uid"),
        "revision": at(options, "preconditions.resourceVersion"),
        "dry_run": bool(options.get("dryRun")),
    }
