"""Stores what is known of builds and runs as objects, over the S3 API.

Durable runs wait for months, so they are where functions' stacks are; all else is beside the build contexts.
"""

import functools
import io
import itertools
import logging
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from typing import IO, Any, Final, NamedTuple

import botocore.session
from botocore import handlers
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from botocore.loaders import create_loader

from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError, SourceDenied, SourceNotFound
from automation.ports import ByteStream, Source
from automation.settings import AutomationSettings
from automation.source.archives import parser_of
from automation.source.code import PIECE_BYTES, Code, Member
from automation.source.languages import object_name
from components.naming import DURABLE_RUNS
from state_storage import s3_contention
from state_storage.s3_client import S3Client
from state_storage.s3_retries import error_code
from state_storage.system import REAL, System

# Converts S3 errors to ours: either the sender can fix them, or a dependency is unavailable.

_NOT_THERE: Final = frozenset({"NoSuchKey", "NoSuchBucket", "404"})
_DENIED: Final = frozenset({"AccessDenied", "AllAccessDisabled", "403"})
_CHANGED: Final = frozenset({"PreconditionFailed", "412", "NoSuchKey", "InvalidRange"})
_TEXT_CHARACTERS: Final = 256
_LOG: Final = logging.getLogger(__name__)


@contextmanager
def translated(
    place: str, *, foreign: bool = False, listed: bool = False, ours: bool = False
) -> Iterator[None]:
    """Raise the client's errors as ours.

    `foreign`: the sender chose the bucket, and can grant access to it. `listed`: the file was in a listing a
    moment ago. `ours`: the sender can neither cause nor fix the error.
    """
    try:
        yield
    except ClientError as error:
        raise _meaning(error, place, foreign=foreign, listed=listed, ours=ours) from error
    except (BotoCoreError, OSError) as error:
        raise DependencyUnavailable(f"storage did not respond for {place}: {_text(error)}") from error


def _meaning(error: ClientError, place: str, *, foreign: bool, listed: bool, ours: bool) -> PlatformError:
    code = error_code(error)
    if listed and code in _CHANGED:
        return DependencyUnavailable(f"{place} changed while it was being read; resend the event")
    if code in _NOT_THERE and not ours and (foreign or code != "NoSuchBucket"):
        return SourceNotFound(f"no code found at {place}; upload parser.py there and resend the event")
    if code in _DENIED and foreign:
        return SourceDenied(
            f"the platform is not permitted to read {place}: grant its role s3:GetObject and "
            "s3:ListBucket there, or upload the code to the platform's own bucket"
        )
    return DependencyUnavailable(f"storage rejected the request for {place}: {_text(error)}")


def _text(error: Exception) -> str:
    return str(error)[:_TEXT_CHARACTERS]


# The source store over the S3 API: reads code, and keeps build contexts.
#
# All threads share one client, as creating one takes 150 ms. An object is read in pieces, with one request
# for each, some of them ahead. An interrupted piece is read again. Pieces of different versions are never
# mixed.

_CONNECTIONS: Final = 32
_READERS: Final = 16
_CONNECT_SECONDS: Final = 2
_READ_SECONDS: Final = 10
_USER_AGENT: Final = "knative-lambda"
AHEAD_BYTES: Final = 8 * 1024 * 1024
"""Maximum size of the data that each of several reads holds ahead of its consumer."""
_AHEAD_PIECES: Final = 32


class Piece(NamedTuple):
    """A part of an object, or the whole."""

    member: Member
    offset: int
    length: int

    @property
    def span(self) -> tuple[int, int] | None:
        """Where it begins and ends; None if it is the whole object."""
        return None if self.length == self.member.size else (self.offset, self.offset + self.length)


