"""Worker processes that run Pulumi's command line, each for one program."""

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

from automation.adapters.automation_api.cli import StoppableCommand, end_session, inherited_environment
from engine.cancellation import Cancellation
from engine.errors import EngineError
from engine.protocol import Program
from engine.reporting.events import EventSink

# Runs one operation with the CLI, through the Automation API's Stack.
#
# Its input is an `Order`, its output are Pulumi's engine events, and it raises CommandError if the CLI fails.
# Apart from the program, an order is plain data, so that another process can carry it out.

_LAST_EVENTS_SECONDS: Final = 5.0
"""Maximum wait for the remaining events of a CLI that has ended."""


@dataclass(frozen=True, kw_only=True)
class Order:
    """An operation's name, its stack, and its arguments for the Automation API."""

    operation: str
    """`up`, `preview`, `refresh` or `destroy`."""
    stack: str
    """Fully qualified name; the stack exists."""
    work_dir: str
    """Folder with Pulumi.yaml and the stack's configuration."""
    environment: Mapping[str, str] = field(repr=False)
    """Environment variables of the CLI, including backend and passphrase."""
    program: Program | None = None
    arguments: Mapping[str, Any] = field(default_factory=dict)
    """Arguments for the method of the Automation API's Stack."""
    flags: tuple[str, ...] = ()
    """CLI flags for which the Automation API has no argument."""


class CarrierLost(EngineError):
    """The process of an order has died. Its CLI was stopped, and may not have released its lock."""


def carry_out(order: Order, command: PulumiCommand, on_event: EventSink, cancellation: Cancellation) -> None:
    """Carry out the order, in a worker process. Raises CommandError."""
    workspace = _Workspace(
        work_dir=order.work_dir,
        env_vars=order.environment,
        pulumi_command=StoppableCommand(command, cancellation, own_session=False),
    )
    stack = _Stack(order, workspace, on_event)
    program = {} if order.program is None else {"program": order.program}
    operation = getattr(stack, order.operation)
    operation(on_event=_unused, color="never", suppress_progress=True, **program, **order.arguments)


def _unused(_: Any) -> None:
    """Ignore the SDK's form of an event; `_Stack` receives the original events."""


class _Workspace(LocalWorkspace):
    """A workspace that selects no stack, because every command names its stack."""

    def select_stack(self, stack_name: str) -> None:
        """Do nothing."""


class _Stack(Stack):
    """A stack that runs the CLI only for the operation itself, and passes its events on unchanged.

    The SDK's stack runs the CLI three more times after each update, to read outputs and history. Our caller
    reads them from the state.
    """

    def __init__(self, order: Order, workspace: LocalWorkspace, on_event: EventSink) -> None:
        super().__init__(order.stack, workspace, StackInitMode.SELECT)
        self._order = order
        self._events = _Events(on_event)

    def outputs(self) -> OutputMap:
        """Leave the outputs to the caller."""
        return {}

    def info(self, show_secrets: bool = True) -> UpdateSummary:
        """Leave the history to the caller."""
        return UpdateSummary(self._order.operation, None, "", {}, {}, "succeeded")  # type: ignore[arg-type]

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
            return super()._run_pulumi_cmd_sync([*args, *self._order.flags], on_output, on_error)
        finally:
            self._events.wait()


class _Events(events_pb2_grpc.EventsServicer):
    """Receives the CLI's stream of events."""

    def __init__(self, on_event: EventSink) -> None:
        self.summary: OnEvent | None = None
        """Receives the summary in the SDK's form."""
        self._on_event = on_event
        self._begun = False
        self._ended = threading.Event()

    def wait(self) -> None:
        """Return once the last event was passed on; at once if the CLI has ended and sent none."""
        if self._begun:
            self._ended.wait(_LAST_EVENTS_SECONDS)

    def StreamEvents(self, request_iterator: Iterator[Any], context: Any) -> Any:  # noqa: N802 - gRPC's name
        """Pass each event on; see Pulumi's events.proto."""
        self._begun = True
        try:
            for request in request_iterator:
                self._take(json.loads(request.event))
        finally:
            self._ended.set()
        return empty_pb2.Empty()

    def _take(self, event: dict[str, Any]) -> None:
        if "summaryEvent" in event and self.summary is not None:
            self.summary(EngineEvent.from_json(event))
        self._on_event(event)


# Serializes an order for a worker process, with its program and the program's closures.


def pack(order: Order) -> bytes:
    """Return the order as bytes. Raises EngineError if its program cannot be serialized."""
    buffer = io.BytesIO()
    try:
        # `recurse` includes only the globals that a function uses, not all of its module's.
        _Pickler(buffer, recurse=True).dump(order)
    except Exception as error:  # dill raises what the objects' own methods raise
        raise EngineError(
            f"cannot send the program to the worker process: {error}. The program must be a function of "
            "plain values, without locks, files, threads or clients"
        ) from error
    return buffer.getvalue()


def unpack(parcel: bytes) -> Order:
    """Return the order from the bytes that our own parent process packed."""
    order: Order = dill.loads(parcel)  # noqa: S301
    return order


class _Pickler(dill.Pickler):  # type: ignore[misc]
    """Serializes importable classes by their names alone.

    dill copies a class if its package has the class under the name of its module, as the SDKs of Pulumi's
    providers do. The copy would have no connection to its module.
    """

    def reducer_override(self, obj: Any) -> Any:
        """Return how to serialize a class with an importable name; leave all else to dill."""
        if isinstance(obj, type) and _is_importable(obj):
            return _named, (obj.__module__, obj.__qualname__)
        return NotImplemented


