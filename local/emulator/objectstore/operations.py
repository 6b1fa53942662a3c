"""The S3 operations. Each takes a request with a verified signature and returns the response."""

import email.utils
import shutil
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from urllib.parse import unquote

from aiohttp import web

from local.emulator.objectstore import xml_documents
from local.emulator.objectstore.conditions_and_ranges import byte_range, check_read, check_write
from local.emulator.objectstore.errors import S3Error
from local.emulator.objectstore.listing import decode_token, page, parse_max_keys
from local.emulator.objectstore.multipart import Uploads
from local.emulator.objectstore.requests import Request
from local.emulator.objectstore.storage import Meta, Storage, StoredObject

_STREAM_THRESHOLD_BYTES = 1 << 20
_CHUNK_BYTES = 1 << 18
_COPY_SOURCE_PREFIX = "x-amz-copy-source-"
Handler = Callable[[Request], Awaitable[web.StreamResponse]]


class Operations:
    """S3 request handlers for one storage backend."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        uploads = Uploads(storage)
        self._handlers: dict[tuple[str, str, str], Handler] = {
            ("service", "GET", ""): self._list_buckets,
            ("bucket", "PUT", ""): self._create_bucket,
            ("bucket", "HEAD", ""): self._head_bucket,
            ("bucket", "DELETE", ""): self._delete_bucket,
            ("bucket", "GET", ""): self._list_objects,
            ("bucket", "GET", "location"): self._get_bucket_location,
            ("bucket", "POST", "delete"): self._delete_objects,
            ("object", "PUT", ""): self._put_object,
            ("object", "GET", ""): self._get_object,
            ("object", "HEAD", ""): self._get_object,
            ("object", "DELETE", ""): self._delete_object,
            ("object", "POST", "uploads"): uploads.create,
            ("object", "PUT", "uploadId"): uploads.upload_part,
            ("object", "POST", "uploadId"): uploads.complete,
            ("object", "DELETE", "uploadId"): uploads.abort,
        }

    async def run(self, request: Request) -> web.StreamResponse:
        """Process the request. Raises S3Error, OSError or asyncio.IncompleteReadError."""
        scope, method, subresource = request.operation
        handler = self._handlers.get(request.operation)
        if handler is not None:
            return await handler(request)
        if subresource:
            raise S3Error(
                "NotImplemented",
                f"the local object store does not support {method} ?{subresource} for this {scope}",
            )
        raise S3Error("MethodNotAllowed", f"{method} is not a valid {scope} operation")

    async def _list_buckets(self, request: Request) -> web.Response:
        buckets = [
            ("Bucket", [("Name", name), ("CreationDate", xml_documents.timestamp(created))])
            for name, created in self._storage.buckets()
        ]
        owner = [("ID", "local"), ("DisplayName", "local")]
        return xml_documents.response("ListAllMyBucketsResult", [("Owner", owner), ("Buckets", buckets)])

    async def _create_bucket(self, request: Request) -> web.Response:
        await request.document()
        self._storage.create_bucket(request.bucket)
        return web.Response(headers={"Location": f"/{request.bucket}"})

    async def _head_bucket(self, request: Request) -> web.Response:
        self._storage.bucket(request.bucket)
        return web.Response()

    async def _delete_bucket(self, request: Request) -> web.Response:
        self._storage.delete_bucket(request.bucket)
        return web.Response(status=204)

    async def _get_bucket_location(self, request: Request) -> web.Response:
        self._storage.bucket(request.bucket)
        return xml_documents.response("LocationConstraint")

    async def _list_objects(self, request: Request) -> web.Response:
        query = request.query
        prefix, after = query.get("prefix", ""), _parse_start_key(query)
        result_page = page(
            self._storage.keys(request.bucket, prefix, after),
            prefix=prefix,
            delimiter=query.get("delimiter", ""),
            after=after,
            max_keys=parse_max_keys(query.get("max-keys")),
        )
        objects = [item for key in result_page.keys if (item := self._storage.find(request.bucket, key))]
        return xml_documents.listing(request.bucket, query, result_page, objects)

    async def _delete_objects(self, request: Request) -> web.Response:
        keys, quiet = xml_documents.parse_deletes(await request.document())
        self._storage.bucket(request.bucket)
        fields: list[tuple[str, object]] = []
        for key in keys:
            try:
                self._storage.delete(request.bucket, key)
            except S3Error as error:
                fields.append(("Error", [("Key", key), ("Code", error.code), ("Message", error.message)]))
            else:
                fields += [] if quiet else [("Deleted", [("Key", key)])]
        return xml_documents.response("DeleteResult", fields)

    async def _get_object(self, request: Request) -> web.StreamResponse:
        stored = self._storage.describe(request.bucket, request.key)
        headers = _object_headers(stored)
        if check_read(request.headers, stored):
            return web.Response(status=304, headers=headers)
        span = byte_range(request.headers.get("range"), stored.size)
        first, last = span or (0, stored.size - 1)
        status = 206 if span else 200
        if span is not None:
            headers["Content-Range"] = f"bytes {first}-{last}/{stored.size}"
        headers["Content-Length"] = str(last - first + 1)
        if request.http.method == "HEAD":
            return web.Response(status=status, headers=headers)
        return await _send(request.http, stored.path, first, last - first + 1, status, headers)

    async def _put_object(self, request: Request) -> web.Response:
        self._storage.bucket(request.bucket)
        is_copy = "x-amz-copy-source" in request.headers
        with self._storage.staging() as staged:
            if is_copy:
                meta = self._copy(request, staged)
            else:
                with staged.open("wb") as file:
                    meta = Meta(await request.receive(file), request.stored_headers())
            check_write(request.headers, self._storage.find(request.bucket, request.key))
            self._storage.put(request.bucket, request.key, staged, meta)
        if not is_copy:
            return web.Response(headers={"ETag": f'"{meta.etag}"'})
        modified = xml_documents.timestamp(self._storage.describe(request.bucket, request.key).modified)
        return xml_documents.response(
            "CopyObjectResult", [("LastModified", modified), ("ETag", f'"{meta.etag}"')]
        )

    def _copy(self, request: Request, staged: Path) -> Meta:
        """Copy a request's source. The precondition check and the copy are atomic."""
        bucket, _, key = unquote(request.headers["x-amz-copy-source"].removeprefix("/")).partition("/")
        source = self._storage.describe(bucket, key)
        conditions = {
            name.removeprefix(_COPY_SOURCE_PREFIX): value
            for name, value in request.headers.items()
            if name.startswith(_COPY_SOURCE_PREFIX)
        }
        if check_read(conditions, source):
            raise S3Error("PreconditionFailed", f"the object {key!r} has not changed")
        shutil.copyfile(source.path, staged)
        is_replaced = request.headers.get("x-amz-metadata-directive", "COPY").upper() == "REPLACE"
        return Meta(source.meta.etag, request.stored_headers() if is_replaced else source.meta.headers)

    async def _delete_object(self, request: Request) -> web.Response:
        if stored := self._storage.find(request.bucket, request.key):
            check_write(request.headers, stored)
        self._storage.delete(request.bucket, request.key)
        return web.Response(status=204)


