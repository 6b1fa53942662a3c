"""In-memory stores for tests, which satisfy the same contracts as the real ones."""

import itertools
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import IO

from automation.errors import DependencyUnavailable, SourceNotFound
from automation.periodic.task_leases import Position
from automation.ports import ByteStream, LiveLog, ObjectLocation
from automation.secrets.secret_values import Data
from automation.source.code import Code, Member
from automation.source.ignored_files import select_source_files
from automation.source.languages import object_name
from automation.source.limits import SourceLimits
from components import naming
from components.naming import stages
from tests.automation.fakes import Fake
from tests.support.retention_rules import require_rule


class MemoryStore(Fake):
    """An inspectable SourceStore with objects by (bucket, key).

    Each dictionary operation is atomic and loops use copies, so threads need no lock.
    """

    def __init__(self, context_bucket: str = "contexts", limits: SourceLimits = SourceLimits()) -> None:  # noqa: B008 - frozen
        self.context_bucket = context_bucket
        self.objects: dict[tuple[str, str], bytes] = {}
        self._limits = limits

    def read(self, source: ObjectLocation) -> Code:
        folder = source.key.rstrip("/") + "/"
        members = {
            key.removeprefix(folder): Member(size=len(data), place=key)
            for (bucket, key), data in self.objects.copy().items()
            if bucket == source.bucket and key.startswith(folder) and not key.endswith("/")
        }
        code = Code(members or self._single(source), lambda wanted: self._contents(source.bucket, wanted))
        code = select_source_files(code) if members else code
        self._limits.validate_stored(code.sizes)
        return code

    def copy(self, source: ObjectLocation, target: ObjectLocation) -> bool:
        data = self.objects.get((source.bucket, source.key))
        if data is not None:
            self.objects[target.bucket, target.key] = data
        return data is not None

    def keys(self, folder: ObjectLocation) -> list[str]:
        inside = (key for bucket, key in self.objects.copy() if bucket == folder.bucket)
        return sorted(key for key in inside if key.startswith(folder.key))

    def sizes(self, prefix: ObjectLocation) -> dict[str, int]:
        return {key: len(self.objects.get((prefix.bucket, key), b"")) for key in self.keys(prefix)}

    def context_sizes(self, tenant: str) -> dict[str, int]:
        sizes = self.sizes(ObjectLocation(bucket=self.context_bucket, key=naming.CONTEXTS))
        return {key: sizes[key] for key in sizes if stages.includes(tenant, naming.tenant_of_context(key))}

    def remove(self, place: ObjectLocation) -> None:
        self.objects.pop((place.bucket, place.key), None)

    def put_context(self, key: str, archive: IO[bytes]) -> None:
        archive.seek(0)
        self.objects[self.context_bucket, key] = archive.read()

    def remove_context(self, key: str) -> None:
        self.objects.pop((self.context_bucket, key), None)

    def remove_contexts(self, prefix: str) -> None:
        for bucket, key in self.objects.copy():
            if bucket == self.context_bucket and key.startswith(prefix):
                self.objects.pop((bucket, key), None)

    def check(self) -> None:
        pass

    def _contents(self, bucket: str, wanted: Sequence[Member]) -> Iterator[Iterable[bytes]]:
        for member in wanted:
            data = self.objects.get((bucket, member.place))
            if data is None:
                raise DependencyUnavailable(f"{member.place} was taken away while it was read; send again")
            yield (data,)

    def _single(self, source: ObjectLocation) -> dict[str, Member]:
        key = source.key.rstrip("/")
        data = self.objects.get((source.bucket, key))
        if data is None:
            raise SourceNotFound(f"no code found at s3://{source.bucket}/{source.key}")
        return {object_name(source.key): Member(size=len(data), place=key)}


