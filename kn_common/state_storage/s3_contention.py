"""Tests whether conditional writes work: exactly one concurrent writer must succeed.

Some storage systems compare and write in two steps, which only concurrent writers reveal. Others reject every
writer, because they expect ETags in another format.
"""

from collections.abc import Collection
from concurrent.futures import Executor
from functools import partial
from typing import Final, NamedTuple

from botocore.exceptions import ClientError

from kn_common.state_storage.s3_client import S3Client, is_unsupported
from kn_common.system import REAL, System

CREATED: Final = "If-None-Match"
"""Condition of writes that create an object."""
REPLACED: Final = "If-Match"
"""Condition of writes that replace an object."""
KEYS: Final = 10
WRITERS: Final = 4
_ATTEMPTS: Final = 4
"""Maximum attempts for a write with a valid precondition. Busy storage can reject it with 409."""
_UNUSED_ETAG: Final = f'"{"0" * 32}"'
"""An ETag that no object has."""


class IfMatch(NamedTuple):
    """How a storage handles If-Match."""

    there: bool
    """Whether it accepts the ETag of an existing object, and rejects any other."""
    gone: bool
    """Whether it rejects a write to a deleted object. MinIO before September 2025 does not."""
    quoted: bool = True
    """Whether it accepts quoted ETags, as it returns them. The Ceph gateway requires unquoted ETags."""

    def format(self, etag: str | None) -> str | None:
        """Return an ETag in the format that the storage accepts."""
        return etag if self.quoted or etag is None else etag.strip('"')


_UNUSABLE: Final = IfMatch(there=False, gone=False)


def probe_if_match(s3: S3Client, bucket: str, key: str) -> IfMatch:
    """Test If-Match with a temporary object. Raises botocore's errors."""
    try:
        etag = s3.put(bucket, key, b"")
        for quoted in (True, False):
            support = IfMatch(there=True, gone=True, quoted=quoted)
            if _accepts(s3, bucket, key, support.format(etag)):
                break
        else:
            return _UNUSABLE
        if _takes_effect(s3, bucket, key, support.format(_UNUSED_ETAG), b"outdated"):
            return _UNUSABLE
        s3.delete(bucket, key)
        return support._replace(
            gone=not _takes_effect(s3, bucket, key, support.format(_UNUSED_ETAG), b"outdated")
        )
    except ClientError as error:
        if is_unsupported(error):
            return _UNUSABLE
        raise
    finally:
        s3.delete(bucket, key)


def find_broken_conditions(
    s3: S3Client,
    bucket: str,
    folder: str,
    conditions: Collection[str] = (CREATED, REPLACED),
    system: System = REAL,
) -> frozenset[str]:
    """Return the conditions for which the number of successful concurrent writers was not one.

    The test objects are deleted afterwards. Raises botocore's errors if the storage cannot be tested.
    """
    failed = set[str]()
    support = probe_if_match(s3, bucket, folder + system.uuid().hex) if REPLACED in conditions else _UNUSABLE
    if REPLACED in conditions and not support.there:
        failed.add(REPLACED)
    with system.executor(WRITERS, "conditions") as threads:
        for condition in conditions:
            for _ in range(0 if condition in failed else KEYS):
                key = folder + system.uuid().hex
                try:
                    etag = None if condition == CREATED else support.format(s3.put(bucket, key, b""))
                    if not _has_one_winner(s3, bucket, key, etag, threads, system):
                        failed.add(condition)
                        break
                finally:
                    s3.delete(bucket, key)
    return frozenset(failed)


def _has_one_winner(
    s3: S3Client, bucket: str, key: str, etag: str | None, threads: Executor, system: System
) -> bool:
    """Send concurrent writes with the same precondition. Return whether exactly one succeeded."""
    ready, arrived = system.condition(), set[int]()

    def write(number: int) -> bool:
        with ready:
            arrived.add(number)
            ready.notify_all()
            ready.wait_for(lambda: len(arrived) == WRITERS)
        return s3.replace(bucket, key, b"%d" % number, etag) is not None

    writes = [threads.submit(partial(write, number)) for number in range(WRITERS)]
    for pending in writes:
        # Wait for each write. One that finished after the cleanup would leave its object behind.
        pending.exception()
    try:
        winners = sum(pending.result() for pending in writes)
        # If no write succeeded, the winner's response may have been lost, or the storage may have been busy.
        return winners == 1 or (
            not winners and (bool(s3.get(bucket, key)) or _accepts(s3, bucket, key, etag))
        )
    except ClientError as error:
        if is_unsupported(error):
            return False
        raise


def _accepts(s3: S3Client, bucket: str, key: str, etag: str | None) -> bool:
    """Return whether the storage accepts a write with a valid precondition."""
    return any(_takes_effect(s3, bucket, key, etag, b"accepted") for _ in range(_ATTEMPTS))


def _takes_effect(s3: S3Client, bucket: str, key: str, etag: str | None, body: bytes) -> bool:
    # The client retries a write whose response was lost, and the storage rejects the retry.
    return s3.replace(bucket, key, body, etag) is not None or s3.get(bucket, key) == body
