"""Stores of named files, in a folder or in a bucket.

Keys are paths with `/`, relative to the backend's root. `stack_files` decides which key has which content, so
that another kind of backend has to implement only this protocol.
"""

from collections.abc import Iterator, Sequence
from typing import Protocol, runtime_checkable

from kn_common.state_storage.errors import BackendError
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.pages import Part
from kn_common.state_storage.system import REAL, System


class Backend(Protocol):
    """A store of files by key. Methods raise BackendError if the storage fails. Thread-safe."""

    @property
    def url(self) -> str:
        """The address of the root, as users write it."""

    def read(self, key: str) -> bytes | None:
        """Return the content, or None if the file does not exist."""

    def write(self, key: str, data: bytes, *, durable: bool = True, forced: bool = True) -> None:
        """Write a file unconditionally. Readers see the old or the new content, never a part.

        `durable` also guarantees this after a machine crash. `forced` is then as in `replace`.
        """

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        """Write a file durably if its content is `known`, or it is absent for None. Raises Replaced.

        The storage makes the comparison, so a writer's delay does not matter. With `forced`, the new content
        survives a machine crash. Without it, a crash within some seconds may restore the old content.
        """

    def create(self, key: str, data: bytes) -> None:
        """Write a new small file, without a temporary file in its folder. Its name must be unique.

        Readers see all of it or no file, also if this process is killed.
        """

    def copy(self, source: str, target: str) -> None:
        """Copy the content to a second key. Does nothing if the source does not exist."""

    def delete(self, key: str) -> None:
        """Delete a file. Succeeds if it does not exist."""

    def list(self, folder: str) -> list[str]:
        """Return the sorted names directly in a folder. A missing folder is empty."""

    def pages(self, folder: str, prefix: str = "", after: str = "") -> Iterator[Part]:
        """Yield the files directly in a folder whose names start with `prefix` and sort after `after`.

        Requests each page of the listing only when it is needed.
        """

    def modified(self, *keys: str) -> dict[str, float]:
        """Return the times of the last write of the files that exist, in seconds since the epoch.

        In the order of the keys. The cost does not depend on the number of other files in the folder.
        """

    def touch(self, key: str, *, durable: bool = False) -> bool:
        """Set a file's modification time to now, without creating a temporary file.

        Returns False if the file does not exist. `durable` retries as long as a durable write.
        """

    def age(self, key: str) -> float | None:
        """Return the seconds since a file was written, by the storage's clock; None if it does not exist."""

    def is_ordered(self) -> bool | None:
        """Return whether exactly one of several concurrent `replace` calls wins; None: not known yet.

        True changes to False if conditional writes stop working.
        """

    def keeps_versions(self) -> bool:
        """Return whether the storage retains earlier versions of files. Called once."""


@runtime_checkable
class RemoteBackend(Backend, Protocol):
    """A high-latency backend, for which requests should be few and parallel."""

    def latest(self, *keys: str) -> tuple[Sequence[str], bytes | None]:
        """Return the keys of the files that exist, oldest first, and the content of the newest."""

    def recent(self, key: str) -> bytes | None:
        """Return the content that was just read or written; None if it is not cached."""


def open_backend(url: str, system: System = REAL) -> Backend:
    """Return the backend of an address: a path, `file://…` or `s3://bucket/prefix?…`.

    Reads and writes nothing yet. Raises BackendError for other schemes and malformed addresses.
    """
    scheme, separator, _ = url.partition("://")
    if not separator or scheme == "file":
        return FileBackend(url, system)
    if scheme == "s3":
        from kn_common.state_storage.s3 import (
            S3Backend,  # boto3 takes a third of a second to import
        )

        return S3Backend(url, system)
    raise BackendError(
        f"{url!r}: {scheme}:// backends are not supported; use a path, file://<folder> or "
        "s3://<bucket>/<prefix>"
    )
