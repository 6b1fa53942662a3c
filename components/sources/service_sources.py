"""Reads and packs the files from which the control plane's image is built."""

import hashlib
import io
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

_ROOT: Final = Path(__file__).resolve().parents[2]
"""The checkout, or the same layout inside the installed package."""
FILES: Final = ("Dockerfile", "requirements/service.txt")
FOLDERS: Final = ("automation", "components", "engine", "kn_common", "monitor", "runtimes", "service")
_EXCLUDED: Final = ("engine/tests", "engine/pyproject.toml")
_CACHES: Final = frozenset({"__pycache__", "node_modules", ".DS_Store"})


def read_sources(root: Path = _ROOT) -> dict[str, bytes]:
    """Return the build context's files by path, sorted. `.dockerignore` selects the same files."""
    paths = [
        *(root / name for name in FILES),
        *(path for name in FOLDERS for path in _walk(root, root / name)),
    ]
    return dict(sorted((path.relative_to(root).as_posix(), path.read_bytes()) for path in paths))


def hash_sources(sources: Mapping[str, bytes], *options: str) -> str:
    """Return a hash of the files and of the build options that affect the image."""
    digest = hashlib.sha256(repr(options).encode())
    for name, content in sources.items():
        digest.update(f"{name}\0{len(content)}\0".encode() + content)
    return digest.hexdigest()


def pack_sources(sources: Mapping[str, bytes]) -> bytes:
    """Return the files as a compressed tar archive.

    The archive must be small because the state stores it, and quick to make because every preview makes it.
    For source code, bzip2 compresses as well as xz in a fraction of the time.
    """
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:bz2") as archive:
        for name, content in sources.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


def _walk(root: Path, folder: Path) -> Iterator[Path]:
    for path in folder.iterdir():
        if path.name not in _CACHES and path.relative_to(root).as_posix() not in _EXCLUDED:
            yield from _walk(root, path) if path.is_dir() else [path]
