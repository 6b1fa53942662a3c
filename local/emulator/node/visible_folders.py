"""Keeps the files that containers see out of hidden folders, such as `.local`.

Containers see the host's paths. File servers such as Express's `sendFile` reject a path with a component that
starts with a dot. In a cluster, neither `/app` nor `/tmp` has one. Host paths are also substituted into shell
commands and URLs, so a folder whose name would need quoting is avoided in the same way.
"""

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

from local.emulator.images import Image

_OWNER_FILE = "owner"


def is_unsuitable(path: Path) -> bool:
    """Return whether an absolute path has a component that starts with a dot, or needs quoting."""
    return quote(os.fsencode(path)) != str(path) or any(part.startswith(".") for part in path.parts)


@contextlib.contextmanager
def visible_folder(folder: Path) -> Iterator[Path]:
    """Yield the folder, or if it is unsuitable, a temporary one that it links to meanwhile."""
    _remove_replacement(folder)  # A killed platform leaves one.
    parent = _temporary_parent(folder.parent) if is_unsuitable(folder) else None
    if parent is None:
        yield folder
        return
    shutil.rmtree(folder, ignore_errors=True)
    replacement = Path(tempfile.mkdtemp(prefix="kn-lambda-node-", dir=parent))
    (replacement / _OWNER_FILE).write_text(str(folder))
    folder.symlink_to(replacement)
    try:
        yield replacement
    finally:
        _remove_replacement(folder)


def unpack_visibly(image: Image, folder: Path) -> Image:
    """Return an image with its files under `folder` if their path in the store is unsuitable. Thread-safe."""
    if is_unsuitable(folder) or not is_unsuitable(image.rootfs):
        return image
    target = folder / image.rootfs.parent.name
    if not target.exists():
        folder.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder) as staging:
            copy = Path(staging, "image")
            shutil.copytree(image.rootfs, copy / "rootfs", symlinks=True, copy_function=_link_or_copy)
            with contextlib.suppress(OSError):  # Another container was faster.
                copy.rename(target)
    return image._replace(rootfs=target / "rootfs")


def _temporary_parent(data: Path) -> Path | None:
    """Return a visible folder for temporary files. Hard links need the file system of `data`."""
    candidates = (Path(name).resolve() for name in (tempfile.gettempdir(), "/var/tmp"))  # noqa: S108
    usable = [path for path in candidates if not is_unsuitable(path) and os.access(path, os.W_OK)]
    return min(usable, key=lambda path: path.stat().st_dev != data.stat().st_dev, default=None)


def _remove_replacement(folder: Path) -> None:
    if not folder.is_symlink():
        return
    with contextlib.suppress(OSError):
        # The link in a copy of the data folder points to the files of another platform.
        if (folder / _OWNER_FILE).read_text() == str(folder):
            shutil.rmtree(folder.resolve(), ignore_errors=True)
    folder.unlink()


def _link_or_copy(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)
