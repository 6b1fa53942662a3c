"""Hooks: callbacks that run before and after a resource's steps, or decide on retries.

The state records only their names. The callbacks exist only while the program that registers them is running.
"""

import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from pulumi.runtime.proto import resource_pb2

from engine.deployment import resource_options
from engine.deployment.callbacks import CallbackFailed, Callbacks
from engine.deployment.operation_context import Run
from engine.errors import EngineError
from engine.provider import PartialFailure, ProviderError
from engine.state.snapshot import ResourceState
from engine.state.urns import parse
from engine.values import wire

Result = TypeVar("Result")

MAX_RETRIES: Final = 100
"""Maximum number of attempts, regardless of the error hooks. Matches Pulumi's limit."""


@dataclass(frozen=True)
class _Hook:
    token: str
    on_dry_run: bool = True
    ignore_errors: bool = False


@dataclass(frozen=True)
class Subject:
    """The resource of a step, before and after it. `action` is create, update or delete."""

    action: str
    old: ResourceState | None = None
    new: ResourceState | None = None

    @property
    def state(self) -> ResourceState:
        """The state whose hooks run: the new one, or the old one for a deletion."""
        state = self.new or self.old
        assert state is not None
        return state

    def names(self, when: str) -> list[str]:
        """Return the names of the hooks that run `Before` or `After` the step."""
        return self.state.resource_hooks.get(f"{when}{self.action.capitalize()}", [])


class Hooks:
    """The hooks of one program. Thread-safe."""

    def __init__(self, run: Run, callbacks: Callbacks) -> None:
        self._run = run
        self._callbacks = callbacks
        self._hooks: dict[str, _Hook] = {}
        self._components: dict[str, Subject] = {}  # by URN: steps that wait for the outputs
        self._lock = threading.Lock()

    def register(self, request: resource_pb2.RegisterResourceHookRequest) -> None:
        """Add a hook. Raises EngineError if the name is taken. Does not block."""
        self._add(request.name, _Hook(request.callback.token, request.on_dry_run, request.ignore_errors))

    def register_error(self, request: resource_pb2.RegisterErrorHookRequest) -> None:
        """Add an error hook. Raises EngineError if the name is taken. Does not block."""
        self._add(request.name, _Hook(request.callback.token))

    def before(
        self, action: str, *, old: ResourceState | None = None, new: ResourceState | None = None
    ) -> None:
        """Run the hooks before a step. Raises EngineError if one fails or is not registered."""
        if not _has_hooks(old, new):
            return
        subject = Subject(action, old, new)
        names = subject.names("Before")
        for name in (*names, *subject.names("After")):
            self._find(name)
        self._call("before", names, subject)

    def after(
        self, action: str, *, old: ResourceState | None = None, new: ResourceState | None = None
    ) -> None:
        """Run the hooks after a step. A failed hook fails the run, but does not undo the step.

        A component's hooks wait until its outputs are registered.
        """
        if not _has_hooks(old, new):
            return
        subject = Subject(action, old, new)
        if not subject.state.custom and subject.action != "delete":
            self._components[subject.state.urn] = subject
            return
        try:
            self._call("after", subject.names("After"), subject)
        except EngineError as error:
            self._fail(error, subject.state.urn)

    def component_done(self, state: ResourceState) -> None:
        """Run the hooks after a component's step. `state` has its outputs."""
        subject = self._components.pop(state.urn, None)
        if subject is None:
            return
        finished = Subject(subject.action, subject.old, state)
        try:
            self._call("after", finished.names("After"), finished)
        except EngineError as error:
            self._fail(error, state.urn)

    def call_with_retries(self, subject: Subject, call: Callable[[], Result]) -> Result:
        """Call a provider, and retry while it fails and an error hook requests a retry.

        A partially created resource is not created again. If a hook fails, the call fails.
        """
        errors: list[str] = []
        while True:
            try:
                return call()
            except PartialFailure as error:
                if subject.action == "create" or not self._should_retry(subject, errors, error):
                    raise
            except ProviderError as error:
                if not self._should_retry(subject, errors, error):
                    raise

    def _fail(self, error: EngineError, urn: str) -> None:
        stop = not self._run.options.continue_on_error
        self._run.fail(str(error), urn=urn, cause=error, stop=stop)

    def _should_retry(self, subject: Subject, errors: list[str], error: ProviderError) -> bool:
        """Call the error hooks. `errors` has the earlier errors, newest first; this one is added."""
        names = subject.state.resource_hooks.get("OnError", ())
        errors.insert(0, str(error))
        if not names:
            return False
        urn = subject.state.urn
        if len(errors) >= MAX_RETRIES:
            self._run.events.diagnostic(
                f"maximum number of error hook retries ({MAX_RETRIES}) reached", severity="warning", urn=urn
            )
            return False
        retry_requests = [self._run_error_hook(name, subject, errors) for name in names]
        if any(retry_requests):
            text = f"retrying {subject.action} due to on-error hook request ({len(errors)}/{MAX_RETRIES})"
            self._run.events.diagnostic(text, severity="warning", urn=urn)
        return any(retry_requests)

    def _run_error_hook(self, name: str, subject: Subject, errors: list[str]) -> bool:
        if name not in self._hooks:  # the error of the call is more important
            text = f"error hook {name!r} was not registered, so it did not run"
            self._run.events.diagnostic(text, severity="warning", urn=subject.state.urn)
            return False
        request = resource_pb2.ErrorHookRequest(
            **_arguments(subject), failed_operation=subject.action, errors=errors
        )
        try:
            response = self._callbacks.call(self._hooks[name].token, request, resource_pb2.ErrorHookResponse)
        except CallbackFailed as error:
            raise ProviderError(f"error hook {name!r} failed: {error}") from error
        if response.error:
            raise ProviderError(f"error hook {name!r} failed: {response.error}")
        return bool(response.retry)

    def _call(self, when: str, names: list[str], subject: Subject) -> None:
        for name in names:
            hook = self._find(name)
            if self._run.preview and not hook.on_dry_run:
                continue
            problem = self._run_hook(hook, subject, after=when == "after")
            if problem and not hook.ignore_errors:
                raise EngineError(f"{problem} ({when} hook {name!r})")
            if problem:
                text = f"{when} {subject.action} hook {name!r} failed: {problem}"
                self._run.events.diagnostic(text, severity="warning", urn=subject.state.urn)

    def _run_hook(self, hook: _Hook, subject: Subject, *, after: bool) -> str:
        request = resource_pb2.ResourceHookRequest(**_arguments(subject))
        if after and subject.new is not None:
            request.new_outputs.CopyFrom(wire.to_struct(subject.new.outputs))
        try:
            return str(self._callbacks.call(hook.token, request, resource_pb2.ResourceHookResponse).error)
        except CallbackFailed as error:
            return str(error)

    def _add(self, name: str, hook: _Hook) -> None:
        with self._lock:
            if not name or name in self._hooks:
                raise EngineError(
                    f"resource hook already registered for name {name!r}; hook names must be unique"
                )
            self._hooks[name] = hook

    def _find(self, name: str) -> _Hook:
        hook = self._hooks.get(name)
        if hook is None:
            raise EngineError(
                f"hook {name!r} was not registered. Hooks exist only while the program that defines them "
                "is running. Run the program with this operation, or remove the hook from the resource "
                "first"
            )
        return hook


