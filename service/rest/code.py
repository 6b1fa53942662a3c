"""Endpoints that upload code by its SHA-256, and download the code of a revision."""

import asyncio
import hashlib
import re
import tempfile
from collections.abc import AsyncIterator
from typing import IO, Final

from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from automation.builds.kept_code import MAX_CONCURRENT_TRANSFERS
from automation.errors import DependencyUnavailable, InvalidEvent, Saturated
from automation.events.field_readers import format_value
from automation.ports import ObjectLocation
from automation.source import archives
from service.errors import BodyTimeout, NotFound, PayloadTooLarge
from service.parts import Service
from service.responses import JSONResponse
from service.rest.parameters import function_of, revision_of
from service.routing import Endpoint

CODE_PATH: Final = "/functions/{third_party_id}/{parser_id}/code/{sha256}"

PIECE_BYTES: Final = 1024 * 1024
"""Part of an archive that is in memory at one time; the body timeout applies to each."""

_SHA256: Final = re.compile(r"[0-9a-f]{64}")


def endpoints(service: Service) -> list[Endpoint]:
    """Return the endpoints."""
    automation, piece_seconds = service.automation, service.settings.body_timeout_seconds
    arriving = asyncio.Semaphore(MAX_CONCURRENT_TRANSFERS)

    def place(request: Request) -> ObjectLocation:
        function, digest = function_of(request), request.path_params["sha256"]
        if not _SHA256.fullmatch(digest):
            raise InvalidEvent(
                f"sha256: {format_value(digest)} is not allowed; allowed: 64 lower-case hex digits"
            )
        return automation.code.location(function, digest)

    async def exists(request: Request) -> Response:
        found = place(request)
        if not await automation.code.has(found):
            raise NotFound("code archive not found; upload it with PUT")
        return Response(headers={"knative-lambda-bucket": found.bucket, "knative-lambda-key": found.key})

    async def upload(request: Request) -> Response:
        wanted = place(request)
        if arriving.locked():
            raise Saturated(
                f"{MAX_CONCURRENT_TRANSFERS} archives are being uploaded, which is the limit; retry later"
            )
        async with arriving:
            with tempfile.TemporaryFile() as archive:
                size = await _receive(request, archive, automation.code.limit_bytes, piece_seconds)
                known = await automation.code.has(wanted)
                await automation.code.put(wanted, archive)
        body = {"sha256": request.path_params["sha256"], **vars(wanted), "size_bytes": size}
        return JSONResponse(body, status_code=200 if known else 201)

    async def download(request: Request) -> Response:
        function, number = function_of(request), revision_of(request)
        archive = await automation.code.open_revision(function, number)
        name = f"{function.parser_id}-{number}.tar.gz"
        return StreamingResponse(
            _pieces(archive),
            media_type="application/gzip",
            headers={"content-disposition": f'attachment; filename="{name}"'},
        )

    return [
        Endpoint("HEAD", CODE_PATH, exists),
        Endpoint("PUT", CODE_PATH, upload),
        Endpoint("GET", "/functions/{third_party_id}/{parser_id}/revisions/{revision}/code", download),
    ]


async def _receive(request: Request, archive: IO[bytes], most: int, piece_seconds: float) -> int:
    """Write the body to a file and return its size.

    Raises PayloadTooLarge, BodyTimeout, InvalidEvent if the content does not match the path's digest, and
    DependencyUnavailable if the disk is full.
    """
    digest, size, body = hashlib.sha256(), 0, request.stream()

    def keep(piece: bytes) -> None:
        digest.update(piece)
        try:
            archive.write(piece)
        except OSError as error:
            raise DependencyUnavailable(f"cannot store the archive: {error.strerror}") from error

    piece = await _piece(body, piece_seconds)
    if not archives.is_archive(piece):
        raise InvalidEvent(
            "the body is not a tar, tar.gz or zip archive; create one, for example with `tar czf`"
        )
    while piece:
        size += len(piece)
        if size > most:
            raise PayloadTooLarge(f"the archive exceeds the code size limit of {most} bytes")
        await asyncio.to_thread(keep, piece)
        piece = await _piece(body, piece_seconds)
    if digest.hexdigest() != request.path_params["sha256"]:
        raise InvalidEvent(
            f"the SHA-256 of the body is {digest.hexdigest()}, which does not match the digest in the path"
        )
    return size


async def _piece(body: AsyncIterator[bytes], seconds: float) -> bytes:
    """Return the next piece of a body; empty at its end."""
    piece = bytearray()
    try:
        async with asyncio.timeout(seconds):
            while len(piece) < PIECE_BYTES and (chunk := await anext(body, None)) is not None:
                piece += chunk
    except TimeoutError:
        raise BodyTimeout(
            f"the upload is too slow: {PIECE_BYTES} bytes did not arrive within {seconds:g} seconds; "
            "retry the request"
        ) from None
    return bytes(piece)


async def _pieces(archive: IO[bytes]) -> AsyncIterator[bytes]:
    with archive:
        while piece := await asyncio.to_thread(archive.read, PIECE_BYTES):
            yield piece
