"""Makes routes of endpoints, with the checks that the list of doors names for them."""

import time
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, TypeVar

from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route
from starlette.types import Scope

from automation.durable.run_state import redact_keys
from automation.errors import PlatformError
from service.doors import NOTHING, Door, Port
from service.errors import AccessDenied, NotFound
from service.tokens import OPERATE, Holder

Handle = Callable[[Request], Awaitable[Response]]
StillAdmitted = Callable[[], Awaitable[object]]
"""Checks once more whether a request is admitted. Raises PlatformError."""
Admit = Callable[[Request, Door], Awaitable[StillAdmitted | None]]
"""Checks what a door wants, as far as headers tell it; returns what checks it again. Raises PlatformError."""
_Content = TypeVar("_Content")

LONG_SECONDS: Final = 1.0
"""An answer that took longer is given only to who may still read: a token may be removed meanwhile."""


class UnlistedDoor(Exception):
    """A route is not on the list of doors, or nobody checks its door; the program does not start."""


@dataclass(frozen=True)
class Endpoint:
    """Handler of one method at one path. What it wants is on the list of doors."""

    method: str
    path: str
    """A template, with parameters in braces."""
    handle: Handle
    refuse: Callable[[Request, PlatformError], Response] | None = None
    """Returns the response to an error, also of the door's checks, where that is not the usual JSON."""


@dataclass(frozen=True)
class Ports:
    """Numbers of the ports that not everybody reaches; 0: there is none, and the first port serves for it."""

    functions: int = 0
    broker: int = 0

    def of(self, scope: Scope) -> tuple[Port, ...]:
        """Return what the port of a request serves for."""
        if scope.get("scheme") == "https":
            return (Port.HTTPS,)
        _, number = scope.get("server") or ("", None)  # no server has to name itself
        if number and number in (self.functions, self.broker):
            return (Port.FUNCTIONS if number == self.functions else Port.BROKER,)
        inner = {Port.FUNCTIONS: self.functions, Port.BROKER: self.broker}
        return (Port.HTTP, *(port for port, own in inner.items() if not own))


ONE_PORT: Final = Ports()


async def _as_long_as(is_admitted: StillAdmitted, pieces: AsyncIterable[_Content]) -> AsyncIterator[_Content]:
    """Yield the pieces of a long answer for as long as its reader may have them."""
    async for piece in pieces:
        await is_admitted()
        yield piece


def routes(
    doors: Iterable[Door], endpoints: Iterable[Endpoint], admit: Admit | None = None, ports: Ports = ONE_PORT
) -> list[Route]:
    """Return the routes; doors that want nothing need no `admit`. Raises UnlistedDoor."""
    listed = tuple(doors)
    return [Route(one.path, _behind(listed, one, admit, ports), methods=[one.method]) for one in endpoints]


def _behind(doors: Sequence[Door], endpoint: Endpoint, admit: Admit | None, ports: Ports) -> Handle:
    """Return the endpoint behind its door."""
    ours = [door for door in doors if (door.method, door.path) == (endpoint.method, endpoint.path)]
    if not ours:
        raise UnlistedDoor(
            f"{endpoint.method} {endpoint.path} is not in the route table; add it to service/doors.py "
            "with its ports and required permission"
        )
    if admit is None and any(door.wants != NOTHING for door in ours):
        raise UnlistedDoor(
            f"{endpoint.method} {endpoint.path} requires authorization, but no `admit` function checks it"
        )
    found = {port: door for door in ours for port in door.ports}

    async def answer(request: Request) -> Response:
        request.scope["template"] = endpoint.path  # metrics count by it
        if endpoint.refuse:
            request.scope["refuse"] = partial(endpoint.refuse, request)
        here = ports.of(request.scope)
        door = next((found[port] for port in here if port in found), None)
        if door is None:
            raise _elsewhere(here)
        request.scope["door"], request.scope["ports"] = door, here
        began = time.monotonic()
        check = await admit(request, door) if admit else None
        response = await endpoint.handle(request)
        if holder := getattr(request.state, "holder", None):
            response = shown_to(holder, response)
        if check and door.method == "GET" and time.monotonic() - began > LONG_SECONDS:
            await check()
        if check and isinstance(response, StreamingResponse):
            response.body_iterator = _as_long_as(check, response.body_iterator)
        return response

    return answer


def _elsewhere(here: tuple[Port, ...]) -> AccessDenied | NotFound:
    """Return the refusal of a door that is on other ports.

    The Broker delivers again after a 404, not after a 403. While pods of an earlier version are replaced, its
    events arrive at the wrong port, and none may be lost.
    """
    if here == (Port.FUNCTIONS,):
        return AccessDenied("this port serves only invocations between functions")
    return NotFound("no route exists at this path on this port")


def shown_to(holder: Holder, response: Response) -> Response:
    """Return a response with placeholders for keys of durable runs, unless its reader may answer callbacks.

    Whoever knows a key may use it.
    """
    if OPERATE in holder.rights:
        return response
    if isinstance(response, StreamingResponse):
        response.body_iterator = _hiding(response.body_iterator)
        return response
    shown = redact_keys(bytes(response.body).decode("latin-1")).encode(
        "latin-1"
    )  # leaves all other bytes alone
    if shown != response.body:
        response.body = shown
        response.headers["content-length"] = str(len(shown))
    return response


async def _hiding(pieces: AsyncIterable[str | bytes | memoryview]) -> AsyncIterator[str | bytes | memoryview]:
    """Yield the pieces of a response; those of logs are texts of whole lines."""
    async for piece in pieces:
        yield redact_keys(piece) if isinstance(piece, str) else piece
