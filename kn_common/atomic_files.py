"""Writes files so that a full disk, an interruption or a crash leaves either the old content or the new."""

import contextlib
import errno
import os
import stat
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import IO, Final

PRIVATE: Final = 0o600
"""The mode of a file that only its owner can read."""


@contextlib.contextmanager
def open_atomically(path: Path, mode: int | None = None, *, exclusive: bool = False) -> Iterator[IO[bytes]]:
    """Yield a file that replaces `path` if the block succeeds. Raises OSError.

    The umask applies to `mode`. Without one, an existing file keeps its own. With `exclusive`, an existing
    file raises FileExistsError.
    """
    existing = path.stat() if path.exists() else None
    target = Path(os.path.realpath(path))  # A symbolic link keeps pointing to the file.
    if existing and not target.is_file() and not exclusive:
        with path.open("wb") as stream:  # A pipe or a device, such as /dev/stdout, must stay what it is.
            yield stream
        return
    temporary = target.with_name(f".{target.name[:40]}.{os.urandom(8).hex()}.partial")
    kept_mode = stat.S_IMODE(existing.st_mode) if existing and mode is None else None
    try:
        with open(temporary, "xb", opener=partial(os.open, mode=mode or kept_mode or 0o666)) as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        if kept_mode is not None:
            temporary.chmod(kept_mode)
        (_publish_new if exclusive else os.replace)(temporary, target)
    except OSError as error:
        if error.filename in (temporary, str(temporary)):
            raise OSError(error.errno, error.strerror, str(path)) from error
        raise
    finally:
        with contextlib.suppress(OSError):
            temporary.unlink()


def write_atomically(
    path: Path, content: str | bytes, mode: int | None = None, *, exclusive: bool = False
) -> None:
    """Write a whole file with `open_atomically`. A string is encoded as UTF-8."""
    with open_atomically(path, mode, exclusive=exclusive) as file:
        file.write(content.encode() if isinstance(content, str) else content)


def _publish_new(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError:  # Some file systems, such as Windows shares, have no hard links.
        if target.exists():
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(target)) from None
        os.replace(source, target)
