"""A proxy that fails a share of requests, like a bad network or an overloaded server."""

import random
import socket
import struct
from collections import Counter
from urllib.parse import urlsplit

import aiohttp
from aiohttp import web
from yarl import URL

from local.emulator.http_server import HttpServer, send_continue

FAULTS = ("reset", "refused", "unavailable", "answer lost", "done and refused")
"""In order: reset before forwarding, 500, 503, reset after forwarding, 502 after forwarding."""

_STATUSES = {"refused": 500, "unavailable": 503, "done and refused": 502}
_HOP_BY_HOP_HEADERS = {"connection", "transfer-encoding", "keep-alive"}


class FlakyProxy:
    """An HTTP proxy that fails `share` of the requests, except those that `spared` matches."""

    def __init__(self, target, seed, spared=lambda request: False):
        self.share, self.counts = 0.0, Counter()
        self._target, self._spared, self._random = target, spared, random.Random(seed)

    async def __aenter__(self):
        timeout = aiohttp.ClientTimeout(total=None)
        connector = aiohttp.TCPConnector(limit=0, force_close=True)
        self._http = aiohttp.ClientSession(connector=connector, timeout=timeout, auto_decompress=False)
        self._server = HttpServer(self._handle)
        await self._server.start()
        self.url = self._server.url
        return self

    async def __aexit__(self, *_):
        await self._server.stop()
        await self._http.close()

    def proxied_url(self, url):
        """Return the proxy's URL for a URL of the target."""
        parts = urlsplit(url)
        return f"{self.url}{parts.path}"

    async def _handle(self, request):
        fails = self._random.random() < self.share and not self._spared(request)
        fault = self._random.choice(FAULTS) if fails else "none"
        self.counts[fault] += 1
        await send_continue(request)
        body = await request.content.read()
        if fault == "reset":
            return _reset(request)
        if fault in ("refused", "unavailable"):
            return web.Response(status=_STATUSES[fault])
        url = URL(self._target + request.raw_path, encoded=True)
        headers = {
            name: text for name, text in request.headers.items() if name.lower() not in _HOP_BY_HOP_HEADERS
        }
        async with self._http.request(request.method, url, headers=headers, data=body) as upstream:
            if fault == "none":
                return await _stream_response(request, upstream)
            await upstream.read()
        return _reset(request) if fault == "answer lost" else web.Response(status=_STATUSES[fault])


async def _stream_response(request, upstream):
    """Stream the response, because a watch never ends."""
    headers = [
        (name, text) for name, text in upstream.headers.items() if name.lower() not in _HOP_BY_HOP_HEADERS
    ]
    response = web.StreamResponse(status=upstream.status, reason=upstream.reason, headers=headers)
    await response.prepare(request)
    async for chunk in upstream.content.iter_any():
        await response.write(chunk)
    await response.write_eof()
    return response


def _reset(request):
    """Reset the connection, as a crashing process does."""
    if request.transport is not None:
        linger = struct.pack("ii", 1, 0)
        request.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        request.transport.abort()
    return web.Response()
