"""An S3 server in memory that records its requests, and measures their depth on a virtual clock.

Depth is the length of the longest chain of sequential requests. Real delays would make it depend on the load
of the machine. Instead, the server holds all requests until no client has a runnable thread. It then responds
to those that S3 would finish first.
"""

import asyncio
import bisect
import contextlib
import hashlib
import itertools
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import dataclass, field
from email.utils import formatdate
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import unquote
from xml.sax.saxutils import escape

import psutil
from aiohttp import web

from components.settings.storage import StorageSettings
from kn_common.system import REAL
from kn_common.variables import to_variables
from local.emulator.addresses import ACCESS_KEY, SECRET_KEY

LATENCY_MS: Final = {"GET": 25, "HEAD": 25, "DELETE": 25, "PUT": 50, "LIST": 50}
DOLLARS_PER_MILLION: Final = {"GET": 0.4, "HEAD": 0.4, "DELETE": 0, "PUT": 5, "LIST": 5}
_IDLE_CHECKS: Final = 3
"""Clients count as blocked after this many consecutive checks, because a check is not atomic."""


class StoredObject(NamedTuple):
    """The current version of an object."""

    data: bytes
    modified_at: float
    etag: str


class Request(NamedTuple):
    """A recorded request. The key of a listing is its prefix."""

    verb: str
    key: str
    depth: int
    access_key: str


@dataclass
class Trace:
    """The requests of one operation."""

    requests: list[Request] = field(default_factory=list)
    depth: int = 0
    wait_ms: int = 0


