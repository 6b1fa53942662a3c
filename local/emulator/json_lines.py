"""Persists in-memory state as a file of JSON lines, one per change, with periodic compaction.

A line is written when `append` returns, so it survives a process exit, even after `kill -9`. Lines are not
synced to disk individually, so a power failure may lose the last ones.
"""

import contextlib
import errno
import json
import os
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from kn_common.atomic_files import PRIVATE, open_atomically

COMPACT_FROM_BYTES = 4 << 20


def encode(value: Any) -> bytes:
    """Return compact JSON."""
    return json.dumps(value, separators=(",", ":")).encode()


class LineFile:
    """A JSON lines file for one process and one thread. Read it before the first `append`.

    All methods are synchronous. `state` returns the lines that represent the current state.
    """

    def __init__(self, path: Path, state: Callable[[], Iterable[Any]]) -> None:
        self._path = path
        self._state = state
        self._threshold = self._size = 0
        self._file = -1

    def read(self) -> Iterator[Any]:
        """Yield the decoded lines that an earlier process wrote."""
        with contextlib.suppress(FileNotFoundError), self._path.open("rb") as file:
            for line in file:
                with contextlib.suppress(ValueError):  # a killed process may leave an incomplete last line
                    yield json.loads(line)

    def append(self, line: Any) -> None:
        """Append a line. Raises OSError without leaving a partial line."""
        if self._file < 0 or self._size > self._threshold:
            self._rewrite()
        self._size += _write(self._file, encode(line) + b"\n", self._size)

    def close(self) -> None:
        """Close the file."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def remove(self) -> None:
        """Close and delete the file."""
        self.close()
        self._path.unlink(missing_ok=True)

    def _rewrite(self) -> None:
        """Atomically replace the content with the current state."""
        self._path.parent.mkdir(parents=True, exist_ok=True)
        with open_atomically(self._path, PRIVATE) as file:
            size = sum(file.write(encode(line) + b"\n") for line in self._state())
        self.close()
        self._file, self._size = os.open(self._path, os.O_WRONLY | os.O_APPEND), size
        # Twice the remaining size, so that the cost of rewriting stays in proportion to the appended data.
        self._threshold = max(COMPACT_FROM_BYTES, 2 * size)


def _write(file: int, content: bytes, size: int) -> int:
    """Append the content to a file of `size` bytes, and undo a partial write. Raises OSError."""
    written = os.write(file, content)
    if written != len(content):
        os.ftruncate(file, size)
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    return written
