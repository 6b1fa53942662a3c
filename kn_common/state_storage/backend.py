"""The protocol for storage backends, which store named files in a folder or a bucket.

Keys are `/`-separated paths, relative to the backend's root. `stack_files` defines the content of each key,
so a new backend only has to implement this protocol.
"""

import builtins
from abc import abstractmethod
from collections.abc import Iterator, Sequence
from typing import Protocol, runtime_checkable

from kn_common.state_storage.errors import BackendError
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.pages import FIRST_PAGE_SIZE, Part
from kn_common.system import REAL, System


class Backend(Protocol):
    """A store of files by key. Methods raise BackendError if the storage fails. Thread-safe."""

    @property
    def url(self) -> str:
        """The URL of the root, in the form that users write."""

    def read(self, key: str) -> bytes | None:
        """Return the content, or None if the file does not exist."""

    def write(self, key: str, data: bytes, *, durable: bool = True, forced: bool = True) -> None:
        """Write a file unconditionally and atomically.

        With `durable`, the write is also atomic across a machine crash. In that case, `forced` has the same
        meaning as in `replace`.
        """

    @abstractmethod  # An inherited empty method would discard every state.
    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        """Write a file durably if its current content is `known`. Otherwise raise Replaced.

        If `known` is None, the file must not exist. The storage performs the comparison, so a delayed writer
        is safe. With `forced`, the new content survives a machine crash. Without it, a crash within a few
        seconds may restore the old content.
        """

    def create(self, key: str, data: bytes) -> None:
        """Write a small new file without a temporary file in its folder. Its name must be unique.

        The write is atomic, even if this process is killed.
        """

    def copy(self, source: str, target: str) -> None:
        """Copy the content to a second key. Does nothing if the source does not exist."""

    def delete(self, key: str) -> None:
        """Delete a file. Succeeds if it does not exist."""

    def list(self, folder: str) -> builtins.list[str]:
        """Return the sorted names directly in a folder. A missing folder is empty."""

    def pages(
        self, folder: str, prefix: str = "", after: str = "", first_size: int = FIRST_PAGE_SIZE
    ) -> Iterator[Part]:
        """Yield the files directly in a folder whose names start with `prefix` and sort after `after`.

        Requests each page of the listing only when it is needed.
        """

    def modified(self, *keys: str) -> dict[str, float]:
        """Return the modification times of the files that exist, in seconds since the epoch.

        The result is in the order of `keys`. The cost does not depend on the number of other files in the
        folder.
        """

    def touch(self, key: str, *, durable: bool = False) -> bool:
        """Set a file's modification time to now, without creating a temporary file.

        Returns False if the file does not exist. With `durable`, it retries for as long as a durable write
        does.
        """

    def age(self, key: str) -> float | None:
        """Return a file's age in seconds by the storage's clock, or None if it does not exist."""

    def is_ordered(self) -> bool:
        """Return whether concurrent `replace` calls exclude each other without a lock."""

    def keeps_versions(self) -> bool:
        """Return whether the storage retains earlier versions of files. Called once."""


@runtime_checkable
class RemoteBackend(Backend, Protocol):
    """A high-latency backend. Callers should minimize requests and send them in parallel."""

    def latest(self, *keys: str) -> tuple[Sequence[str], bytes | None]:
        """Return the keys of the files that exist, oldest first, and the content of the newest."""

    def recent(self, key: str) -> bytes | None:
        """Return the most recently read or written content, or None if it is not cached."""


def open_backend(url: str, system: System = REAL) -> Backend:
    """Create the backend for a URL: a path, `file://…` or `s3://bucket/prefix?…`.

    This does not access the storage. Raises BackendError for other schemes and malformed URLs.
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
