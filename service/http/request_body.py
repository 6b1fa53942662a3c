"""Reads request bodies, with limits on their size, duration and total memory."""

import asyncio
import contextlib
import zlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from typing import Any, Final

from starlette.requests import Request
from starlette.types import Receive

from automation.concurrency.requesters import ANONYMOUS, requester
from automation.concurrency.threads import FairSemaphore
from automation.errors import InvalidEvent, Saturated
from service.http.errors import BodyTimeout, PayloadTooLarge, UnknownEncoding
from service.http.strict_json import InvalidJson, loads

ReadBody = Callable[..., Awaitable[bytes]]
"""Reads a request's body with the default size limit, or with `limit_bytes`."""

MAX_IN_FLIGHT_BYTES: Final = 64 * 2**20
"""Limit for all request bodies that one port is reading concurrently.

Bodies are read before authentication.
"""

LINGER_SECONDS: Final = 30.0
LINGER_IDLE_SECONDS: Final = 2.0
"""Total and idle timeouts for reading and discarding an unneeded body."""

SMALL_BODY_BYTES: Final = 64 * 1024
"""Bodies up to this size are exempt from the memory limit.

The server buffers this much per connection anyway.
"""

_GZIP: Final = ("gzip", "x-gzip")
_GZIP_WBITS: Final = 31
"""The `wbits` value that selects the gzip format in zlib."""

_OBJECT_BYTES: Final = 64 * 1024
_OBJECT_SECONDS: Final = 10.0
"""Size limit and timeout of a small JSON object."""


async def read_body(
    request: Request, *, limit_bytes: int, timeout_seconds: float, arriving: FairSemaphore[None] | None = None
) -> bytes:
    """Return the decompressed body. A Content-Length above the limit is rejected immediately.

    `arriving` has the memory for bodies that are being read, in bytes.
    Raises UnknownEncoding, InvalidEvent, PayloadTooLarge, BodyTimeout, Saturated, or Starlette's
    ClientDisconnect.
    """
    encoding = ",".join(request.headers.getlist("content-encoding")).lower()
    if encoding not in ("", "identity", *_GZIP):
        raise UnknownEncoding(
            f"content-encoding {encoding[:40]!a} is not supported; send the body uncompressed or with gzip"
        )
    content_length = request.headers.get("content-length", "")
    if content_length.isdecimal() and (len(content_length) > 18 or int(content_length) > limit_bytes):
        raise too_large_error(limit_bytes)
    try:
        async with asyncio.timeout(timeout_seconds):
            body = await _read_limited(request, limit_bytes, arriving)
    except TimeoutError:
        raise BodyTimeout(
            f"the body did not arrive within {timeout_seconds:g} seconds; retry the request"
        ) from None
    return await asyncio.to_thread(_decompress, body, limit_bytes) if encoding in _GZIP else body


def _decompress(body: bytes, limit_bytes: int) -> bytes:
    """Decompress a gzip body up to the limit. A small body can expand to gigabytes."""
    decompressor = zlib.decompressobj(_GZIP_WBITS)
    try:
        data = decompressor.decompress(body, limit_bytes + 1)
    except zlib.error:
        raise InvalidEvent("content-encoding is gzip, but the body is not valid gzip") from None
    if len(data) > limit_bytes:
        raise too_large_error(limit_bytes)
    if not decompressor.eof:
        raise InvalidEvent("content-encoding is gzip, but the body is truncated")
    return data


async def _read_limited(request: Request, limit_bytes: int, memory: FairSemaphore[None] | None) -> bytes:
    """Read a body, and count it while it arrives. A small one is accepted even if the memory is full."""
    body, tenant = bytearray(), requester()
    if tenant == ANONYMOUS:  # Clients on one port must not block the Broker's events on another.
        _, port = request.scope.get("server") or ("", None)  # `server` is optional in ASGI.
        tenant += str(port)
    try:
        async for chunk in request.stream():
            is_small = len(body) + len(chunk) <= SMALL_BODY_BYTES
            if memory and not memory.acquire(tenant, len(chunk), force=is_small):
                raise Saturated("too many large request bodies are being received; retry later")
            body += chunk
            if len(body) > limit_bytes:
                raise too_large_error(limit_bytes)
        return bytes(body)
    finally:
        if memory:
            memory.release(tenant, len(body))


def has_body(headers: Mapping[str, str]) -> bool:
    """Return whether a request's headers declare a body."""
    return "transfer-encoding" in headers or headers.get("content-length", "0") != "0"


async def linger(receive: Receive) -> bool:
    """Read and discard the rest of a body. Return whether all of it arrived in time.

    Closing a connection with unread bytes resets it. Most clients send the whole body before they read, and
    would lose the response.
    """
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(LINGER_SECONDS):
            has_more = True
            while has_more:
                async with asyncio.timeout(LINGER_IDLE_SECONDS):
                    has_more = (await receive()).get("more_body", False)
            return True
    return False


def too_large_error(limit_bytes: int) -> PayloadTooLarge:
    """Return the error for a body above a limit."""
    return PayloadTooLarge(
        f"the body exceeds the limit of {limit_bytes} bytes; upload large data to a bucket and send its "
        "location"
    )


async def read_small_body(request: Request, limit_bytes: int = _OBJECT_BYTES) -> bytes:
    """Read the body of a REST request. Raises the same errors as `read_body`."""
    return await read_body(request, limit_bytes=limit_bytes, timeout_seconds=_OBJECT_SECONDS)


async def read_object(request: Request, example: str, limit_bytes: int = _OBJECT_BYTES) -> dict[str, Any]:
    """Parse the body as a JSON object. An empty body gives an empty dict.

    Raises InvalidEvent, and the same errors as `read_body`.
    """
    body = await read_small_body(request, limit_bytes)
    try:
        fields = loads(body) if body.strip() else {}
    except InvalidJson as error:
        raise InvalidEvent(f"body: {error}") from None
    if not isinstance(fields, dict):
        raise InvalidEvent(f"body: not an object; send JSON such as {example}")
    return fields


class ByteBudget:
    """A pool of bytes that requests share. Not thread-safe."""

    def __init__(self, size_bytes: int) -> None:
        self._size_bytes = size_bytes
        self._free_bytes = size_bytes
        self._queue = asyncio.Lock()
        self._freed = asyncio.Event()

    @asynccontextmanager
    async def reserve(self, size_bytes: int) -> AsyncIterator[None]:
        """Wait until `size_bytes` are free, and reserve them. The size is capped at the whole budget.

        Requests are served in order, so that small ones cannot starve a large one.
        """
        reserved = min(size_bytes, self._size_bytes)
        async with self._queue:
            while self._free_bytes < reserved:
                self._freed.clear()
                await self._freed.wait()
            self._free_bytes -= reserved
        try:
            yield
        finally:
            self._free_bytes += reserved
            self._freed.set()

    @asynccontextmanager
    async def body(self, request: Request, limit_bytes: int, timeout_seconds: float) -> AsyncIterator[bytes]:
        """Reserve memory for a request's body, then read and yield it.

        Raises the same errors as `read_body`.
        """
        length = request.headers.get("content-length", "")
        has_length = length.isdecimal() and len(length) < 19
        async with self.reserve(min(int(length), limit_bytes) if has_length else limit_bytes):
            yield await read_body(request, limit_bytes=limit_bytes, timeout_seconds=timeout_seconds)
