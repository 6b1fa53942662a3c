"""The state backend for a local folder."""

import builtins
import contextlib
import errno
import fcntl
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from kn_common.state_storage.errors import BackendError, Replaced
from kn_common.state_storage.pages import FIRST_PAGE_SIZE, PAGE_SIZE, Part
from kn_common.system import REAL, System

ATTRS_SUFFIX: Final = ".attrs"
"""Suffix of the attribute file that Pulumi's CLI writes for each file on `file://` backends."""
_UNCONDITIONAL: Final = contextlib.nullcontext()


class FileBackend:
    """Stores state in a folder, given as a path or `file://` URL. The first write creates it."""

    def __init__(self, url_or_path: str | Path, system: System = REAL) -> None:
        self._system = system
        text = str(url_or_path)
        if text.startswith("file://"):
            text = unquote(text.removeprefix("file://").partition("?")[0])
        elif "://" in text:
            raise BackendError(f"{text!r} is not a directory: use a path or a file:// URL")
        self._root = Path(text).expanduser().absolute()

    @property
    def url(self) -> str:
        """The folder as a file:// URL."""
        return self._root.as_uri()

    def read(self, key: str) -> bytes | None:
        """Return the content, or None if the file does not exist."""
        try:
            with open(self._path(key), "rb", buffering=0) as file:
                return file.read()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise BackendError(f"cannot read {self.url}/{key}: {error.strerror}") from error

    def write(self, key: str, data: bytes, *, durable: bool = True, forced: bool = True) -> None:
        """Write a temporary file next to the target, then rename it."""
        path = self._path(key)
        with self._translate_errors("write", key):
            self._write_atomically(path, self._temporary_sibling(path), data, durable)
            if durable and forced:
                _sync_folder(os.path.dirname(path))

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        """Write a temporary file as `write` does, then compare and rename under a lock."""
        path = self._path(key)
        with self._translate_errors("write", key):
            self._write_atomically(
                path,
                self._temporary_sibling(path),
                data,
                durable=True,
                only=self._lock_if_unchanged(key, known),
            )
            if forced:
                _sync_folder(os.path.dirname(path))

    def is_ordered(self) -> bool:
        """Whether the folder supports file locks. Some network file systems do not."""
        try:
            os.makedirs(self._root, exist_ok=True)
            descriptor = os.open(self._root, os.O_RDONLY)
        except OSError as error:
            raise BackendError(f"cannot open {self.url}: {error.strerror}") from error
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH)
        except OSError:
            return False
        finally:
            os.close(descriptor)
        return True

    def keeps_versions(self) -> bool:
        """Return False, because folders have no versioning."""
        return False

    @contextlib.contextmanager
    def _lock_if_unchanged(self, key: str, known: bytes | None) -> Iterator[None]:
        descriptor = os.open(self._root, os.O_RDONLY)
        try:
            with contextlib.suppress(OSError):  # Some network file systems do not support locks.
                fcntl.flock(descriptor, fcntl.LOCK_EX)
            if self.read(key) != known:
                raise Replaced(f"{self.url}/{key}")
            yield
        finally:
            os.close(descriptor)

    def create(self, key: str, data: bytes) -> None:
        """Write a temporary file in `.pulumi`, which is never listed, then rename it.

        Raises BackendError if the file exists.
        """
        path = self._path(key)
        with self._translate_errors("create", key):
            if os.path.lexists(path):
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST))
            self._write_atomically(path, self._temporary_path(os.path.basename(path)), data, durable=False)

    def copy(self, source: str, target: str) -> None:
        """Create a hard link under the second name. Safe because files are replaced, never changed."""
        path = self._path(target)
        with self._translate_errors("copy", target), contextlib.suppress(FileNotFoundError):
            try:
                self._link(self._path(source), path)
            except FileNotFoundError:
                raise
            except OSError:  # the target exists, or the file system has no hard links
                self._link_over(self._path(source), path)

    def delete(self, key: str) -> None:
        """Delete the file and its attribute file from Pulumi's CLI."""
        with self._translate_errors("delete", key):
            _unlink(self._path(key))
            _unlink(self._path(key + ATTRS_SUFFIX))

    def list(self, folder: str) -> builtins.list[str]:
        """Return the names of files and folders directly in a folder."""
        with self._translate_errors("list", folder):
            try:
                return sorted(os.listdir(self._path(folder)))
            except (FileNotFoundError, NotADirectoryError):
                return []

    def pages(
        self, folder: str, prefix: str = "", after: str = "", first_size: int = FIRST_PAGE_SIZE
    ) -> Iterator[Part]:
        """List the folder once, and read the files' attributes page by page."""
        names = [name for name in self.list(folder) if name.startswith(prefix) and name > after]
        start, size = 0, first_size
        while start < len(names):
            page_names = names[start : start + size]
            start, size = start + size, PAGE_SIZE
            files = [
                (name, version) for name in page_names if (version := self._version_tag(f"{folder}/{name}"))
            ]
            yield Part(files, start < len(names))

    def _version_tag(self, key: str) -> str:
        """Return a string that changes with every write of a file, or "" if it does not exist."""
        with self._translate_errors("read", key), contextlib.suppress(FileNotFoundError):
            status = os.stat(self._path(key))
            if stat.S_ISREG(status.st_mode):
                return f"{status.st_mtime_ns:x}-{status.st_ino:x}-{status.st_size:x}"
        return ""

    def modified(self, *keys: str) -> dict[str, float]:
        """Return the modification times."""
        times: dict[str, float] = {}
        for key in keys:
            with self._translate_errors("read", key), contextlib.suppress(FileNotFoundError):
                times[key] = os.stat(self._path(key)).st_mtime
        return times

    def touch(self, key: str, *, durable: bool = False) -> bool:
        """Set the modification time to the file system's current time."""
        with self._translate_errors("touch", key):
            try:
                os.utime(self._path(key))
            except FileNotFoundError:
                return False
        return True

    def age(self, key: str) -> float | None:
        """Compare the file's time with a new file's, because a network file server has its own clock."""
        with self._translate_errors("read", key), contextlib.suppress(FileNotFoundError):
            written = os.stat(self._path(key)).st_mtime
            probe = self._temporary_path("clock")
            try:
                self._write_new_file(probe, b"", durable=False)
                return max(0.0, os.stat(probe).st_mtime - written)
            finally:
                _unlink(probe)
        return None

    def _path(self, key: str) -> str:
        # Use strings: creating a Path costs as much as opening a file, and each event accesses about a dozen
        # files.
        return f"{self._root}/{key}"

    def _temporary_path(self, name: str) -> str:
        return self._temporary_sibling(self._path(f".pulumi/{name}"))

    def _temporary_sibling(self, path: str) -> str:
        return f"{path}.{self._system.uuid().hex[:16]}.tmp"

    def _write_atomically(
        self,
        path: str,
        temporary: str,
        data: bytes,
        durable: bool,
        only: contextlib.AbstractContextManager[None] = _UNCONDITIONAL,
    ) -> None:
        """Write a temporary file, then rename it inside the given context manager.

        The context manager can raise to prevent the rename.
        """
        try:
            self._write_new_file(temporary, data, durable)
            with only:
                try:
                    os.replace(temporary, path)
                except FileNotFoundError:
                    os.makedirs(os.path.dirname(path), exist_ok=True)
                    os.replace(temporary, path)
        except (OSError, BackendError):
            _unlink(temporary)
            raise

    @staticmethod
    def _link(source: str, target: str) -> None:
        try:
            os.link(source, target)
        except FileNotFoundError:
            os.stat(source)  # Raises if the source is missing. Otherwise the target's folder is missing.
            os.makedirs(os.path.dirname(target), exist_ok=True)
            os.link(source, target)

    def _link_over(self, source: str, target: str) -> None:
        temporary = self._temporary_sibling(target)
        try:
            try:
                os.link(source, temporary)
            except OSError:
                self._write_new_file(temporary, Path(source).read_bytes(), durable=True)
            os.replace(temporary, target)
        finally:
            _unlink(temporary)  # os.replace does nothing if both are links to the same file

    def _write_new_file(self, path: str, data: bytes, durable: bool) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
        try:
            descriptor = os.open(path, flags, 0o600)
        except FileNotFoundError:
            os.makedirs(os.path.dirname(path), exist_ok=True)
            descriptor = os.open(path, flags, 0o600)
        # Buffered, because a raw write may silently write only a part if the disk is full.
        with os.fdopen(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            if durable:
                os.fsync(descriptor)

    @contextlib.contextmanager
    def _translate_errors(self, verb: str, key: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise BackendError(f"cannot {verb} {self.url}/{key}: {error.strerror}") from error


def _unlink(path: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)


def _sync_folder(folder: str) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
