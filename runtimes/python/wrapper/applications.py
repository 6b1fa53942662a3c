"""Web applications as handlers. Loaded for the web only.

An application is told from a handler by its arguments: three are ASGI's, and `environ` or `start_response`
WSGI's. An event reaches it as `POST /` with the event's data, and its answer becomes the call's result.
"""

import base64
import contextlib
import functools
import inspect
import json
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from . import wsgi
from .context import Context
from .exchanges import Exchange
from .function_urls import is_text
from .handlers import Handler
from .http11 import Request
from .replies import quote

if TYPE_CHECKING:
    from .asgi import Asgi

_ATTRIBUTES = ("specversion", "id", "source", "type", "subject", "time")
_SHOWN_BYTES = 200


class EventRefused(Exception):
    """An application has answered an event with the status of an error."""

    __module__ = "builtins"  # errors show the name alone

    def __init__(self, status: int, body: bytes) -> None:
        said = " ".join(body[:_SHOWN_BYTES].decode(errors="replace").split())
        super().__init__(
            f"events and invocations are sent to a web application as POST /, which returned {status}: {said}"
        )
        self.retryable = status in (408, 429) or status >= 500


class Application(Handler):
    """One whose function takes an exchange. It is called with a request's, or with an event's data."""

    lifespan: "Asgi | None" = None
    stop: Callable[[float], None] | None = None
    """Ends a server of its own, and waits for that up to so many seconds."""

    def __call__(self, data: Any, context: Context) -> Any:
        """Have the application answer; the result may be awaitable."""
        exchange = data if isinstance(data, Exchange) else Exchange(_request_of(data, context))

        def result() -> dict[str, Any] | None:
            if not exchange.ended and not exchange.is_gone():
                raise RuntimeError("the application returned before completing its response")
            return None if exchange is data else _result_of(exchange)

        running = self.function(exchange)
        return result() if running is None else _after(running, result)


def fitted(name: str, function: Callable[..., Any]) -> Application | None:
    """Return an application as a handler; None if it is no application."""
    try:
        parameters = inspect.signature(function).parameters
    except (ValueError, TypeError):
        return None
    if "environ" in parameters or "start_response" in parameters:
        return Application(name, functools.partial(wsgi.serve, function), True)
    needed = [each for each in parameters.values() if each.default is each.empty]
    if sum(each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD) for each in needed) != 3:
        return None
    from .asgi import Asgi  # asyncio is not loaded for nothing

    asgi = Asgi(function)
    application = Application(name, asgi.serve, True)
    application.lifespan = asgi
    return application


async def _after(running: Awaitable[None], result: Callable[[], Any]) -> Any:
    await running
    return result()


def _request_of(data: Any, context: Context) -> Request:
    event = context.event
    if isinstance(data, bytes):
        kind, body = "application/octet-stream", data
    else:
        kind, body = (
            "application/json",
            json.dumps({} if data is None else data, separators=(",", ":")).encode(),
        )
    headers = {f"ce-{name}": quote(value) for name in _ATTRIBUTES if (value := getattr(event, name))}
    headers |= {"host": "localhost", "content-type": kind, "content-length": str(len(body))}
    return Request("POST", "/", headers, body, False)


def _result_of(exchange: Exchange) -> dict[str, Any]:
    """Return an answer as a handler would have returned it. Raises EventRefused."""
    body, kind = bytes(exchange.body), exchange.header("content-type")
    if exchange.status >= 400:
        raise EventRefused(exchange.status, body)
    result = {"statusCode": exchange.status}
    if not body:
        return {**result, "body": None}
    with contextlib.suppress(ValueError):
        if is_text(kind):
            return {**result, "body": json.loads(body) if "json" in kind else body.decode()}
    return {**result, "body": base64.b64encode(body).decode(), "isBase64Encoded": True}
