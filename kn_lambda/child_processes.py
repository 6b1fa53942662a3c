"""Starts child processes that never outlive this process."""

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

_TERMINATE_TIMEOUT_SECONDS: Final = 5
_DEATH_SIGNAL_LAUNCHER: Final = """
import os, signal, sys, time
parent, number, program = int(sys.argv[1]), int(sys.argv[2]), os.getpid()
if sys.platform == "linux":
    import ctypes
    ctypes.CDLL(None).prctl(1, number)  # PR_SET_PDEATHSIG: a signal when our parent dies
elif os.fork() == 0:  # Other kernels cannot do that, so a child of the program polls.
    os.closerange(0, 10240)  # It must not keep the program's pipes and locks open.
    while os.getppid() == program:
        try:
            os.kill(parent, 0)
        except OSError:
            os.kill(program, number)
            break
        time.sleep(0.2)
    os._exit(0)
signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, which the program would inherit.
if os.getppid() == parent:
    try:
        os.execvp(sys.argv[3], sys.argv[3:])
    except OSError as error:
        sys.exit(f"cannot run {sys.argv[3]}: {error.strerror}")
"""


def with_parent_death_signal(command: Sequence[str], signal_number: signal.Signals) -> list[str]:
    """Wrap a command so that it receives a signal when this process dies.

    A small launcher requests the signal. `preexec_fn` could deadlock if another thread holds a lock, for
    example during an import. The launcher runs isolated (-I), so it does not import modules from the current
    folder. Windows cannot replace a process, so the command is unchanged there.
    """
    if sys.platform == "win32":
        return list(command)
    return [
        sys.executable,
        "-S",
        "-I",
        "-c",
        _DEATH_SIGNAL_LAUNCHER,
        str(os.getpid()),
        str(int(signal_number)),
        *command,
    ]


def exit_on_signals() -> None:
    """Raise `SystemExit` on SIGTERM and SIGHUP."""

    def handle_signal(number: int, frame: object) -> None:
        sys.exit(128 + number)

    for signal_number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(signal_number) == signal.SIG_DFL:  # `nohup` ignores one of them.
            signal.signal(signal_number, handle_signal)


@contextlib.contextmanager
def start(
    command: Sequence[str], env: Mapping[str, str] | None = None, cwd: Path | None = None
) -> "Iterator[subprocess.Popen[bytes]]":
    """Start a program, and terminate its process group on exit.

    All its output goes to `stdout`. Raises CommandError if the program is not installed.
    """
    if not shutil.which(command[0]):
        raise CommandError(f"{command[0]} is not installed or not on the PATH", Exit.USAGE_ERROR)
    process = subprocess.Popen(
        with_parent_death_signal(command, signal.SIGKILL),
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
        _terminate(process)


def run(command: Sequence[str], cwd: Path, env: Mapping[str, str] | None = None) -> str:
    """Run a program and return its output. Raises CommandError with the output if it fails."""
    with start(command, env, cwd) as process:
        assert process.stdout is not None
        with process.stdout:
            text = process.stdout.read().decode(errors="replace").strip()
        if process.wait():
            raise CommandError(text or f"{command[0]} exited with code {process.returncode}")
    return text


def _terminate(process: "subprocess.Popen[bytes]") -> None:
    if process.poll() is None:
        process.terminate()
        try:
            process.wait(_TERMINATE_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            pass
        # This also runs after a second Ctrl-C. macOS raises PermissionError if the process group has already
        # exited.
        finally:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            _reap(process)


def _reap(process: "subprocess.Popen[bytes]") -> None:
    """Wait for a killed process.

    `Popen.wait` could block forever, because a Ctrl-C during `Popen.poll` can leave their shared lock held.
    """
    if process.returncode is None:
        with contextlib.suppress(ChildProcessError):  # An interrupted wait has already reaped it.
            process.returncode = os.waitstatus_to_exitcode(os.waitpid(process.pid, 0)[1])
