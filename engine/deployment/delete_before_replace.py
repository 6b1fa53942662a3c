"""Deletes a resource and its dependents before a replacement creates them again."""

import threading
from collections.abc import Collection, Iterator

from engine.deployment import resource_diff as plan
from engine.deployment.deletions import needs_call
from engine.deployment.journal import Entry
from engine.deployment.operation_context import Run
from engine.deployment.steps import Steps
from engine.errors import EngineError
from engine.reporting.events import Op
from engine.state.snapshot import ResourceState


class DeleteBeforeReplace:
    """Deletes a resource and its dependents before a replacement creates it again.

    Thread-safe. A dependent that the program has already registered is kept. Any other dependent is deleted,
    and its registration waits for the deletion (`await_deletion`).
    """

    def __init__(self, run: Run, steps: Steps) -> None:
        self.deleted: set[str] = set()
        """URNs of the deleted resources, which are created again when the program registers them."""
        self._run = run
        self._steps = steps
        self._selection_lock = threading.Lock()
        self._deletion_done: dict[str, threading.Event] = {}  # by URN: set when the deletion has finished

    def delete_with_dependents(self, root: Entry, registered: Collection[str]) -> None:
        """Delete the resource and the dependents that must be replaced too.

        They are recorded as pending replacements. `registered` has the URNs that the program has registered
        so far. These cannot depend on the root any more.
        """
        done = threading.Event()
        try:
            selected, other_deletions = self._select_dependents(root, registered, done)
            for other_deletion in other_deletions:
                other_deletion.wait()
            deleted = {root.state.urn, *(entry.state.urn for entry in selected)}
            self.deleted |= deleted
            for entry in reversed(selected):
                self._delete(entry, deleted)
            self._delete(root, deleted - {root.state.deleted_with})
        finally:
            done.set()

    def await_deletion(self, urn: str) -> None:
        """Wait until a resource that is registered now is no longer being deleted."""
        done = self._deletion_done.get(urn)
        if done is not None:
            done.wait()

    def _select_dependents(
        self, root: Entry, registered: Collection[str], done: threading.Event
    ) -> tuple[list[Entry], list[threading.Event]]:
        """Return the dependents to delete, and an event for each one that another replacement deletes."""
        with self._selection_lock:
            dependents = list(self._dependents(root, registered))
            for entry in dependents:
                if entry.state.protect:
                    raise _protected_dependent_error(entry.state.urn, root.state.urn)
            other_deletions = [
                event
                for entry in dependents
                if (event := self._deletion_done.get(entry.state.urn)) is not None
            ]
            unclaimed = [entry for entry in dependents if entry.state.urn not in self._deletion_done]
            self._deletion_done.update(dict.fromkeys((entry.state.urn for entry in unclaimed), done))
            # Check again, because the program may have registered some dependents during the provider diffs.
            # Later registrations wait for the deletion.
            return [entry for entry in unclaimed if entry.state.urn not in registered], other_deletions

    def _delete(self, entry: Entry, deleted: Collection[str]) -> None:
        self._steps.delete(entry, Op.DELETE_REPLACED, call=needs_call(entry.state, deleted), keep=True)

    def _dependents(self, root: Entry, registered: Collection[str]) -> Iterator[Entry]:
        replaced = {root.state.urn}
        related = {root.state.urn}
        for entry in self._run.journal.entries():
            state = entry.state
            if state.delete or state.urn in registered or not related & state.needs():
                continue
            related.add(state.urn)
            if not state.pending_replacement and self._is_replaced_too(state, replaced):
                replaced.add(state.urn)
                yield entry

    def _is_replaced_too(self, state: ResourceState, replaced: set[str]) -> bool:
        """Return whether the replacements force this resource to be replaced too.

        Its provider is asked for a diff in which the affected inputs are unknown.
        """
        if not state.custom or state.external:
            return False
        provider_urn = state.provider.rpartition("::")[0]
        if replaced.intersection({provider_urn, state.deleted_with, *state.replace_with}):
            return True
        news = plan.with_unknowns(state, replaced)
        provider = self._steps.provider_for(state)
        if news is None or provider is None:
            return False
        diff = self._run.call(
            provider.diff,
            urn=state.urn,
            id=state.id,
            old_inputs=state.inputs,
            old_outputs=state.outputs,
            news=news,
            ignore_changes=state.ignore_changes,
        )
        diff = plan.with_fallback_diff(diff, state.inputs, news)
        return bool(plan.with_replacements(diff, state.replace_on_changes, init_errors=False).replaces)


def _protected_dependent_error(urn: str, root: str) -> EngineError:
    return EngineError(
        f"unable to replace resource {urn!r} as part of replacing {root!r}: it is protected. "
        "To unprotect it, remove the `protect` flag from the resource in the program and update, or use "
        "`state unprotect`"
    )
