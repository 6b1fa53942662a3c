"""Multipart uploads. Each upload is stored in a folder, so that it survives a restart."""

import hashlib
import itertools
import json
import os
import re
import shutil
import uuid
from pathlib import Path

from aiohttp import web

from local.emulator.objectstore import xml_documents
from local.emulator.objectstore.conditions_and_ranges import check_write
from local.emulator.objectstore.errors import S3Error
from local.emulator.objectstore.requests import Request
from local.emulator.objectstore.storage import Meta, Storage

_MAX_PARTS = 10_000
_ID = re.compile(r"[0-9a-f]{32}")


class Uploads:
    """S3's multipart upload operations. Each part is a file named by its number and ETag."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    async def create(self, request: Request) -> web.Response:
        """Start an upload."""
        self._storage.bucket(request.bucket)
        (folder := self._storage.uploads / uuid.uuid4().hex).mkdir()
        upload = {"bucket": request.bucket, "key": request.key, "headers": request.stored_headers()}
        (folder / "upload.json").write_text(json.dumps(upload))
        fields = [("Bucket", request.bucket), ("Key", request.key), ("UploadId", folder.name)]
        return xml_documents.response("InitiateMultipartUploadResult", fields)

    async def upload_part(self, request: Request) -> web.Response:
        """Receive one part. Parts cannot be copied from other objects."""
        if "x-amz-copy-source" in request.headers:
            raise S3Error(
                "NotImplemented",
                "the local object store does not support UploadPartCopy; upload the data instead",
            )
        number = _parse_part_number(request.query.get("partNumber", ""))
        with self._storage.staging() as staged:
            with staged.open("wb") as file:
                etag = await request.receive(file)
            staged.rename(self._find(request)[0] / f"{number}-{etag}")
        return web.Response(headers={"ETag": f'"{etag}"'})

    async def complete(self, request: Request) -> web.Response:
        """Combine the parts into an object."""
        parts = _parse_parts(await request.document())
        folder, headers = self._find(request)
        check_write(request.headers, self._storage.find(request.bucket, request.key))
        names = [f"{number}-{etag}" for number, etag in parts]
        if missing := set(names) - set(os.listdir(folder)):
            raise S3Error(
                "InvalidPart", f"no part with the number and ETag {min(missing)[:64]!r} was uploaded"
            )
        joined = hashlib.md5(b"".join(bytes.fromhex(etag) for _, etag in parts), usedforsecurity=False)
        meta = Meta(f"{joined.hexdigest()}-{len(parts)}", headers)
        with self._storage.staging() as staged:
            with staged.open("wb") as target:
                for name in names:
                    with (folder / name).open("rb") as part:
                        shutil.copyfileobj(part, target)
            self._storage.put(request.bucket, request.key, staged, meta)
        shutil.rmtree(folder)
        fields = [("Bucket", request.bucket), ("Key", request.key), ("ETag", f'"{meta.etag}"')]
        return xml_documents.response("CompleteMultipartUploadResult", fields)

    async def abort(self, request: Request) -> web.Response:
        """Abort an upload and delete its parts."""
        shutil.rmtree(self._find(request)[0])
        return web.Response(status=204)

    def _find(self, request: Request) -> tuple[Path, dict[str, str]]:
        """Return an upload's folder and its object's response headers. Raises NoSuchUpload."""
        upload_id = request.query["uploadId"]
        file = self._storage.uploads / upload_id / "upload.json"
        upload = json.loads(file.read_bytes()) if _ID.fullmatch(upload_id) and file.exists() else {}
        if (upload.get("bucket"), upload.get("key")) != (request.bucket, request.key):
            raise S3Error(
                "NoSuchUpload", f"upload {upload_id[:64]!r} of {request.key!r} not found; start a new upload"
            )
        return file.parent, upload["headers"]


def _parse_part_number(text: str) -> int:
    """Return the number of a part, 1 to 10,000; raises InvalidArgument."""
    if not (text.isascii() and text.isdigit() and len(text) < 6 and 1 <= int(text) <= _MAX_PARTS):
        raise S3Error(
            "InvalidArgument", f"the part number is {text[:32]!r}; it must be between 1 and {_MAX_PARTS}"
        )
    return int(text)


def _parse_parts(body: bytes) -> list[tuple[int, str]]:
    """Return the number and unquoted ETag of each part. Raises MalformedXML or InvalidPartOrder."""
    root = xml_documents.parse(body, "CompleteMultipartUpload")
    parts = [
        (
            _parse_part_number(xml_documents.child_text(item, "PartNumber")),
            xml_documents.child_text(item, "ETag").strip('"'),
        )
        for item in root.findall("Part")
    ]
    if not parts:
        raise S3Error("MalformedXML", "no parts are listed; a multipart upload needs at least one")
    if any(first[0] >= second[0] for first, second in itertools.pairwise(parts)):
        raise S3Error("InvalidPartOrder", "the parts are not listed in ascending order")
    return parts
