"""One operation on one stack, from the loaded checkpoint to the stored result.

`api` uses it while it holds the stack's lock.
"""

import asyncio
import contextvars
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, TypeVar

from pulumi import RunError

from engine.cancellation import Supervision
from engine.deployment.callbacks import Callbacks
from engine.deployment.default_providers import BUILTIN, reject_unsupported_keys
from engine.deployment.deletions import Deletions
from engine.deployment.hooks import Hooks
from engine.deployment.invokes import Invokes
from engine.deployment.journal import Journal
from engine.deployment.operation_context import Request, Run
from engine.deployment.pending_creates import Recovery, warn_about_pending_creates
from engine.deployment.provider_instances import Providers
from engine.deployment.refresh import Refresh
from engine.deployment.registration import Registrar
from engine.deployment.remote_components import Components
from engine.deployment.stack_references import Builtin
from engine.deployment.steps import Steps
from engine.deployment.targets import Patterns, Targets, unknown_target_message
from engine.deployment.transforms import Transforms
from engine.deployment.update_reporter import UpdateReporter
from engine.deployment.worker_threads import Workers
from engine.errors import EngineError
from engine.program import runner as program
from engine.program.resource_monitor import Monitor
from engine.provider import Properties, ProviderFactory
from engine.reporting.events import Events
from engine.results import StepRecord, record_of
from engine.stack_reader import StackReader
from engine.state import urns
from engine.state.checkpoint import Document
from engine.state.codec import Codec
from engine.state.encryption import Secrets
from engine.state.snapshot import Snapshot
from kn_common.state_storage.stack_files import ABSENT, Storage, checkpoint_version
from kn_common.state_storage.stack_names import StackRef

_Argument = TypeVar("_Argument")

_UNSUPPORTED_BY_CLI = "The Pulumi CLI does not support"
"""The SDK's error message for a feature that the engine did not advertise."""


