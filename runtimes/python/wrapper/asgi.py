"""Applications by ASGI (https://asgi.readthedocs.io), such as FastAPI's: HTTP and lifespan, no WebSockets."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from .exchanges import Exchange

Message = dict[str, Any]

_VERSIONS = {"version": "3.0", "spec_version": "2.3"}
_LOOK_SECONDS = 0.25
"""How late an application hears that its caller has gone."""
_AT_ONCE_BYTES = 16 * 1024
"""A first piece up to this fits into the socket's buffer. Others may wait, which the loop must not."""


class Asgi:
    """One application, in one event loop."""

    def __init__(self, application: Callable[..., Any]) -> None:
        self._application = application
        self._state: dict[str, Any] = {}
        self._background: set[asyncio.Future[None]] = set()
        """Requests that are answered and still at work."""
        self._to_lifespan: asyncio.Queue[Message] = asyncio.Queue()
        self._from_lifespan: asyncio.Queue[Message] = asyncio.Queue()
        self._lifespan: asyncio.Future[None] | None = None

    async def begin(self) -> None:
        """Run what the application does at its start. Raises RuntimeError."""
        self._lifespan = asyncio.ensure_future(self._live())
        await self._tell("lifespan.startup")

    async def end(self) -> None:
        """Wait for its work in the background, and run what it does at its end. Raises RuntimeError."""
        if self._background:
            await asyncio.wait(self._background)
        if self._lifespan and not self._lifespan.done():
            await self._tell("lifespan.shutdown")

    async def _live(self) -> None:
        scope = {"type": "lifespan", "asgi": {"version": "3.0"}, "state": self._state}
        with contextlib.suppress(Exception):  # by which an application says that it has no lifespan
            await self._application(scope, self._to_lifespan.get, self._from_lifespan.put)
        self._from_lifespan.put_nowait({"type": "ended"})

    async def _tell(self, what: str) -> None:
        self._to_lifespan.put_nowait({"type": what})
        answer = await self._from_lifespan.get()
        if answer["type"].endswith(".failed"):
            raise RuntimeError(answer.get("message", "").strip())

    async def serve(self, exchange: Exchange) -> None:
        """Have the application answer a request. Raises what the application raises.

        The call ends with its answer: the connection's next request must not wait for background tasks.
        """
        talk = _Talk(exchange)
        task = asyncio.ensure_future(self._application(self._scope(exchange), talk.receive, talk.send))
        try:
            await asyncio.wait((task, talk.answered), return_when=asyncio.FIRST_COMPLETED)
            if task.done() or exchange.status >= 500:  # frameworks raise the error after their answer to it
                await task
                return
        except asyncio.CancelledError:
            task.cancel()
            raise
        except Exception:
            if not exchange.broken:
                raise
            return
        self._background.add(task)
        task.add_done_callback(self._background.discard)

    def _scope(self, exchange: Exchange) -> Message:
        request = exchange.request
        return {
            "type": "http",
            "asgi": _VERSIONS,
            "http_version": "1.1",
            "method": request.method,
            "scheme": exchange.scheme,
            "path": unquote(request.path),
            "raw_path": request.path.encode(),
            "query_string": request.query.encode(),
            "root_path": "",
            "headers": [(name.encode(), text.encode("latin-1")) for name, text in request.split_headers()],
            "client": exchange.peer,
            "server": None,
            "state": dict(self._state),
        }


class _Talk:
    """The messages of one request."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._has_body = False
        self.answered: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def receive(self) -> Message:
        if not self._has_body:
            self._has_body = True
            return {"type": "http.request", "body": self._exchange.request.body, "more_body": False}
        while not self.answered.done() and not self._exchange.is_gone():
            await asyncio.wait((self.answered,), timeout=_LOOK_SECONDS)
        return {"type": "http.disconnect"}

    async def send(self, message: Message) -> None:
        exchange = self._exchange
        if message["type"] == "http.response.start":
            headers = message.get("headers", ())
            exchange.start(
                message["status"],
                ((name.decode("latin-1"), text.decode("latin-1")) for name, text in headers),
            )
            return
        piece, last = message.get("body", b""), not message.get("more_body")
        if exchange.begun or len(piece) > _AT_ONCE_BYTES:
            await asyncio.to_thread(exchange.write, piece, last=last)
        else:
            exchange.write(piece, last=last)
        if last:
            self.answered.set_result(None)
        elif exchange.broken:
            raise ConnectionAbortedError("the client disconnected")
