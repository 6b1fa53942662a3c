"""Property changes of a step, and the reasons for a replacement.

Both come from the metadata of the engine's events, in which secrets are masked.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from engine.values import paths
from engine.values.paths import ABSENT, member
from engine.values.signatures import SIGNATURE

_REASONS: Final[Mapping[str, str]] = {
    "replaceWith": "a resource in its replaceWith option is being replaced",
    "deletedWith": "the resource in its deletedWith option is being replaced",
    "replacementTrigger": "its replacementTrigger changed",
    "provider": "its provider is being replaced",
    "id": "--replace or a taint requested it",
    "#initerror": "it did not finish initialising",
}
"""Reasons for a replacement that are not property names."""


@dataclass(frozen=True)
class Change:
    """A changed property. `old` or `new` is ABSENT if it does not exist."""

    path: str
    old: Any
    new: Any
    replaces: bool = False
    """Whether the change forces a replacement."""

    @property
    def sign(self) -> str:
        """`+`, `-` or `~`."""
        if self.old is ABSENT:
            return "+"
        return "-" if self.new is ABSENT else "~"


def changes(metadata: Mapping[str, Any]) -> list[Change]:
    """Return the changed properties of a step, as reported by the provider, or by comparing the inputs."""
    old, new = metadata.get("old") or {}, metadata.get("new") or {}
    if not old or not new:
        return []
    detailed = metadata.get("detailedDiff")
    if detailed:
        return [_detailed_change(path, item, old, new) for path, item in detailed.items()]
    before, after = old.get("inputs") or {}, new.get("inputs") or {}
    reported_keys = [str(key).split(".")[0].split("[")[0] for key in metadata.get("diffs") or ()]
    keys = list(dict.fromkeys(reported_keys)) or list(dict.fromkeys([*before, *after]))
    result: list[Change] = []
    for key in keys:
        nested_changes = list(_compare(key, before.get(key, ABSENT), after.get(key, ABSENT)))
        # The provider reported a difference in this property, which may be inside a masked value.
        result += nested_changes or (
            [Change(key, before.get(key, ABSENT), after.get(key, ABSENT))] if reported_keys else []
        )
    replace_keys = tuple(metadata.get("keys") or ())
    return [Change(c.path, c.old, c.new, _overlaps_any(c.path, replace_keys)) for c in result]


def reason(metadata: Mapping[str, Any]) -> str:
    """Return why the resource is replaced, or an empty string if there is no reason."""
    keys = [str(key) for key in metadata.get("keys") or ()]
    changed_paths = [*map(str, metadata.get("diffs") or ()), *(metadata.get("detailedDiff") or {})]
    property_keys = [
        key
        for key in keys
        if key not in _REASONS or any(_overlaps_any(path, (key,)) for path in changed_paths)
    ]
    texts = [f"{', '.join(property_keys)} cannot be changed in place"] if property_keys else []
    return "; ".join([*texts, *(_REASONS[key] for key in keys if key not in property_keys)])


def _detailed_change(
    path: str, item: Mapping[str, Any], old: Mapping[str, Any], new: Mapping[str, Any]
) -> Change:
    kind = str(item.get("diffKind"))
    sides = ("inputs", "outputs") if item.get("inputDiff") else ("outputs", "inputs")
    before = ABSENT if kind.startswith("add") else _first(path, [old.get(side) or {} for side in sides])
    after = ABSENT if kind.startswith("delete") else _first(path, [new.get("inputs") or {}])
    if before is ABSENT and after is ABSENT:
        before = after = None
    return Change(path, before, after, kind.endswith("replace"))


def _first(path: str, roots: Iterable[Any]) -> Any:
    for root in roots:
        value = _value_at(root, steps_of(path))
        if value is not ABSENT:
            return value
    return ABSENT


def _value_at(value: Any, path: paths.Path) -> Any:
    for step in path:
        if isinstance(value, Mapping) and SIGNATURE in value:
            return value  # a secret: its content is never shown
        value = member(value, step)
    return value


def _compare(path: str, old: Any, new: Any) -> Iterator[Change]:
    if _is_object(old) and _is_object(new):
        for key in dict.fromkeys([*old, *new]):
            if not str(key).startswith("__"):
                yield from _compare(_join_path(path, key), old.get(key, ABSENT), new.get(key, ABSENT))
    elif isinstance(old, list) and isinstance(new, list):
        for index in range(max(len(old), len(new))):
            before = old[index] if index < len(old) else ABSENT
            after = new[index] if index < len(new) else ABSENT
            yield from _compare(f"{path}[{index}]", before, after)
    elif old is ABSENT or new is ABSENT or old != new:
        yield Change(path, old, new)


def _join_path(path: str, key: str) -> str:
    return f"{path}.{key}" if not set(key) & set('.[]"') else f'{path}["{key}"]'


def _is_object(value: Any) -> bool:
    return isinstance(value, Mapping) and SIGNATURE not in value


def steps_of(path: str) -> paths.Path:
    """Return the steps of a property path. A path in a provider's own notation is one step."""
    try:
        return paths.parse(path) or (path,)
    except ValueError:
        return (path,)


def _overlaps_any(path: str, keys: Iterable[str]) -> bool:
    steps = steps_of(path)
    return any(paths.covers(steps_of(key), steps) or paths.covers(steps, steps_of(key)) for key in keys)
