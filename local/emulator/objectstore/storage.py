"""Buckets and objects as folders and files.

    <root>/<bucket>/<key>              an object's bytes, for people to read and edit in place
    <root>/.meta/<bucket>/<sha256>     its ETag, content type and metadata, void once the file changes
    <root>/.uploads/<id>/              a multipart upload under way
    <root>/.tmp/                       bodies that are being received

Cached ETags and metadata are keyed by the file's inode, size and modification time, so that they never differ
from the disk. Methods are synchronous and short. Only `describe` reads a whole file, if it was edited by
hand. Folders behind symbolic links can be read by key, and are not listed.
"""

import contextlib
import hashlib
import json
import os
import shutil
import stat
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path

from local.emulator.objectstore.errors import S3Error
from local.emulator.objectstore.keys import check_bucket, from_name, to_path

Version = tuple[int, int, int]
"""Inode, size in bytes and modification time in nanoseconds. It changes when a file is written."""


@dataclass(frozen=True)
class Meta:
    """An object's metadata."""

    etag: str
    """Without quotes."""
    headers: Mapping[str, str] = field(default_factory=dict)
    """Response headers, such as Content-Type, Cache-Control and x-amz-meta-*, in lower case."""


@dataclass(frozen=True)
class StoredObject:
    """The current state of an object on disk."""

    key: str
    path: str
    size: int
    modified: float
    """Seconds since the epoch."""
    meta: Meta


class Storage:
    """The folder of all buckets."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._meta = root / ".meta"
        self._cache: dict[str, tuple[Version, Meta]] = {}
        self.uploads = root / ".uploads"
        self.temporary = root / ".tmp"
        shutil.rmtree(self.temporary, ignore_errors=True)
        for folder in (self._meta, self.uploads, self.temporary):
            folder.mkdir(parents=True, exist_ok=True)

    def buckets(self) -> list[tuple[str, float]]:
        """Return the buckets' names and creation times (seconds since the epoch), by name."""
        entries = (entry for entry in os.scandir(self._root) if not entry.name.startswith("."))
        return sorted((entry.name, entry.stat().st_ctime) for entry in entries if entry.is_dir())

    def bucket(self, name: str) -> Path:
        """Return the bucket's folder. Raises NoSuchBucket, InvalidBucketName."""
        folder = self._root / check_bucket(name)
        if not folder.is_dir():
            raise S3Error("NoSuchBucket", f"the bucket {name!r} does not exist; create it first")
        return folder

    def create_bucket(self, name: str) -> None:
        """Create a bucket. Raises BucketAlreadyOwnedByYou, InvalidBucketName."""
        try:
            (self._root / check_bucket(name)).mkdir()
        except FileExistsError:
            raise S3Error("BucketAlreadyOwnedByYou", f"the bucket {name!r} already exists") from None

    def delete_bucket(self, name: str) -> None:
        """Delete an empty bucket. Raises NoSuchBucket, BucketNotEmpty."""
        folder = self.bucket(name)
        if any(files for _, _, files in os.walk(folder)):
            raise S3Error(
                "BucketNotEmpty", f"the bucket {name!r} is not empty; delete its objects and files first"
            )
        shutil.rmtree(folder)
        shutil.rmtree(self._meta / name, ignore_errors=True)

    def describe(self, bucket: str, key: str) -> StoredObject:
        """Return the object. Raises NoSuchKey, NoSuchBucket."""
        path = f"{self._root}/{check_bucket(bucket)}/{to_path(key)}"
        try:
            status = os.stat(path)
        except (FileNotFoundError, NotADirectoryError):
            self.bucket(bucket)
            raise _no_such_key(key) from None
        if not stat.S_ISREG(status.st_mode):
            raise _no_such_key(key)
        version = _version(status)
        return StoredObject(
            key, path, status.st_size, status.st_mtime, self._read_meta(bucket, key, path, version)
        )

    def find(self, bucket: str, key: str) -> StoredObject | None:
        """Return the object, or None if it does not exist. Raises NoSuchBucket."""
        try:
            return self.describe(bucket, key)
        except S3Error as error:
            if error.code != "NoSuchKey":
                raise
            return None

    @contextlib.contextmanager
    def staging(self) -> Iterator[Path]:
        """Yield a new empty file outside all buckets. It is removed afterwards if it still exists."""
        handle, name = tempfile.mkstemp(dir=self.temporary)
        os.close(handle)
        try:
            yield Path(name)
        finally:
            Path(name).unlink(missing_ok=True)

    def put(self, bucket: str, key: str, staged: Path, meta: Meta) -> None:
        """Replace the object with the staged file, atomically. Raises KeyConflict, NoSuchBucket."""
        target = self.bucket(bucket) / to_path(key)
        # mkstemp creates a private file, but other users and their processes must be able to read it.
        staged.chmod(0o644)
        self._write_meta(bucket, key, _version(staged.stat()), meta)
        try:
            target.parent.mkdir(parents=True, exist_ok=True)
            with contextlib.suppress(FileNotFoundError, NotADirectoryError):
                _remove_empty_folders(target)
            os.replace(staged, target)
        except (FileExistsError, NotADirectoryError, IsADirectoryError):
            raise S3Error(
                "KeyConflict",
                f"cannot store the key {key!r}: in the local object store, a key cannot be both an object "
                "and a prefix of other keys (such as 'a' and 'a/b'); delete or rename the conflicting key",
            ) from None

    def delete(self, bucket: str, key: str) -> None:
        """Delete the object. As in S3, deleting a missing object succeeds. Raises NoSuchBucket."""
        folder = self.bucket(bucket)
        path = folder / to_path(key)
        with contextlib.suppress(FileNotFoundError, NotADirectoryError, IsADirectoryError, PermissionError):
            path.unlink()
        self._cache.pop(str(path), None)
        Path(self._meta_file(bucket, key)).unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            while (path := path.parent) != folder:
                path.rmdir()

    def keys(self, bucket: str, prefix: str = "", after: str = "") -> Iterator[str]:
        """Yield the keys with that prefix and greater than `after`, in S3's order (by UTF-8 bytes)."""
        folder = self.bucket(bucket)
        return (
            key
            for key in _walk(folder, "", prefix, after)
            if key.startswith(prefix) and _order(key) > _order(after)
        )

    def _read_meta(self, bucket: str, key: str, path: str, version: Version) -> Meta:
        cached = self._cache.get(path)
        if cached is not None and cached[0] == version:
            return cached[1]
        meta = self._load_meta(bucket, key, version) or Meta(_hash_file(path))
        self._cache[path] = version, meta
        return meta

    def _load_meta(self, bucket: str, key: str, version: Version) -> Meta | None:
        try:
            with open(self._meta_file(bucket, key), "rb") as file:
                document = json.load(file)
        except (FileNotFoundError, ValueError):
            return None
        meta = Meta(document["meta"]["etag"], document["meta"]["headers"])
        return meta if tuple(document["version"]) == version else None

    def _write_meta(self, bucket: str, key: str, version: Version, meta: Meta) -> None:
        # Write this before the object. If the object is never written, the version does not match and the
        # entry is ignored.
        file = Path(self._meta_file(bucket, key))
        file.parent.mkdir(exist_ok=True)
        with self.staging() as staged:
            staged.write_text(json.dumps({"version": version, "meta": asdict(meta)}))
            os.replace(staged, file)

    def _meta_file(self, bucket: str, key: str) -> str:
        return f"{self._meta}/{bucket}/{hashlib.sha256(key.encode()).hexdigest()}"


