"""Build cache: layers of RUN commands, and digests of images by the build's inputs.

    <root>/layers/<key>/files/       files that the command has changed
    <root>/layers/<key>/layer.json   creation time, and paths that the command has deleted
    <root>/results/<key>             digest of the image, and creation time of its oldest layer
    <root>/locks/…                   locks, so that only one builder creates the entry of a key
    <root>/work/                     running builds

Several builders may use it at once, because entries appear by an atomic rename. They are valid for
`--cache-ttl`.
"""

import contextlib
import fcntl
import json
import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from kn_common.atomic_files import write_atomically
from local.emulator.builder.files import Difference, merge, transfer

_MIN_RETENTION_SECONDS = 24 * 3600.0
"""The usual time to live. A build with `--no-cache` has a short one, and must leave others' layers alone."""
_PRUNE_GRACE_SECONDS = 3600.0
"""Extra time before an expired layer is removed: a builder may still be linking its files."""
_LOCK_DIGITS = 3
"""Hex digits of the key in a lock file's name. This keeps lock files few; they are never removed."""


class Layer(NamedTuple):
    """A cached layer."""

    files: Path
    deleted: tuple[str, ...]
    created: float
    """Seconds since the epoch."""

    def apply(self, rootfs: Path, *, share: bool) -> None:
        """Apply the command's changes to `rootfs`. `share` allows hard links to the layer's files."""
        merge(self.files, rootfs, share=share)
        for path in reversed(self.deleted):
            target = rootfs / path
            if target.is_dir() and not target.is_symlink():
                shutil.rmtree(target)
            else:
                target.unlink(missing_ok=True)


class Cache:
    """A build cache folder whose entries expire after `ttl_seconds`."""

    def __init__(self, root: Path, *, ttl_seconds: float) -> None:
        self._layers, self._results, self._locks = root / "layers", root / "results", root / "locks"
        self._ttl = ttl_seconds
        self.work = root / "work"
        for folder in (self._layers, self._results, self._locks, self.work):
            folder.mkdir(parents=True, exist_ok=True)

    def layer(self, key: str) -> Layer | None:
        """Return the layer of a key, or None if there is none or it has expired."""
        try:
            document = json.loads((self._layers / key / "layer.json").read_bytes())
        except FileNotFoundError:
            return None
        layer = Layer(self._layers / key / "files", tuple(document["deleted"]), document["created"])
        return layer if self._is_valid(layer.created) else None

    def add_layer(self, key: str, rootfs: Path, change: Difference, *, share: bool) -> None:
        """Store a command's changes in `rootfs` as a layer. `share` allows hard links to its files."""
        staging = Path(tempfile.mkdtemp(prefix="layer-", dir=self.work))
        files = staging / "files"
        files.mkdir()
        for path in change.changed:
            source, target = rootfs / path, files / path
            if source.is_dir() and not source.is_symlink():
                target.mkdir(parents=True, exist_ok=True)
                shutil.copymode(source, target)
            else:
                _make_parents(rootfs, files, path)
                transfer(source, target, share=share)
        (staging / "layer.json").write_text(json.dumps({"deleted": change.deleted, "created": time.time()}))
        _replace(staging, self._layers / key)

    def result(self, key: str) -> str | None:
        """Return the digest of an earlier image with equal inputs, or None if unknown or expired."""
        try:
            document = json.loads((self._results / key).read_bytes())
        except FileNotFoundError:
            return None
        return str(document["digest"]) if self._is_valid(document["created"]) else None

    def add_result(self, key: str, digest: str, created: float) -> None:
        """Store the image's digest. `created` is the time of its oldest layer."""
        write_atomically(self._results / key, json.dumps({"digest": digest, "created": created}))

    @contextlib.contextmanager
    def exclusive(self, kind: str, key: str) -> Iterator[None]:
        """Wait for the lock of a key and hold it. The lock is released even if the process is killed."""
        with (self._locks / f"{kind}-{key[:_LOCK_DIGITS]}").open("w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def prune(self) -> None:
        """Remove expired entries and leftovers of killed builders."""
        cutoff = time.time() - max(self._ttl, _MIN_RETENTION_SECONDS) - _PRUNE_GRACE_SECONDS
        for entry in (*self._layers.iterdir(), *self._results.iterdir(), *self.work.iterdir()):
            with contextlib.suppress(FileNotFoundError):
                if entry.stat().st_mtime < cutoff:
                    shutil.rmtree(entry, ignore_errors=True) if entry.is_dir() else entry.unlink()

    def _is_valid(self, created: float) -> bool:
        return time.time() - created <= self._ttl


def _make_parents(rootfs: Path, files: Path, path: str) -> None:
    """Create the parent folders of a changed file, with the modes that they have in the image."""
    for parent in reversed(Path(path).parents[:-1]):
        if not (files / parent).exists():
            (files / parent).mkdir()
            shutil.copymode(rootfs / parent, files / parent)


def _replace(staging: Path, target: Path) -> None:
    """Move a staged folder into place. An expired folder at the target is moved aside first."""
    with contextlib.suppress(FileNotFoundError):
        target.rename(staging / "replaced")
    staging.rename(target)
    shutil.rmtree(target / "replaced", ignore_errors=True)
