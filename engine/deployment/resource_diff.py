"""Pure functions that compare resources: changed properties, forced replacements, inherited secrets."""

import dataclasses
from collections.abc import Iterable
from typing import Any, Final

from engine.deployment.resource_options import Goal
from engine.provider import DiffKind, DiffResult, Properties, PropertyDiff
from engine.state.snapshot import ResourceState
from engine.values import paths
from engine.values.model import UNKNOWN, Secret, contains_unknown, same, secret, unwrap

_INIT_ERROR: Final = "#initerror"
"""The replaceOnChanges path that matches a resource with initialization errors."""


def with_fallback_diff(diff: DiffResult, old_inputs: Properties, news: Properties) -> DiffResult:
    """Return the provider's diff, or a comparison of the inputs if the provider could not decide."""
    return input_diff(old_inputs, news) if diff.changes is None else diff


def input_diff(old_inputs: Properties, news: Properties) -> DiffResult:
    """Compare inputs property by property, ignoring whether they are secret."""
    old, new = unwrap(old_inputs), unwrap(news)
    changed = tuple(key for key in {**old, **new} if not _is_equal_in_both(old, new, key))
    detailed = {key: PropertyDiff(DiffKind.between(old, new, key), input_diff=True) for key in changed}
    return DiffResult(changes=bool(changed), diffs=changed, detailed=detailed)


def with_replacements(
    diff: DiffResult, replace_on_changes: Iterable[str], *, init_errors: bool
) -> DiffResult:
    """Turn changes of properties in replaceOnChanges into replacements."""
    replace_paths = [paths.parse(path) for path in replace_on_changes]
    if not replace_paths or not (diff.changes or init_errors):
        return diff
    detailed = {
        path: PropertyDiff(item.kind.replacing, item.input_diff) if _is_covered(path, replace_paths) else item
        for path, item in diff.detailed.items()
    }
    keys = [key for key in (*diff.diffs, *diff.detailed) if _is_covered(key, replace_paths)]
    if init_errors and _is_covered(_INIT_ERROR, replace_paths):
        keys.append(_INIT_ERROR)
    return dataclasses.replace(
        diff,
        changes=diff.changes or bool(keys),
        replaces=tuple(dict.fromkeys((*diff.replaces, *keys))),
        detailed=detailed,
    )


def forced_replacement_reason(old: ResourceState, goal: Goal, replaced: Iterable[str]) -> str | None:
    """Return the reason for a replacement that the provider does not decide, or None."""
    if old.taint:
        return "id"
    replaced_urns = set(replaced)
    if replaced_urns.intersection(goal.replace_with):
        return "replaceWith"
    if goal.deleted_with in replaced_urns:
        return "deletedWith"
    return (
        "replacementTrigger"
        if _is_trigger_changed(old.replacement_trigger, goal.replacement_trigger)
        else None
    )


def with_unknowns(state: ResourceState, replaced: set[str]) -> Properties | None:
    """Return the inputs with each value that depends on a replaced resource marked as unknown.

    Return None if there are no such values.
    """
    affected = {
        key
        for key, dependency_urns in state.property_dependencies.items()
        if key in state.inputs and replaced.intersection(dependency_urns)
    }
    if not affected:
        return None
    return {key: UNKNOWN if key in affected else value for key, value in state.inputs.items()}


def with_secrets(outputs: Properties, state: ResourceState) -> Properties:
    """Mark outputs as secret if they are declared secret or the input of the same name is secret."""
    marked = {
        key: secret(value) if key in state.additional_secret_outputs else value
        for key, value in outputs.items()
    }
    return copy_secret_marks(marked, state.inputs)


def copy_secret_marks(outputs: Properties, inputs: Properties) -> Properties:
    """Mark each output as secret if the input of the same name is secret."""
    marked = dict(outputs)
    for key, value in inputs.items():
        if key in marked:
            if isinstance(value, Secret):
                marked[key] = secret(marked[key])
            elif isinstance(value, dict) and isinstance(marked[key], dict):
                marked[key] = copy_secret_marks(marked[key], value)
    return marked


def _is_trigger_changed(old: Any, new: Any) -> bool:
    old, new = unwrap(old), unwrap(new)
    if contains_unknown(old) or contains_unknown(new):
        return True
    return old is not None and new is not None and not same(old, new)


def _is_covered(path: str, prefixes: Iterable[paths.Path]) -> bool:
    try:
        steps = paths.parse(path)
    except ValueError:  # in a provider's own notation, so not a property of the program
        return False
    return any(paths.covers(item, steps) for item in prefixes)


def _is_equal_in_both(old: Properties, new: Properties, key: str) -> bool:
    return key in old and key in new and same(old[key], new[key])
