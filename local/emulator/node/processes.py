"""Starts container processes, which never outlive the platform.

Each process leads its own session and process group. On Linux, `setpriv` (util-linux) makes the kernel kill
it with the platform, and prevents it from gaining privileges. A `preexec_fn` could do the same, but it forks
the whole platform, which takes 4 ms instead of 1.4 ms and can deadlock with other threads. On every system,
the watchdog process kills the process groups after the platform exits, including all processes that a
container has started.
"""

import asyncio
import contextlib
import os
import shutil
import signal
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

_WATCHDOG = Path(__file__).with_name("watchdog.py")
_CONFINEMENT = Path(__file__).with_name("confinement.py")
_SHARED_FOLDERS = ("/tmp", "/dev", "/proc")  # noqa: S108 - what programs write to by its own name


class LaunchError(Exception):
    """The program of a container cannot be started. The message contains the reason."""


@dataclass(frozen=True, kw_only=True)
class Command:
    """A command line, working folder and full environment. `argv[0]` is looked up on its PATH."""

    argv: Sequence[str]
    env: Mapping[str, str]
    cwd: Path
    writable: Path | None = None
    """The only writable folder apart from the shared ones. If None, writes are unrestricted."""
    is_isolated: bool = False
    """Whether the shared folders are read-only too, and connections are blocked."""


class ContainerProcess:
    """A started process, the leader of its group."""

    def __init__(self, process: asyncio.subprocess.Process, launcher: "Launcher") -> None:
        self._process = process
        self._launcher = launcher
        self.pid = process.pid

    async def wait(self) -> int:
        """Wait for the exit, kill the rest of the group, and return the exit code.

        The code for signal n is 128 + n.
        """
        try:
            code = await self._process.wait()
        finally:
            self._kill_group()
        self._launcher.forget(self.pid)
        return code if code >= 0 else 128 - code

    def terminate(self) -> None:
        """Send SIGTERM to the leader, as a container engine does to process 1."""
        with contextlib.suppress(ProcessLookupError):
            self._process.terminate()

    def kill(self) -> None:
        """Send SIGKILL to the whole group. Do nothing if the leader has exited."""
        if self._process.returncode is None:
            self._kill_group()

    def _kill_group(self) -> None:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.pid, signal.SIGKILL)

    def renice(self, nice: int) -> None:
        """Set the scheduling priority of the group, and of all processes that it starts later."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.setpriority(os.PRIO_PGRP, self.pid, nice)


class Launcher:
    """Starts processes. Between `start` and `stop`, a watchdog kills them if the platform exits."""

    def __init__(self) -> None:
        self._watchdog: asyncio.subprocess.Process | None = None
        self._prefix: list[str] = []

    async def start(self) -> None:
        """Start the watchdog, and detect whether the system has `setpriv`."""
        self._prefix = await _detect_setpriv_prefix()
        self._watchdog = await asyncio.create_subprocess_exec(
            sys.executable,
            "-I",
            "-S",
            str(_WATCHDOG),
            stdin=asyncio.subprocess.PIPE,
            start_new_session=True,
            env={},
        )

    async def stop(self) -> None:
        """Stop the watchdog, which kills all remaining processes."""
        if self._watchdog is not None and self._watchdog.stdin is not None:
            self._watchdog.stdin.close()
            await self._watchdog.wait()
            self._watchdog = None

    async def launch(self, command: Command, log: Path | None = None) -> ContainerProcess:
        """Start a process whose output is appended to `log`; raises LaunchError."""
        program = shutil.which(command.argv[0], path=command.env.get("PATH", os.defpath))
        if program is None:
            raise LaunchError(f'exec: "{command.argv[0]}": executable file not found in $PATH')
        output = os.open(log or os.devnull, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        try:
            process = await asyncio.create_subprocess_exec(
                *self._prefix,
                *_confinement_prefix(command),
                program,
                *command.argv[1:],
                stdin=asyncio.subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=command.cwd,
                env=command.env,
                start_new_session=True,
            )
        except (OSError, ValueError) as error:
            raise LaunchError(f'exec: "{command.argv[0]}": {error}') from error
        finally:
            os.close(output)
        self._notify_watchdog(f"+{process.pid}\n")
        return ContainerProcess(process, self)

    def forget(self, pid: int) -> None:
        """Remove an exited process from the watchdog's list, before the system reuses its id."""
        self._notify_watchdog(f"-{pid}\n")

    def _notify_watchdog(self, line: str) -> None:
        if self._watchdog is not None and self._watchdog.stdin is not None:
            self._watchdog.stdin.write(line.encode())


def _confinement_prefix(command: Command) -> list[str]:
    """Return the command prefix that restricts writes to one folder."""
    if command.writable is None:
        return []
    extra = ("--offline", "/dev") if command.is_isolated else _SHARED_FOLDERS
    return [sys.executable, "-I", "-S", str(_CONFINEMENT), str(command.writable), *extra, "--"]


async def _detect_setpriv_prefix() -> list[str]:
    """Return the command prefix that makes the kernel kill a child with this process.

    The prefix is empty if the system does not support this.
    """
    setpriv = shutil.which("setpriv") if sys.platform == "linux" else None
    if setpriv is None:
        return []
    options = [setpriv, "--pdeathsig", "KILL", "--no-new-privs"]
    # BusyBox and util-linux before 2.33 have a setpriv without these options.
    probe = await asyncio.create_subprocess_exec(
        *options, "--version", stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.DEVNULL
    )
    return [*options, "--"] if await probe.wait() == 0 else []
