"""Worker processes that run the Pulumi CLI, one program at a time."""

import contextlib
import functools
import io
import json
import os
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from concurrent import futures
from dataclasses import dataclass, field
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from typing import Any, Final

import dill  # type: ignore[import-untyped]
import grpc  # type: ignore[import-untyped]
from google.protobuf import empty_pb2  # type: ignore[import-untyped]
from pulumi.automation import (
    CommandResult,
    EngineEvent,
    LocalWorkspace,
    OnEvent,
    OnOutput,
    OutputMap,
    PulumiCommand,
    Stack,
    UpdateSummary,
)
from pulumi.automation._stack import StackInitMode
from pulumi.automation.errors import CommandError
from pulumi.runtime.proto import events_pb2_grpc

from automation.adapters.automation_api.cli import StoppableCommand, inherited_environment, kill_session
from engine.cancellation import Cancellation
from engine.errors import EngineError
from engine.protocol import Program
from engine.reporting.events import EventSink

# Runs one operation with the CLI, through the Automation API's Stack.
#
# The input is a `WorkerRequest` and the output is Pulumi's engine events. Raises CommandError if the CLI
# fails. Except for the program, a request is plain data, so another process can run it.

_EVENT_DRAIN_TIMEOUT_SECONDS: Final = 5.0
"""Time to wait for remaining events after the CLI process has exited."""


@dataclass(frozen=True, kw_only=True)
class WorkerRequest:
    """An operation's name, its stack, and its arguments for the Automation API."""

    operation: str
    """`up`, `preview`, `refresh` or `destroy`."""
    stack: str
    """Fully qualified name of an existing stack."""
    work_dir: str
    """Folder with Pulumi.yaml and the stack's configuration."""
    environment: Mapping[str, str] = field(repr=False)
    """Environment variables of the CLI, including backend and passphrase."""
    program: Program | None = None
    arguments: Mapping[str, Any] = field(default_factory=dict)
    """Arguments for the method of the Automation API's Stack."""
    flags: tuple[str, ...] = ()
    """CLI flags for which the Automation API has no argument."""


class WorkerDied(EngineError):
    """The worker process died. Its CLI was stopped and may not have released its lock."""


def run_request(
    request: WorkerRequest, command: PulumiCommand, on_event: EventSink, cancellation: Cancellation
) -> None:
    """Run the request in a worker process. Raises CommandError."""
    workspace = _Workspace(
        work_dir=request.work_dir,
        env_vars=request.environment,
        pulumi_command=StoppableCommand(command, cancellation, own_session=False),
    )
    stack = _Stack(request, workspace, on_event)
    program = {} if request.program is None else {"program": request.program}
    operation = getattr(stack, request.operation)
    operation(on_event=_ignore_event, color="never", suppress_progress=True, **program, **request.arguments)


def _ignore_event(_: Any) -> None:
    """Ignore the SDK's form of an event; `_Stack` receives the original events."""


class _Workspace(LocalWorkspace):
    """A workspace that selects no stack, because every command names its stack."""

    def select_stack(self, stack_name: str) -> None:
        """Do nothing."""


class _Stack(Stack):
    """A stack that runs the CLI only for the operation itself, and forwards its events unchanged.

    The SDK's stack runs the CLI three more times after each update, to read outputs and history. The caller
    reads them from the state instead.
    """

    def __init__(self, request: WorkerRequest, workspace: LocalWorkspace, on_event: EventSink) -> None:
        super().__init__(request.stack, workspace, StackInitMode.SELECT)
        self._request = request
        self._events = _Events(on_event)

    def outputs(self) -> OutputMap:
        """Return no outputs. The caller reads them from the state."""
        return {}

    def info(self, show_secrets: bool = True) -> UpdateSummary:
        """Return a placeholder. The caller reads the history from the state."""
        return UpdateSummary(self._request.operation, None, "", {}, {}, "succeeded")  # type: ignore[arg-type]

    def _setup_event_log(self, command: str, on_event: OnEvent, pulumi_version: str) -> Any:
        self._events.summary = on_event
        server = grpc.server(futures.ThreadPoolExecutor(max_workers=1))
        events_pb2_grpc.add_EventsServicer_to_server(self._events, server)
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        return f"tcp://127.0.0.1:{port}", None, None, None, server

    def _run_pulumi_cmd_sync(
        self, args: list[str], on_output: OnOutput | None = None, on_error: OnOutput | None = None
    ) -> CommandResult:
        try:
            return super()._run_pulumi_cmd_sync([*args, *self._request.flags], on_output, on_error)
        finally:
            self._events.wait()


class _Events(events_pb2_grpc.EventsServicer):
    """Receives the CLI's stream of events."""

    def __init__(self, on_event: EventSink) -> None:
        self.summary: OnEvent | None = None
        """Receives the summary in the SDK's form."""
        self._on_event = on_event
        self._started = False
        self._ended = threading.Event()

    def wait(self) -> None:
        """Wait until the last event is forwarded. Return immediately if the CLI sent no events."""
        if self._started:
            self._ended.wait(_EVENT_DRAIN_TIMEOUT_SECONDS)

    def StreamEvents(self, request_iterator: Iterator[Any], context: Any) -> Any:  # noqa: N802 - gRPC's name
        """Forward each event. See Pulumi's events.proto."""
        self._started = True
        try:
            for request in request_iterator:
                self._forward(json.loads(request.event))
        finally:
            self._ended.set()
        return empty_pb2.Empty()

    def _forward(self, event: dict[str, Any]) -> None:
        if "summaryEvent" in event and self.summary is not None:
            self.summary(EngineEvent.from_json(event))
        self._on_event(event)


