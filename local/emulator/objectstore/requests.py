"""One request for an S3 operation: its headers, query and body.

Bodies may be `aws-chunked`. Their length, Content-MD5 and SHA-256 are verified. The x-amz-checksum-*
checksums are neither verified nor stored, because loopback does not corrupt data.
"""

import base64
import contextlib
import hashlib
import io
import re
from collections.abc import AsyncIterator, Callable
from typing import IO
from urllib.parse import parse_qsl, unquote

from aiohttp import web
from aiohttp.http_exceptions import LineTooLong

from local.emulator.objectstore.errors import S3Error

_MAX_OBJECT_BYTES = 5 << 30
"""S3's size limit for one PutObject."""
_MAX_CHUNK_BYTES = 1 << 24
"""The maximum size of an aws-chunked chunk, which is held in memory. Clients send 64 KiB to 1 MiB."""
_CHUNK = re.compile(rb"([0-9a-fA-F]{1,8})(?:;chunk-signature=(\w*))?\r\n")
_STORED_HEADERS = (
    "content-type",
    "content-encoding",
    "content-language",
    "content-disposition",
    "cache-control",
    "expires",
)
_METADATA_PREFIX = "x-amz-meta-"
_MAX_DOCUMENT_BYTES = 2 << 20
"""The maximum size of an XML body. S3 allows 1,000 keys or 10,000 parts in one."""
_SUBRESOURCE_NAMES = (
    "accelerate acl analytics attributes cors delete encryption intelligent-tiering inventory legal-hold"
    " lifecycle location logging metrics notification object-lock ownershipControls policy policyStatus"
    " publicAccessBlock replication requestPayment restore retention select tagging torrent uploadId uploads"
    " versionId versioning versions website"
)
_SUBRESOURCES = frozenset(_SUBRESOURCE_NAMES.split(" "))


class Request:
    """An S3 request. `bucket` and `key` are decoded and may be empty. Header names are lowercase."""

    def __init__(self, http: web.BaseRequest) -> None:
        path, _, query = http.raw_path.partition("?")
        self.http = http
        self.bucket, _, self.key = unquote(path, errors="surrogateescape").removeprefix("/").partition("/")
        self.query = dict(parse_qsl(query, keep_blank_values=True, errors="surrogateescape"))
        self.headers = {name.lower(): ",".join(http.headers.getall(name)) for name in http.headers}
        self.check_chunk: Callable[[bytes, str], None] = lambda data, signature: None
        """Raises S3Error if a chunk's signature is wrong. Set during signature verification."""

    @property
    def operation(self) -> tuple[str, str, str]:
        """Key of the operation: scope, method and subresource."""
        scope = "object" if self.key else "bucket" if self.bucket else "service"
        return scope, self.http.method, min(_SUBRESOURCES.intersection(self.query), default="")

    def stored_headers(self) -> dict[str, str]:
        """Return the upload's headers that are stored with the object and returned on reads."""
        stored = {
            name: value
            for name, value in self.headers.items()
            if name in _STORED_HEADERS or name.startswith(_METADATA_PREFIX)
        }
        encodings = [part.strip() for part in stored.pop("content-encoding", "").split(",")]
        if encodings := [part for part in encodings if part and part != "aws-chunked"]:
            stored["content-encoding"] = ", ".join(encodings)
        return stored

    async def document(self) -> bytes:
        """Return an XML body."""
        await self.receive(content := io.BytesIO(), _MAX_DOCUMENT_BYTES)
        return content.getvalue()

    async def receive(self, file: IO[bytes], max_bytes: int = _MAX_OBJECT_BYTES) -> str:
        """Write the body to a file and return its ETag. Raises S3Error if it does not match the headers."""
        payload = self.headers.get("x-amz-content-sha256", "")
        is_chunked = payload.startswith("STREAMING-") or "aws-chunked" in self.headers.get(
            "content-encoding", ""
        )
        md5, sha256 = hashlib.md5(usedforsecurity=False), hashlib.sha256()
        async for data in self._read_chunks() if is_chunked else self.http.content.iter_any():
            if file.tell() + len(data) > max_bytes:
                raise S3Error("EntityTooLarge", f"the body is larger than {max_bytes} bytes")
            for consume in (file.write, md5.update, sha256.update):
                consume(data)
        length = self.headers.get("x-amz-decoded-content-length" if is_chunked else "content-length")
        if length not in (None, str(file.tell())):
            raise S3Error("IncompleteBody", f"expected {length} bytes, but received {file.tell()}")
        if re.fullmatch("[0-9a-f]{64}", payload) and payload != sha256.hexdigest():
            raise S3Error("XAmzContentSHA256Mismatch", "the body does not match x-amz-content-sha256")
        if self.headers.get("content-md5") not in (None, base64.b64encode(md5.digest()).decode()):
            raise S3Error("BadDigest", "the body does not match Content-MD5")
        return md5.hexdigest()

    async def _read_chunks(self) -> AsyncIterator[bytes]:
        stream = self.http.content
        with contextlib.suppress(LineTooLong):
            while head := _CHUNK.fullmatch(await stream.readline()):
                if (size := int(head[1], 16)) > _MAX_CHUNK_BYTES:
                    break
                data = await stream.readexactly(size)
                self.check_chunk(data, (head[2] or b"").decode())
                if not size:
                    return  # only checksums follow
                yield data
                if await stream.readline() != b"\r\n":
                    break
        raise S3Error("IncompleteBody", f"the body is not in chunks of at most {_MAX_CHUNK_BYTES} bytes")
