"""Removes the values of secrets from what the function and its child processes print.

The standard streams are filtered as they are written, so a crash loses no finished line. Only child processes
write to pipes. A pipe for this process would block an extension that prints while it holds the GIL.
"""

import contextlib
import functools
import os
import select
import sys
import threading
from collections.abc import Callable
from typing import Any

from .secret_values import redact_secrets

_MAX_UNFINISHED_BYTES = 256 * 1024
_CHUNK_BYTES = 64 * 1024


class _LineFilter:
    """Holds output back until its line ends, because a value can be written in several parts."""

    def __init__(self, write: Callable[[bytes], object]) -> None:
        self._write, self.unfinished = write, bytearray()

    def write(self, data: bytes) -> int:
        """Take the place of a binary stream's `write`."""
        lines, newline, rest = bytes(memoryview(data)).rpartition(b"\n")
        if newline:
            self._write_redacted(lines + newline)
        self.unfinished += rest
        if len(self.unfinished) >= _MAX_UNFINISHED_BYTES:
            self.flush()
        return len(lines) + len(newline) + len(rest)

    def flush(self) -> None:
        """End the unfinished line."""
        if self.unfinished:
            self._write_redacted(b"\n")

    def _write_redacted(self, end: bytes) -> None:
        start, self.unfinished = self.unfinished, bytearray()
        self._write(os.fsencode(redact_secrets(os.fsdecode(bytes(start) + end))))


class _Pipe:
    """A standard stream of child processes."""

    def __init__(self, target: int) -> None:
        self._source, self.descriptor = os.pipe()
        os.set_blocking(self._source, False)
        self._target, self._lock = target, threading.Lock()
        self._filter = _LineFilter(self._write)
        threading.Thread(target=self._copy_forever, name="output", daemon=True).start()

    def flush(self) -> None:
        """Pass on what the processes have written so far."""
        self._copy()
        self._filter.flush()

    def _copy_forever(self) -> None:
        while select.select([self._source], (), ()):
            self._copy()

    def _copy(self) -> None:
        with self._lock, contextlib.suppress(OSError):  # The pipe is empty, or the output is closed.
            self._filter.write(os.read(self._source, _CHUNK_BYTES))

    def _write(self, data: bytes) -> None:
        while data:
            data = data[os.write(self._target, data) :]


_filters: list[_LineFilter] = []
_pipes: dict[int, _Pipe] = {}


def install() -> None:
    """Patch the standard streams in place, below their text layer, and `subprocess`."""
    import subprocess  # Imported lazily.

    for stream in (sys.stdout, sys.stderr):
        _filters.append(_LineFilter(stream.buffer.write))
        stream.buffer.write = _filters[-1].write  # type: ignore[method-assign]
    get_handles = subprocess.Popen._get_handles  # type: ignore[attr-defined]

    @functools.wraps(get_handles)
    def get_filtered_handles(process: Any, stdin: Any, stdout: Any, stderr: Any) -> Any:
        return get_handles(process, stdin, _choose_output(stdout, 1), _choose_output(stderr, 2))

    subprocess.Popen._get_handles = get_filtered_handles  # type: ignore[attr-defined]
    os.register_at_fork(after_in_child=_forget_parent)


def flush() -> None:
    """Write what is held back, before the process exits."""
    holders: list[_Pipe | _LineFilter] = [*_pipes.values(), *_filters]
    for each in holders:
        with contextlib.suppress(OSError, ValueError):
            each.flush()
    for stream in (sys.__stdout__, sys.__stderr__) if _filters else ():
        with contextlib.suppress(OSError, ValueError):
            if stream:
                stream.flush()


def _choose_output(requested: Any, inherited: int) -> Any:
    """Return a pipe in place of an argument of `Popen` that means a standard stream."""
    descriptors: dict[object, int] = {sys.__stdout__: 1, sys.__stderr__: 2, None: inherited}
    target = descriptors.get(requested, requested)
    if target not in (1, 2):
        return requested
    if target not in _pipes:
        _pipes[target] = _Pipe(target)
    return _pipes[target].descriptor


def _forget_parent() -> None:
    """The parent writes its own unfinished lines, and a forked child lacks the threads of the pipes."""
    _pipes.clear()
    for each in _filters:
        each.unfinished.clear()
