"""Adopts the resources that interrupted creates left behind, or warns about them.

Pulumi's engine cannot know the result of an interrupted create, and leaves it to the user. Some providers can
prove that a resource came from that call. The resource is then recorded as incomplete, and the ordinary steps
update, replace or delete it. This module changes no resource, so previews and updates both run it.
"""

from typing import Final

from engine.deployment.operation_context import Run, Stopped
from engine.deployment.refresh import without_references
from engine.deployment.resource_diff import with_secrets
from engine.deployment.steps import Steps
from engine.deployment.targets import Targets
from engine.errors import EngineError
from engine.provider import (
    CreateResult,
    FindsCreated,
    OwnerUnknown,
    Provider,
    ProviderError,
    without_creation_id,
)
from engine.state.codec import now
from engine.state.snapshot import PendingOperation, ResourceState, altered

_INCOMPLETE: Final = "its creation was interrupted"
"""The init error of an adopted resource. It causes an update, which completes the resource and awaits it."""


class Recovery:
    """Resolves the pending creations of the resources that a run may change.

    A creation stays pending if its provider cannot look up created resources.
    """

    def __init__(self, run: Run, steps: Steps, targets: Targets) -> None:
        self._run = run
        self._steps = steps
        self._targets = targets

    def adopt_created(self) -> None:
        """Record the resources of interrupted creations. Errors are added to the run's diagnostics."""
        for operation in self._run.journal.pending_creates:
            try:
                self._resolve(operation)
            except Stopped:
                return
            except (ProviderError, EngineError) as error:
                text = f"cannot look up the result of its interrupted creation: {error}"
                self._run.fail(text, urn=operation.resource.urn, cause=error)

    def _resolve(self, operation: PendingOperation) -> None:
        state = operation.resource
        if not self._targets.covers(state):
            return
        provider = self._provider(state)
        if not isinstance(provider, FindsCreated):
            return
        self._run.check()
        try:
            created = self._run.call(provider.find_created, urn=state.urn, inputs=state.inputs)
        except OwnerUnknown as error:
            created = None
            if not self._is_recorded(state.type, error.id):
                self._warn(
                    state,
                    f"{error}. It is left unchanged. If it belongs to this stack, set the resource option "
                    f"import_={error.id!r}",
                )
        self._run.check()
        # If the resource is already recorded, it existed before, so the interrupted call was rejected.
        if created is None or self._is_recorded(state.type, created.id):
            self._run.journal.resolve_create(operation)
            return
        replaced = self._run.journal.old(state.urn)
        if replaced is not None and replaced.state.protect and not replaced.state.pending_replacement:
            # Adoption would schedule the deletion of the recorded resource.
            self._warn(
                state,
                f"this stack created {created.id} to replace {replaced.state.id}, which is protected. Both "
                f"are "
                "left unchanged. To finish the replacement, run `state unprotect` and update again",
            )
            return
        self._warn(state, f"adopting {created.id}, which this stack created")
        self._run.journal.adopt(operation, self._adopted_state(state, created))

    def _provider(self, state: ResourceState) -> Provider | None:
        """Return the provider of the interrupted call, or None if it is no longer recorded."""
        urn, _, id_ = state.provider.rpartition("::")
        if not state.custom or self._run.journal.provider(urn, id_) is None:
            return None
        return self._steps.provider_for(state)

    def _is_recorded(self, type_: str, id_: str) -> bool:
        """Return whether the state has this resource. One with a pending replacement counts as deleted."""
        states = (entry.state for entry in self._run.journal.entries())
        return any(
            (state.type, state.id) == (type_, id_) and not state.pending_replacement for state in states
        )

    def _adopted_state(self, state: ResourceState, created: CreateResult) -> ResourceState:
        """Return the state to record. It keeps the options of the create, such as `protect`."""
        timestamp = now()
        state = altered(state, id=created.id, inputs=without_creation_id(state.inputs))
        outputs = with_secrets(created.outputs, state)
        state = altered(
            state, outputs=outputs, init_errors=(_INCOMPLETE,), created=timestamp, modified=timestamp
        )
        # A refresh or a targeted update may have removed dependencies since.
        removed_urns = state.needs() - {entry.state.urn for entry in self._run.journal.entries()}
        return without_references(state, removed_urns, dict.fromkeys(removed_urns, ""))

    def _warn(self, state: ResourceState, text: str) -> None:
        self._run.events.diagnostic(f"{_INCOMPLETE}; {text}", severity="warning", urn=state.urn)


def warn_about_pending_creates(run: Run) -> None:
    """Warn the user about resources that may exist without being recorded."""
    pending = run.journal.pending_creates
    if not pending:
        return
    names = ", ".join(operation.resource.urn for operation in pending)
    text = (
        f"Attempting to deploy or update resources with {len(pending)} pending operations from "
        f"previous deployment; these may exist without being recorded: {names}. "
        "Check, then refresh with clear_pending_creates"
    )
    run.events.diagnostic(text, severity="warning")
