"""The base class and helpers of the local platform's HTTP servers."""

from collections.abc import Awaitable, Callable
from functools import partial
from ssl import SSLContext
from typing import Any

from aiohttp import StreamReader, web

HOST = "127.0.0.1"


class HttpServer:
    """Serves requests with one handler between `start` and `stop`. `options` go to aiohttp's server.

    Port 0 selects a free port, which is known after `start`.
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

    @property
    def url(self) -> str:
        """The address, without a trailing slash."""
        return f"{'https' if self._tls else 'http'}://{self._host}:{self.port}"

    async def start(self) -> None:
        """Listen. Raises OSError if the port is in use."""
        self._runner = web.ServerRunner(self._server(), shutdown_timeout=1.0)
        await self._runner.setup()
        await web.TCPSite(self._runner, self._host, self.port, ssl_context=self._tls).start()
        self.port = self._runner.addresses[0][1]

    async def stop(self) -> None:
        """Stop listening, give running requests a second, and close all connections."""
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None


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
