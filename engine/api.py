"""The engine's public API: synchronous, thread-safe operations on stacks."""

import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext

from engine.deployment.operation_context import Request
from engine.deployment.worker_threads import Workers
from engine.errors import EngineError, StackMoved
from engine.operation import Operation
from engine.options import DEFAULTS, Options
from engine.parallel_calls import PARALLEL_CALLS
from engine.provider import ProviderFactory
from engine.reporting.events import EventSink
from engine.results import PreviewResult, UpdateResult
from engine.stacks import Stacks, plain, secret_names
from engine.state import checkpoint
from kn_common.state_storage.backend import Backend
from kn_common.state_storage.compression import Compression
from kn_common.state_storage.stack_files import ABSENT, StorageOptions, checkpoint_version
from kn_common.state_storage.stack_names import StackRef


class Engine(Stacks):
    """Deploys stacks whose states are in one backend.

    `providers` maps package names to factories. `passphrase` protects the secrets in the states. `salt` is
    the salt record (`encryptionsalt` of the stack's configuration file) for states that have none. At most
    `parallel` provider calls of one operation run at the same time. `compression`, `backups`,
    `retain_checkpoints`, `history_limit` and `environment` are described in `storage.StorageOptions`.

    All methods may be called from any thread that does not run an event loop. Only one operation changes a
    stack at a time.
    """

    def __init__(
        self,
        backend: Backend,
        providers: Mapping[str, ProviderFactory],
        *,
        passphrase: str = "",
        salt: str | None = None,
        parallel: int = PARALLEL_CALLS,
        history_limit: int | None = None,
        compression: Compression = "none",
        backups: bool = True,
        retain_checkpoints: bool = False,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        options = StorageOptions(
            compression=compression,
            backups=backups,
            retain_checkpoints=retain_checkpoints,
            history_limit=history_limit,
            environment=environment or {},
        )
        super().__init__(backend, passphrase=passphrase, salt=salt, options=options)
        self._providers = dict(providers)
        self._parallel = parallel
        self._workers = Workers()

    def up(
        self,
        stack: StackRef,
        program: Callable[[], object],
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        """Run the program and bring the stack to the desired state, creating the stack if necessary.

        `expect` is a version from `outputs`. If the state has another version, StackMoved is raised and
        nothing changes. Raises ConcurrentUpdateError if the stack is locked, and UpdateFailed if the update
        fails.
        """
        if options.preview_only:
            raise EngineError(
                "preview_only applies only to refresh and destroy; call preview to see what up would do"
            )
        request = _request(config, secret_config, message, on_event, options)
        started = time.monotonic()
        with self._lock_unless_preview(stack, options):
            data = self._storage.load(stack)
            if options.preview_first:
                self._operation(stack, data, request.silent, expect=expect, preview=True).update(program)
            operation = self._operation(stack, data, request, expect=expect)
            operation.update(program)
        return self._result(operation, started)

    def preview(
        self,
        stack: StackRef,
        program: Callable[[], object],
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> PreviewResult:
        """Run the program and return the planned changes. Takes no lock and stores nothing."""
        request = _request(config, secret_config, message, on_event, options)
        started = time.monotonic()
        data = self._storage.load(stack)
        operation = self._operation(stack, data, request, expect=expect, preview=True)
        operation.update(program)
        return PreviewResult(
            changes=operation.changes, duration_seconds=time.monotonic() - started, steps=operation.steps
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
        """Read every resource and record its current state. The program is not run.

        `clear_pending_creates` removes the records of creations whose run crashed before they finished.
        """
        request = _request(config, secret_config, message, on_event, options)
        started = time.monotonic()
        with self._lock_unless_preview(stack, options):
            operation = self._operation(
                stack, self._load_existing(stack), request, preview=options.preview_only
            )
            operation.refresh(clear_pending_creates=clear_pending_creates)
        return self._result(operation, started)

    def destroy(
        self,
        stack: StackRef,
        *,
        program: Callable[[], object] | None = None,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        """Delete every resource of the stack. The empty stack remains.

        If a program is given, it runs first. It creates nothing, but its options and hooks apply to the
        deletions. See `up` for `expect`.
        """
        request = _request(config, secret_config, message, on_event, options)
        started = time.monotonic()
        with self._lock_unless_preview(stack, options):
            operation = self._operation(
                stack, self._load_existing(stack), request, expect=expect, preview=options.preview_only
            )
            operation.destroy(program)
        return self._result(operation, started)

    def _lock_unless_preview(self, stack: StackRef, options: Options) -> AbstractContextManager[None]:
        """Return a context manager that holds the stack's lock, waiting up to `lock_timeout` for it."""
        if options.preview_only:
            return nullcontext()
        cancellation = options.cancellation
        return self._locked(
            stack, options.lock_timeout, lambda: cancellation is not None and cancellation.cancelled
        )

    def _operation(
        self,
        stack: StackRef,
        data: bytes | None,
        request: Request,
        *,
        expect: str | None = None,
        preview: bool = False,
    ) -> Operation:
        with self._storage.annotate_errors(stack):
            return self._build_operation(stack, data, request, expect=expect, preview=preview)

    def _build_operation(
        self, stack: StackRef, data: bytes | None, request: Request, *, expect: str | None, preview: bool
    ) -> Operation:
        document = checkpoint.EMPTY if data is None else checkpoint.parse(data)
        checkpoint.reject_unmanaged(document)
        current = checkpoint_version(data) if data is not None and document.deployed else ABSENT
        if expect is not None and expect != current:
            raise StackMoved(expected=expect, present=current)
        return Operation(
            stack,
            data,
            document,
            self._secrets(document.salt),
            storage=None if preview else self._storage,
            factories=self._providers,
            reader=self._reader,
            workers=self._workers,
            parallel=self._parallel,
            request=request,
        )

    @staticmethod
    def _result(operation: Operation, started: float) -> UpdateResult:
        outputs = operation.outputs
        return UpdateResult(
            outputs=plain(outputs),
            changes=operation.changes,
            duration_seconds=time.monotonic() - started,
            version=operation.version,
            secret_names=secret_names(outputs),
            steps=operation.steps,
        )


def _request(
    config: Mapping[str, str] | None,
    secret_config: Mapping[str, str] | None,
    message: str,
    on_event: EventSink | None,
    options: Options,
) -> Request:
    return Request(
        config=config or {},
        secret_config=secret_config or {},
        message=message,
        on_event=on_event,
        options=options,
    )