def _is_importable(obj: type) -> bool:
    module = obj.__module__
    if module in ("__main__", "builtins"):
        return False
    try:
        return _named(module, obj.__qualname__) is obj
    except (ImportError, AttributeError):
        return False


def _named(module: str, name: str) -> Any:
    if module not in sys.modules:
        __import__(module)
    return functools.reduce(getattr, name.split("."), sys.modules[module])


CANCEL, TERMINATE = "cancel", "terminate"
"""Messages to the worker that may follow an order."""
EVENT, DONE, FAILED, BROKEN = "event", "done", "failed", "broken"
"""Messages from the worker: any number of events, then one of the others."""


# Worker process that carries out orders, one after the other. `_Process` starts it.
#
# The Automation API runs an inline program in the process that calls it, with side effects. After a failed
# update its event loop and thread stay for good. It changes the SDK's log levels for the whole process.
# Concurrent programs share one interpreter, and threads of a program see the name of the stack that started
# last. So each program runs in a worker. A fork would not do: threads of the parent may hold locks.


class Worker:
    """Carries out the orders from a connection and sends the results back, until it is closed."""

    def __init__(self, connection: "Connection[Any, Any]") -> None:
        self._connection = connection
        self._sending = threading.Lock()

    def serve(self) -> None:
        """Take orders until the connection is closed; a running operation is then cancelled."""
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
                # In another thread, because this one waits for requests to stop.
                thread = threading.Thread(target=self._take, args=(*message, cancellation))
                thread.start()

    def _take(self, parcel: bytes, command: PulumiCommand, cancellation: Cancellation) -> None:
        try:
            carry_out(unpack(parcel), command, lambda event: self._send(EVENT, event), cancellation)
        except CommandError as error:
            self._send(FAILED, type(error), str(error))
        # Top level of this process: the parent waits for a message, whatever the error is.
        except Exception as error:
            self._send(BROKEN, f"{type(error).__name__}: {error}")
        else:
            self._send(DONE)

    def _send(self, kind: str, *content: Any) -> None:
        with self._sending, contextlib.suppress(OSError):  # the parent may be gone
            self._connection.send((kind, *content))


def main(descriptor: int) -> None:
    """Serve the connection with this file descriptor; ends the process."""
    Worker(Connection(descriptor)).serve()
    sys.stdout.flush()
    # A normal exit would wait for the threads that the SDK left behind.
    os._exit(0)


# Pool of worker processes: one for each concurrent order, reused until a failure.

MAX_IDLE: Final = 8
"""Maximum number of idle workers; each holds the SDKs that its programs imported (some 100 MB)."""
_END_SECONDS: Final = 10.0


class Workers:
    """Thread-safe. Starting a worker takes some 0.5 s of CPU; its first order imports SDKs."""

    def __init__(self, command: PulumiCommand) -> None:
        self.command = command
        self._idle: list[_Process] = []
        self._lock = threading.Lock()

    def __call__(self, order: Order, on_event: EventSink, cancellation: Cancellation) -> None:
        """Carry out the order in a worker. Raises CommandError, or EngineError if the worker failed.

        A worker is not used again after a failure: the SDK leaves threads and event loops behind.
        """
        packed = pack(order)
        process = self._taken()
        try:
            process.carry_out((packed, self.command), on_event, cancellation)
        except BaseException:
            process.end()
            raise
        self._give_back(process)

    def close(self) -> None:
        """End the idle workers."""
        with self._lock:
            idle, self._idle = self._idle, []
        for process in idle:
            process.end()

    def _taken(self) -> "_Process":
        with self._lock:
            if self._idle:
                return self._idle.pop()
        return _Process()

    def _give_back(self, process: "_Process") -> None:
        with self._lock:
            if len(self._idle) < MAX_IDLE:
                self._idle.append(process)
                return
        process.end()


class _Process:
    """One worker and the connection to it."""

    def __init__(self) -> None:
        self._connection, theirs = Pipe()
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-c", f"from {__name__} import main; main({theirs.fileno()})"],
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                env={**inherited_environment(), "PYTHONPATH": _import_path()},
                start_new_session=True,
            )

    def carry_out(self, order: tuple[Any, ...], on_event: EventSink, cancellation: Cancellation) -> None:
        """Send the order, pass its events on, and return or raise its result."""
        self._send(order)

        def stop() -> None:
            self._send(TERMINATE if cancellation.terminated else CANCEL)

        with cancellation.heard_by(stop):
            while True:
                kind, *content = self._answer()
                if kind == EVENT:
                    on_event(*content)
                elif kind == FAILED:
                    error, text = content
                    raise error(text)
                elif kind == BROKEN:
                    raise EngineError(f"the worker process cannot run the operation: {content[0]}")
                else:
                    return

    def end(self) -> None:
        """Let the worker end; kill it if it still runs after 10 seconds."""
        self._connection.close()
        try:
            self._process.wait(_END_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()

    def _send(self, message: Any) -> None:
        with contextlib.suppress(OSError):  # the worker has ended; `_answer` raises the error
            self._connection.send(message)

    def _answer(self) -> Any:
        try:
            return self._connection.recv()
        except (EOFError, OSError) as error:
            status = self._process.wait()
            end_session(self._process.pid)
            raise CarrierLost(
                f"the worker process exited with status {status} before the operation finished; the "
                "changes that the CLI made are recorded in the state. Check whether the program exits "
                "the process"
            ) from error


def _import_path() -> str:
    """Return where this process imports from, for a child that must find the same modules."""
    return os.pathsep.join(path or os.getcwd() for path in sys.path)
