"""Starts programs that do not outlive this one, however it ends."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from kn_lambda.errors import CommandError, Exit

_END_SECONDS: Final = 5
_TIED: Final = """
import ctypes, os, sys
if sys.platform == "linux":
    ctypes.CDLL(None).prctl(1, int(sys.argv[2]))  # PR_SET_PDEATHSIG: a signal when our parent dies
if os.getppid() == int(sys.argv[1]):
    os.execvp(sys.argv[3], sys.argv[3:])
"""


def tied(command: Sequence[str], number: signal.Signals) -> list[str]:
    """Return the command for a program that gets a signal when this process dies, however it does.

    A program of its own asks for that. Code between fork and exec (preexec_fn) can deadlock if another thread
    holds a lock, and one may import modules at that time. It is isolated (-I), or it would import modules of
    the current folder.
    """
    return [sys.executable, "-S", "-I", "-c", _TIED, str(os.getpid()), str(int(number)), *command]


def end_on_signals() -> None:
    """Have `SystemExit` raised by the signals that end a program or close its terminal."""

    def leave(number: int, frame: object) -> None:
        sys.exit(128 + number)

    for each in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(each) == signal.SIG_DFL:  # `nohup` ignores one of them.
            signal.signal(each, leave)


@contextlib.contextmanager
def started(
    command: Sequence[str], env: Mapping[str, str] | None = None, cwd: Path | None = None
) -> "Iterator[subprocess.Popen[bytes]]":
    """Start a program, and end it and its own children afterwards. Raises CommandError if it is missing.

    All that it prints is in `stdout`.
    """
    if not shutil.which(command[0]):
        raise CommandError(f"{command[0]} is not installed or not on the PATH", Exit.MISUSED)
    process = subprocess.Popen(
        tied(command, signal.SIGKILL),
        env=env,
        cwd=cwd,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        process_group=0,
    )
    try:
        yield process
    finally:
        _end(process)


def run(command: Sequence[str], cwd: Path, env: Mapping[str, str] | None = None) -> str:
    """Run a program to its end, and return what it says. Raises CommandError with that if it fails."""
    with started(command, env, cwd) as process:
        assert process.stdout is not None
        with process.stdout:
            said = process.stdout.read().decode(errors="replace").strip()
        if process.wait():
            raise CommandError(said or f"{command[0]} exited with code {process.returncode}")
    return said


def _end(process: "subprocess.Popen[bytes]") -> None:
    if process.poll() is None:
        process.terminate()
        try:
            process.wait(_END_SECONDS)
        except subprocess.TimeoutExpired:
            pass
        finally:  # Also after a second Ctrl-C. macOS raises PermissionError for a group that has ended.
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