class S3Store:
    """A SourceStore: reads code from any bucket that the credentials allow, and stores contexts in one."""

    def __init__(self, settings: AutomationSettings, system: System = REAL) -> None:
        self._context_bucket = settings.context_bucket
        self._source_bucket = settings.source_bucket
        self._limits = settings.source_limits
        self._s3 = client(settings, system)
        self._threads = system.executor(_READERS, "s3")

    def read(self, source: Source) -> Code:
        folder = source.key.rstrip("/") + "/"
        foreign = source.bucket != self._source_bucket
        with translated(f"s3://{source.bucket}/{source.key}", foreign=foreign):
            members = self._list(source.bucket, folder)
            code = parser_of(self._folder(source.bucket, members)) if members else self._single(source)
        self._limits.refuse_stored(code.sizes)
        return code

    def put_context(self, key: str, archive: IO[bytes]) -> None:
        with translated(f"s3://{self._context_bucket}/{key}", ours=True):
            is_small = archive.seek(0, io.SEEK_END) <= PIECE_BYTES
            archive.seek(0)
            body = archive.read() if is_small else archive
            self._s3.put(self._context_bucket, key, body, "application/gzip")

    def copy(self, source: Source, target: Source) -> bool:
        """See SourceStore. The storage copies by itself."""
        with translated(f"s3://{target.bucket}/{target.key}", ours=True):
            return self._s3.copy((source.bucket, source.key), (target.bucket, target.key))

    def keys(self, folder: Source) -> list[str]:
        with translated(f"s3://{folder.bucket}/{folder.key}", ours=True):
            pages = self._s3.pages(folder.bucket, folder.key)
            return [item["Key"] for page in pages for item in page.get("Contents", ())]

    def remove(self, place: Source) -> None:
        with translated(f"s3://{place.bucket}/{place.key}", ours=True):
            self._s3.delete(place.bucket, place.key)

    def remove_context(self, key: str) -> None:
        self.remove(Source(bucket=self._context_bucket, key=key))

    def check(self) -> None:
        with translated(f"s3://{self._context_bucket}", ours=True):
            self._s3.client.head_bucket(Bucket=self._context_bucket)

    def close(self) -> None:
        """Close all connections, after the reads that are under way."""
        self._threads.shutdown(cancel_futures=True)
        self._s3.client.close()

    def _contents(self, bucket: str, wanted: Sequence[Member]) -> Iterator[Iterable[bytes]]:
        """See code.Opener."""
        if len(wanted) == 1 and wanted[0].size <= PIECE_BYTES:
            # A single file, the usual case: handing it to a thread and back gains nothing.
            yield [self._piece(bucket, piece) for piece in _pieces(wanted[0])]
            return
        ahead = self._ahead(bucket, itertools.chain.from_iterable(map(_pieces, wanted)))
        for member in wanted:
            yield itertools.islice(ahead, _count(member))

    def _ahead(self, bucket: str, pieces: Iterator[Piece]) -> Iterator[bytes]:
        waiting: deque[tuple[Future[bytes], int]] = deque()
        under_way = 0
        try:
            for piece in pieces:
                while waiting and (under_way + piece.length > AHEAD_BYTES or len(waiting) >= _AHEAD_PIECES):
                    pending, length = waiting.popleft()
                    yield pending.result()
                    under_way -= length
                waiting.append((self._threads.submit(self._piece, bucket, piece), piece.length))
                under_way += piece.length
            while waiting:
                yield waiting.popleft()[0].result()
        finally:
            for pending, _ in waiting:
                pending.cancel()

    def _piece(self, bucket: str, piece: Piece) -> bytes:
        member, place = piece.member, f"s3://{bucket}/{piece.member.place}"
        with translated(place, listed=True):
            data = self._s3.get(bucket, member.place, member.version, piece.span)
        if data is None or len(data) != piece.length:
            raise DependencyUnavailable(f"{place} changed while it was being read; resend the event")
        return data

    def _folder(self, bucket: str, members: dict[str, Member]) -> Code:
        return Code(members, lambda wanted: self._contents(bucket, wanted))

    def _single(self, source: Source) -> Code:
        """Return a single object as code. The request that finds a small object also returns its content."""
        key = source.key.rstrip("/")
        answer = self._s3.client.get_object(Bucket=source.bucket, Key=key)
        member = _listed(key, answer["ContentLength"], answer.get("ETag"))
        code = self._folder(source.bucket, {object_name(key): member})
        if member.size <= PIECE_BYTES:
            code.held[object_name(key)] = answer["Body"].read()
        answer["Body"].close()
        return code

    def _list(self, bucket: str, folder: str) -> dict[str, Member]:
        """Return all files in the folder. Too many raise an error before the whole listing is read."""
        found: dict[str, Member] = {}
        for files in self._s3.files(bucket, folder):
            found |= {key.removeprefix(folder): _listed(key, size, tag) for key, size, tag in files}
            if len(found) > self._limits.listed:
                raise InvalidEvent(
                    f"{folder} contains more than {self._limits.listed} files; this limit includes "
                    "ignored directories such as node_modules"
                )
        return found


def _listed(key: str, size: int, tag: str | None) -> Member:
    return Member(size=size, place=key, version=(tag or "").strip('"'))


def client(settings: AutomationSettings, system: System = REAL) -> S3Client:
    """Return a client for the storage in the settings."""
    session = botocore.session.get_session()
    session.register_component("data_loader", _models(session.get_config_variable("data_path")))
    # Times in answers are left as texts: parsing one costs 0.3 ms, and none is used.
    session.get_component("response_parser_factory").set_parser_defaults(timestamp_parser=str)
    if settings.access_key_id:
        session.set_credentials(settings.access_key_id, settings.secret_access_key)
    session.set_config_variable("region", settings.storage.region)
    return S3Client(
        _client(settings, session), session, connect=_CONNECT_SECONDS, read=_READ_SECONDS, system=system
    )


@functools.cache
def _models(folder: str | None) -> Any:
    """Return botocore's descriptions of services. Each session would read a megabyte of JSON of its own."""
    return create_loader(folder)


