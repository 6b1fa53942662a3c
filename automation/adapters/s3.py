"""The source store on S3, which reads code and stores build contexts.

All threads share one client, because creating one takes 150 ms. An object is read in chunks, with one
request for each, and some chunks are prefetched. An interrupted chunk is read again. Chunks of different
versions are never mixed.

Durable runs can last for months, so they are stored with the function stacks. Everything else is stored in
the build context bucket.
"""

import io
import itertools
import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from typing import IO, Any, Final, NamedTuple

import botocore.session
from botocore import handlers
from botocore.config import Config
from botocore.exceptions import ClientError

from automation.adapters.s3_errors import is_full, translate_errors, translate_object_errors
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.ports import ByteStream, ObjectLocation
from automation.settings import AutomationSettings
from automation.source.code import CHUNK_BYTES, Code, Member
from automation.source.ignored_files import select_source_files
from automation.source.languages import object_name
from components import naming
from components.naming import stages
from kn_common.aws_sessions import create_session
from kn_common.state_storage.s3_client import S3Client
from kn_common.state_storage.s3_conditions import ABSENT, ConditionalWriter
from kn_common.system import REAL, System

_CONNECTIONS: Final = 32
_READERS: Final = 16
_CONNECT_SECONDS: Final = 2
_READ_SECONDS: Final = 10
_USER_AGENT: Final = "knative-lambda"
PREFETCH_BYTES: Final = 8 * 1024 * 1024
"""Maximum number of bytes that each concurrent read prefetches."""
_PREFETCH_CHUNKS: Final = 32
_UPLOAD_KEY: Final = re.compile(rf"{naming.CONTEXTS}[^/]+/[^/]+/code/[0-9a-f]{{64}}")
"""An upload is never a folder, so reading it needs no listing."""


class Chunk(NamedTuple):
    """A byte range of an object."""

    member: Member
    offset: int
    length: int

    @property
    def span(self) -> tuple[int, int] | None:
        """The start and end offsets, or None for the whole object."""
        return None if self.length == self.member.size else (self.offset, self.offset + self.length)


