"""Computes the hashes of assets and archives, which the engine uses to detect changed files.

The hash of an asset or an archive file is the SHA-256 of its bytes. Any other archive is hashed as the tar
stream that Pulumi builds from its members: sorted by name, with fixed modes and times (`engine.values.tar`).
The hashes match Pulumi's, so nothing is updated when a stack moves between the engines.
"""

import dataclasses
import hashlib
import io
import os
import posixpath
import tarfile
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final, TypeVar
from urllib.parse import unquote, urlsplit

from engine.errors import Unsupported
from engine.values import tar
from engine.values.model import Archive, Asset

AssetOrArchive = TypeVar("AssetOrArchive", bound=Asset | Archive)
Member = tuple[str, bytes]

_TARS: Final = (".tar", ".tgz", ".tar.gz")
_ZIPS: Final = (".zip", ".jar")
_BOOKKEEPING_NAME: Final = ".pulumi"
"""File that Pulumi leaves out of archives of folders."""


def with_hash(value: AssetOrArchive) -> AssetOrArchive:
    """Return the asset or archive with its hash. Reads files.

    Raises Unsupported for remote assets, ValueError for a missing file or one of the wrong kind.
    """
    if value.hash:
        return value
    try:
        content = _bytes(value) if isinstance(value, Asset) else _read_archive(value)
    except (OSError, tarfile.TarError, zipfile.BadZipFile) as error:
        raise ValueError(
            f"cannot read the {type(value).__name__.lower()} at {_location(value)}: {error}"
        ) from error
    return dataclasses.replace(value, hash=hashlib.sha256(content).hexdigest())


def _bytes(asset: Asset) -> bytes:
    path = _path(asset)
    if path is None:
        return (asset.text or "").encode()
    if path.is_dir():
        raise ValueError(f"asset path {str(path)!r} is a directory; try using an archive")
    return path.read_bytes()


def _read_archive(archive: Archive) -> bytes:
    path = _path(archive)
    if path is not None and path.name.endswith((*_TARS, *_ZIPS)):
        return path.read_bytes()
    return tar.stream(_members(archive))


def _members(archive: Archive) -> Iterator[Member]:
    """Yield names and contents in Pulumi's order."""
    path = _path(archive)
    if path is None:
        for name, member in sorted((archive.assets or {}).items()):
            if isinstance(member, Asset):
                yield name, _bytes(member)
            else:
                # Joining paths would drop the prefix of a member whose name begins with "/".
                yield from ((posixpath.normpath(f"{name}/{inner}"), data) for inner, data in _members(member))
    elif path.name.endswith(_TARS):
        yield from _tar_members(path)
    elif path.name.endswith(_ZIPS):
        yield from _zip_members(path)
    elif path.is_dir():
        yield from _folder_members(path, "")
    else:
        raise ValueError(f"{str(path)!r} is neither a recognized archive type nor a directory")


def _folder_members(folder: Path, prefix: str) -> Iterator[Member]:
    for name in sorted(os.listdir(folder)):
        path = folder / name
        if name == _BOOKKEEPING_NAME:
            continue
        if path.is_dir():
            if not path.is_symlink():
                yield from _folder_members(path, f"{prefix}{name}/")
        else:
            yield f"{prefix}{name}", path.read_bytes()


def _tar_members(path: Path) -> Iterator[Member]:
    with tarfile.open(path) as stream:
        for member in stream:
            file = stream.extractfile(member) if member.isreg() else None
            if file is not None:
                yield posixpath.normpath(member.name), file.read()


def _zip_members(path: Path) -> Iterator[Member]:
    with zipfile.ZipFile(io.BytesIO(path.read_bytes())) as stream:
        for entry in stream.infolist():
            if not entry.is_dir():
                yield posixpath.normpath(entry.filename), stream.read(entry)


def _path(value: Asset | Archive) -> Path | None:
    """Return the path of the file or folder, or None if the content is inline."""
    if value.uri:
        parts = urlsplit(value.uri)
        if parts.scheme != "file" or parts.netloc not in ("", "localhost"):
            kind = type(value).__name__.lower()
            raise Unsupported(
                f"the {kind} at {value.uri!r}: remote assets are not supported; use a file or string asset"
            )
        return Path(unquote(parts.path))
    return Path(value.path) if value.path else None


def _location(value: Asset | Archive) -> str:
    return repr(value.path or value.uri)
