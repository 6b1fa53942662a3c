"""Reads request bodies: how long they may be, how long they may take, and the memory for all of them."""

import asyncio
import contextlib
import math
import zlib
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from typing import Any, Final

from starlette.requests import Request
from starlette.types import Receive

from automation.errors import InvalidEvent, Saturated
from service.errors import BodyTimeout, PayloadTooLarge, UnknownEncoding
from service.strict_json import InvalidJson, loads

DEFAULT_MAX_BODY_BYTES: Final = 2 * 1024 * 1024 + 64 * 1024
"""Longest body, if MAX_BODY_BYTES sets no other: 2 MiB of data, and 64 KiB for the attributes of an event."""

ReadBody = Callable[..., Awaitable[bytes]]
"""Reads a request's body within the usual limits, or within `limit_bytes`."""

MAX_ARRIVING_BYTES: Final = 64 * 2**20
"""Limit for all request bodies that a port is reading at one time; they are read before authentication."""

LINGER_SECONDS: Final = 30.0
LINGER_IDLE_SECONDS: Final = 2.0
"""How long a body that nobody needs is read and discarded: in total, and without new data."""

SMALL_BODY_BYTES: Final = 64 * 1024
"""Bodies up to this size never count as too many: the server buffers as much of every connection."""

_GZIP: Final = ("gzip", "x-gzip")
_GZIP_FORMAT: Final = 31
"""What zlib calls it."""

_OBJECT_BYTES: Final = 64 * 1024
_OBJECT_SECONDS: Final = 10.0
"""How long a small JSON object may be, and how long it may take."""


class Arriving:
    """Limits the memory of all request bodies that are being read at one time, for each port.

    So strangers at one port keep out none of the Broker's events at another.
    """

    def __init__(self, most_bytes: float) -> None:
        self._most_bytes = most_bytes
        self._bytes: Counter[int | None] = Counter()

    def add(self, chunk: int, body: int, port: int | None) -> None:
        """Count a chunk of a body that is now `body` bytes long. Raises Saturated, never for small bodies."""
        self._bytes[port] += chunk
        if self._bytes[port] > self._most_bytes and body > SMALL_BODY_BYTES:
            raise Saturated("too many large request bodies are being received; retry later")

    def remove(self, body: int, port: int | None) -> None:
        """Release the bytes of a body that is complete or was aborted."""
        self._bytes[port] -= body


async def read_body(
    request: Request, *, limit_bytes: int, timeout_seconds: float, arriving: Arriving | None = None
) -> bytes:
    """Return the body, unpacked. A Content-Length above the limit refuses it at once; others prove nothing.

    Raises UnknownEncoding, InvalidEvent, PayloadTooLarge, BodyTimeout, Saturated, or Starlette's
    ClientDisconnect when the client is gone.
    """
    encoding = ",".join(request.headers.getlist("content-encoding")).lower()
    if encoding not in ("", "identity", *_GZIP):
        raise UnknownEncoding(
            f"content-encoding {encoding[:40]!a} is not supported; send the body uncompressed or with gzip"
        )
    announced = request.headers.get("content-length", "")
    if announced.isdecimal() and (len(announced) > 18 or int(announced) > limit_bytes):
        raise _too_large(limit_bytes)
    try:
        async with asyncio.timeout(timeout_seconds):
            body = await _counted(request, limit_bytes, arriving or Arriving(math.inf))
    except TimeoutError:
        raise BodyTimeout(
            f"the body did not arrive within {timeout_seconds:g} seconds; retry the request"
        ) from None
    return await asyncio.to_thread(_unpacked, body, limit_bytes) if encoding in _GZIP else body


def _unpacked(body: bytes, limit_bytes: int) -> bytes:
    """Return what gzip has packed, in which a short body may hold gigabytes."""
    unpacker = zlib.decompressobj(_GZIP_FORMAT)
    try:
        data = unpacker.decompress(body, limit_bytes + 1)
    except zlib.error:
        raise InvalidEvent("content-encoding is gzip, but the body is not valid gzip") from None
    if len(data) > limit_bytes:
        raise _too_large(limit_bytes)
    if not unpacker.eof:
        raise InvalidEvent("content-encoding is gzip, but the body is truncated")
    return data


async def _counted(request: Request, limit_bytes: int, arriving: Arriving) -> bytes:
    body = bytearray()
    _, port = request.scope.get("server") or ("", None)  # no server has to name itself
    try:
        async for chunk in request.stream():
            body += chunk
            arriving.add(len(chunk), len(body), port)
            if len(body) > limit_bytes:
                raise _too_large(limit_bytes)
        return bytes(body)
    finally:
        arriving.remove(len(body), port)


def has_body(headers: Mapping[str, str]) -> bool:
    """Return whether a request announces a body."""
    return "transfer-encoding" in headers or headers.get("content-length", "0") != "0"


async def linger(receive: Receive) -> bool:
    """Read and discard the rest of a body; return whether all of it came in time.

    Closing a connection with unread bytes resets it. Most clients send the whole body before they read, and
    would lose the response.
    """
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(LINGER_SECONDS):
            more = True
            while more:
                async with asyncio.timeout(LINGER_IDLE_SECONDS):
                    more = (await receive()).get("more_body", False)
            return True
    return False


def _too_large(limit_bytes: int) -> PayloadTooLarge:
    return PayloadTooLarge(
        f"the body exceeds the limit of {limit_bytes} bytes; upload large data to a bucket and send its "
        "location"
    )


async def read_object(request: Request, example: str, limit_bytes: int = _OBJECT_BYTES) -> dict[str, Any]:
    """Return the body's object, an empty one if there is no body. Raises InvalidEvent and as `read_body`."""
    body = await read_body(request, limit_bytes=limit_bytes, timeout_seconds=_OBJECT_SECONDS)
    try:
        fields = loads(body) if body.strip() else {}
    except InvalidJson as error:
        raise InvalidEvent(f"body: {error}") from None
    if not isinstance(fields, dict):
        raise InvalidEvent(f"body: not an object; send JSON such as {example}")
    return fields


class ByteBudget:
    """A number of bytes that requests share; for one event loop."""

    def __init__(self, size_bytes: int) -> None:
        self._size_bytes = size_bytes
        self._free_bytes = size_bytes
        self._queue = asyncio.Lock()
        self._freed = asyncio.Event()

    @asynccontextmanager
    async def of(self, wanted_bytes: int) -> AsyncIterator[None]:
        """Wait until so many bytes are free, at most the whole budget, and reserve them.

        Requests are served in order, so that small ones cannot keep a large one waiting.
        """
        taken = min(wanted_bytes, self._size_bytes)
        async with self._queue:
            while self._free_bytes < taken:
                self._freed.clear()
                await self._freed.wait()
            self._free_bytes -= taken
        try:
            yield
        finally:
            self._free_bytes += taken
            self._freed.set()

    @asynccontextmanager
    async def body(self, request: Request, limit_bytes: int, timeout_seconds: float) -> AsyncIterator[bytes]:
        """Provide a request's body, which waits unread until there is room for it. Raises as `read_body`."""
        length = request.headers.get("content-length", "")
        is_announced = length.isdecimal() and len(length) < 19
        async with self.of(min(int(length), limit_bytes) if is_announced else limit_bytes):
            yield await read_body(request, limit_bytes=limit_bytes, timeout_seconds=timeout_seconds)
