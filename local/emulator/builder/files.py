"""File tree helpers: path confinement, content hashes, snapshots, diffs and fast copies."""

import hashlib
import os
import posixpath
import shutil
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

Fingerprint = tuple[int, ...]
"""Changes when a file is written or replaced, or when its mode changes."""


class Difference(NamedTuple):
    """A command's changes to a folder. Paths are relative; a folder comes before its content."""

    changed: tuple[str, ...]
    deleted: tuple[str, ...]


def resolve_inside(root: Path, path: str) -> Path:
    """Return the real path of an absolute path in an image. Raises ValueError if it is outside of `root`.

    Existing links are followed, so that an image cannot make its builder write elsewhere.
    """
    target = root / posixpath.normpath(path).lstrip("/")
    resolved = target.parent.resolve() / target.name
    if resolved != root.resolve() and not resolved.is_relative_to(root.resolve()):
        raise ValueError(f"{path} is outside the image")
    return target


def content_hash(path: Path) -> str:
    """Return a hash over names, modes and bytes of a file, link or folder."""
    digest = hashlib.sha256()
    for entry in (path, *sorted(_tree(path))):
        name = str(entry.relative_to(path))
        status = entry.lstat()
        digest.update(f"{name}\0{status.st_mode:o}\0".encode(errors="surrogateescape"))
        if stat.S_ISLNK(status.st_mode):
            digest.update(os.fsencode(os.readlink(entry)))
        elif stat.S_ISREG(status.st_mode):
            with entry.open("rb") as file:
                digest.update(hashlib.file_digest(file, "sha256").digest())
    return digest.hexdigest()


def snapshot(root: Path) -> dict[str, Fingerprint]:
    """Return a fingerprint of everything below `root` by relative path."""
    fingerprints = {}
    for entry in _tree(root):
        status = entry.lstat()
        times = () if stat.S_ISDIR(status.st_mode) else (status.st_ino, status.st_size, status.st_mtime_ns)
        fingerprints[str(entry.relative_to(root))] = (status.st_mode, *times)
    return fingerprints


def difference(before: dict[str, Fingerprint], after: dict[str, Fingerprint]) -> Difference:
    """Compare two snapshots."""
    changed = sorted(path for path, fingerprint in after.items() if before.get(path) != fingerprint)
    return Difference(tuple(changed), tuple(sorted(before.keys() - after.keys())))


def transfer(source: Path, target: Path, *, share: bool) -> None:
    """Put the file or link at `target`, replacing an existing one. `share` prefers a hard link.

    Mode and times are kept.
    """
    if os.path.lexists(target):
        target.unlink()
    if share:
        try:
            os.link(source, target, follow_symlinks=False)
        except OSError:
            pass  # another file system, or too many links: copy instead
        else:
            return
    shutil.copy2(source, target, follow_symlinks=False)


def merge(source: Path, target: Path, *, share: bool) -> None:
    """Copy everything below `source` into `target`, over existing files."""
    target.mkdir(parents=True, exist_ok=True)
    for entry in sorted(source.iterdir()):
        destination = target / entry.name
        if entry.is_dir() and not entry.is_symlink():
            merge(entry, destination, share=share)
            shutil.copymode(entry, destination)
        else:
            transfer(entry, destination, share=share)


def _tree(path: Path) -> Iterator[Path]:
    if path.is_symlink() or not path.is_dir():
        return
    for folder, folders, files in os.walk(path):
        for name in (*folders, *files):
            yield Path(folder, name)
