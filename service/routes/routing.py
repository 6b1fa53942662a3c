"""Builds Starlette routes from endpoints, and enforces their route policies."""

import time
from collections import defaultdict
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, TypeVar

from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route
from starlette.types import Scope

from automation.concurrency import requesters
from automation.concurrency.threads import FairSemaphore
from automation.durable.capability_keys import redact_keys
from automation.errors import PlatformError
from service.auth.tenant_scope import enforce_scope
from service.auth.tokens import OPERATE, Holder, is_bearer
from service.http.errors import AccessDenied, RouteNotFound
from service.http.throttle import Throttle
from service.route_policy import ANONYMOUS, Port, RoutePolicy

Handle = Callable[[Request], Awaitable[Response]]
Recheck = Callable[[], Awaitable[object]]
"""Rechecks a request's authorization. Raises PlatformError."""
Admit = Callable[[Request, RoutePolicy], Awaitable[Recheck | None]]
"""Checks a request's headers against a route's requirement, and returns a recheck function.

Raises PlatformError.
"""
_Content = TypeVar("_Content")

RECHECK_AFTER_SECONDS: Final = 1.0
"""Authorization is rechecked if a response takes longer than this, because the token may have been revoked.
"""


class MissingRoutePolicy(Exception):
    """A route has no policy, or nothing enforces its policy. The server does not start."""


@dataclass(frozen=True)
class Endpoint:
    """The handler of one method and path. Its authorization is defined in `route_policy`."""

    method: str
    path: str
    """A template, with parameters in braces."""
    handle: Handle
    render_error: Callable[[Request, PlatformError], Response] | None = None
    """Renders errors, including authorization errors, in a format other than the default JSON."""


@dataclass(frozen=True)
class Ports:
    """The numbers of the restricted ports. 0 means that the main port takes that role."""

    functions: int = 0
    broker: int = 0
    api: int = 0
    """The main port never takes this role, because the Broker has no credential."""

    def roles(self, scope: Scope) -> tuple[Port, ...]:
        """Return the roles of a request's port."""
        if scope.get("scheme") == "https":
            return (Port.HTTPS,)
        _, number = scope.get("server") or ("", None)  # `server` is optional in ASGI.
        if number and number == self.api:
            return (Port.API,)
        if number and number in (self.functions, self.broker):
            return (Port.FUNCTIONS if number == self.functions else Port.BROKER,)
        restricted = {Port.FUNCTIONS: self.functions, Port.BROKER: self.broker}
        return (Port.HTTP, *(port for port, port_number in restricted.items() if not port_number))


SINGLE_PORT: Final = Ports()


async def _while_authorized(recheck: Recheck, chunks: AsyncIterable[_Content]) -> AsyncIterator[_Content]:
    """Yield the chunks of a streamed response while its reader is still authorized."""
    async for chunk in chunks:
        await recheck()
        yield chunk


def build_routes(
    policies: Iterable[RoutePolicy],
    endpoints: Iterable[Endpoint],
    admit: Admit | None = None,
    ports: Ports = SINGLE_PORT,
    throttle: Throttle | None = None,
) -> list[Route]:
    """Return the routes. Anonymous routes need no `admit`. Raises MissingRoutePolicy."""
    policies_by_route = defaultdict[tuple[str, str], list[RoutePolicy]](list)
    for policy in policies:
        policies_by_route[policy.method, policy.path].append(policy)
    throttle = throttle or Throttle()
    return [
        Route(
            endpoint.path,
            _enforce_policy(
                policies_by_route[endpoint.method, endpoint.path], endpoint, admit, ports, throttle
            ),
            methods=[endpoint.method],
        )
        for endpoint in endpoints
    ]


