"""Implements StackEngine with Pulumi's own engine.

Only the CLI writes state, through the Automation API. Reads (outputs, resources, export, history, versions,
locks) use `engine.stacks` on the same files, which takes milliseconds and starts no process.
"""

import json
import math
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

from pulumi.automation import CommandResult
from pulumi.automation.errors import CommandError

from automation.adapters.automation_api import cli, cli_errors, version_checks
from automation.adapters.automation_api.cli import StoppableCommand, inherited_environment
from automation.adapters.automation_api.cli_folders import Home
from automation.adapters.automation_api.engine_events import EventCollector
from automation.adapters.automation_api.running_operations import RunningOperations
from automation.adapters.automation_api.worker_pool import Workers
from automation.adapters.automation_api.worker_requests import WorkerDied, WorkerRequest
from engine import (
    Backend,
    BackendError,
    FileBackend,
    PreviewResult,
    ResourceRecord,
    StackNotFound,
    StackOutputs,
    StackSummary,
    UpdateResult,
    open_backend,
)
from engine.cancellation import Cancellation
from engine.errors import ConcurrentUpdateError, UpdateCanceled
from engine.options import DEFAULTS, Options
from engine.protocol import Program
from engine.reporting.events import EventSink
from engine.stacks import Stacks
from engine.state import checkpoint
from kn_common.state_storage.listing import ListedStack
from kn_common.state_storage.locks import StackMutexes
from kn_common.state_storage.stack_files import Storage
from kn_common.state_storage.stack_names import StackRef

_LOCK_POLL_SECONDS: Final = 0.5
"""Retry interval while another process holds the stack's lock. Each attempt starts a CLI process."""


@dataclass(frozen=True, kw_only=True)
class OperationRequest:
    """Arguments of an operation."""

    operation: str
    """The method of the Automation API's Stack."""
    stack: StackRef
    program: Program | None = None
    config: Mapping[str, str] | None = None
    secret_config: Mapping[str, str] | None = None
    expect: str | None = None
    message: str = ""
    on_event: EventSink | None = None
    options: Options = DEFAULTS
    arguments: Mapping[str, Any] = field(default_factory=dict)
    """Further arguments for the Automation API."""
    flags: tuple[str, ...] = ()
    """CLI flags for which the Automation API has no argument."""

    @property
    def name(self) -> str:
        """Name of the operation in history and messages."""
        return "update" if self.operation == "up" else self.operation.removeprefix("preview_")


