"""Compares a registered resource with its old state, and creates, updates, replaces or keeps it."""

import os
from collections.abc import Collection, Mapping
from functools import partial

from engine.deployment import resource_diff as plan
from engine.deployment.delete_before_replace import DeleteBeforeReplace
from engine.deployment.journal import Entry
from engine.deployment.operation_context import Run, Stopped
from engine.deployment.provider_instances import provider_config
from engine.deployment.resource_options import Goal
from engine.deployment.steps import NO_DIFF, Steps
from engine.deployment.targets import Targets
from engine.errors import EngineError
from engine.provider import CheckFailure, DiffResult, Properties, Provider
from engine.reporting.masking import masked, secret_strings
from engine.state import urns
from engine.state.snapshot import ResourceState, altered
from engine.values import paths
from engine.values.model import contains_unknown
from kn_common.kubernetes_client import progress

_SEED_BYTES = 32


class Lifecycle:
    """Brings resources to their desired state. Thread-safe.

    `aliased` maps new URNs to the old ones under which resources were found. `registered` has the URNs that
    the program has registered so far. Both grow during the run.
    """

    def __init__(
        self,
        run: Run,
        steps: Steps,
        targets: Targets,
        *,
        aliased: Mapping[str, str],
        registered: Collection[str],
    ) -> None:
        self.delete_first = DeleteBeforeReplace(run, steps)
        self._run = run
        self._journal = run.journal
        self._steps = steps
        self._targets = targets
        self._aliased = aliased
        self._registered = registered
        self._replaced: set[str] = set()

    def advance(self, goal: Goal, new: ResourceState, old: Entry | None) -> ResourceState:
        """Run the steps from the old state to the new one, and return the recorded state.

        Raises Stopped or an error if a step fails.
        """
        provider = self._steps.provider_for(new)
        if _needs_import(goal, old):
            return self._import(goal, new, old)
        if old is None:
            return self._steps.create(self._check_inputs(new, {}, provider))
        if old.state.custom != goal.custom:
            return self._replace(goal, new, old, provider, _forced_replacement("provider"))
        if old.state.external or old.state.pending_replacement:
            return self._replace(goal, new, old, provider, NO_DIFF)
        if self._targets.replaced.match(new.urn) or old.state.taint:
            return self._replace(goal, new, old, provider, _forced_replacement("id"))
        return self._compare(goal, new, old, provider)

    def _import(self, goal: Goal, new: ResourceState, old: Entry | None) -> ResourceState:
        """Import an existing resource, and update it to the program's inputs."""
        imported = self._steps.import_(new, old)
        provider = self._steps.provider_for(new)
        return self._compare(goal, new, Entry(imported), provider, keep_same=True)

    def _compare(
        self,
        goal: Goal,
        new: ResourceState,
        old: Entry,
        provider: Provider | None,
        *,
        keep_same: bool = False,
    ) -> ResourceState:
        """Update, replace or keep the resource. With `keep_same` an unchanged one keeps its record."""
        before = old.state
        desired = new
        if goal.ignore_changes:
            news = paths.reset(new.inputs, before.inputs, goal.ignore_changes)
            desired = altered(new, inputs=news)
        checked = self._check_inputs(desired, before.inputs, provider)
        diff = plan.with_replacements(
            self._diff(goal, checked, before, provider),
            goal.replace_on_changes,
            init_errors=bool(before.init_errors),
        )
        if diff.changes and diff.replaces:
            return self._replace(goal, new, old, provider, diff)
        if diff.changes or before.init_errors:
            return self._steps.update(checked, old, diff)
        return before if keep_same else self._steps.same(checked, old)

    def _check_inputs(self, new: ResourceState, olds: Properties, provider: Provider | None) -> ResourceState:
        if provider is None:
            return new
        report = partial(self._run.events.diagnostic, severity="info", urn=new.urn)
        with progress.receiving(partial(report, ephemeral=True), report):
            result = self._run.call(
                provider.check, urn=new.urn, olds=olds, news=new.inputs, random_seed=os.urandom(_SEED_BYTES)
            )
        if result.failures:
            secrets = set(secret_strings(new.inputs))
            for failure in result.failures:
                self._run.fail(masked(_check_failure_message(new, failure), secrets), urn=new.urn)
            raise Stopped
        return altered(new, inputs=result.inputs)

    def _diff(
        self, goal: Goal, new: ResourceState, old: ResourceState, provider: Provider | None
    ) -> DiffResult:
        if not self._run.preview and contains_unknown(new.replacement_trigger):
            raise EngineError(f"the replacement trigger of {new.urn!r} contains unknown values")
        forced = plan.forced_replacement_reason(old, goal, self._replaced)
        if forced is None and provider is not None and self._provider_replaced(old, new, provider):
            forced = "provider"
        if forced is not None:
            return _forced_replacement(forced)
        if provider is None:
            return plan.input_diff(old.inputs, new.inputs)
        diff = self._run.call(
            provider.diff,
            urn=new.urn,
            id=old.id,
            old_inputs=old.inputs,
            old_outputs=old.outputs,
            news=new.inputs,
            ignore_changes=goal.ignore_changes,
        )
        return plan.with_fallback_diff(diff, old.inputs, new.inputs)

    def _provider_replaced(self, old: ResourceState, new: ResourceState, provider: Provider) -> bool:
        """Return whether the new provider cannot manage the resources of the old one."""
        if old.provider == new.provider:
            return False
        if not old.provider or not new.provider:
            return True
        before, after = urns.parse_reference(old.provider), urns.parse_reference(new.provider)
        if self._aliased.get(after.urn) == before.urn:
            return False
        old_config = self._journal.provider(*before)
        new_config = self._journal.new(after.urn)
        if old_config is None or new_config is None:
            return True
        diff = provider.diff_config(
            after.urn, provider_config(old_config.inputs), provider_config(new_config.inputs)
        )
        return bool(diff.replaces)

    def _replace(
        self, goal: Goal, new: ResourceState, old: Entry, provider: Provider | None, diff: DiffResult
    ) -> ResourceState:
        before = old.state
        self._reject_invalid_replacement(goal, new, before, diff)
        self._replaced.add(new.urn)
        # The old resource's defaults do not apply to a new one.
        new = self._check_inputs(new, {}, provider)
        delete_first = diff.delete_before_replace
        if goal.delete_before_replace is not None:
            delete_first = goal.delete_before_replace
        if delete_first and not before.pending_replacement and not before.external:
            self.delete_first.delete_with_dependents(old, self._registered)
        if old.state.pending_replacement:
            self._steps.report_replacement(new, before, diff)
            return self._steps.create(new, old, diff)
        state = self._steps.create(new, old, diff)
        self._steps.report_replacement(state, before, diff)
        return state

    def _reject_invalid_replacement(
        self, goal: Goal, new: ResourceState, before: ResourceState, diff: DiffResult
    ) -> None:
        """Reject the replacement of a protected or imported resource. A preview reports it and continues."""
        if before.protect and new.protect:
            text = (
                f"unable to replace resource {new.urn!r} as it is protected. To unprotect it, remove the "
                "`protect` flag from the resource in the program and update"
            )
            if not self._run.preview:
                raise EngineError(text)
            self._run.fail(text, urn=new.urn, stop=False)
        if goal.import_id and not before.external:
            text = _replaced_import_message(before, new, diff)
            if not self._run.preview:
                raise EngineError(text)
            self._run.events.diagnostic(text, severity="warning", urn=new.urn)


def _needs_import(goal: Goal, old: Entry | None) -> bool:
    """Return whether the import_ option names a different resource from the recorded one."""
    if old is None or not goal.import_id:
        return bool(goal.import_id)
    recorded = old.state
    return goal.custom and (recorded.external or (recorded.import_id or recorded.id) != goal.import_id)


def _forced_replacement(key: str) -> DiffResult:
    return DiffResult(changes=True, replaces=(key,))


def _replaced_import_message(old: ResourceState, new: ResourceState, diff: DiffResult) -> str:
    changes = [f"{key}: {old.inputs.get(key)!r} => {new.inputs.get(key)!r}" for key in diff.replaces]
    return "\n".join(
        [
            "previously-imported resources that still specify an ID may not be replaced; remove the "
            "`import_` option from the program;",
            *changes,
        ]
    )


def _check_failure_message(state: ResourceState, failure: CheckFailure) -> str:
    name = urns.parse(state.urn).name
    text = f"{state.type} resource {name!r} has a problem: {failure.reason}"
    return f"{text}. Examine values at '{name}.{failure.property}'." if failure.property else text
