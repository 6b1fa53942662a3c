"""Serves the part of the OCI distribution API that builds use. There are no lists and no deletions."""

import hashlib
import itertools
import tempfile
import uuid
from dataclasses import dataclass, field
from typing import IO, Any, Final

from starlette.applications import Starlette
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import JSONResponse, Response, StreamingResponse
from starlette.routing import Route

from automation.errors import DependencyUnavailable, RegistryAccessDenied
from automation.source.image_layers import digest_of
from service.registry_proxy import image_manifests
from service.registry_proxy.access import BuildAccess
from service.registry_proxy.errors import (
    BlobUnknown,
    Denied,
    DigestInvalid,
    ManifestInvalid,
    RegistryError,
    UploadUnknown,
)

_DIGEST_HEADER: Final = "docker-content-digest"


@dataclass
class _Upload:
    """A blob that is being received. It is forwarded only after its digest is verified."""

    file: IO[bytes] = field(default_factory=tempfile.TemporaryFile)
    sha256: Any = field(default_factory=hashlib.sha256)
    size: int = 0

    async def append(self, request: Request) -> None:
        async for chunk in request.stream():
            self.file.write(chunk)
            self.sha256.update(chunk)
            self.size += len(chunk)


class _Endpoints:
    def __init__(self, access: BuildAccess) -> None:
        self._access = access
        self._uploads: dict[str, _Upload | None] = {}
        """Uploads by ID. One without content has no file yet, because clients abandon most of those."""

    def get_manifest(self, request: Request) -> Response:
        manifest = self._access.read_manifest(request.path_params["name"], request.path_params["reference"])
        headers = {_DIGEST_HEADER: digest_of(manifest.body)}
        return Response(manifest.body, headers=headers, media_type=manifest.content_type)

    async def put_manifest(self, request: Request) -> Response:
        body = b""
        async for chunk in request.stream():
            body += chunk
            if len(body) > image_manifests.MAX_BYTES:
                raise ManifestInvalid(f"the manifest is larger than {image_manifests.MAX_BYTES} bytes")
        name, tag = request.path_params["name"], request.path_params["reference"]
        content_type = request.headers.get("content-type", "")
        digest = await run_in_threadpool(self._access.write_manifest, name, tag, body, content_type)
        return _created(f"/v2/{name}/manifests/{digest}", digest)

    def get_blob(self, request: Request) -> Response:
        name, digest = request.path_params["name"], request.path_params["digest"]
        if request.method == "HEAD":
            size = self._access.blob_size(name, digest)
            if size is None:
                raise BlobUnknown(f"blob {digest} was not found")
            return Response(headers={_DIGEST_HEADER: digest, "content-length": str(size)})
        chunks = self._access.read_blob(name, digest)
        first_chunk = next(chunks, b"")  # so that an error of the registry determines the status
        return StreamingResponse(
            itertools.chain([first_chunk], chunks),
            headers={_DIGEST_HEADER: digest},
            media_type="application/octet-stream",
        )

    async def start_upload(self, request: Request) -> Response:
        """Start an upload. A mount succeeds only for a blob that the build may use, whatever `from` names."""
        name, digest = request.path_params["name"], request.query_params.get("mount", "")
        self._access.require_writable(name)
        if await run_in_threadpool(self._access.blob_size, name, digest) is not None:
            return _created(f"/v2/{name}/blobs/{digest}", digest)
        upload_id = uuid.uuid4().hex
        self._uploads[upload_id] = None
        return _accepted(f"/v2/{name}/blobs/uploads/{upload_id}", 0)

    async def continue_upload(self, request: Request) -> Response:
        # The upload is taken out, so that no other request can write to it meanwhile.
        upload = self._take_upload(request)
        try:
            await upload.append(request)
        except BaseException:
            upload.file.close()
            raise
        self._uploads[request.path_params["upload"]] = upload
        return _accepted(request.url.path, upload.size)

    async def finish_upload(self, request: Request) -> Response:
        name, upload = request.path_params["name"], self._take_upload(request)
        with upload.file:
            await upload.append(request)
            digest = f"sha256:{upload.sha256.hexdigest()}"
            if request.query_params.get("digest") != digest:
                raise DigestInvalid(f"the uploaded content has the digest {digest}")
            await run_in_threadpool(self._access.write_blob, name, digest, upload.size, upload.file)
        return _created(f"/v2/{name}/blobs/{digest}", digest)

    async def cancel_upload(self, request: Request) -> Response:
        self._take_upload(request).file.close()
        return Response(status_code=204)

    def _take_upload(self, request: Request) -> _Upload:
        upload_id = request.path_params["upload"]
        if upload_id not in self._uploads:
            raise UploadUnknown("the upload was not found")
        return self._uploads.pop(upload_id) or _Upload()


def create_app(access: BuildAccess) -> Starlette:
    """Create the application."""
    endpoints = _Endpoints(access)
    manifest, uploads = "/v2/{name:path}/manifests/{reference}", "/v2/{name:path}/blobs/uploads/"
    routes = [
        Route("/v2/", lambda _: JSONResponse({})),
        Route(manifest, endpoints.get_manifest),
        Route(manifest, endpoints.put_manifest, methods=["PUT"]),
        Route(uploads, endpoints.start_upload, methods=["POST"]),
        Route(uploads + "{upload}", endpoints.continue_upload, methods=["PATCH"]),
        Route(uploads + "{upload}", endpoints.finish_upload, methods=["PUT"]),
        Route(uploads + "{upload}", endpoints.cancel_upload, methods=["DELETE"]),
        Route("/v2/{name:path}/blobs/{digest}", endpoints.get_blob),
    ]
    handlers = dict.fromkeys((RegistryError, DependencyUnavailable), _render_error)
    return Starlette(routes=routes, exception_handlers=handlers)


def _created(location: str, digest: str) -> Response:
    return Response(status_code=201, headers={"location": location, _DIGEST_HEADER: digest})


def _accepted(location: str, size: int) -> Response:
    return Response(status_code=202, headers={"location": location, "range": f"0-{max(0, size - 1)}"})


async def _render_error(_: Request, error: Exception) -> Response:
    if isinstance(error, RegistryAccessDenied):
        error = Denied(error.message)
    status, code = (error.status, error.code) if isinstance(error, RegistryError) else (502, "UNAVAILABLE")
    return JSONResponse({"errors": [{"code": code, "message": str(error)}]}, status)
