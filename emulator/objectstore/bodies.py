"""Request bodies: plain and `aws-chunked`, verified by Content-MD5 and x-amz-checksum-* as they stream by.

CRC32, SHA-1 and SHA-256 run at C speed; CRC32C and CRC64NVME have no home in the standard library and are
computed from tables here, at some ten MB a second.
"""

import base64
import binascii
import hashlib
import hmac
import re
import zlib
from collections.abc import AsyncIterator, Callable, Mapping
from functools import cache
from typing import Protocol

from aiohttp import StreamReader

from emulator.objectstore.errors import S3Error
from emulator.objectstore.signature import UNSIGNED, Verified

PREFIX = "x-amz-checksum-"

_PIECE = 1 << 18
_MAX_CHUNK_BYTES = 1 << 24
"""Of one aws-chunked chunk; clients send 64 KiB to 1 MiB. A security limit: a signed chunk is held in
memory."""
_MAX_TRAILERS = 16
_CHUNK = re.compile(rb"([0-9a-fA-F]{1,8})(?:;chunk-signature=([0-9a-f]{64}))?\r\n")


class Checksum(Protocol):
    """A running checksum, in the manner of hashlib."""

    def update(self, data: bytes, /) -> None:
        """Take in more bytes."""

    def digest(self) -> bytes:
        """Return the checksum of all bytes so far, big-endian."""


class _Crc32:
    """CRC-32 as in zlib."""

    def __init__(self) -> None:
        self._value = 0

    def update(self, data: bytes) -> None:
        self._value = zlib.crc32(data, self._value)

    def digest(self) -> bytes:
        return self._value.to_bytes(4, "big")