def _client(settings: AutomationSettings, session: botocore.session.Session) -> Any:
    style = "path" if settings.storage.path_style else "virtual"
    config = Config(
        max_pool_connections=_CONNECTIONS,
        connect_timeout=_CONNECT_SECONDS,
        read_timeout=_READ_SECONDS,
        # `standard` stops retrying once a few hundred requests had to be repeated.
        retries={"mode": "legacy", "max_attempts": 3},
        s3={"addressing_style": style} if settings.storage.endpoint else {},
        # The content is addressed by its own SHA-256; further checksums cost time, and not every store
        # knows them.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
        parameter_validation=False,
        # A fixed user agent: the client would compose its own for each request, which takes as long as
        # signing it.
        user_agent=_USER_AGENT,
    )
    endpoint = settings.storage.endpoint or None
    made = session.create_client("s3", endpoint_url=endpoint, config=config)
    # Contexts are usually small: `Expect: 100-continue` would only add a round trip.
    made.meta.events.unregister("before-call.s3", handlers.add_expect_header)
    return made


def _count(member: Member) -> int:
    return -(-member.size // PIECE_BYTES)


def _pieces(member: Member) -> Iterator[Piece]:
    """Return the pieces of an object; an empty one has none, and needs no request."""
    for offset in range(0, member.size, PIECE_BYTES):
        yield Piece(member, offset, min(PIECE_BYTES, member.size - offset))


STREAM_BYTES: Final = 64 * 1024
FIRST_KEYS: Final = 100
"""Keys in the first response. Most callers need only the newest, and a thousand keys take 0.1 seconds."""


class S3Objects:
    """See Objects."""

    def __init__(self, settings: AutomationSettings, system: System = REAL) -> None:
        self._brief = settings.context_bucket, ""
        self._lasting = settings.protected_place
        self._s3 = client(settings, system)

    def put(self, key: str, body: bytes, content_type: str) -> None:
        with _translated(key):
            self._s3.put(*self._place(key), body, content_type)

    def create(self, key: str, body: bytes) -> bool:
        with _translated(key):
            return self._s3.create(*self._place(key), body)

    def delete(self, key: str) -> None:
        with _translated(key):
            self._s3.delete(*self._place(key))

    def get(self, key: str) -> bytes | None:
        with _translated(key):
            return self._s3.get(*self._place(key))

    def stream(self, key: str) -> ByteStream | None:
        with _translated(key):
            body = self._s3.open(*self._place(key))
        return _Body(key, body) if body else None

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        bucket, place = self._place(prefix)
        folder = place.removesuffix(prefix)
        first = {"MaxKeys": FIRST_KEYS, **({"StartAfter": folder + after} if after else {})}
        with _translated(prefix):
            for page in self._s3.pages(bucket, place, first):
                yield from (item["Key"].removeprefix(folder) for item in page.get("Contents", ()))

    def close(self) -> None:
        self._s3.client.close()

    def _place(self, key: str) -> tuple[str, str]:
        """Return the bucket of a key, and the key there."""
        bucket, folder = self._lasting if key.startswith(DURABLE_RUNS) else self._brief
        return bucket, folder + key


class _Body:
    """See ByteStream. The client's own timeout limits each read."""

    def __init__(self, key: str, body: Any) -> None:
        self._key = key
        self._stream = body

    def read(self) -> bytes:
        with _translated(self._key):
            data: bytes = self._stream.read(STREAM_BYTES)
        return data

    def close(self) -> None:
        self._stream.close()


@contextmanager
def _translated(key: str) -> Iterator[None]:
    try:
        yield
    except (ClientError, BotoCoreError, OSError) as error:
        raise DependencyUnavailable(f"storage request for {key} failed: {_text(error)}") from error


# Whether the storage can hold the journals of durable runs.


class StorageConditions:
    """Tries the storage once. Thread-safe."""

    def __init__(self, settings: AutomationSettings, system: System = REAL) -> None:
        self._settings = settings
        self._system = system
        self._lock = system.lock()
        # AWS lets one writer be first.
        self._refusal = None if settings.storage.endpoint else ""

    def refusal(self) -> str:
        """Return why new functions cannot be durable; empty: they can. Raises DependencyUnavailable."""
        with self._lock:
            if self._refusal is None:
                self._refusal = self._tried()
                if self._refusal:
                    _LOG.warning("rejecting new durable functions: %s", self._refusal)
            return self._refusal

    def _tried(self) -> str:
        bucket, folder = self._settings.protected_place
        s3 = client(self._settings, self._system)
        try:
            with translated(f"s3://{bucket}/{folder}{DURABLE_RUNS}", ours=True):
                prefix = f"{folder}{DURABLE_RUNS}conditions/"
                found = s3_contention.unheeded(s3, bucket, prefix, (s3_contention.CREATED,), self._system)
        finally:
            s3.client.close()
        if s3_contention.CREATED not in found:
            return ""
        return (
            f"the storage at {self._settings.storage.endpoint} does not support conditional writes "
            "(exactly one writer must be able to create an object), so runs would lose steps"
        )
