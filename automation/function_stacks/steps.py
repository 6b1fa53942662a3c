"""Computes the steps from a stack's recorded objects to the declared ones."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from automation.functions.plan_model import Difference, Step
from components.resources.declarations import Component, Resource
from kn_common import quantities

Json = dict[str, Any]

_SIMPLE_KEY: Final = re.compile(r"[^.\[\]\"]+")
"""Matches keys that need no quotes in a Pulumi property path."""
_QUANTITY_PATH: Final = re.compile(r"\.(resources\.(requests|limits)\.[\w-]+|emptyDir\.sizeLimit)$")
JOB: Final = "kubernetes:batch/v1:Job"


class PlannedStep(NamedTuple):
    """A step and its declared object. `declared` is None for a deletion."""

    step: Step
    declared: Resource | None


def plan_steps(
    recorded: Mapping[str, Json],
    components: Iterable[Component],
    *,
    unsure: Iterable[str] = (),
    restore: bool = False,
) -> Iterator[PlannedStep]:
    """Yield the steps, deletions last. `recorded` are Pulumi's records of the objects, by name.

    The objects in `unsure` are updated even if they appear unchanged. With `restore`, all objects
    are updated. Jobs are exempt, because a finished and deleted Job would run again.
    """
    remaining = dict(recorded)
    for new in (resource for component in components for resource in component.resources):
        old = remaining.pop(new.name, None)
        if old is None:
            yield PlannedStep(Step(op="create", type=new.type, name=new.name, id="", after=new.inputs), new)
            continue
        is_job = new.type == JOB
        # Only `spec.suspend` of a Job can change.
        immutable = (*(("spec",) if is_job else new.replace_on_changes), "metadata.name")
        after = _apply_ignore_changes(new, old["inputs"])
        changed = tuple(
            replace(
                difference,
                replaces=difference.path != "spec.suspend"
                and any(_is_under(difference, field) for field in immutable),
            )
            for difference in differences(old["inputs"], after)
            if not _is_same_quantity(difference)
        )
        if changed or (not is_job and (restore or new.name in unsure)):
            replace_fields = [
                field
                for field in immutable
                if any(difference.replaces and _is_under(difference, field) for difference in changed)
            ]
            yield PlannedStep(
                step_of("replace" if replace_fields else "update", old, changed, after, replace_fields), new
            )
    for old in reversed(remaining.values()):
        yield PlannedStep(step_of("delete", old), None)


def _is_same_quantity(difference: Difference) -> bool:
    """Pulumi's provider records `1000m` as `1`, which must not replace a running Job."""
    if not _QUANTITY_PATH.search(difference.path):
        return False
    before, after = (quantities.parse(str(value)) for value in (difference.before, difference.after))
    return before is not None and before == after


def compare_components(
    old: Iterable[Component], new: Iterable[Component], namespace: str
) -> tuple[Step, ...]:
    """Return the steps that would lead to the new components if the old ones had been applied."""
    recorded = {
        each.name: {
            "urn": each.name,
            "type": each.type,
            "id": f"{namespace}/{each.inputs['metadata']['name']}",
            "inputs": each.inputs,
        }
        for component in old
        for each in component.resources
    }
    return tuple(planned.step for planned in plan_steps(recorded, new))


def step_of(
    op: str,
    old: Json,
    changed: tuple[Difference, ...] = (),
    after: Json | None = None,
    replace_fields: Iterable[str] = (),
) -> Step:
    """Return a step for a recorded object. `replace_fields` are the fields that force a replacement."""
    return Step(
        op=op,
        type=old["type"],
        name=name_of(old),
        id=old["id"],
        reason=f"{', '.join(replace_fields)} cannot be changed in place" if replace_fields else "",
        differences=changed,
        before=old["inputs"],
        after=after or {},
    )


def name_of(recorded: Json) -> str:
    """Return the name of an object in its component."""
    return str(recorded["urn"]).rpartition("::")[2]


def differences(before: Any, after: Any, only: Any = None, path: str = "") -> Iterator[Difference]:
    """Yield the differences between two values. `only` restricts the comparison to its own fields."""
    if before == after:  # most of a manifest is equal, and building paths costs more than comparing
        return
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key in only if isinstance(only, Mapping) else {**before, **after}:
            child_path = f"{path}.{key}".lstrip(".") if _SIMPLE_KEY.fullmatch(key) else f'{path}["{key}"]'
            yield from differences(before.get(key), after.get(key), only and only.get(key), child_path)
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        masks = only if isinstance(only, list) and len(only) == len(before) else [None] * len(before)
        for number, (old, new, mask) in enumerate(zip(before, after, masks, strict=True)):
            yield from differences(old, new, mask, f"{path}[{number}]")
    else:
        yield Difference(path=path, before=before, after=after)


def merge_patch(before: Mapping[str, Any], after: Mapping[str, Any], *, whole: bool) -> Json:
    """Return the JSON merge patch from one manifest to another, with null for removed fields.

    A `whole` patch contains all of `after`, which reverts external changes. Otherwise equal fields are
    omitted, because the API server would compare them with the values that a webhook has mutated, and reject
    changes to immutable fields.
    """
    patch: Json = dict.fromkeys(before.keys() - after.keys())
    for key, value in after.items():
        old = before.get(key)
        if isinstance(value, Mapping) and isinstance(old, Mapping):
            nested = merge_patch(old, value, whole=whole)
            if nested or whole:
                patch[key] = nested
        elif whole or value != old:
            patch[key] = value
    return patch


def with_fields_of(manifest: Mapping[str, Any], other: Mapping[str, Any]) -> Json:
    """Return a manifest with the fields that only the other one has added, recursively."""
    merged = {**other, **manifest}
    for key, value in manifest.items():
        if isinstance(value, Mapping) and isinstance(other.get(key), Mapping):
            merged[key] = with_fields_of(value, other[key])
    return merged


def _apply_ignore_changes(new: Resource, old: Mapping[str, Any]) -> Json:
    """Return the declared object, with ignored fields (`spec.template`) at their old values."""
    manifest = dict(new.inputs)
    for path in new.ignore_changes:
        section, _, field = path.partition(".")
        ignored = {key: value for key, value in old.get(section, {}).items() if field in ("", key)}
        rest = {key: value for key, value in manifest[section].items() if field not in ("", key)}
        manifest[section] = {**rest, **ignored}
    return manifest


def _is_under(difference: Difference, field: str) -> bool:
    return difference.path.startswith(field) and difference.path[len(field) :][:1] in ("", ".", "[")
