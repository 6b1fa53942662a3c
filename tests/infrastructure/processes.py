"""Starts, watches and stops background processes that outlive the command that started them."""

import contextlib
import json
import os
import select
import signal
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.infrastructure.commands import SetupError, last_lines


def read_boot_id() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


@dataclass(frozen=True)
class Process:
    """The identity of a process. The pid alone is not enough, because the kernel reuses it."""

    pid: int
    start_ticks: int
    boot_id: str

    @classmethod
    def find(cls, pid: int) -> "Process | None":
        """Return the process that has the pid now, or None if there is none or it is a zombie."""
        try:
            stat = Path(f"/proc/{pid}/stat").read_text(errors="replace")
        except (FileNotFoundError, ProcessLookupError):
            return None
        fields = stat.rpartition(")")[2].split()  # the program's name can contain spaces and parentheses
        return None if fields[0] in "ZX" else cls(pid, int(fields[19]), read_boot_id())

    def is_running(self) -> bool:
        return Process.find(self.pid) == self

    def stop(self, grace_seconds: float = 10) -> None:
        """Send SIGTERM, then SIGKILL after the grace period, and wait until the process has exited."""
        try:
            # Unlike a pid, the descriptor cannot refer to another process after the check below.
            descriptor = os.pidfd_open(self.pid)
        except OSError:
            if self.is_running():
                raise
            return
        try:
            if not self.is_running():
                return
            for signal_number, seconds in ((signal.SIGTERM, grace_seconds), (signal.SIGKILL, 60)):
                with contextlib.suppress(ProcessLookupError):
                    signal.pidfd_send_signal(descriptor, signal_number)
                if select.select([descriptor], [], [], seconds)[0]:
                    return
            raise SetupError(f"process {self.pid} did not exit after SIGKILL")
        finally:
            os.close(descriptor)


class Supervisor:
    """Named processes. Each has a pid file and a log in one folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def find(self, name: str) -> Process | None:
        """Return the named process if it is running."""
        try:
            process = Process(**json.loads((self._folder / f"{name}.pid").read_text()))
        except (FileNotFoundError, ValueError, TypeError):
            return None
        return process if process.is_running() else None

    def list_exited(self) -> list[str]:
        """Return the names of the processes that were started and not stopped, but no longer run."""
        return sorted(file.stem for file in self._folder.glob("*.pid") if not self.find(file.stem))

    def start(self, name: str, *command: str | Path) -> None:
        """Start a process in its own session, unless it is running."""
        if self.find(name):
            return
        self._folder.mkdir(parents=True, exist_ok=True)
        with open(self._folder / f"{name}.log", "wb") as log:
            redirections = [
                (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
                (os.POSIX_SPAWN_DUP2, log.fileno(), 1),
                (os.POSIX_SPAWN_DUP2, log.fileno(), 2),
            ]
            arguments = [str(part) for part in command]
            try:
                # subprocess.Popen would warn about a child that is never waited for.
                pid = os.posix_spawnp(
                    arguments[0], arguments, os.environ, file_actions=redirections, setsid=True
                )
            except OSError as error:
                raise SetupError(f"cannot start {name}: {error}") from None
        process = Process.find(pid)
        (self._folder / f"{name}.pid").write_text(json.dumps(asdict(process) if process else None))

    def stop(self, name: str, grace_seconds: float = 10) -> None:
        if process := self.find(name):
            process.stop(grace_seconds)
        (self._folder / f"{name}.pid").unlink(missing_ok=True)

    def wait_until(self, name: str, is_ready: Callable[[], object], seconds: float = 180) -> None:
        """Wait until the named process is ready. Raises SetupError as soon as any process exits."""
        deadline = time.monotonic() + seconds
        while True:
            if exited := self.list_exited():
                raise SetupError(f"{exited[0]} exited. {self._describe_log(exited[0])}")
            try:
                if is_ready():
                    return
                reason = ""
            except OSError as error:
                reason = f" ({error})"
            if time.monotonic() > deadline:
                log = self._describe_log(name)
                raise SetupError(f"{name} was not ready after {seconds:g} s{reason}. {log}")
            time.sleep(0.2)

    def _describe_log(self, name: str) -> str:
        log = self._folder / f"{name}.log"
        return f"{log} ends with:\n{last_lines(log.read_text(errors='replace'))}"
