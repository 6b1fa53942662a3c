"""Pool of worker processes. Each concurrent request has a worker, which is reused until it fails."""

import contextlib
import os
import subprocess
import sys
import threading
from multiprocessing import Pipe
from typing import Any, Final

from pulumi.automation import PulumiCommand

from automation.adapters.automation_api.cli import inherited_environment, kill_session
from automation.adapters.automation_api.worker import BROKEN, CANCEL, EVENT, FAILED, TERMINATE, main
from automation.adapters.automation_api.worker_requests import WorkerDied, WorkerRequest, serialize
from engine.cancellation import Cancellation
from engine.errors import EngineError
from engine.reporting.events import EventSink

MAX_WORKERS: Final = 4
"""Maximum number of workers. Further requests wait.

A busy worker needs about 135 MiB with its CLI and plugin, so this many fit into the smallest default memory
limit of a replica. More would not be faster, because four already use up the largest default CPU limit.
"""
_SHUTDOWN_TIMEOUT_SECONDS: Final = 10.0


class Workers:
    """A thread-safe worker pool.

    Starting a worker takes about 0.5 s of CPU time. Its first request imports the SDKs.
    """

    def __init__(self, command: PulumiCommand) -> None:
        self.command = command
        self._idle: list[_Process] = []
        self._lock = threading.Lock()
        self.slots = threading.Semaphore(MAX_WORKERS)
        """Limits the number of CLI processes. Commands that need no worker take a slot too."""

    def __call__(self, order: WorkerRequest, on_event: EventSink, cancellation: Cancellation) -> None:
        """Run the request in a worker. Raises CommandError, or EngineError if the worker failed.

        A worker is not reused after a failure, because the SDK leaks threads and event loops.
        """
        payload = serialize(order)
        with self.slots:
            process = self._acquire()
            try:
                process.run((payload, self.command), on_event, cancellation)
            except BaseException:
                process.shut_down()
                raise
            with self._lock:
                self._idle.append(process)

    def close(self) -> None:
        """Stop the idle workers."""
        with self._lock:
            idle, self._idle = self._idle, []
        for process in idle:
            process.shut_down()

    def _acquire(self) -> "_Process":
        with self._lock:
            if self._idle:
                return self._idle.pop()
        return _Process()


class _Process:
    """One worker and the connection to it."""

    def __init__(self) -> None:
        self._connection, child_connection = Pipe()
        with child_connection:
            self._process = subprocess.Popen(
                [
                    sys.executable,
                    "-c",
                    f"from {main.__module__} import main; main({child_connection.fileno()})",
                ],
                stdin=subprocess.DEVNULL,
                pass_fds=[child_connection.fileno()],
                env={**inherited_environment(), "PYTHONPATH": _import_path()},
                start_new_session=True,
            )

    def run(self, request: tuple[Any, ...], on_event: EventSink, cancellation: Cancellation) -> None:
        """Send the request, forward its events, and raise its error if it fails."""
        self._send(request)

        def stop() -> None:
            self._send(TERMINATE if cancellation.terminated else CANCEL)

        with cancellation.heard_by(stop):
            while True:
                kind, *content = self._receive()
                if kind == EVENT:
                    on_event(*content)
                elif kind == FAILED:
                    error, text = content
                    raise error(text)
                elif kind == BROKEN:
                    raise EngineError(f"the worker process cannot run the operation: {content[0]}")
                else:
                    return

    def shut_down(self) -> None:
        """Ask the worker to exit, and kill it after 10 seconds."""
        self._connection.close()
        try:
            self._process.wait(_SHUTDOWN_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()

    def _send(self, message: Any) -> None:
        with contextlib.suppress(OSError):  # the worker has exited; `_receive` raises the error
            self._connection.send(message)

    def _receive(self) -> Any:
        try:
            return self._connection.recv()
        except (EOFError, OSError) as error:
            status = self._process.wait()
            kill_session(self._process.pid)
            raise WorkerDied(
                f"the worker process exited with status {status} before the operation finished; the "
                "changes that the CLI made are recorded in the state. Check whether the program exits "
                "the process"
            ) from error


def _import_path() -> str:
    """Return this process's import path, so that a child process finds the same modules."""
    return os.pathsep.join(path or os.getcwd() for path in sys.path)
