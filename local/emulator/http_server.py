"""The base class and helpers of the local platform's HTTP servers."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from ssl import SSLContext
from typing import Any

from aiohttp import StreamReader, web

from automation.events.size_limits import MAX_HEADER_BYTES, MAX_HEADERS

HOST = "127.0.0.1"
HEADER_LIMITS: dict[str, Any] = {"max_field_size": MAX_HEADER_BYTES, "max_headers": MAX_HEADERS}
"""Options for aiohttp's servers and clients that carry events. Its defaults are below the platform's."""
_BACKLOG = 128
"""The default of aiohttp, which is larger than that of asyncio."""
_ACCEPT_ITERATIONS = 3
"""Iterations of the event loop from accepting a connection until aiohttp registers it."""


class HttpServer:
    """Serves requests with one handler between `start` and `stop`. `options` go to aiohttp's server.

    If the port is 0 or unavailable, the server selects a free one, which is known after `start`.
    """

    def __init__(
        self,
        handle: Callable[[web.BaseRequest], Awaitable[web.StreamResponse]],
        port: int = 0,
        *,
        host: str = HOST,
        tls: SSLContext | None = None,
        **options: Any,
    ) -> None:
        self.port = port
        self._host = host
        self._tls = tls
        self._server = partial(web.Server, handle, **{"access_log": None, **options})
        self._runner: web.ServerRunner | None = None
        self._listener: asyncio.Server | None = None

    @property
    def url(self) -> str:
        """The address, without a trailing slash."""
        return f"{'https' if self._tls else 'http'}://{self._host}:{self.port}"

    async def start(self) -> None:
        """Listen."""
        server = self._server()
        self._runner = web.ServerRunner(server, shutdown_timeout=1.0)
        await self._runner.setup()
        listen = partial(
            asyncio.get_running_loop().create_server, server, self._host, ssl=self._tls, backlog=_BACKLOG
        )
        try:
            self._listener = await listen(self.port)
        except OSError:
            self._listener = await listen(0)
        self.port = self._listener.sockets[0].getsockname()[1]

    async def stop(self) -> None:
        """Stop listening, give running requests a second, and close all connections."""
        if (listener := self._listener) is not None:
            self._listener = None
            await _close_listener(listener)
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None


async def _close_listener(listener: asyncio.Server) -> None:
    """Stop accepting, then close. asyncio leaks a connection whose setup ends after the listener closed."""
    try:
        for listening_socket in listener.sockets:
            asyncio.get_running_loop().remove_reader(listening_socket.fileno())
        for _ in range(_ACCEPT_ITERATIONS):
            await asyncio.sleep(0)
    finally:
        listener.close()


async def send_continue(request: web.BaseRequest) -> None:
    """Respond to `Expect: 100-continue`. Clients such as curl and boto3 wait for it before the body."""
    if request.headers.get("Expect", "").lower() == "100-continue":
        await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        request.writer.output_size = 0


async def read_at_most(stream: StreamReader, limit: int) -> bytes | None:
    """Read a whole body. Return None if it exceeds `limit` bytes."""
    content = bytearray()
    async for chunk in stream.iter_any():
        content += chunk
        if len(content) > limit:
            return None
    return bytes(content)
