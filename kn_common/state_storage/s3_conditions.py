"""Conditional writes to S3, of which exactly one succeeds when several compete.

Storage other than AWS is tested before the first write, because one that ignores a condition responds like
one that has checked it. Only the storage's responses to that test count against it. Any other error leaves
the question open, and the next write repeats the test.
"""

import contextlib
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from botocore.exceptions import BotoCoreError, ClientError

from kn_common.state_storage.s3_client import S3Client, is_absent
from kn_common.state_storage.s3_retries import error_code
from kn_common.system import REAL, System

ROUNDS: Final = 10
"""How often concurrent writers compete for a new object, and for an existing one."""
WRITERS: Final = 4
MAX_CONFLICTS: Final = 30
_MAX_REJECTIONS: Final = 3
"""Maximum number of writes that are rejected although the object is unchanged."""
_UNKNOWN_CONDITION: Final = frozenset({"NotImplemented", "501", "InvalidArgument", "InvalidRequest"})
_UNUSED_ETAG: Final = f'"{"0" * 32}"'

Version = tuple[bytes, str] | tuple[None, None]
"""An object's content and ETag."""
ABSENT: Final = (None, None)


class ConditionsUnsupported(BotoCoreError):  # type: ignore[misc]
    """The storage works, but cannot write conditionally."""

    fmt = "the storage at {endpoint} does not support conditional writes: {reason}"


class WriteFailed(BotoCoreError):  # type: ignore[misc]
    """A conditional write was not stored."""

    fmt = "{reason}"


class _Dialect(NamedTuple):
    """How a storage handles If-Match."""

    has_quotes: bool = True
    """Whether it accepts ETags in quotes, as it returns them. The Ceph gateway requires them without."""
    checks_existence: bool = True
    """Whether it rejects a write to a deleted object. MinIO before September 2025 does not."""

    def condition(self, etag: str | None) -> dict[str, str]:
        """Return botocore's option for replacing the object with this ETag, or for creating one."""
        if etag is None:
            return {"IfNoneMatch": "*"}
        return {"IfMatch": etag if self.has_quotes else etag.strip('"')}


def is_aws(endpoint: str) -> bool:
    """Return whether a URL belongs to Amazon S3, which guarantees conditional writes."""
    return ".amazonaws." in (urlsplit(endpoint).hostname or "")