def _version(status: os.stat_result) -> Version:
    return status.st_ino, status.st_size, status.st_mtime_ns


def _hash_file(path: str) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, lambda: hashlib.md5(usedforsecurity=False)).hexdigest()


def _no_such_key(key: str) -> S3Error:
    return S3Error("NoSuchKey", f"the object {key!r} does not exist")


def _order(key: str) -> bytes:
    return key.encode(errors="surrogateescape")


def _remove_empty_folders(path: Path) -> None:
    """Remove a tree of empty folders at an object's path. Stop at a folder that is not empty."""
    with contextlib.suppress(OSError):
        for folder, _, _ in os.walk(path, topdown=False):
            os.rmdir(folder)


def _walk(folder: Path, base: str, prefix: str, after: str) -> Iterator[str]:
    """Yield the keys in a folder in order, and skip folders that cannot contain matching keys."""
    for name, key, is_folder in sorted(_list_children(folder, base), key=lambda child: _order(child[1])):
        if not is_folder:
            yield key
        elif _may_contain(key, prefix, after):
            yield from _walk(folder / name, key, prefix, after)


def _may_contain(folder_key: str, prefix: str, after: str) -> bool:
    in_prefix = folder_key.startswith(prefix) or prefix.startswith(folder_key)
    return in_prefix and (_order(folder_key) > _order(after) or after.startswith(folder_key))


def _list_children(folder: Path, base: str) -> Iterator[tuple[str, str, bool]]:
    try:
        entries = list(os.scandir(folder))
    except FileNotFoundError:
        return
    for entry in entries:
        segment = from_name(entry.name)
        if segment is None:
            continue
        if entry.is_dir(follow_symlinks=False):
            yield entry.name, f"{base}{segment}/", True
        elif entry.is_file():
            yield entry.name, f"{base}{segment}", False
