"""Runs one operation with the CLI, through the Automation API's Stack, and serializes it for a worker.

The input is a `WorkerRequest` and the output is Pulumi's engine events. Raises CommandError if the CLI fails.
Except for the program, a request is plain data, so another process can run it.
"""

import functools
import io
import json
import sys
import threading
from collections.abc import Iterator, Mapping
from concurrent import futures
from dataclasses import dataclass, field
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
from pulumi.runtime.proto import events_pb2_grpc

from automation.adapters.automation_api.cli import StoppableCommand
from engine.cancellation import Cancellation
from engine.errors import EngineError
from engine.protocol import Program
from engine.reporting.events import EventSink

_EVENT_DRAIN_TIMEOUT_SECONDS: Final = 5.0
"""Time to wait for remaining events after the CLI process has exited."""


@dataclass(frozen=True, kw_only=True)
class WorkerRequest:
    """An operation's name, its stack, and its arguments for the Automation API."""

    operation: str
    """`up`, `preview`, `refresh`, `destroy`, `preview_refresh` or `preview_destroy`."""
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