class S3Store:
    """A SourceStore: reads code from any bucket that the credentials allow, and stores contexts in one."""

    def __init__(
        self,
        settings: AutomationSettings,
        system: System = REAL,
        require_room: Callable[[], None] = lambda: None,
    ) -> None:
        self._require_room = require_room
        self._was_full = False
        self._context_bucket = settings.context_bucket
        self._source_bucket = settings.source_bucket
        self._limits = settings.source_limits
        self._s3 = create_client(settings)
        self._threads = system.executor(_READERS, "s3")

    def read(self, source: ObjectLocation) -> Code:
        folder = source.key.rstrip("/") + "/"
        sender_bucket = source.bucket != self._source_bucket
        with translate_errors(f"s3://{source.bucket}/{source.key}", foreign=sender_bucket):
            is_upload = source.bucket == self._context_bucket and _UPLOAD_KEY.fullmatch(source.key)
            members = {} if is_upload else self._list(source.bucket, folder)
            code = (
                select_source_files(self._folder_code(source.bucket, members))
                if members
                else self._read_single_object(source)
            )
        self._limits.validate_stored(code.sizes)
        return code

    def put_context(self, key: str, archive: IO[bytes]) -> None:
        self._require_room()
        with translate_errors(f"s3://{self._context_bucket}/{key}", ours=True), self._notice_full_storage():
            size = archive.seek(0, io.SEEK_END)
            archive.seek(0)
            if folder := _size_folder(key):  # First, so that no stored object is missing from the index.
                self._s3.put(self._context_bucket, f"{folder}{size}", b"", "text/plain")
            body = archive.read() if size <= CHUNK_BYTES else archive
            self._s3.put(self._context_bucket, key, body, "application/gzip")

    def copy(self, source: ObjectLocation, target: ObjectLocation) -> bool:
        """See SourceStore. Uses a server-side copy."""
        with translate_errors(f"s3://{target.bucket}/{target.key}", ours=True):
            return self._s3.copy((source.bucket, source.key), (target.bucket, target.key))

    def keys(self, folder: ObjectLocation) -> list[str]:
        return list(self.sizes(folder))

    def sizes(self, prefix: ObjectLocation) -> dict[str, int]:
        with translate_errors(f"s3://{prefix.bucket}/{prefix.key}", ours=True):
            pages = self._s3.pages(prefix.bucket, prefix.key)
            return {item["Key"]: item["Size"] for page in pages for item in page.get("Contents", ())}

    def context_sizes(self, tenant: str) -> dict[str, int]:
        sizes = {}
        for entry in self.keys(self._in_context_bucket(naming.CONTEXT_SIZES + tenant)):
            tenant_id, *key, size = entry.removeprefix(naming.CONTEXT_SIZES).split("/")
            if stages.includes(tenant, tenant_id):
                sizes["/".join(key)] = int(size)
        return sizes

    def remove(self, place: ObjectLocation) -> None:
        with translate_errors(f"s3://{place.bucket}/{place.key}", ours=True):
            self._s3.delete(place.bucket, place.key)

    def remove_context(self, key: str) -> None:
        self.remove(self._in_context_bucket(key))
        if folder := _size_folder(key):
            for entry in self.keys(self._in_context_bucket(folder)):
                self.remove(self._in_context_bucket(entry))

    def check(self) -> None:
        with translate_errors(f"s3://{self._context_bucket}", ours=True):
            self._s3.client.head_bucket(Bucket=self._context_bucket)
            if self._was_full:
                probe_write(self._s3, self._context_bucket)
                self._was_full = False

    def close(self) -> None:
        """Close all connections after the reads in progress finish."""
        self._threads.shutdown(cancel_futures=True)
        self._s3.client.close()

    @contextmanager
    def _notice_full_storage(self) -> Iterator[None]:
        """Full storage still responds to reads, so make `check` write until there is room again."""
        try:
            yield
        except ClientError as error:
            self._was_full |= is_full(error)
            raise

    def _in_context_bucket(self, key: str) -> ObjectLocation:
        return ObjectLocation(bucket=self._context_bucket, key=key)

    def _read_members(self, bucket: str, members: Sequence[Member]) -> Iterator[Iterable[bytes]]:
        """See code.Opener."""
        if len(members) == 1 and members[0].size <= CHUNK_BYTES:
            # A single small file is the common case, and a thread would only add overhead.
            yield [self._read_chunk(bucket, chunk) for chunk in _chunks(members[0])]
            return
        prefetched = self._prefetch(bucket, itertools.chain.from_iterable(map(_chunks, members)))
        for member in members:
            yield itertools.islice(prefetched, _chunk_count(member))

    def _prefetch(self, bucket: str, chunks: Iterator[Chunk]) -> Iterator[bytes]:
        futures: deque[tuple[Future[bytes], int]] = deque()
        bytes_in_flight = 0
        try:
            for chunk in chunks:
                while futures and (
                    bytes_in_flight + chunk.length > PREFETCH_BYTES or len(futures) >= _PREFETCH_CHUNKS
                ):
                    pending, length = futures.popleft()
                    yield pending.result()
                    bytes_in_flight -= length
                futures.append((self._threads.submit(self._read_chunk, bucket, chunk), chunk.length))
                bytes_in_flight += chunk.length
            while futures:
                yield futures.popleft()[0].result()
        finally:
            for pending, _ in futures:
                pending.cancel()

    def _read_chunk(self, bucket: str, chunk: Chunk) -> bytes:
        member, url = chunk.member, f"s3://{bucket}/{chunk.member.place}"
        with translate_errors(url, listed=True):
            data = self._s3.get(bucket, member.place, member.version, chunk.span)
        if data is None or len(data) != chunk.length:
            raise DependencyUnavailable(f"{url} changed while it was being read; resend the event")
        return data

    def _folder_code(self, bucket: str, members: dict[str, Member]) -> Code:
        return Code(members, lambda selected: self._read_members(bucket, selected))

    def _read_single_object(self, source: ObjectLocation) -> Code:
        """Return a single object as code. A small object's content is read in the same request."""
        key = source.key.rstrip("/")
        response = self._s3.client.get_object(Bucket=source.bucket, Key=key)
        member = _to_member(key, response["ContentLength"], response.get("ETag"))
        code = self._folder_code(source.bucket, {object_name(key): member})
        if member.size <= CHUNK_BYTES:
            code.held[object_name(key)] = response["Body"].read()
        response["Body"].close()
        return code

    def _list(self, bucket: str, folder: str) -> dict[str, Member]:
        """List all files in the folder. Fail as soon as the number of files exceeds the limit."""
        members: dict[str, Member] = {}
        for files in self._s3.files(bucket, folder):
            members |= {key.removeprefix(folder): _to_member(key, size, etag) for key, size, etag in files}
            if len(members) > self._limits.max_listed_files:
                raise InvalidEvent(
                    f"{folder} contains more than {self._limits.max_listed_files} files; this limit includes "
                    "ignored directories such as node_modules"
                )
        return members


def probe_write(s3: S3Client, bucket: str) -> None:
    """Write a small object, which fails if the storage is full."""
    s3.put(bucket, f"{naming.BUILDS}write-probe", bytes(4096))


def _size_folder(key: str) -> str:
    """Return the folder with the index entry of an upload or a context. Empty for any other key.

    Their keys begin with the function's name, so a listing of them cannot select a tenant. The entry is
    written with its object, and the same lifecycle rule deletes both.
    """
    is_context = key.startswith(naming.CONTEXTS)
    return f"{naming.CONTEXT_SIZES}{naming.tenant_of_context(key)}/{key}/" if is_context else ""


