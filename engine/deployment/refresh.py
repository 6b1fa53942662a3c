"""Refresh: updates the recorded resources from their providers, without running the program."""

import contextlib
import dataclasses
from collections.abc import Iterable

from engine.deployment import resource_diff as plan
from engine.deployment.journal import Entry
from engine.deployment.operation_context import Run, Stopped
from engine.deployment.resource_diff import copy_secret_marks, with_secrets
from engine.deployment.steps import Steps
from engine.deployment.targets import Targets
from engine.deployment.worker_threads import Workers
from engine.errors import EngineError
from engine.provider import DetectsTerminating, DiffResult, PropertyDiff, Provider, ProviderError
from engine.reporting.events import Op, Step
from engine.reporting.masking import masked_reasons
from engine.state.codec import now
from engine.state.snapshot import ResourceState, altered
from engine.state.urns import is_provider_type
from engine.values.model import same


class Refresh:
    """Reads every managed resource and records its current state. Missing resources are removed.

    A standalone refresh reports the kind of change of each resource. Before an update, every step is reported
    as a refresh. With `recreate_terminating`, a resource that is being deleted counts as missing, so that the
    update creates it again.
    """

    def __init__(
        self,
        run: Run,
        steps: Steps,
        workers: Workers,
        targets: Targets,
        *,
        standalone: bool = False,
        recreate_terminating: bool = False,
    ) -> None:
        self._run = run
        self._steps = steps
        self._workers = workers
        self._targets = targets
        self._standalone = standalone
        self._recreate_terminating = recreate_terminating

    def refresh_all(self) -> None:
        """Refresh the resources in parallel.

        Errors are added to the run's diagnostics and do not stop other reads.
        """
        entries = self._run.journal.entries()
        readable = set(map(id, self._targets.readable([entry.state for entry in entries])))
        with self._workers.executor(self._run.parallel) as pool:
            list(pool.map(self._refresh, [entry for entry in entries if id(entry.state) in readable]))
        self._prune_references(entries)
        if self._run.failed:
            self._run.halt()

    def resolve_interrupted_operations(self, urns: Iterable[str]) -> None:
        """Read the resources whose update or deletion was interrupted, before any other step.

        Pulumi uses the old record instead, so it does not notice that a resource was partly changed or
        deleted.
        """
        entries = self._run.journal.entries()
        interrupted = [
            entry for urn in urns if (entry := self._run.journal.old(urn)) and _is_readable(entry.state)
        ]
        with self._workers.executor(self._run.parallel) as pool:
            list(pool.map(self._resolve_entry, interrupted))
        self._prune_references(entries)

    def _resolve_entry(self, entry: Entry) -> None:
        try:
            after = self._read_live_state(entry.state)
        except (ProviderError, EngineError) as error:
            text = f"cannot read the resource after an interrupted operation: {error}"
            self._run.fail(text, urn=entry.state.urn, cause=error)
            return
        self._run.journal.resolve_interrupted(entry.state.urn)
        if after is None:
            self._run.journal.remove(entry)
        elif not _is_unchanged(entry.state, after):
            self._record_live_state(entry, after)

    def _refresh(self, entry: Entry) -> None:
        before = entry.state
        with (
            contextlib.suppress(Stopped),
            self._steps.running(Step(op=Op.REFRESH, old=before, new=before), fatal=False) as outcome,
        ):
            step = self._read(entry) if _is_readable(before) else Step(op=Op.SAME, old=before, new=before)
            self._run.journal.resolve_interrupted(before.urn)
            outcome.step = step if self._standalone else dataclasses.replace(step, op=Op.REFRESH)

    def _read(self, entry: Entry) -> Step:
        before = entry.state
        after = self._read_live_state(before)
        if after is None or (self._recreate_terminating and self._is_terminating(after)):
            self._run.journal.remove(entry)
            return Step(op=Op.DELETE, old=before)
        if after.init_errors:
            reasons = "".join(f"\n* {reason}" for reason in after.init_errors)
            text = f"Refreshed resource is in an unhealthy state:{reasons}"
            self._run.events.diagnostic(text, severity="warning", urn=after.urn)
        if _is_unchanged(before, after):
            return Step(op=Op.SAME, old=before, new=before)
        self._record_live_state(entry, after)
        return self._drift_step(before, entry.state)

    def _read_live_state(self, state: ResourceState) -> ResourceState | None:
        """Return the resource's current state, or None if it does not exist."""
        result = self._run.call(
            self._provider(state).read,
            urn=state.urn,
            id=state.id,
            inputs=state.inputs,
            outputs=state.outputs,
            timeout=state.custom_timeouts.get("read"),
        )
        if result.id is None:
            return None
        inputs = copy_secret_marks(result.inputs, state.inputs) if result.inputs else state.inputs
        reasons = masked_reasons(result.reasons, (state.inputs, state.outputs)) if result.reasons else ()
        after = altered(state, id=result.id, inputs=inputs, init_errors=reasons)
        return altered(after, outputs=with_secrets(result.outputs, after))

    def _is_terminating(self, state: ResourceState) -> bool:
        provider = self._provider(state)
        if state.external or not isinstance(provider, DetectsTerminating):
            return False
        return self._run.call(provider.is_leaving, outputs=state.outputs)

    def _record_live_state(self, entry: Entry, after: ResourceState) -> None:
        before = entry.state
        same_values = same(before.inputs, after.inputs) and same(before.outputs, after.outputs)
        self._run.journal.mark(
            entry,
            id=after.id,
            inputs=after.inputs,
            outputs=after.outputs,
            init_errors=after.init_errors,
            modified=before.modified if same_values else now(),
        )

    def _provider(self, state: ResourceState) -> Provider:
        provider = self._steps.provider_for(state)
        assert provider is not None
        return provider

    def _drift_step(self, before: ResourceState, after: ResourceState) -> Step:
        """Return the step that a refresh reports.

        It has the difference between the program's inputs and the current state. For external resources, only
        the outputs are compared.
        """
        if before.external:
            op = Op.SAME if same(before.outputs, after.outputs) else Op.UPDATE
            return Step(op=op, old=before, new=after)
        diff: DiffResult = self._run.call(
            self._provider(after).diff,
            urn=after.urn,
            id=after.id,
            old_inputs=after.inputs,
            old_outputs=after.outputs,
            news=before.inputs,
            ignore_changes=before.ignore_changes,
        )
        diff = plan.with_fallback_diff(diff, after.inputs, before.inputs)
        op = Op.UPDATE if diff.changes else Op.SAME
        detailed = {
            path: PropertyDiff(item.kind.inverse, item.input_diff) for path, item in diff.detailed.items()
        }
        return Step(op=op, old=before, new=after, diffs=diff.diffs, detailed=detailed)

    def _prune_references(self, entries: list[Entry]) -> None:
        """Remove references to removed resources. Children of a removed parent move to its parent."""
        remaining_urns = {entry.state.urn for entry in entries if not entry.gone}
        parents = {entry.state.urn: entry.state.parent for entry in entries if entry.gone}
        removed_urns = parents.keys() - remaining_urns
        if removed_urns:
            self._run.journal.change_remaining(lambda state: without_references(state, removed_urns, parents))


def _is_readable(state: ResourceState) -> bool:
    return state.custom and not is_provider_type(state.type) and not state.pending_replacement


def _is_unchanged(before: ResourceState, after: ResourceState) -> bool:
    return (
        (before.id, before.init_errors) == (after.id, after.init_errors)
        and same(before.inputs, after.inputs)
        and same(before.outputs, after.outputs)
    )


def without_references(
    state: ResourceState, removed_urns: set[str], parents: dict[str, str]
) -> ResourceState:
    """Return the state without references to removed resources. `parents` maps those to their parents."""
    if not removed_urns & state.needs():
        return state
    parent = state.parent
    while parent in removed_urns:
        parent = parents[parent]
    return altered(
        state,
        parent=parent,
        dependencies=tuple(urn for urn in state.dependencies if urn not in removed_urns),
        replace_with=tuple(urn for urn in state.replace_with if urn not in removed_urns),
        deleted_with="" if state.deleted_with in removed_urns else state.deleted_with,
        property_dependencies={
            key: [urn for urn in urns if urn not in removed_urns]
            for key, urns in state.property_dependencies.items()
        },
    )