def _has_hooks(old: ResourceState | None, new: ResourceState | None) -> bool:
    state = new or old
    return state is not None and bool(state.resource_hooks)


def _arguments(subject: Subject) -> dict[str, Any]:
    """Return the resource fields that all hook requests share."""
    old, new, state = subject.old, subject.new, subject.state
    name = parse(state.urn).name
    fields: dict[str, Any] = {"urn": state.urn, "id": state.id, "name": name, "type": state.type}
    if new is not None:
        fields |= {"new_inputs": wire.to_struct(new.inputs), "new_options": _options(new)}
    if old is not None:
        fields |= {
            "old_inputs": wire.to_struct(old.inputs),
            "old_outputs": wire.to_struct(old.outputs),
            "old_options": _options(old),
        }
    return fields


def _options(state: ResourceState) -> resource_pb2.ResourceOptions:
    timeouts = {name: f"{seconds}s" for name, seconds in state.custom_timeouts.items()}
    options = resource_pb2.ResourceOptions(
        depends_on=state.dependencies,
        protect=state.protect,
        ignore_changes=state.ignore_changes,
        replace_on_changes=state.replace_on_changes,
        provider=state.provider,
        custom_timeouts=resource_pb2.RegisterResourceRequest.CustomTimeouts(**timeouts) if timeouts else None,
        retain_on_delete=state.retain_on_delete,
        deleted_with=state.deleted_with,
        replace_with=state.replace_with,
        additional_secret_outputs=state.additional_secret_outputs,
        hooks=resource_options.hooks_message(state.resource_hooks),
        hide_diff=state.hide_diff,
        parent=state.parent,
    )
    setattr(options, "import", state.import_id)  # a keyword in Python
    return options
