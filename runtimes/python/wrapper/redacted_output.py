"""Removes the values of secrets from everything that the function and its child processes print.

With secrets, the first process is only a relay. It starts the runtime as its child, with pipes as the
standard streams. No way to write can bypass it, and it outlives a crash, whereas a container's other
processes are killed when the first one ends. The pipes are its own standard streams too, because scripts log
to /proc/1/fd/1.

The wrapper's own lines are already redacted, except in the fields that the platform reads, where a value can
occur by chance. Each starts with a mark and its length, and is passed on unchanged. The length reveals a line
that other output has interrupted.
"""

import contextlib
import os
import select
import signal
import sys
from typing import NoReturn

from .secret_values import HAS_SECRETS, list_spellings, redact_line

_MARK = b"\x1e"
_MAX_UNFINISHED_BYTES = 8 * 1024 * 1024
_MAX_MARKED_BYTES = _MAX_UNFINISHED_BYTES // 2
"""A line that is passed on in parts would keep its mark. Other output may precede it."""
_CHUNK_BYTES = 64 * 1024
_MAX_PIPE_BYTES = 1024 * 1024
_FORWARDED = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
_RELAYED_VARIABLE = "KNATIVE_LAMBDA_RELAYED"
_IS_RELAYED = os.environ.pop(_RELAYED_VARIABLE, None) is not None


def start_relay() -> None:
    """Run the runtime in a child process if the function has secrets. Return only in the runtime."""
    if _IS_RELAYED or not (HAS_SECRETS or sys.flags.no_site):
        return
    streams = [_Stream(2), _Stream(1)]  # The reason of a failed start must be the log's last line.
    if child := os.fork():
        _relay(child, streams)
    os.environ[_RELAYED_VARIABLE] = "1"
    arguments = [argument for argument in sys.orig_argv[1:] if argument != "-S"]  # start.sh has added it
    os.execv(sys.executable, [sys.executable, *arguments])  # noqa: S606 - this process's own command


def mark_own_lines(data: bytes) -> bytes:
    """Return the wrapper's own lines as they must be written to standard output."""
    if not _IS_RELAYED:
        return data
    return b"".join(
        b"%s%d %s\n" % (_MARK, len(line), line) if len(line) <= _MAX_MARKED_BYTES else line + b"\n"
        for line in data.split(b"\n")[:-1]
    )


class _Stream:
    """Passes a pipe on in whole lines, because a value can be written in several parts."""

    def __init__(self, descriptor: int) -> None:
        """Replace a standard stream with a pipe."""
        self._target, self._unfinished = os.dup(descriptor), bytearray()
        self.source, pipe = os.pipe()
        os.set_blocking(self.source, False)
        os.dup2(pipe, descriptor)
        os.close(pipe)

    def copy(self, max_bytes: int = _CHUNK_BYTES) -> None:
        """Pass on the lines that the pipe's content completes."""
        try:
            chunk = os.read(self.source, max_bytes)
        except BlockingIOError:
            return
        self._unfinished += chunk
        if b"\n" not in chunk and len(self._unfinished) <= _MAX_UNFINISHED_BYTES:
            return
        *lines, rest = bytes(self._unfinished).split(b"\n")
        output, printed = [], b""
        for line in lines:
            start, mark, marked = line.rpartition(_MARK)
            length, _, own_line = marked.partition(b" ")
            if mark and length == b"%d" % len(own_line):
                output.append(own_line + b"\n")
                printed += start
            else:
                output.append(_redact(printed + line) + b"\n")
                printed = b""
        self._unfinished = bytearray(printed + rest)
        if len(self._unfinished) > _MAX_UNFINISHED_BYTES:
            # The end may be the start of a value.
            kept = max((len(os.fsencode(spelling)) for spelling in list_spellings()), default=1)
            redacted = _redact(self._unfinished)
            output.append(redacted[:-kept])
            self._unfinished = bytearray(redacted[-kept:])
        self._write(b"".join(output))

    def end(self) -> None:
        """Pass on the rest, without waiting for other processes that still have the pipe."""
        self.copy(_MAX_PIPE_BYTES)
        if self._unfinished:
            self._write(_redact(self._unfinished) + b"\n")

    def _write(self, data: bytes) -> None:
        with contextlib.suppress(OSError):  # A closed output must not block the function.
            while data:
                data = data[os.write(self._target, data) :]


def _relay(child: int, streams: list[_Stream]) -> NoReturn:
    """Pass on the child's output and this process's signals, and exit with the child's status."""
    signals, wakeup = os.pipe()
    os.set_blocking(wakeup, False)
    signal.set_wakeup_fd(wakeup)
    for number in (*_FORWARDED, signal.SIGCHLD):
        signal.signal(number, lambda *_: None)
    while (ended := os.waitpid(-1, os.WNOHANG))[0] != child:
        if ended[0]:  # As PID 1, it also inherits orphans.
            continue
        readable = select.select([signals, *(stream.source for stream in streams)], (), ())[0]
        if signals in readable and (received := os.read(signals, 1)[0]) in _FORWARDED:
            os.kill(child, received)
        for stream in streams:
            if stream.source in readable:
                stream.copy()
    for stream in streams:
        stream.end()
    status = os.waitstatus_to_exitcode(ended[1])
    os._exit(status if status >= 0 else 128 - status)


def _redact(data: bytes | bytearray) -> bytes:
    return os.fsencode(redact_line(os.fsdecode(bytes(data))))