# Serializes a request for a worker process, including its program and the program's closures.


def serialize(request: WorkerRequest) -> bytes:
    """Serialize the request. Raises EngineError if its program cannot be serialized."""
    buffer = io.BytesIO()
    try:
        # `recurse` includes only the globals that a function uses, instead of all globals of its module.
        _Pickler(buffer, recurse=True).dump(request)
    except Exception as error:  # dill raises what the objects' own methods raise
        raise EngineError(
            f"cannot send the program to the worker process: {error}. The program must be a function of "
            "plain values, without locks, files, threads or clients"
        ) from error
    return buffer.getvalue()


def deserialize(payload: bytes) -> WorkerRequest:
    """Deserialize a request from the parent process."""
    request: WorkerRequest = dill.loads(payload)  # noqa: S301
    return request


class _Pickler(dill.Pickler):  # type: ignore[misc]
    """Serializes importable classes by name.

    dill copies a class if its package exports it under the same name as its module, as Pulumi's provider SDKs
    do. The copy would be detached from its module.
    """

    def reducer_override(self, obj: Any) -> Any:
        """Serialize an importable class by name. dill handles other objects."""
        if isinstance(obj, type) and _is_importable(obj):
            return _import_by_name, (obj.__module__, obj.__qualname__)
        return NotImplemented


def _is_importable(obj: type) -> bool:
    module = obj.__module__
    if module in ("__main__", "builtins"):
        return False
    try:
        return _import_by_name(module, obj.__qualname__) is obj
    except (ImportError, AttributeError):
        return False


def _import_by_name(module: str, name: str) -> Any:
    if module not in sys.modules:
        __import__(module)
    return functools.reduce(getattr, name.split("."), sys.modules[module])


CANCEL, TERMINATE = "cancel", "terminate"
"""Messages to the worker that may follow a request."""
EVENT, DONE, FAILED, BROKEN = "event", "done", "failed", "broken"
"""Messages from the worker: any number of events, then one of the others."""


# Worker process that runs requests sequentially. `_Process` starts it.
#
# The Automation API runs an inline program in the calling process, with side effects. A failed update leaks
# its event loop and thread. It changes the SDK's log levels for the whole process. Concurrent programs share
# one interpreter, and a program's threads see the name of the stack that started last. Each program therefore
# runs in a worker. Forking is not safe, because threads of the parent may hold locks.


class Worker:
    """Runs the requests from a connection and sends back the results."""

    def __init__(self, connection: "Connection[Any, Any]") -> None:
        self._connection = connection
        self._sending = threading.Lock()

    def serve(self) -> None:
        """Serve requests until the connection closes, then cancel any running operation."""
        cancellation, thread = Cancellation(), threading.Thread()
        while True:
            try:
                message = self._connection.recv()
            except EOFError:
                cancellation.cancel()
                if thread.ident is not None:
                    thread.join()
                return
            if message == CANCEL:
                cancellation.cancel()
            elif message == TERMINATE:
                cancellation.terminate()
            else:
                cancellation = Cancellation()
                # Use another thread, so that this one can receive cancellation messages.
                thread = threading.Thread(target=self._handle, args=(*message, cancellation))
                thread.start()

    def _handle(self, payload: bytes, command: PulumiCommand, cancellation: Cancellation) -> None:
        try:
            run_request(deserialize(payload), command, lambda event: self._send(EVENT, event), cancellation)
        except CommandError as error:
            self._send(FAILED, type(error), str(error))
        # Catch every error, because the parent process is waiting for a message.
        except Exception as error:
            self._send(BROKEN, f"{type(error).__name__}: {error}")
        else:
            self._send(DONE)

    def _send(self, kind: str, *content: Any) -> None:
        with self._sending, contextlib.suppress(OSError):  # the parent may have exited
            self._connection.send((kind, *content))


def main(descriptor: int) -> None:
    """Serve the connection with this file descriptor, then exit."""
    Worker(Connection(descriptor)).serve()
    sys.stdout.flush()
    # A normal exit would wait for the threads that the SDK left behind.
    os._exit(0)


# Pool of worker processes. Each concurrent request has a worker, which is reused until it fails.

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
        self._slots = threading.Semaphore(MAX_WORKERS)

    def __call__(self, order: WorkerRequest, on_event: EventSink, cancellation: Cancellation) -> None:
        """Run the request in a worker. Raises CommandError, or EngineError if the worker failed.

        A worker is not reused after a failure, because the SDK leaks threads and event loops.
        """
        payload = serialize(order)
        with self._slots:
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
                [sys.executable, "-c", f"from {__name__} import main; main({child_connection.fileno()})"],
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
