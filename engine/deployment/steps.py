"""Steps of an operation: provider calls with their records and events.

Each step reports its start, records its call as pending, makes the call, and records and reports the result.
A failed step stops the run. Steps that are already running finish and are recorded.
"""

import contextlib
import dataclasses
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

from engine.deployment.hooks import Hooks, Subject
from engine.deployment.journal import Closed, Entry
from engine.deployment.operation_context import Arguments, Result, Run, StepFailed, Stopped
from engine.deployment.provider_instances import ProviderResources, Providers
from engine.deployment.resource_diff import copy_secret_marks, with_secrets
from engine.errors import BackendError, CheckpointRefused, EngineError
from engine.provider import (
    CREATION_ID,
    DiffResult,
    MarksCreated,
    PartialFailure,
    Properties,
    Provider,
    ProviderError,
)
from engine.reporting.events import Op, Step
from engine.reporting.masking import masked_reasons
from engine.state.codec import now
from engine.state.snapshot import ResourceState, altered
from engine.state.urns import is_provider_type
from engine.values.model import same
from kn_common.kubernetes_client import progress

_FATAL: Final = (BackendError, CheckpointRefused, Closed)
"""Errors that always stop the operation, because its steps could not be recorded."""

NO_DIFF: Final = DiffResult(changes=False)


class Protected(EngineError):
    """A step tried to delete a protected resource. Other deletions continue, and the operation fails."""


@dataclasses.dataclass
class Outcome:
    """The result of a step if it differs from what was reported at its start.

    It is either a new state or a different step.
    """

    new: ResourceState | None = None
    step: Step | None = None
    counted: bool = True