async def _send(
    http: web.BaseRequest, path: str, offset: int, size: int, status: int, headers: Mapping[str, str]
) -> web.StreamResponse:
    """Respond with `size` bytes of the file, and stream large ones.

    The open file is not affected if the object is replaced.
    """
    with open(path, "rb") as file:  # noqa: ASYNC230 - as short as all that touches the disk here
        file.seek(offset)
        if size <= _STREAM_THRESHOLD_BYTES:
            return web.Response(body=file.read(size), status=status, headers=headers)
        response = web.StreamResponse(status=status, headers=headers)
        await response.prepare(http)
        while size and (chunk := file.read(min(_CHUNK_BYTES, size))):
            await response.write(chunk)
            size -= len(chunk)
        await response.write_eof()
        return response


def _parse_start_key(query: Mapping[str, str]) -> str:
    if query.get("list-type") != "2":
        return query.get("marker", "")
    token = query.get("continuation-token")
    return decode_token(token) if token else query.get("start-after", "")


def _object_headers(stored: StoredObject) -> dict[str, str]:
    headers = {"content-type": "binary/octet-stream"} | dict(stored.meta.headers)
    return headers | {
        "ETag": f'"{stored.meta.etag}"',
        "Last-Modified": email.utils.formatdate(stored.modified, usegmt=True),
        "Accept-Ranges": "bytes",
    }