class _TableCrc:
    """A reflected CRC of any width by table; `polynomial` in reversed form."""

    def __init__(self, polynomial: int, bits: int) -> None:
        self._table = _crc_table(polynomial)
        self._mask = (1 << bits) - 1
        self._value = self._mask

    def update(self, data: bytes) -> None:
        value, table = self._value, self._table
        for byte in data:
            value = table[(value ^ byte) & 0xFF] ^ (value >> 8)
        self._value = value

    def digest(self) -> bytes:
        return (self._value ^ self._mask).to_bytes(self._mask.bit_length() // 8, "big")


@cache
def _crc_table(polynomial: int) -> tuple[int, ...]:
    table = []
    for value in range(256):
        for _ in range(8):
            value = (value >> 1) ^ polynomial if value & 1 else value >> 1
        table.append(value)
    return tuple(table)


ALGORITHMS: dict[str, Callable[[], Checksum]] = {
    "crc32": _Crc32,
    "crc32c": lambda: _TableCrc(0x82F63B78, 32),
    "crc64nvme": lambda: _TableCrc(0x9A6C9329AC4BC9B5, 64),
    "sha1": lambda: hashlib.sha1(usedforsecurity=False),
    "sha256": hashlib.sha256,
}
"""By the name in the header x-amz-checksum-<name>."""


class Verifier:
    """Computes a body's MD5 and the checksums that its headers announce, and compares them at the end.

    `expected` maps `content-md5` and `x-amz-checksum-*` header names to base64 values; a value of None is a
    checksum whose value comes after the body, in a trailer.
    """

    def __init__(self, expected: dict[str, str | None]) -> None:
        self._expected = expected
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._running = {name: _algorithm(name)() for name in expected if name.startswith(PREFIX)}

    def update(self, data: bytes) -> None:
        """Take in more bytes of the body."""
        self._md5.update(data)
        for checksum in self._running.values():
            checksum.update(data)

    def announce(self, name: str, value: str) -> None:
        """Take the value of a checksum from the trailer; unknown trailers are ignored."""
        if name in self._running:
            self._expected[name] = value

    def finish(self) -> tuple[str, dict[str, str]]:
        """Return the MD5 in hex and the verified checksums by header name.

        Raises BadDigest, InvalidDigest.
        """
        computed = {name: _base64(checksum.digest()) for name, checksum in self._running.items()}
        actual = computed | {"content-md5": _base64(self._md5.digest())}
        for name, value in self._expected.items():
            if value is None or not _is_base64(value):
                raise S3Error("InvalidDigest", f"{name} is {value!r}; expected the checksum in base64")
            if value != actual[name]:
                raise S3Error("BadDigest", f"{name} is {value}, but the body that arrived has {actual[name]}")
        return self._md5.hexdigest(), computed


def _algorithm(name: str) -> Callable[[], Checksum]:
    try:
        return ALGORITHMS[name.removeprefix(PREFIX)]
    except KeyError:
        raise S3Error(
            "NotImplemented", f"{name} is not supported; use one of {', '.join(ALGORITHMS)}"
        ) from None


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _is_base64(value: str) -> bool:
    try:
        base64.b64decode(value, validate=True)
    except (binascii.Error, ValueError):
        return False
    return True


class Body:
    """One request's body. Iterate it once, then `finish()` it before anything is kept."""

    def __init__(
        self, headers: Mapping[str, str], source: StreamReader, verified: Verified | None, max_bytes: int
    ) -> None:
        self._source = source
        self._payload = headers.get("x-amz-content-sha256", UNSIGNED)
        self._verified = verified if self._payload.startswith("STREAMING-AWS4-HMAC-SHA256-PAYLOAD") else None
        self._sha256 = hashlib.sha256() if re.fullmatch("[0-9a-f]{64}", self._payload) else None
        self._verifier = Verifier(_expected(headers))
        self._chunked = self._payload.startswith("STREAMING-") or "aws-chunked" in _encoding(headers)
        self._length = _number(headers, "x-amz-decoded-content-length" if self._chunked else "content-length")
        self._max_bytes = max_bytes
        self._received = 0

    async def __aiter__(self) -> AsyncIterator[bytes]:
        """Yield the decoded bytes. Raises S3Error: IncompleteBody, EntityTooLarge, SignatureDoesNotMatch."""
        if self._length is not None and self._length > self._max_bytes:
            raise _too_large(self._max_bytes)
        async for data in self._chunks() if self._chunked else self._plain():
            self._received += len(data)
            if self._received > self._max_bytes:
                raise _too_large(self._max_bytes)
            self._verifier.update(data)
            if self._sha256 is not None:
                self._sha256.update(data)
            yield data

    def finish(self) -> tuple[str, dict[str, str]]:
        """Return the MD5 in hex and the checksums by header name.

        Raises S3Error if anything does not match.
        """
        if self._length is not None and self._received != self._length:
            raise S3Error("IncompleteBody", f"{self._length} bytes were announced, {self._received} arrived")
        if self._sha256 is not None and not hmac.compare_digest(self._sha256.hexdigest(), self._payload):
            raise S3Error(
                "XAmzContentSHA256Mismatch", "the body is not the one that x-amz-content-sha256 names"
            )
        return self._verifier.finish()

    async def _plain(self) -> AsyncIterator[bytes]:
        while data := await self._source.read(_PIECE):
            yield data

    async def _chunks(self) -> AsyncIterator[bytes]:
        previous = self._verified.claim.signature if self._verified else ""
        while True:
            size, signature = await self._chunk_header()
            data = await self._source.readexactly(size)
            if self._verified is not None:
                _check(self._verified.chunk_signature(previous, data), signature)
            previous = signature
            if not size:
                break
            yield data
            await self._expect_line_end()
        await self._trailers(previous)

    async def _chunk_header(self) -> tuple[int, str]:
        line = await self._line()
        match = _CHUNK.fullmatch(line)
        if match is None:
            raise S3Error("IncompleteBody", f"{line[:64]!r} is no aws-chunked chunk header")
        size = int(match[1], 16)
        if size > _MAX_CHUNK_BYTES:
            raise S3Error("EntityTooLarge", f"a chunk has {size} bytes; allowed are {_MAX_CHUNK_BYTES}")
        return size, (match[2] or b"").decode()

    async def _expect_line_end(self) -> None:
        if (line := await self._line()) != b"\r\n":
            raise S3Error("IncompleteBody", f"an aws-chunked chunk ends with {line[:64]!r}")

    async def _trailers(self, previous: str) -> None:
        signed, signature = b"", ""
        for _ in range(_MAX_TRAILERS):
            name, _, value = (await self._line()).strip().partition(b":")
            if not name:
                break
            if name == b"x-amz-trailer-signature":
                signature = value.decode("latin-1").strip()
                continue
            signed += name.lower() + b":" + value.strip() + b"\n"
            self._verifier.announce(name.decode("latin-1").lower(), value.decode("latin-1").strip())
        if self._verified is not None and self._payload.endswith("-TRAILER"):
            _check(self._verified.trailer_signature(previous, signed), signature)

    async def _line(self) -> bytes:
        try:
            return await self._source.readline()
        except ValueError:
            raise S3Error("IncompleteBody", "a line of the aws-chunked body is too long") from None


def _expected(headers: Mapping[str, str]) -> dict[str, str | None]:
    expected: dict[str, str | None] = {
        name: value
        for name, value in headers.items()
        if name == "content-md5" or (name.startswith(PREFIX) and name.removeprefix(PREFIX) in ALGORITHMS)
    }
    for trailer in headers.get("x-amz-trailer", "").lower().split(","):
        if trailer.strip().startswith(PREFIX):
            expected[trailer.strip()] = None
    return expected


def _encoding(headers: Mapping[str, str]) -> str:
    return headers.get("content-encoding", "").lower()


def _number(headers: Mapping[str, str], name: str) -> int | None:
    text = headers.get(name, "")
    return int(text) if re.fullmatch("[0-9]{1,15}", text) else None


def _check(expected: str, actual: str) -> None:
    if not hmac.compare_digest(expected, actual):
        raise S3Error("SignatureDoesNotMatch", "the signature of a chunk of the body does not match")


def _too_large(max_bytes: int) -> S3Error:
    return S3Error(
        "EntityTooLarge", f"the body has more than {max_bytes} bytes, the limit of one object here"
    )