class Steps:
    """Executes single steps. Thread-safe.

    A method returns when its step is recorded, or raises Stopped.
    """

    def __init__(self, run: Run, providers: Providers, hooks: Hooks) -> None:
        self.provider_resources = ProviderResources(providers)
        self._run = run
        self._providers = providers
        self._journal = run.journal
        self._hooks = hooks

    def provider_for(self, state: ResourceState) -> Provider | None:
        """Return the resource's provider, or None for a component."""
        if not state.custom:
            return None
        return (
            self.provider_resources if is_provider_type(state.type) else self._providers.get(state.provider)
        )

    def same(self, new: ResourceState, old: Entry) -> ResourceState:
        """Keep a resource and record its new options. Makes no provider call."""
        before = old.state
        state = altered(
            new, id=before.id, outputs=before.outputs, created=before.created, modified=before.modified
        )
        if state == before and same(state.inputs, before.inputs):
            state = before
        elif state.custom:  # the set of secret outputs may have changed
            state = altered(state, outputs=with_secrets(before.outputs, state))
        with self.running(Step(op=Op.SAME, old=before, new=state)):
            if is_provider_type(state.type):
                self.provider_resources.keep(state.urn, state.id, state.inputs)
            self._journal.record(state, old=old)
        return state

    def create(
        self, new: ResourceState, old: Entry | None = None, diff: DiffResult = NO_DIFF
    ) -> ResourceState:
        """Create a resource, or the replacement of `old`."""
        op = Op.CREATE if old is None else Op.CREATE_REPLACEMENT
        with self.running(_step(op, old.state if old else None, new, diff)) as outcome:
            self._hooks.before("create", new=new)
            provider = self.provider_for(new)
            if provider is None:
                state = _with_timestamps(new)
                self._record_new(state, old, None)
            else:
                state = self._create(new, provider, old)
            outcome.new = state
            self._hooks.after("create", new=state)
        return state

    def update(self, new: ResourceState, old: Entry, diff: DiffResult = NO_DIFF) -> ResourceState:
        """Update a resource in place."""
        before = old.state
        desired = altered(new, id=before.id, created=before.created, modified=before.modified)
        with self.running(_step(Op.UPDATE, before, desired, diff)) as outcome:
            self._hooks.before("update", old=before, new=desired)
            provider = self.provider_for(new)
            if provider is None:
                state = altered(desired, outputs=before.outputs)
                self._journal.record(state, old=old)
            else:
                state = self._update(desired, provider, old)
            outcome.new = state
            self._hooks.after("update", old=before, new=state)
        return state

    def report_replacement(self, new: ResourceState, old: ResourceState, diff: DiffResult) -> None:
        """Report a replacement. Other steps do the work."""
        with self.running(_step(Op.REPLACE, old, new, diff)):
            pass

    def delete(self, entry: Entry, op: Op, *, call: bool = True, keep: bool = False) -> None:
        """Delete a resource.

        Without `call` only the record is deleted. With `keep` the record stays as a pending replacement.
        """
        state = entry.state
        with self.running(Step(op=op, old=state, logical=op is Op.DELETE)):
            self._hooks.before("delete", old=state)
            if state.protect and op is Op.DELETE:
                raise _protected_error(state)
            token = self._delete(state) if call and not self._run.preview else None
            if keep:
                self._journal.mark(entry, token=token, pending_replacement=True)
            else:
                self._journal.remove(entry, token=token)
            self._hooks.after("delete", old=state)

    def read(self, new: ResourceState, old: Entry | None) -> ResourceState:
        """Read a resource that the stack does not manage, and record it.

        It replaces a managed resource with a different ID. A managed resource with the same ID becomes
        unmanaged.
        """
        before = old.state if old else None
        replacing = before is not None and not before.external and before.id != new.id
        step = Step(op=Op.READ_REPLACEMENT if replacing else Op.READ, old=before, new=new)
        with self.running(step) as outcome:
            state = self._read(new, before)
            if before is not None and state == before and same(state.outputs, before.outputs):
                state = before  # no write is needed, and secrets keep their ciphertexts
            outcome.new = state
            if old is not None and replacing:
                self._journal.supersede(state, old)
            else:
                self._journal.record(state, old=old)
            outcome.counted = before is None or before.outputs != state.outputs
            if state.init_errors:
                raise PartialFailure(id=state.id, outputs=state.outputs, reasons=state.init_errors)
        if before is not None and replacing:
            self.report_replacement(state, before, NO_DIFF)
        return state

    def import_(self, new: ResourceState, old: Entry | None) -> ResourceState:
        """Record an existing resource as its provider reads it. `old` is the entry that it replaces."""
        before = old.state if old else None
        replacing = before is not None and not before.pending_replacement
        op = Op.IMPORT_REPLACEMENT if replacing else Op.IMPORT
        with self.running(Step(op=op, old=before, new=new, logical=not replacing)) as outcome:
            with self._track_pending_call("importing", new) as token:
                state = outcome.new = self._read_for_import(new)
            if replacing and before is not None and not before.external and state.id == before.id:
                # This is the recorded resource with its ID in another form, so it must not be deleted.
                replacing = False
                outcome.step = Step(op=Op.IMPORT, old=before, new=state)
                self._journal.record(state, old=old, token=token)
            else:
                self._record_new(state, old, token)
        if before is not None and replacing:
            self.report_replacement(state, before, NO_DIFF)
        return state

    @contextlib.contextmanager
    def running(self, step: Step, *, fatal: bool = True) -> Iterator[Outcome]:
        """Report the start and the end of a step. The block may change the yielded outcome.

        If `fatal` is false, other steps continue after this one fails.
        """
        self._run.check()
        events = self._run.events
        events.report_start(step)
        outcome = Outcome()
        try:
            yield outcome
        except Stopped:
            raise
        # Providers may raise anything. Any exception fails the step and ends the run.
        except Exception as error:
            text = str(error) or repr(error)
            self._run.fail(text, urn=step.urn, cause=error, stop=fatal and not self._continues_after(error))
            events.report_failure(step)
            raise StepFailed from error
        started_step, step = step, outcome.step or step
        if outcome.new is not None:
            step = dataclasses.replace(step, new=outcome.new)
        outputs_deferred = not step.state.custom and step.new is not None  # a component's outputs come later
        events.report_end(
            step,
            silent=outputs_deferred and started_step.op is not Op.REFRESH and not self._run.preview,
            counted=outcome.counted,
        )

    def _continues_after(self, error: Exception) -> bool:
        """Return whether the operation continues after this error."""
        continues = self._run.options.continue_on_error and not isinstance(error, _FATAL)
        return continues or isinstance(error, Protected)

    def _create(self, new: ResourceState, provider: Provider, old: Entry | None) -> ResourceState:
        request_state = self._with_creation_id(new, provider)
        with self._track_pending_call("creating", request_state) as token:
            try:
                result = self._call(
                    Subject("create", new=new),
                    provider.create,
                    urn=new.urn,
                    inputs=request_state.inputs,
                    timeout=new.custom_timeouts.get("create"),
                    preview=self._run.preview,
                )
            except PartialFailure as failure:
                partial = _with_result(new, failure.outputs, id_=failure.id, reasons=failure.reasons)
                self._record_new(_with_timestamps(partial), old, token)
                raise
        if not result.id and not self._run.preview:
            raise EngineError("the provider created the resource but returned no id for it")
        state = _with_timestamps(_with_result(new, result.outputs, id_=result.id))
        self._record_new(state, old, token)
        return state

    def _with_creation_id(self, new: ResourceState, provider: Provider) -> ResourceState:
        """Add a new creation ID to the inputs, if the provider can write it with the resource.

        The ID is stored in the inputs because Pulumi's CLI and earlier releases preserve them.
        """
        can_mark = isinstance(provider, MarksCreated) and provider.can_mark(urn=new.urn, inputs=new.inputs)
        if self._run.preview or not can_mark:
            return new
        return altered(new, inputs={**new.inputs, CREATION_ID: uuid.uuid4().hex})

    def _update(self, new: ResourceState, provider: Provider, old: Entry) -> ResourceState:
        before = old.state
        with self._track_pending_call("updating", new) as token:
            try:
                outputs = self._call(
                    Subject("update", before, new),
                    provider.update,
                    urn=new.urn,
                    id=before.id,
                    old_inputs=before.inputs,
                    old_outputs=before.outputs,
                    news=new.inputs,
                    timeout=new.custom_timeouts.get("update"),
                    ignore_changes=new.ignore_changes,
                    preview=self._run.preview,
                )
            except PartialFailure as failure:
                # The old inputs stay, so that the next run sees the difference and continues.
                partial = _with_result(new, failure.outputs, reasons=failure.reasons)
                partial = altered(partial, inputs=before.inputs, modified=now())
                self._journal.record(partial, old=old, token=token)
                raise
        state = altered(_with_result(new, outputs), modified=now())
        self._journal.record(state, old=old, token=token)
        return state

    def _delete(self, state: ResourceState) -> int | None:
        provider = self.provider_for(state)
        if provider is None:
            return None
        with self._track_pending_call("deleting", state) as token:
            self._call(
                Subject("delete", state),
                provider.delete,
                urn=state.urn,
                id=state.id,
                old_inputs=state.inputs,
                old_outputs=state.outputs,
                timeout=state.custom_timeouts.get("delete"),
            )
        return token

    def _read(self, new: ResourceState, before: ResourceState | None) -> ResourceState:
        if not new.id:  # in a preview, for a resource that is not created yet
            return new
        provider = self._provider(new)
        result = self._run.call(provider.read, urn=new.urn, id=new.id, inputs=new.inputs, outputs=new.inputs)
        if result.id is None:
            raise ProviderError(f"no {new.type} with the id {new.id!r} exists")
        reasons = masked_reasons(result.reasons, new.inputs)
        state = _with_result(new, result.outputs, id_=result.id, reasons=reasons)
        if before is None:
            return state
        changed = not (same(before.inputs, state.inputs) and same(before.outputs, state.outputs))
        return altered(state, created=before.created, modified=now() if changed else before.modified)

    def _read_for_import(self, new: ResourceState) -> ResourceState:
        """Return the resource to import, as its provider reads it."""
        result = self._run.call(
            self._provider(new).read,
            urn=new.urn,
            id=new.import_id,
            inputs={},
            outputs={},
            timeout=new.custom_timeouts.get("read"),
        )
        if result.id is None:
            raise ProviderError(f"resource {new.import_id!r} does not exist")
        if new.inputs and not (result.inputs or self._run.preview):
            raise ProviderError(
                f"the provider of {new.type} does not support importing: it returned no inputs for "
                f"{new.import_id!r}; remove the `import_` option"
            )
        reasons = masked_reasons(result.reasons, new.inputs)
        new = altered(new, inputs=copy_secret_marks(result.inputs, new.inputs))
        return _with_timestamps(
            _with_result(new, result.outputs, id_=result.id or new.import_id, reasons=reasons)
        )

    def _provider(self, state: ResourceState) -> Provider:
        provider = self.provider_for(state)
        assert provider is not None
        return provider

    def _record_new(self, state: ResourceState, old: Entry | None, token: int | None) -> None:
        if old is None:
            self._journal.record(state, token=token)
        else:
            self._journal.supersede(state, old, token=token)

    def _call(
        self,
        subject: Subject,
        function: Callable[Arguments, Result],
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> Result:
        """Call a provider. The resource's error hooks decide whether a failed call is retried."""
        report = partial(self._report, subject)
        with progress.receiving(report, partial(report, ephemeral=False)):
            if not subject.state.resource_hooks:
                return self._run.call(function, *args, **kwargs)
            return self._hooks.call_with_retries(subject, lambda: self._run.call(function, *args, **kwargs))

    def _report(self, subject: Subject, text: str, *, ephemeral: bool = True) -> None:
        """Report a message of a running call for its resource."""
        self._run.events.diagnostic(text, severity="info", urn=subject.state.urn, ephemeral=ephemeral)

    @contextlib.contextmanager
    def _track_pending_call(self, kind: str, state: ResourceState) -> Iterator[int | None]:
        """Record a provider call as pending while it runs.

        After a ProviderError nothing has changed, so the record is removed. After any other exception the
        outcome is unknown, so the record is kept for the next run.
        """
        if is_provider_type(state.type):
            yield None  # provider instances live in this process, so a crash leaves nothing behind
            return
        token = self._journal.begin(kind, state)
        try:
            yield token
        except PartialFailure:
            raise
        except ProviderError:
            self._journal.abandon(token)
            raise


def _step(op: Op, old: ResourceState | None, new: ResourceState, diff: DiffResult) -> Step:
    return Step(
        op=op,
        old=old,
        new=new,
        keys=diff.replaces,
        diffs=diff.diffs,
        detailed=diff.detailed,
        logical=op is not Op.CREATE_REPLACEMENT,
    )


def _with_result(
    new: ResourceState, outputs: Properties, *, id_: str | None = None, reasons: tuple[str, ...] = ()
) -> ResourceState:
    return altered(
        new,
        id=new.id if id_ is None else id_,
        outputs=with_secrets(outputs, new),
        init_errors=reasons,
    )


def _with_timestamps(state: ResourceState) -> ResourceState:
    timestamp = now()
    return altered(state, created=timestamp, modified=timestamp)


def _protected_error(state: ResourceState) -> Protected:
    return Protected(
        f"resource {state.urn!r} cannot be deleted because it is protected. To unprotect it, remove the "
        "`protect` flag from the resource in the program and update, or use `state unprotect`"
    )