class MemoryObjects(Fake):
    """An inspectable in-memory `Objects` store."""

    def __init__(self) -> None:
        self.objects: dict[str, bytes] = {}
        self._lock, self._update_lock = threading.Lock(), threading.Lock()

    def put(self, key: str, body: bytes, content_type: str) -> None:
        require_rule(key)
        with self._lock:
            self.objects[key] = body

    def create(self, key: str, body: bytes) -> bool:
        require_rule(key)
        with self._lock:
            return self.objects.setdefault(key, body) is body

    def update(self, key: str, change) -> bool:
        with self._update_lock:
            if (body := change(self.get(key))) is not None:
                self.put(key, body, "application/octet-stream")
            return body is not None

    def delete(self, key: str) -> None:
        with self._lock:
            self.objects.pop(key, None)

    def get(self, key: str) -> bytes | None:
        return self.objects.get(key)

    def stream(self, key: str) -> ByteStream | None:
        body = self.get(key)
        return None if body is None else MemoryStream([body])

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        with self._lock:
            matches = sorted(key for key in self.objects if key.startswith(prefix) and key > after)
        yield from matches


class MemoryTokenStorage(Fake):
    """See TokenStorage. While `down` is set, it is unavailable."""

    def __init__(self) -> None:
        self.document, self.version, self.down, self.reads = "", "", False, 0

    def read(self) -> tuple[str, str]:
        self.reads += 1
        if self.down:
            raise DependencyUnavailable("the API server is unavailable")
        return self.document, self.version

    def write(self, document: str, version: str) -> bool:
        if version != self.version:
            return False
        self.document, self.version = document, f"{version}+"
        return True


class MemorySecretStorage(Fake):
    """See SecretStorage."""

    def __init__(self) -> None:
        self.values: dict[tuple[str, str], bytes] = {}
        self._lock = threading.RLock()

    def read(self, name: str) -> dict[str, bytes]:
        with self._lock:
            return {key: value for (secret, key), value in self.values.items() if secret == name}

    @property
    def user_values(self) -> dict[tuple[str, str], bytes]:
        """The values without the digests that prove who has stored them."""
        return {entry: value for entry, value in self.values.items() if not entry[1].startswith("digest.")}

    def read_user_values(self, name: str) -> dict[str, bytes]:
        return {key: value for (secret, key), value in self.user_values.items() if secret == name}

    def update(self, name: str, edit: Callable[[Data], Data], *, dry_run: bool) -> None:
        with self._lock:
            data = edit(self.read(name))
            if not dry_run:
                others = {entry: value for entry, value in self.values.items() if entry[0] != name}
                self.values.clear()
                self.values.update(others | {(name, key): value for key, value in data.items()})

    def delete(self, name: str) -> None:
        self.update(name, lambda data: {}, dry_run=False)

    def delete_certificate(self, name: str) -> None:
        self.values.pop((name, "tls.crt"), None)


class MemoryScanCursor(Fake):
    """See ScanCursor: for several replicas in one process."""

    def __init__(self) -> None:
        self._known = Position()
        self._moves = itertools.count(1)
        self._lock = threading.Lock()

    def position(self) -> Position:
        return self._known

    def advance(self, place: Position) -> bool:
        with self._lock:
            if place.version != self._known.version:
                return False
            self._known = replace(place, version=str(next(self._moves)))
            return True


class MemoryStream:
    """See ByteStream: the given pieces, one after the other."""

    def __init__(self, pieces: Iterable[bytes]) -> None:
        self._pieces = iter(pieces)
        self.closed = False

    def read(self) -> bytes:
        return b"" if self.closed else next(self._pieces, b"")

    def close(self) -> None:
        self.closed = True


class MemoryLogs(Fake):
    """See LiveLogs: the logs of pods by their Jobs' names; all of them have ended."""

    def __init__(self) -> None:
        self.logs: dict[str, bytes] = {}
        self.scans: dict[str, bytes] = {}

    def open(self, job_name: str, *, follow: bool) -> LiveLog | None:
        log = self.logs.get(job_name)
        return None if log is None else LiveLog(MemoryStream([log]), ended=True)

    def pending_reason(self, job_name: str) -> str:
        return ""

    def open_scanner_log(self, job_name: str) -> ByteStream | None:
        log = self.scans.get(job_name)
        return None if log is None else MemoryStream([log])