def _to_member(key: str, size: int, etag: str | None) -> Member:
    return Member(size=size, place=key, version=(etag or "").strip('"'))


def create_client(settings: AutomationSettings) -> S3Client:
    """Return a client for the storage in the settings."""
    session = create_session()
    # Leave timestamps in responses as strings. Parsing one costs 0.3 ms, and few are used.
    session.get_component("response_parser_factory").set_parser_defaults(timestamp_parser=str)
    if settings.access_key_id:
        session.set_credentials(settings.access_key_id, settings.secret_access_key)
    session.set_config_variable("region", settings.storage.region)
    return S3Client(_create_botocore_client(settings, session))


def _create_botocore_client(settings: AutomationSettings, session: botocore.session.Session) -> Any:
    style = "path" if settings.storage.path_style else "virtual"
    config = Config(
        max_pool_connections=_CONNECTIONS,
        connect_timeout=_CONNECT_SECONDS,
        read_timeout=_READ_SECONDS,
        # The `standard` mode stops retrying after a few hundred retries in total.
        retries={"mode": "legacy", "max_attempts": 3},
        s3={"addressing_style": style} if settings.storage.endpoint else {},
        # The content is addressed by its SHA-256. Additional checksums cost time, and not every store
        # supports them.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
        parameter_validation=False,
        # Use a fixed user agent. Building one for each request takes as long as signing the request.
        user_agent=_USER_AGENT,
    )
    endpoint = settings.storage.endpoint or None
    s3_client = session.create_client("s3", endpoint_url=endpoint, config=config)
    # Contexts are usually small: `Expect: 100-continue` would only add a round trip.
    s3_client.meta.events.unregister("before-call.s3", handlers.add_expect_header)
    return s3_client


def _chunk_count(member: Member) -> int:
    return -(-member.size // CHUNK_BYTES)


def _chunks(member: Member) -> Iterator[Chunk]:
    """Return the chunks of an object. An empty object has none and needs no request."""
    for offset in range(0, member.size, CHUNK_BYTES):
        yield Chunk(member, offset, min(CHUNK_BYTES, member.size - offset))


STREAM_BYTES: Final = 64 * 1024
FIRST_PAGE_SIZE: Final = 100
"""Number of keys in the first page.

Most callers need only the newest keys, and listing 1,000 keys takes 0.1 seconds.
"""


class S3Objects:
    """See ObjectStore."""

    def __init__(self, settings: AutomationSettings, system: System = REAL) -> None:
        self._temporary_location = settings.context_bucket, ""
        self._durable_location = settings.long_term_storage
        self._s3 = create_client(settings)
        bucket, folder = self._locate(naming.CONDITION_TESTS)
        self.writer = ConditionalWriter(self._s3, bucket, folder, system)

    def put(self, key: str, body: bytes, content_type: str) -> None:
        with translate_object_errors(key):
            self._s3.put(*self._locate(key), body, content_type)

    def create(self, key: str, body: bytes) -> bool:
        with translate_object_errors(key):
            etag = self.writer.update(*self._locate(key), lambda old: body if old is None else None, ABSENT)
        return etag is not None

    def update(self, key: str, change: Callable[[bytes | None], bytes | None]) -> bool:
        with translate_object_errors(key):
            return self.writer.update(*self._locate(key), change) is not None

    def delete(self, key: str) -> None:
        with translate_object_errors(key):
            self._s3.delete(*self._locate(key))

    def get(self, key: str) -> bytes | None:
        with translate_object_errors(key):
            return self._s3.get(*self._locate(key))

    def stream(self, key: str) -> ByteStream | None:
        with translate_object_errors(key):
            body = self._s3.open(*self._locate(key))
        return _Body(key, body) if body else None

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        bucket, full_prefix = self._locate(prefix)
        folder = full_prefix.removesuffix(prefix)
        first_page_options = {"MaxKeys": FIRST_PAGE_SIZE, **({"StartAfter": folder + after} if after else {})}
        with translate_object_errors(prefix):
            for page in self._s3.pages(bucket, full_prefix, first_page_options):
                yield from (item["Key"].removeprefix(folder) for item in page.get("Contents", ()))

    def close(self) -> None:
        self._s3.client.close()

    def _locate(self, key: str) -> tuple[str, str]:
        """Return the bucket and the full key for a key."""
        is_durable = key.startswith(naming.LONG_TERM)
        bucket, folder = self._durable_location if is_durable else self._temporary_location
        return bucket, folder + key


class _Body:
    """See ByteStream. The client's own timeout limits each read."""

    def __init__(self, key: str, body: Any) -> None:
        self._key = key
        self._stream = body

    def read(self) -> bytes:
        with translate_object_errors(self._key):
            data: bytes = self._stream.read(STREAM_BYTES)
        return data

    def close(self) -> None:
        self._stream.close()