class Operation:
    """An operation in progress. Without `storage` it is a preview and stores nothing."""

    def __init__(
        self,
        stack: StackRef,
        data: bytes | None,
        document: Document,
        secrets: Secrets,
        *,
        storage: Storage | None,
        factories: Mapping[str, ProviderFactory],
        reader: StackReader,
        workers: Workers,
        parallel: int,
        request: Request,
    ) -> None:
        self.data = data
        """Contents of the current checkpoint file, or None if there is none yet."""
        self._stack = stack
        self._secrets = secrets
        self._storage = storage
        self._request = request
        self._codec = Codec(secrets)
        self._workers = workers
        snapshot = self._codec.decode(document)
        self.journal = Journal(snapshot, self._save if storage is not None else None)
        self._events = Events(request.on_event, planning=storage is None, hidden=request.hidden)
        limit = parallel if request.options.parallel is None else request.options.parallel
        self.run = Run(
            stack,
            self.journal,
            self._events,
            preview=storage is None,
            parallel=limit,
            options=request.options,
        )
        self._targets = Targets(request.options)
        has_selection = self._targets.limited or self._targets.replaced
        self._recorded = frozenset(state.urn for state in snapshot.resources if has_selection)
        builtin = Builtin(stack, reader, self.journal.new)
        self._providers = Providers({BUILTIN: lambda: builtin, **factories}, self.journal.provider)
        self._callbacks = Callbacks()
        self._hooks = Hooks(self.run, self._callbacks)
        self._transforms = Transforms(self._callbacks)
        self._steps = Steps(self.run, self._providers, self._hooks)
        name = f"{stack.project}-{stack.name}"
        self._stack_urn = urns.make(stack.name, stack.project, "", urns.STACK_TYPE, name)

    @property
    def changes(self) -> dict[str, int]:
        """The steps done so far, by kind."""
        return dict(self._events.changes)

    @property
    def steps(self) -> tuple[StepRecord, ...]:
        """The steps done so far, in order."""
        return tuple(map(record_of, self._events.steps))

    @property
    def outputs(self) -> Properties:
        """The stack's current outputs, secrets wrapped."""
        old = self.journal.old(self._stack_urn)
        state = self.journal.new(self._stack_urn) or (old.state if old else None)
        return state.outputs if state else {}

    @property
    def version(self) -> str:
        """The version of the current state."""
        return checkpoint_version(self.data) if self.data is not None and self.journal.deployed else ABSENT

    def update(self, inline_program: Callable[[], object]) -> None:
        """Run the program and bring every resource to its desired state. Raises UpdateFailed."""
        with self._reporter("update"):
            self._run_supervised(self._update, inline_program)

    def destroy(self, inline_program: Callable[[], object] | None = None) -> None:
        """Delete every recorded resource. Raises UpdateFailed if one is left.

        A program is run first, because it may set options and hooks of the recorded resources.
        """
        with self._reporter("destroy"):
            self._run_supervised(self._destroy, inline_program)

    def refresh(self, *, clear_pending_creates: bool) -> None:
        """Record the state that the providers read. Raises UpdateFailed if one of them failed."""
        with self._reporter("refresh"):
            self._run_supervised(self._refresh, clear_pending_creates)

    def _update(self, inline_program: Callable[[], object]) -> None:
        reject_unsupported_keys(self._request.all_config)
        self._resolve_pending_operations()
        self._refresh_first(recreate_terminating=True)
        self._reject_unknown_urns(self._targets.replaced)
        if self.run.stopped:
            return
        registrar = self._registrar()
        deletions = self._deletions()

        def finish() -> None:
            self._reject_unknown_urns(self._targets.named, registrar.claimed, stop=False)
            deletions.delete_unregistered(registrar.claimed, registrar.failed_urns)

        monitor = self._monitor(registrar, finish)
        self._run_program(inline_program, monitor)
        self._store_outputs(monitor.stack_outputs)

    def _destroy(self, inline_program: Callable[[], object] | None) -> None:
        self._reject_unknown_urns(self._targets.named)
        if not self.run.stopped:
            self._adopt_created()
            self._refresh_first()
        if self.run.stopped:
            return
        deletions = self._deletions()
        if inline_program is None:
            deletions.delete_unregistered()
            return

        def finish() -> None:
            self.journal.rebase()
            deletions.delete_unregistered()

        self._run_program(inline_program, self._monitor(self._registrar(destroying=True), finish))

    def _refresh(self, clear_pending_creates: bool) -> None:
        if clear_pending_creates:
            self.journal.clear_pending_creates()
        warn_about_pending_creates(self.run)
        self._reject_unknown_urns(self._targets.named)
        self._reject_unknown_urns(self._targets.excluded)
        if not self.run.stopped:
            self._refresher(standalone=True).refresh_all()

    def _reporter(self, kind: str) -> UpdateReporter:
        record = None if self._storage is None else self._record_history
        return UpdateReporter(self.run, self._request, kind, secrets=self._secrets, record=record)

    def _run_supervised(self, work: Callable[[_Argument], None], argument: _Argument) -> None:
        """Run `work`, under supervision if the operation can be cancelled."""
        if not self._targets.limited:
            self._providers.reject_unsupported(entry.state for entry in self.journal.entries())
        cancellation = self._request.options.cancellation
        if cancellation is None:
            work(argument)
        elif cancellation.cancelled:
            self.run.cancel()
        else:
            Supervision(cancellation, self._workers.run, lambda: self.journal.has_pending_calls).run(
                partial(work, argument), cancel=self._cancel, abandon=self._abandon
            )

    def _cancel(self) -> None:
        self.run.cancel()
        self._providers.cancel()

    def _abandon(self) -> None:
        self.run.cancel()
        try:
            self.journal.close()
        except EngineError as error:
            self.run.fail(str(error), cause=error)

    def _registrar(self, *, destroying: bool = False) -> Registrar:
        request = self._request
        return Registrar(
            self.run,
            self._steps,
            self._targets,
            self._transforms,
            request.all_config,
            frozenset(request.secret_config),
            destroying=destroying,
        )

    def _monitor(self, registrar: Registrar, finish: Callable[[], None]) -> Monitor:
        components = Components(self.run, registrar, self._providers, self._workers)
        invokes = Invokes(self.run, registrar, self._providers, self._transforms)
        return Monitor(self.run, registrar, components, invokes, self._transforms, self._hooks, finish)

    def _deletions(self) -> Deletions:
        return Deletions(self.run, self._steps, self._workers, self._targets)

    def _refresh_first(self, *, recreate_terminating: bool = False) -> None:
        if self._request.options.refresh:
            self._refresher(recreate_terminating=recreate_terminating).refresh_all()

    def _refresher(self, *, standalone: bool = False, recreate_terminating: bool = False) -> Refresh:
        return Refresh(
            self.run,
            self._steps,
            self._workers,
            self._targets,
            standalone=standalone,
            recreate_terminating=recreate_terminating,
        )

    def _reject_unknown_urns(
        self, patterns: Patterns, registered: frozenset[str] = frozenset(), *, stop: bool = True
    ) -> None:
        """Report an error for each given URN that no resource has."""
        if not patterns:
            return
        for urn in patterns.unknown(registered | self._recorded):
            self.run.fail(unknown_target_message(urn), stop=stop)

    def _run_program(self, inline_program: Callable[[], object], monitor: Monitor) -> None:
        try:
            contextvars.copy_context().run(
                program.execute,
                inline_program,
                self.run,
                monitor,
                self._callbacks,
                self._workers,
                config=self._request.all_config,
                secret_keys=frozenset(self._request.secret_config),
            )
        except asyncio.CancelledError:
            if not self.run.canceled:
                raise
        except RunError as error:
            if not self.run.failed:  # otherwise the engine itself stopped the program
                self.run.fail(str(error), cause=error)
        # The program is user code, so any exception from it is a failed operation, not an engine error.
        except Exception as error:
            if not self.run.failed:
                self.run.fail(_program_error(error), cause=error)
        if not monitor.completed and not self.run.failed:
            self.run.fail("the program exited before all resource operations completed")

    def _store_outputs(self, outputs: Properties | None) -> None:
        urn = self._stack_urn
        state = self.journal.new(urn)
        if state is None:
            return
        if outputs is not None:
            # After a failure, outputs that the program did not reach keep their old values.
            old_outputs = state.outputs if self.run.failed else {}
            state = self.journal.amend(urn, outputs={**old_outputs, **outputs})
        self._events.outputs(state)

    def _resolve_pending_operations(self) -> None:
        """Determine the result of provider calls that an earlier run started and did not finish."""
        self._adopt_created()
        warn_about_pending_creates(self.run)
        self._refresher().resolve_interrupted_operations(self.journal.interrupted)

    def _adopt_created(self) -> None:
        Recovery(self.run, self._steps, self._targets).adopt_created()

    def _save(self, snapshot: Snapshot, *, forced: bool) -> None:
        assert self._storage is not None
        data = self._codec.encode(self._stack.full_name, snapshot)
        self._storage.save(self._stack, data, forced=forced)
        self.data = data

    def _record_history(self, entry: dict[str, Any]) -> None:
        if self._storage is not None and self.data is not None:
            self._storage.record(self._stack, entry, self.data)


def _program_error(error: Exception) -> str:
    text = f"the program raised {type(error).__name__}: {error}"
    if _UNSUPPORTED_BY_CLI not in text:
        return text
    return (
        f"{text} (This refers to the standalone engine, which does not support the feature. Remove it, or "
        "run the stack with Pulumi's own engine)"
    )