class ConditionalWriter:
    """Writes objects only if they are unchanged. Thread-safe. Methods raise botocore's errors."""

    def __init__(self, s3: S3Client, bucket: str, folder: str, system: System = REAL) -> None:
        """The tests write temporary objects to `folder` in `bucket`."""
        self._s3, self._bucket, self._folder, self._system = s3, bucket, folder, system
        self._endpoint = str(s3.client.meta.endpoint_url)
        self._is_aws = is_aws(self._endpoint)
        self._dialect: _Dialect | None = None
        self._race: ConditionsUnsupported | None = None
        """The result of a failed test with concurrent writers. Another one could pass by chance."""

    def update(
        self,
        bucket: str,
        key: str,
        change: Callable[[bytes | None], bytes | None],
        expected: Version | None = None,
    ) -> str | None:
        """Store what `change` returns for an object's content, and return the new ETag.

        If `change` returns None, so does this method, without writing. After a conflict, `change` is called
        again with the new content. `expected` is the likely version, and saves the first read.
        """
        content, etag = expected or self._read(bucket, key)
        rejections = 0
        for _ in range(MAX_CONFLICTS):
            if (body := change(content)) is None:
                return None
            if (new_etag := self._write(bucket, key, body, etag)) is not None:
                return new_etag
            rejected_etag, (content, etag) = etag, self._read(bucket, key)
            rejections = rejections + 1 if etag == rejected_etag else 0
            if rejections == _MAX_REJECTIONS:
                raise WriteFailed(reason=f"the storage rejects the condition, although {key} is unchanged")
            if rejections:
                self._dialect = None  # An upgrade of the storage may have changed it.
        raise WriteFailed(reason=f"other writers keep changing {key}; try again")

    def verify(self, *, concurrently: bool = True) -> None:
        """Test the storage, and raise ConditionsUnsupported if it fails.

        Only concurrent writers reveal a storage that compares and writes in two steps.
        """
        dialect = self._find_dialect()
        if concurrently and not self._is_aws:
            for exists in (False, True) * ROUNDS:
                self._test_concurrent_writers(dialect, exists)

    def _read(self, bucket: str, key: str) -> Version:
        return self._s3.get_with_etag(bucket, key) or ABSENT

    def _write(self, bucket: str, key: str, body: bytes, etag: str | None) -> str | None:
        dialect = self._find_dialect()
        if etag is not None and not etag.strip('"'):  # An empty condition may count as none.
            raise WriteFailed(reason=f"{key} has no ETag; upload it again through the S3 API")
        if etag and not dialect.checks_existence and self._read(bucket, key) == ABSENT:
            return None
        return self._put(bucket, key, body, dialect.condition(etag))

    def _put(self, bucket: str, key: str, body: bytes, condition: dict[str, str]) -> str | None:
        """Return the new ETag, or None if the condition is false. A 409 says nothing about that."""
        try:
            return self._s3.put(bucket, key, body, **condition)
        except ClientError as error:
            is_deleted = "IfMatch" in condition and is_absent(error)
            if is_deleted or error_code(error) in ("PreconditionFailed", "412"):
                return None
            raise

    def _find_dialect(self) -> _Dialect:
        if self._race:
            raise self._race.with_traceback(None)
        dialect = self._dialect = self._dialect or (_Dialect() if self._is_aws else self._test_conditions())
        return dialect

    def _test_conditions(self) -> _Dialect:
        with contextlib.suppress(ConditionsUnsupported):  # A fault that does not repeat was an outage.
            return self._test_conditions_once()
        return self._test_conditions_once()

    def _test_conditions_once(self) -> _Dialect:
        with self._temporary_key() as key:
            etag = self._s3.put(self._bucket, key, b"first")
            for dialect in (_Dialect(), _Dialect(has_quotes=False)):
                if self._takes_effect(key, dialect.condition(etag), b"current"):
                    break
            else:
                raise self._confirm_failure(key, b"first", "it rejects If-Match with the current ETag")
            if self._takes_effect(key, dialect.condition(_UNUSED_ETAG), b"outdated"):
                raise self._confirm_failure(key, b"outdated", "it ignores If-Match")
            if self._takes_effect(key, dialect.condition(None), b"second"):
                raise self._confirm_failure(key, b"second", "it ignores If-None-Match")
            self._s3.delete(self._bucket, key)
            if self._takes_effect(key, dialect.condition(_UNUSED_ETAG), b"deleted"):
                dialect = dialect._replace(checks_existence=False)
                self._s3.delete(self._bucket, key)
            if not self._takes_effect(key, dialect.condition(None), b"new"):
                raise self._confirm_failure(key, None, "it rejects If-None-Match for a new object")
            return dialect

    def _takes_effect(self, key: str, condition: dict[str, str], body: bytes) -> bool:
        try:
            if self._put(self._bucket, key, body, condition) is not None:
                return True
        except ClientError as error:
            if error_code(error) not in _UNKNOWN_CONDITION:
                raise
        # The client retries a write whose response was lost, and the storage rejects the retry.
        return self._s3.get(self._bucket, key) == body

    def _confirm_failure(self, key: str, content: bytes | None, reason: str) -> BotoCoreError:
        """Return the error for a failed test. It counts only if plain reads and writes still work."""
        if self._s3.get(self._bucket, key) == content:
            self._s3.put(self._bucket, key, b"plain")
            if self._s3.get(self._bucket, key) == b"plain":
                return ConditionsUnsupported(endpoint=self._endpoint, reason=reason)
        return WriteFailed(reason=f"the storage at {self._endpoint} did not return what was written to it")

    def _test_concurrent_writers(self, dialect: _Dialect, exists: bool) -> None:
        ready, arrived = self._system.condition(), set[int]()

        def write(number: int) -> bool:
            with ready:
                arrived.add(number)
                ready.notify_all()
                ready.wait_for(lambda: len(arrived) == WRITERS)
            try:
                return self._put(self._bucket, key, b"%d" % number, dialect.condition(etag)) is not None
            except ClientError as error:
                if error_code(error) == "ConditionalRequestConflict":
                    return False
                raise

        # The executor ends first. A write that finished after the cleanup would leave its object behind.
        with self._temporary_key() as key, self._system.executor(WRITERS, "conditions") as threads:
            etag = self._s3.put(self._bucket, key, b"first") if exists else None
            writes = [threads.submit(partial(write, number)) for number in range(WRITERS)]
            if sum(pending.result() for pending in writes) > 1:
                self._s3.put(self._bucket, key, b"last")
                error = self._confirm_failure(key, b"last", "several concurrent writers succeed")
                self._race = error if isinstance(error, ConditionsUnsupported) else None
                raise error

    @contextlib.contextmanager
    def _temporary_key(self) -> Iterator[str]:
        key = self._folder + self._system.uuid().hex
        try:
            yield key
        finally:
            with contextlib.suppress(ClientError, BotoCoreError):  # It must not hide the test's result.
                self._s3.delete(self._bucket, key)