class S3Server:
    """Serves any bucket, with versioning enabled. A key begins with the name of its bucket."""

    def __init__(self) -> None:
        self.url = ""
        self.objects: dict[str, StoredObject] = {}
        self.trace = Trace()
        self._sorted_keys: list[str] = []
        """Includes the keys of deleted objects."""
        self._held: list[tuple[int, asyncio.Event]] | None = None
        """When each unanswered request is due. None while the server responds at once."""

    @property
    def aws_variables(self) -> dict[str, str]:
        """The environment variables that direct an AWS SDK to this server."""
        credentials = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        return {**credentials, "AWS_ENDPOINT_URL": self.url, "AWS_EC2_METADATA_DISABLED": "true"}

    @property
    def service_variables(self) -> dict[str, str]:
        """The environment variables with which a control plane stores all its data here."""
        return {
            **self.aws_variables,
            **to_variables(StorageSettings, endpoint=self.url, expiry=""),  # AWS has lifecycle rules.
            "PULUMI_BACKEND_URL": f"s3://state?endpoint={self.url}&use_path_style=true&region=us-west-2",
        }

    @contextlib.asynccontextmanager
    async def serve(self) -> AsyncIterator[None]:
        """Listen on a loopback port."""
        runner = web.ServerRunner(web.Server(self._handle, auto_decompress=False, access_log=None))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        self.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
        try:
            yield
        finally:
            await runner.cleanup()

    @contextlib.asynccontextmanager
    async def measure(self) -> AsyncIterator[Trace]:
        """Trace the requests of this process's children, with S3's latency."""
        self.trace, self._held = Trace(), []
        clock = asyncio.create_task(self._advance_clock(self._held))
        try:
            yield self.trace
        finally:
            clock.cancel()
            for _, is_due in self._held:
                is_due.set()
            self.trace, self._held = Trace(), None

    def put(self, key: str, data: bytes) -> None:
        """Store an object without a request."""
        index = bisect.bisect_left(self._sorted_keys, key)
        if self._sorted_keys[index : index + 1] != [key]:
            self._sorted_keys.insert(index, key)
        self.objects[key] = StoredObject(data, REAL.time(), f'"{hashlib.md5(data).hexdigest()}"')

    async def _advance_clock(self, held: list[tuple[int, asyncio.Event]]) -> None:
        idle_checks = 0
        while True:
            await asyncio.sleep(0.005)
            idle_checks = idle_checks + 1 if held and _are_children_blocked() else 0
            if idle_checks == _IDLE_CHECKS:
                idle_checks, self.trace.wait_ms = 0, min(due_ms for due_ms, _ in held)
                for request in [request for request in held if request[0] == self.trace.wait_ms]:
                    held.remove(request)
                    request[1].set()

    async def _handle(self, request: web.BaseRequest) -> web.Response:
        if "Expect" in request.headers:
            await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        body, trace = await request.content.read(), self.trace
        verb, key, depth = request.method, request.path[1:], trace.depth + 1
        if "list-type" in request.query:
            verb, key = "LIST", f"{key.rstrip('/')}/{request.query.get('prefix', '')}"
        credential = request.headers.get("Authorization", "").partition("Credential=")[2]
        trace.requests.append(Request(verb, key, depth, credential.partition("/")[0]))
        if self._held is not None:
            self._held.append((trace.wait_ms + LATENCY_MS[verb], is_due := asyncio.Event()))
            await is_due.wait()
            trace.depth = max(trace.depth, depth)
        if verb == "LIST":
            return self._list(key, request.query)
        if "/" not in key.rstrip("/"):  # HeadBucket or GetBucketVersioning
            return _respond("VersioningConfiguration", "<Status>Enabled</Status>")
        return self._reject(request, self.objects.get(key)) or self._apply(request, key, body)

    @staticmethod
    def _reject(request: web.BaseRequest, stored: StoredObject | None) -> web.Response | None:
        etag = request.headers.get("If-Match", "")
        if not stored and (etag or request.method in ("GET", "HEAD")):
            return _respond("Error", "<Code>NoSuchKey</Code>", 404)
        if stored and ("If-None-Match" in request.headers or etag not in stored.etag):
            return _respond("Error", "<Code>PreconditionFailed</Code>", 412)
        return None

    def _apply(self, request: web.BaseRequest, key: str, body: bytes) -> web.Response:
        if request.method == "DELETE":
            self.objects.pop(key, None)
            return web.Response(status=204)
        if source := request.headers.get("x-amz-copy-source"):
            if not (original := self.objects.get(unquote(source).lstrip("/"))):
                return _respond("Error", "<Code>NoSuchKey</Code>", 404)
            self.put(key, original.data)
            return _respond("CopyObjectResult", f"<ETag>{original.etag}</ETag>")
        if request.method == "PUT":
            self.put(key, body)
            return web.Response(headers={"ETag": self.objects[key].etag})
        data, modified_at, etag = self.objects[key]
        headers = {"ETag": etag, "Last-Modified": formatdate(modified_at, usegmt=True)}
        return web.Response(body=data[request.http_range], headers=headers)

    def _list(self, prefix: str, query: Mapping[str, str]) -> web.Response:
        after = (
            query.get("continuation-token") or f"{prefix.partition('/')[0]}/{query.get('start-after', '')}"
        )
        entries = self._list_entries(prefix, after, has_delimiter="delimiter" in query)
        page = list(itertools.islice(entries, int(query.get("max-keys", 1000))))
        head = "<IsTruncated>false</IsTruncated>"
        if next(entries, None):
            head = (
                f"<IsTruncated>true</IsTruncated><NextContinuationToken>{page[-1][0]}</NextContinuationToken>"
            )
        return _respond("ListBucketResult", head + "".join(xml for _, xml in page))

    def _list_entries(self, prefix: str, after: str, *, has_delimiter: bool) -> Iterator[tuple[str, str]]:
        """Yield the continuation token and the XML of each entry."""
        keys = self._sorted_keys
        for key in keys[bisect.bisect_left(keys, prefix) : bisect.bisect_left(keys, f"{prefix}\x7f")]:
            if key <= after or key not in self.objects:
                continue
            if has_delimiter and (end := key.find("/", len(prefix)) + 1):
                after, folder = f"{key[:end]}~", escape(key[:end].partition("/")[2])
                yield after, f"<CommonPrefixes><Prefix>{folder}</Prefix></CommonPrefixes>"
                continue
            data, modified_at, etag = self.objects[key]
            date = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(modified_at))
            fields = f"<LastModified>{date}</LastModified><ETag>{etag}</ETag><Size>{len(data)}</Size>"
            yield key, f"<Contents><Key>{escape(key.partition('/')[2])}</Key>{fields}</Contents>"


def _respond(tag: str, content: str, status: int = 200) -> web.Response:
    return web.Response(status=status, text=f"<{tag}>{content}</{tag}>", content_type="text/xml")


def _are_children_blocked() -> bool:
    """Return whether the CLI, the control plane and the emulator have no runnable thread."""
    try:
        return not any(
            stat.read_text().rpartition(") ")[2][0] in "RD"
            for child in psutil.Process().children()
            for stat in Path(f"/proc/{child.pid}/task").glob("*/stat")
        )
    except OSError:  # A thread has just exited.
        return False
