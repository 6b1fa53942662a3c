"""Endpoints that upload code by its SHA-256, and download the code of a revision."""

import asyncio
import hashlib
import re
import tempfile
from collections.abc import AsyncIterator
from typing import IO, Final

from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from automation.builds.uploads import MAX_CONCURRENT_TRANSFERS, CodeArchive
from automation.concurrency.requesters import requester
from automation.concurrency.threads import FairSemaphore
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.field_readers import format_value
from automation.ports import ObjectLocation
from automation.source import archives
from service.http.errors import BodyTimeout, NotFound, PayloadTooLarge
from service.http.responses import JSONResponse
from service.rest.parameters import function_from_path, revision_from_path
from service.routes.routing import Endpoint

CODE_PATH: Final = "/functions/{third_party_id}/{parser_id}/code/{sha256}"

CHUNK_BYTES: Final = 1024 * 1024
"""Maximum part of an archive that is held in memory. The body timeout applies to each chunk."""

MAX_SMALL_UPLOADS: Final = 16
"""A tenant's concurrent uploads of at most one chunk. Larger ones have fewer slots, which bound the disk."""

_SHA256: Final = re.compile(r"[0-9a-f]{64}")


def endpoints(code: CodeArchive, chunk_seconds: float) -> list[Endpoint]:
    """Return the endpoints."""
    large_slots, small_slots = (
        FairSemaphore[None](MAX_CONCURRENT_TRANSFERS),
        FairSemaphore[None](MAX_SMALL_UPLOADS),
    )

    def locate(request: Request) -> ObjectLocation:
        function, digest = function_from_path(request), request.path_params["sha256"]
        if not _SHA256.fullmatch(digest):
            raise InvalidEvent(
                f"sha256: {format_value(digest)} is not allowed; allowed: 64 lower-case hex digits"
            )
        return code.location(function, digest)

    async def exists(request: Request) -> Response:
        location = locate(request)
        if not await code.has(location):
            raise NotFound("code archive not found; upload it with PUT")
        return Response(
            headers={"knative-lambda-bucket": location.bucket, "knative-lambda-key": location.key}
        )

    async def upload(request: Request) -> Response:
        location = locate(request)
        length = request.headers.get("content-length", "")
        is_small = length.isdecimal() and int(length) <= CHUNK_BYTES
        slot = (small_slots if is_small else large_slots).hold(requester(), "archives are being uploaded")
        with slot, tempfile.TemporaryFile() as archive:
            size = await _receive_archive(request, archive, code.limit_bytes, chunk_seconds)
            existed = await code.put(function_from_path(request), location, archive)
        body = {"sha256": request.path_params["sha256"], **vars(location), "size_bytes": size}
        return JSONResponse(body, status_code=200 if existed else 201)

    async def download(request: Request) -> Response:
        function, number = function_from_path(request), revision_from_path(request)
        archive = await code.open_revision(function, number)
        name = f"{function.parser_id}-{number}.tar.gz"
        return StreamingResponse(
            _stream_archive(archive),
            media_type="application/gzip",
            headers={"content-disposition": f'attachment; filename="{name}"'},
        )

    return [
        Endpoint("HEAD", CODE_PATH, exists),
        Endpoint("PUT", CODE_PATH, upload),
        Endpoint("GET", "/functions/{third_party_id}/{parser_id}/revisions/{revision}/code", download),
    ]


async def _receive_archive(request: Request, archive: IO[bytes], max_bytes: int, chunk_seconds: float) -> int:
    """Write the body to a file and return its size.

    Raises PayloadTooLarge, BodyTimeout, InvalidEvent if the content does not match the path's digest, and
    DependencyUnavailable if the disk is full.
    """
    digest, size, body = hashlib.sha256(), 0, request.stream()

    def write_chunk(chunk: bytes) -> None:
        digest.update(chunk)
        try:
            archive.write(chunk)
        except OSError as error:
            raise DependencyUnavailable(f"cannot store the archive: {error.strerror}") from error

    chunk = await _read_chunk(body, chunk_seconds)
    if not archives.is_archive(chunk):
        raise InvalidEvent(
            "the body is not a tar, tar.gz or zip archive; create one, for example with `tar czf`"
        )
    while chunk:
        size += len(chunk)
        if size > max_bytes:
            raise PayloadTooLarge(f"the archive exceeds the code size limit of {max_bytes} bytes")
        await asyncio.to_thread(write_chunk, chunk)
        chunk = await _read_chunk(body, chunk_seconds)
    if digest.hexdigest() != request.path_params["sha256"]:
        raise InvalidEvent(
            f"the SHA-256 of the body is {digest.hexdigest()}, which does not match the digest in the path"
        )
    return size


async def _read_chunk(body: AsyncIterator[bytes], seconds: float) -> bytes:
    """Return the next chunk of a body, or empty bytes at its end."""
    buffer = bytearray()
    try:
        async with asyncio.timeout(seconds):
            while len(buffer) < CHUNK_BYTES and (chunk := await anext(body, None)) is not None:
                buffer += chunk
    except TimeoutError:
        raise BodyTimeout(
            f"the upload is too slow: {CHUNK_BYTES} bytes did not arrive within {seconds:g} seconds; "
            "retry the request"
        ) from None
    return bytes(buffer)


async def _stream_archive(archive: IO[bytes]) -> AsyncIterator[bytes]:
    with archive:
        while chunk := await asyncio.to_thread(archive.read, CHUNK_BYTES):
            yield chunk