def _enforce_policy(
    policies: Sequence[RoutePolicy],
    endpoint: Endpoint,
    admit: Admit | None,
    ports: Ports,
    throttle: Throttle,
) -> Handle:
    """Wrap an endpoint with the checks of its route policy."""
    if not policies:
        raise MissingRoutePolicy(
            f"{endpoint.method} {endpoint.path} is not in the route table; add it to service/route_policy.py "
            "with its ports and required permission"
        )
    if admit is None and any(policy.requirement != ANONYMOUS for policy in policies):
        raise MissingRoutePolicy(
            f"{endpoint.method} {endpoint.path} requires authorization, but no `admit` function checks it"
        )
    by_port = {port: policy for policy in policies for port in policy.ports}

    async def handle(request: Request) -> Response:
        request.scope["template"] = endpoint.path  # Used as the path label of metrics.
        if endpoint.render_error:
            request.scope["render_error"] = partial(endpoint.render_error, request)
        port_roles = ports.roles(request.scope)
        candidates = [by_port[port] for port in port_roles if port in by_port]
        if not candidates:
            raise _wrong_port_error(port_roles)
        # If users and functions share a port, as on the local platform, the token tells them apart.
        is_function = len(candidates) > 1 and not is_bearer(request.headers.get("authorization"))
        policy = candidates[-1 if is_function else 0]
        request.scope["route_policy"], request.scope["ports"] = policy, port_roles
        started_at = time.monotonic()
        async with throttle.delay_rejections():
            recheck = await admit(request, policy) if admit else None
            enforce_scope(request)
            _count_request(request, throttle.in_progress)
            if await throttle.wait(policy.method):
                # Other methods notice this when they read their body, of which the check would take a part.
                if policy.method == "GET" and await request.is_disconnected():
                    raise ClientDisconnect
                if recheck:
                    await recheck()
            response = await endpoint.handle(request)
        if holder := getattr(request.state, "holder", None):
            response = redact_run_secrets(holder, response)
        if recheck and policy.method == "GET" and time.monotonic() - started_at > RECHECK_AFTER_SECONDS:
            await recheck()
        if recheck and isinstance(response, StreamingResponse):
            response.body_iterator = _while_authorized(recheck, response.body_iterator)
        return response

    return handle


def _count_request(request: Request, in_progress: FairSemaphore[None]) -> None:
    """Count a tenant's request until its response is sent. Raises Saturated."""
    tenant = requesters.requester()
    if requesters.is_tenant(tenant):
        request.scope["cleanup"].enter_context(in_progress.hold(tenant, "requests are in progress"))
    elif requesters.is_operator(tenant):
        requesters.act_as(requesters.requester(request.path_params.get("third_party_id", "")))


def _wrong_port_error(port_roles: tuple[Port, ...]) -> AccessDenied | RouteNotFound:
    """Return the error for a route that is served only on other ports.

    The Broker redelivers after a 404, but not after a 403. During an upgrade its events can arrive at the
    wrong port, and must not be lost.
    """
    if port_roles == (Port.FUNCTIONS,):
        return AccessDenied("this port serves only requests from functions")
    return RouteNotFound("no route exists at this path on this port")


def redact_run_secrets(holder: Holder, response: Response) -> Response:
    """Replace the secrets of durable runs in a response, unless its reader may send callbacks.

    Anyone who knows such a secret can use it.
    """
    if OPERATE in holder.rights:
        return response
    if isinstance(response, StreamingResponse):
        response.body_iterator = _redact_stream(response.body_iterator)
        return response
    # latin-1 preserves all other bytes.
    redacted = redact_keys(bytes(response.body).decode("latin-1")).encode("latin-1")
    if redacted != response.body:
        response.body = redacted
        response.headers["content-length"] = str(len(redacted))
    return response


async def _redact_stream(
    chunks: AsyncIterable[str | bytes | memoryview],
) -> AsyncIterator[str | bytes | memoryview]:
    """Yield a response's redacted chunks. Log chunks are strings of whole lines."""
    async for chunk in chunks:
        yield redact_keys(chunk) if isinstance(chunk, str) else chunk
