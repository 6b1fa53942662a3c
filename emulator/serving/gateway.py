"""The HTTP entry for all Services: finds the revision, waits for a pod, and forwards the request.

It is ingress, activator and queue-proxy in one. It sees every request, so it can drain a pod without losing
any. Upgrades (WebSocket) are not supported.
"""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass

import aiohttp
from aiohttp import web

from emulator.serving.forwarding import BUFFERED_BYTES, BadResponse, NotSent, Proxy, pass_back
from emulator.serving.load_balancing import Unavailable
from emulator.serving.revision import RevisionRuntime
from emulator.serving.routing import Address, host_name, parse_host

_RETRY_SECONDS = 0.02
"""Pause after a refused connection: the pod has ended, and its status says so a moment later."""

FindRevision = Callable[[Address], RevisionRuntime | None]
"""Returns the revision for one request to a host, None if there is no such Service."""


@dataclass
class GatewayMetrics:
    """Counters since the start of the gateway; times in milliseconds."""

    requests: int = 0
    cold_starts: int = 0
    """Requests that found no ready pod."""
    last_cold_start_ms: float = 0.0
    """From the arrival of the last such request to the head of its response."""
    retries: int = 0
    """Connections that a pod refused, so that another one was tried."""
    timeouts: int = 0
    rejected: int = 0
    """Requests that were not served because too many waited or no pod could start."""


class Gateway:
    """An HTTP server before all revisions."""

    def __init__(self, find: FindRevision, *, host: str, port: int = 0) -> None:
        self.metrics = GatewayMetrics()
        self.port = port
        self.mapped: dict[str, Address] = {}
        """Services by the names of their DomainMappings."""
        self._host = host
        self._find = find
        self._proxy = Proxy()
        self._runner: web.ServerRunner | None = None

    async def start(self) -> None:
        """Listen; `port` is the real one afterwards."""
        await self._proxy.start()
        server = web.Server(
            self._handle,
            handler_cancellation=True,
            auto_decompress=False,
            max_line_size=BUFFERED_BYTES,
            max_field_size=BUFFERED_BYTES,
            access_log=None,
        )
        self._runner = web.ServerRunner(server, shutdown_timeout=1.0)
        await self._runner.setup()
        await web.TCPSite(self._runner, self._host, self.port).start()
        self.port = self._runner.addresses[0][1]

    async def stop(self) -> None:
        """Stop listening and close every connection."""
        if self._runner is not None:
            await self._runner.cleanup()
        await self._proxy.stop()

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        self.metrics.requests += 1
        if not request.rel_url.raw_path.startswith("/"):
            return _error(400, f"the target {request.raw_path!r} is no path; expected one that begins with /")
        address = self.mapped.get(host_name(request.host)) or parse_host(request.host)
        revision = self._find(address) if address is not None else None
        if revision is None:
            return _error(404, f"no Service with traffic has the host {request.host!r}")
        started = asyncio.get_running_loop().time()
        try:
            async with asyncio.timeout(revision.timeout_seconds):
                return await self._serve(request, revision, started)
        except TimeoutError:
            self.metrics.timeouts += 1
            return self._broken(request, 504, f"no response within {revision.timeout_seconds:g} s")
        except Unavailable as error:
            self.metrics.rejected += 1
            return _error(503, str(error))
        except BadResponse as error:
            return self._broken(request, 502, f"the pod broke off the response: {error}")

    async def _serve(
        self, request: web.BaseRequest, revision: RevisionRuntime, started: float
    ) -> web.StreamResponse:
        cold = not revision.throttler.has_ready
        await _continue(request)
        length = request.content_length
        body = await request.read() if length is not None and length <= BUFFERED_BYTES else None
        while True:
            backend = await revision.throttler.acquire()
            try:
                with contextlib.suppress(NotSent):
                    upstream = await self._proxy.send(request, body, backend)
                    if cold:
                        self._count_cold_start(started)
                    return await _answer(upstream, request)
            except BadResponse:
                revision.doubt(backend)
                raise
            finally:
                revision.throttler.release(backend)
            self.metrics.retries += 1
            await asyncio.sleep(_RETRY_SECONDS)

    def _count_cold_start(self, started: float) -> None:
        self.metrics.cold_starts += 1
        self.metrics.last_cold_start_ms = (asyncio.get_running_loop().time() - started) * 1000

    def _broken(self, request: web.BaseRequest, status: int, text: str) -> web.StreamResponse:
        """Return an error response. If a response has already begun, its connection is closed instead."""
        if request.writer is not None and request.writer.output_size and request.transport is not None:
            request.transport.abort()
        return _error(status, text)


async def _answer(upstream: aiohttp.ClientResponse, request: web.BaseRequest) -> web.StreamResponse:
    try:
        return await pass_back(upstream, request)
    except BaseException:
        # A connection with unread data cannot be used for another request.
        upstream.close()
        raise


async def _continue(request: web.BaseRequest) -> None:
    if request.headers.get("Expect", "").lower() == "100-continue" and request.transport is not None:
        request.transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")


def _error(status: int, text: str) -> web.Response:
    return web.json_response({"status": "error", "message": text}, status=status)