class AutomationApiEngine:
    """A StackEngine that uses the Pulumi CLI. Raises CliMissing if the CLI is not on the PATH.

    `passphrase` encrypts the secrets in the state. It is set only in the environment of CLI processes.
    `parallel` is the maximum number of resources that one operation processes concurrently. Engines may share
    `workers`, which the caller must then close. `close` stops running operations. `variables` are added to
    the environment of the CLI and its plugins.
    """

    def __init__(
        self,
        backend_url: str,
        *,
        passphrase: str = "",
        parallel: int = 16,
        workers: Workers | None = None,
        variables: Mapping[str, str] | None = None,
    ) -> None:
        self._owns_workers = workers is None
        self._workers = workers or Workers(cli.find())
        backend = open_backend(backend_url)
        self._url = _prepare_backend_url(backend, backend_url)
        self._reader = Stacks(backend, passphrase=passphrase)
        self._storage = Storage(backend)
        self._home = Home(self._reader)
        self._passphrase = passphrase
        self._parallel = parallel
        self._variables = variables or {}
        self._stack_mutexes = StackMutexes()
        self._running = RunningOperations()

    def up(
        self,
        stack: StackRef,
        program: Program,
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        call = OperationRequest(
            operation="up",
            stack=stack,
            program=program,
            config=config,
            secret_config=secret_config,
            expect=expect,
            message=message,
            on_event=on_event,
            options=options,
            arguments={**_selection_arguments(options), "continue_on_error": options.continue_on_error},
        )
        return self._run_update(call)

    def preview(
        self,
        stack: StackRef,
        program: Program,
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> PreviewResult:
        call = OperationRequest(
            operation="preview",
            stack=stack,
            program=program,
            config=config,
            secret_config=secret_config,
            expect=expect,
            message=message,
            on_event=on_event,
            options=options,
            arguments=_selection_arguments(options),
        )
        started = time.monotonic()
        collector = self._preview(call)
        return PreviewResult(
            changes=collector.changes, duration_seconds=time.monotonic() - started, steps=collector.steps
        )

    def refresh(
        self,
        stack: StackRef,
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        clear_pending_creates: bool = False,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        self._require_stack(stack)
        call = OperationRequest(
            operation="preview_refresh" if options.preview_only else "refresh",
            stack=stack,
            config=config,
            secret_config=secret_config,
            message=message,
            on_event=on_event,
            options=options,
            arguments={**_exclude_arguments(options), "clear_pending_creates": clear_pending_creates},
        )
        return self._run_update(call)

    def destroy(
        self,
        stack: StackRef,
        *,
        program: Program | None = None,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        self._require_stack(stack)
        if expect is not None and program is None:
            program = _empty_program  # with a program, the version is checked under the CLI's lock
        call = OperationRequest(
            operation="preview_destroy" if options.preview_only else "destroy",
            stack=stack,
            program=program,
            config=config,
            secret_config=secret_config,
            expect=expect,
            message=message,
            on_event=on_event,
            options=options,
            arguments={
                "run_program": program is not None,
                "refresh": options.refresh,
                "continue_on_error": options.continue_on_error,
            },
            flags=tuple(f"--exclude={urn}" for urn in options.excludes),
        )
        return self._run_update(call)

    def init(self, stack: StackRef) -> None:
        self._run_stack_command(stack, "stack", "init", "--no-select", operation_name="creation")

    def remove(self, stack: StackRef, force: bool = False) -> None:
        self._require_stack(stack)
        self._run_stack_command(
            stack, "stack", "rm", "--yes", *(["--force"] if force else []), operation_name="removal"
        )

    def rename(self, stack: StackRef, new: StackRef) -> None:
        self._require_stack(stack)
        self._run_stack_command(stack, "stack", "rename", new.full_name, operation_name="rename")

    def outputs(self, stack: StackRef) -> StackOutputs:
        return self._reader.outputs(stack)

    def checkpoint(self, stack: StackRef) -> bytes | None:
        """Return the stack's stored checkpoint, or None if there is none."""
        return self._storage.load(stack)

    def resources(self, stack: StackRef) -> list[ResourceRecord]:
        return self._reader.resources(stack)

    def export(self, stack: StackRef, *, show_secrets: bool = False) -> dict[str, Any]:
        return self._reader.export(stack, show_secrets=show_secrets)

    def import_deployment(
        self, stack: StackRef, deployment: dict[str, Any], *, force: bool = False
    ) -> tuple[str, ...]:
        salt = checkpoint.parse_document(deployment).salt
        if self._storage.load(stack) is None:
            self._run_stack_command(
                stack, "stack", "init", "--no-select", operation_name="creation", salt=salt
            )
        with tempfile.NamedTemporaryFile("w", suffix=".json", dir=self._home.path) as file:
            json.dump(deployment, file)
            file.flush()
            arguments = "stack", "import", "--file", file.name, *(["--force"] if force else [])
            result = self._run_stack_command(stack, *arguments, operation_name="import", salt=salt)
        return cli_errors.parse_warnings(result.stderr)

    def history(self, stack: StackRef, *, page_size: int = 0, page: int = 1) -> list[dict[str, Any]]:
        return self._reader.history(stack, page_size=page_size, page=page)

    def cancel(self, stack: StackRef) -> int:
        """Equivalent to `pulumi cancel`. See StackEngine."""
        return self._reader.cancel(stack)

    def cancel_abandoned(self, stack: StackRef, *, older_than_seconds: float) -> int:
        return self._reader.cancel_abandoned(stack, older_than_seconds=older_than_seconds)

    def check(self) -> None:
        self._reader.check()

    def stacks(self, project: str) -> list[str]:
        return self._reader.stacks(project)

    def listed(self, project: str, prefix: str = "", after: str = "") -> Iterator[ListedStack]:
        return self._reader.listed(project, prefix, after)

    def list_stacks(self, project: str | None = None) -> list[StackSummary]:
        return self._reader.list_stacks(project)

    def close(self, grace_seconds: float = 0.0) -> None:
        """Start no new steps, and stop running ones after the grace period. Further use fails."""
        self._running.close(grace_seconds)
        if self._owns_workers:
            self._workers.close()
        self._home.close()

    def _run_with_lock(self, call: OperationRequest) -> EventCollector:
        """Run an operation that changes the stack. Wait up to `lock_timeout` for the lock."""
        deadline = time.monotonic() + call.options.lock_timeout
        with (
            self._running.stoppable(call.options.cancellation) as stop,
            self._stack_mutexes.acquire(call.stack, call.options.lock_timeout, lambda: stop.cancelled),
        ):
            while True:
                try:
                    return self._run_operation(call, self._url, stop)
                except ConcurrentUpdateError as error:
                    if stop.cancelled:
                        raise UpdateCanceled(f"{call.name} of {call.stack} was canceled") from error
                    if time.monotonic() >= deadline:
                        raise
                time.sleep(_LOCK_POLL_SECONDS)

    def _preview(self, call: OperationRequest) -> EventCollector:
        """Preview the stack. A nonexistent stack uses a temporary backend, so nothing is stored."""
        with self._running.stoppable(call.options.cancellation) as stop, ExitStack() as stack:
            url = self._url
            if self._storage.load(call.stack) is None:
                url = FileBackend(stack.enter_context(self._home.scratch())).url
            return self._run_operation(call, url, stop)

    def _run_stack_command(
        self, stack: StackRef, *args: str, operation_name: str, salt: str | None = None
    ) -> CommandResult:
        """Run a CLI command on the stack. Raises EngineError."""
        with (
            self._stack_mutexes.acquire(stack),
            self._running.stoppable(None) as stop,
            self._home.folder(stack, {}, {}, salt) as folder,
        ):
            return self._run(stack, args, operation_name, folder, self._url, stop)

    def _run_operation(self, call: OperationRequest, url: str, stop: Cancellation) -> EventCollector:
        if call.expect is not None:
            version_checks.check_version(self._storage, call.stack, call.expect)
        with self._home.folder(call.stack, call.config or {}, call.secret_config or {}) as folder:
            if url != self._url or self._storage.load(call.stack) is None:
                self._run(call.stack, ("stack", "init", "--no-select"), "creation", folder, url, stop)
            return self._run_in_worker(call, self._build_request(call, folder, url), stop)

    def _build_request(self, call: OperationRequest, folder: str, url: str) -> WorkerRequest:
        options, program = call.options, call.program
        if program is not None and call.expect is not None:
            program = version_checks.VersionCheckedProgram(program, self._url, call.stack, call.expect)
        arguments = {
            "message": call.message,
            "parallel": options.parallel or self._parallel,
            # Resources to replace must be targets as well: the CLI would leave them unchanged otherwise.
            "target": [*options.targets, *options.replace] if options.targets else [],
            "target_dependents": options.target_dependents and bool(options.targets),
            **call.arguments,
        }
        return WorkerRequest(
            operation=call.operation,
            stack=call.stack.full_name,
            work_dir=folder,
            environment=self._environment(url),
            program=program,
            arguments={name: value for name, value in arguments.items() if value},
            flags=call.flags,
        )

    def _run_in_worker(
        self, call: OperationRequest, request: WorkerRequest, stop: Cancellation
    ) -> EventCollector:
        collector = EventCollector(call.on_event)
        try:
            self._workers(request, collector.record, stop)
        except WorkerDied:
            # The CLI may have exited without releasing its lock. Remove the locks of dead processes.
            self._storage.cancel_abandoned(call.stack, math.inf)
            raise
        except CommandError as error:
            moved = None if call.expect is None else version_checks.parse_stack_moved(collector.diagnostics)
            raise moved or cli_errors.translate_update_error(
                error,
                call.name,
                str(call.stack),
                collector.diagnostics,
                canceled=stop.cancelled,
                terminated=stop.terminated,
            ) from error
        if stop.cancelled:
            # The CLI reports success if it stopped between two batches of deletions.
            raise UpdateCanceled(f"{call.name} of {call.stack} was canceled", collector.diagnostics)
        return collector

    def _run(
        self,
        stack: StackRef,
        args: tuple[str, ...],
        operation_name: str,
        folder: str,
        url: str,
        stop: Cancellation,
    ) -> CommandResult:
        command = StoppableCommand(self._workers.command, stop)
        try:
            with self._workers.slots:
                return command.run([*args, "--stack", stack.full_name], folder, self._environment(url))
        except CommandError as error:
            raise cli_errors.translate_error(error, operation_name, str(stack)) from error

    def _environment(self, url: str) -> dict[str, str]:
        # Pass the current environment, because a worker only inherits the environment at startup.
        return {
            # The CLI writes a log for each command, and scans all of them when it starts. Its default is 500.
            "PULUMI_LOG_ROTATION_MAX_TOTAL_MB": "5",
            **self._variables,
            **inherited_environment(),
            "PULUMI_HOME": str(self._home.path),
            "PULUMI_BACKEND_URL": url,
            "PULUMI_CONFIG_PASSPHRASE": self._passphrase,
            "PULUMI_SKIP_UPDATE_CHECK": "true",
        }

    def _run_update(self, call: OperationRequest) -> UpdateResult:
        started = time.monotonic()
        collector = self._run_with_lock(call)
        outputs = self._reader.outputs(call.stack)
        return UpdateResult(
            outputs=outputs.values,
            changes=collector.changes,
            duration_seconds=time.monotonic() - started,
            version=version_checks.stored_version(self._storage, call.stack),
            secret_names=outputs.secret_names,
            steps=collector.steps,
        )

    def _require_stack(self, stack: StackRef) -> None:
        if self._storage.load(stack) is None:
            raise StackNotFound(f"no stack named {stack.name!r} found in project {stack.project!r}")


def _prepare_backend_url(backend: Backend, url: str) -> str:
    """Return the backend URL for the CLI, and create the folder that a file backend requires."""
    if not isinstance(backend, FileBackend):
        return url
    try:
        Path(unquote(backend.url.removeprefix("file://"))).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise BackendError(f"cannot create {backend.url}: {error.strerror}") from error
    # The CLI writes attribute files in place. A kill can leave one empty, which makes its stack unreadable.
    return f"{backend.url}?metadata=skip"


def _empty_program() -> None:
    """Declare no resources. Used for operations that require a program."""


def _selection_arguments(options: Options) -> dict[str, Any]:
    return {**_exclude_arguments(options), "replace": list(options.replace), "refresh": options.refresh}


def _exclude_arguments(options: Options) -> dict[str, Any]:
    return {
        "exclude": list(options.excludes),
        "exclude_dependents": options.exclude_dependents and bool(options.excludes),
    }
