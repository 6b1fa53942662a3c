"""Adapts WSGI and ASGI applications to handlers. Imported only for HTTP functions.

An application is recognised by its parameters: three for ASGI, and `environ` or `start_response` for WSGI. An
event reaches it as `POST /` with the event's data. Its response becomes the invocation's result.
"""

import base64
import contextlib
import functools
import inspect
import json
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from . import wsgi
from .call_failures import from_exception
from .clients import UNKNOWN_ADDRESS
from .context import Context
from .data_texts import JsonText
from .exchanges import Exchange
from .function_urls import is_text
from .handlers import Handler, read_signature
from .http11 import Request
from .replies import quote
from .secret_values import redact_secrets

if TYPE_CHECKING:
    from .asgi import Asgi

_ATTRIBUTES = ("specversion", "id", "source", "type", "subject", "time")
_MAX_ERROR_BODY_BYTES = 200


class EventRefused(Exception):
    """An application responded to an event with an error status."""

    __module__ = "builtins"  # Error messages show only the class name.

    def __init__(self, status: int, body: bytes, cause: BaseException | None = None) -> None:
        body = redact_secrets(body.decode(errors="replace")).encode()
        excerpt = " ".join(body[:_MAX_ERROR_BODY_BYTES].decode(errors="replace").split())
        text = f"events and invocations are sent to a web application as POST /, which returned {status}"
        super().__init__(f"{from_exception(cause).message}; {text}" if cause else f"{text}: {excerpt}")
        self.retryable = status in (408, 429) or status >= 500


class Application(Handler):
    """A handler whose function takes an Exchange. It is invoked with an Exchange or event data."""

    is_application = True
    lifespan: "Asgi | None" = None
    supports_websockets = False
    """Only a custom server does, because the wrapper parses no frames."""
    stop: Callable[[float], None] | None = None
    """Stops a custom server, and waits up to the given number of seconds."""

    def __call__(self, data: Any, context: Context) -> Any:
        """Run the application. The result may be awaitable."""
        exchange = data if isinstance(data, Exchange) else Exchange(_request_from_event(data, context))
        if traceparent := context.trace.traceparent:  # An instrumented framework reads its parent from there.
            headers = {**exchange.request.headers, "traceparent": traceparent}
            exchange.request = exchange.request._replace(headers=headers)

        def result() -> dict[str, Any] | None:
            if not exchange.ended and not exchange.is_gone():
                raise RuntimeError("the application returned before completing its response")
            return None if exchange is data else _result_from_response(exchange, context)

        running = self.function(exchange)
        return result() if running is None else _await_then(running, result)


def adapt_application(name: str, function: Callable[..., Any]) -> Application | None:
    """Wrap a WSGI or ASGI application as a handler. Return None for any other callable."""
    try:
        parameters = read_signature(function).parameters
    except (ValueError, TypeError):
        return None
    required = sum(
        parameter.kind in (parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD)
        and parameter.default is parameter.empty
        for parameter in parameters.values()
    )
    is_wsgi, is_asgi = "environ" in parameters or "start_response" in parameters, required == 3
    if ":" in name and not (
        is_wsgi or is_asgi
    ):  # It is known to be an application, but middleware hides which.
        is_variadic = any(parameter.kind is parameter.VAR_POSITIONAL for parameter in parameters.values())
        is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))
        is_wsgi, is_asgi = not is_async and (required == 2 or is_variadic), is_async and is_variadic
    if is_wsgi:
        return Application(name, functools.partial(wsgi.serve, function), True)
    if not is_asgi:
        return None
    from .asgi import Asgi  # Imported lazily, because it loads asyncio.

    asgi = Asgi(function)
    application = Application(name, asgi.serve, True)
    application.lifespan = asgi
    return application


async def _await_then(running: Awaitable[None], result: Callable[[], Any]) -> Any:
    await running
    return result()


def _request_from_event(data: Any, context: Context) -> Request:
    event = context.event
    if isinstance(data, JsonText):
        content_type, body = "application/json", bytes(data)
    elif isinstance(data, bytes):
        content_type, body = "application/octet-stream", data
    else:
        content_type = "application/json"
        body = json.dumps({} if data is ... else data, separators=(",", ":")).encode()
    headers = {f"ce-{name}": quote(value) for name in _ATTRIBUTES if (value := getattr(event, name))}
    headers |= {"host": "localhost", "content-type": content_type, "content-length": str(len(body))}
    headers["x-forwarded-for"] = UNKNOWN_ADDRESS  # The sender of an event must not pass for localhost.
    return Request("POST", "/", headers, body, False)


def _result_from_response(exchange: Exchange, context: Context) -> dict[str, Any]:
    """Convert a response to a handler's return value. Raises EventRefused."""
    body, content_type = bytes(exchange.body), exchange.header("content-type")
    if exchange.status == 500 and context.logged_error:
        raise EventRefused(exchange.status, body, context.logged_error) from context.logged_error
    if exchange.status >= 400:
        raise EventRefused(exchange.status, body)
    result = {"statusCode": exchange.status}
    if not body:
        return {**result, "body": None}
    with contextlib.suppress(ValueError):
        if not content_type or is_text(content_type):
            return {**result, "body": json.loads(body) if "json" in content_type else body.decode()}
    return {**result, "body": base64.b64encode(body).decode(), "isBase64Encoded": True}
