"""Compares the recorded object with new inputs.

The last live object is reduced to the fields of the last inputs. Both sides are normalized, and the remaining
differences from the new inputs are the changes. This makes no API calls, so only a refresh finds drift.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from engine.kubernetes.objects.normalization import normalize
from engine.kubernetes.objects.replacement import Path, replaces, replacing_fields
from engine.provider import DiffKind, DiffResult, PropertyDiff
from engine.values import paths
from engine.values.model import Unknown, contains_unknown

Json = dict[str, Any]

SERVER_METADATA = frozenset(
    (
        "creationTimestamp",
        "deletionGracePeriodSeconds",
        "deletionTimestamp",
        "generation",
        "managedFields",
        "resourceVersion",
        "uid",
    )
)
"""Metadata that only the API server writes. It is never part of inputs."""

AUTONAMED = "pulumi.com/autonamed"
"""Annotation of objects with a name that the provider generated."""

_MISSING: Any = object()


@dataclass(frozen=True)
class Change:
    """One difference. `kind` is `add`, `update` or `delete`."""

    path: Path
    kind: str


def prune(live: Any, shape: Any) -> Any:
    """Return the parts of `live` that `shape` also has.

    These are common keys, and list items up to the shorter length.
    """
    if isinstance(live, dict) and isinstance(shape, dict):
        return {
            key: value if type(value) is str else prune(value, shape[key])
            for key, value in live.items()
            if key in shape
        }
    if isinstance(live, list) and isinstance(shape, list):
        return [prune(value, item) for value, item in zip(live, shape, strict=False)]
    return live


def changes(base: Any, new: Any, old: Any = _MISSING, path: Path = ()) -> Iterator[Change]:
    """Yield the differences between `base` and `new`, sorted by key.

    `old` has the inputs that led to `base`. Fields that the server dropped (such as misspelled ones) and that
    are unchanged in `new` do not count as differences.
    """
    if base is _MISSING:
        if not (old is not _MISSING and equal(old, new)):
            yield Change(path, "add")
    elif new is _MISSING:
        yield Change(path, "delete")
    elif isinstance(base, dict) and isinstance(new, dict):
        for key in sorted(base.keys() | new.keys()):
            before, after = base.get(key, _MISSING), new.get(key, _MISSING)
            if type(before) is str and before == after:
                continue  # fast path: recursing for each unchanged string would double the run time
            yield from changes(before, after, _item(old, key), (*path, key))
    elif isinstance(base, list) and isinstance(new, list):
        for index in range(max(len(base), len(new))):
            items = (_item(base, index), _item(new, index), _item(old, index))
            yield from changes(*items, (*path, index))
    elif not equal(base, new):
        yield Change(path, "update")


def equal(left: Any, right: Any) -> bool:
    """Return whether two values are equal in JSON: 1 equals 1.0 but not true. UNKNOWN equals nothing."""
    if isinstance(left, Unknown) or isinstance(right, Unknown):
        return False
    if isinstance(left, dict) and isinstance(right, dict):
        return left.keys() == right.keys() and all(equal(value, right[key]) for key, value in left.items())
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(map(equal, left, right))
    return isinstance(left, bool) == isinstance(right, bool) and bool(left == right)


def path_text(path: Path) -> str:
    """Return a path in Pulumi's notation: `spec.containers[0].image`, `metadata.labels["a.b/c"]`."""
    text = ""
    for part in path:
        if isinstance(part, int):
            text += f"[{part}]"
        elif not part or any(character in part for character in '."[]'):
            escaped = part.replace('"', '\\"')
            text += f'["{escaped}"]'
        else:
            text += f".{part}" if text else part
    return text


def compare(
    *,
    old_inputs: Json,
    live: Json,
    news: Json,
    namespaced: bool,
    mutable_data: bool = False,
    ignored: tuple[str, ...] = (),
    force_replace: bool = False,
    patch: bool = False,
) -> DiffResult:
    """Return the changes between a recorded object and new checked inputs.

    Secrets must be unwrapped. `old_inputs` is the state's `__inputs`, `live` the state's object without keys
    that start with `__`, and `ignored` has the paths of ignoreChanges. `force_replace` replaces the object
    regardless of changes. `patch` marks a Patch resource, which is replaced only if its object has another
    name.
    """
    if not force_replace and old_inputs == news and _covers(live, news):
        return DiffResult(changes=False)  # fast path for most objects
    old = normalize(_without_server_metadata(old_inputs))
    new = _normalize_namespace(normalize(_without_server_metadata(news)), namespaced)
    base = _normalize_namespace(normalize(prune(live, old)), namespaced)
    if name := (live.get("metadata") or {}).get("name"):
        base.setdefault("metadata", {})["name"] = name
    ignored_paths = tuple(map(paths.parse, ignored))
    differences = [
        change for change in changes(base, new, old) if not _is_ignored(change.path, ignored_paths)
    ]
    kind = str(news.get("kind", ""))
    fields = replacing_fields(str(news.get("apiVersion", "")), kind, mutable_data=mutable_data, patch=patch)
    rules = _ReplacementRules(fields, "" if patch else kind, force_replace)
    return _diff_result(differences, rules, deletes_first=_is_same_identity(live, news, namespaced))


def _covers(live: Any, news: Any) -> bool:
    """Return whether the live object has all values of the inputs, in the same notation."""
    if isinstance(news, dict):
        return isinstance(live, dict) and all(
            live.get(key) == value if type(value) is str else _covers(live.get(key, _MISSING), value)
            for key, value in news.items()
        )
    if isinstance(news, list):
        return isinstance(live, list) and len(live) == len(news) and all(map(_covers, live, news))
    return type(live) is type(news) and bool(live == news)


@dataclass(frozen=True)
class _ReplacementRules:
    """The fields of a kind whose changes replace the object. `forced` replaces it without a change."""

    fields: tuple[Path, ...]
    kind: str
    forced: bool

    def requires_replacement(self, change: Change) -> bool:
        return replaces(change.path, self.fields, self.kind, deleted=change.kind == "delete")


def _diff_result(differences: list[Change], rules: _ReplacementRules, *, deletes_first: bool) -> DiffResult:
    detailed: dict[str, PropertyDiff] = {}
    replaced: list[str] = []
    for change in differences:
        text = path_text(change.path)
        causes_replacement = rules.requires_replacement(change)
        if causes_replacement:
            replaced.append(text)
        detailed[text] = PropertyDiff(
            DiffKind(change.kind + "-replace" * causes_replacement), input_diff=change.kind == "delete"
        )
    if rules.forced and not replaced:
        replaced.append("metadata.annotations")
    return DiffResult(
        changes=bool(differences or replaced),
        replaces=tuple(replaced),
        diffs=tuple(dict.fromkeys(str(change.path[0]) for change in differences)),
        detailed=detailed,
        delete_before_replace=bool(replaced) and deletes_first,
    )


def _is_same_identity(live: Json, news: Json, namespaced: bool) -> bool:
    """Return whether a replacement would have the old object's name.

    The old one must then be deleted first.
    """
    old, new = live.get("metadata") or {}, news.get("metadata") or {}
    if contains_unknown([new.get("name"), new.get("namespace")] if isinstance(new, dict) else new):
        return False
    if not new.get("name") or (new.get("annotations") or {}).get(AUTONAMED) == "true":
        return False
    same_namespace = not namespaced or (old.get("namespace") or "default") == (
        new.get("namespace") or "default"
    )
    return bool(old.get("name") == new["name"] and same_namespace)


def _normalize_namespace(document: Json, namespaced: bool) -> Json:
    """Add the default namespace, or remove the namespace of cluster-scoped kinds."""
    metadata = document.get("metadata")
    if not isinstance(metadata, dict):
        return document
    rest = {key: value for key, value in metadata.items() if key != "namespace"}
    if namespaced:
        rest["namespace"] = metadata.get("namespace") or "default"
    return {**document, "metadata": rest}


def _without_server_metadata(document: Json) -> Json:
    metadata = document.get("metadata")
    if not isinstance(metadata, dict):
        return document
    return {**document, "metadata": {k: v for k, v in metadata.items() if k not in SERVER_METADATA}}


def _item(container: Any, key: str | int) -> Any:
    if isinstance(key, str):
        return container.get(key, _MISSING) if isinstance(container, dict) else _MISSING
    return container[key] if isinstance(container, list) and key < len(container) else _MISSING


def _is_ignored(path: Path, ignored: tuple[paths.Path, ...]) -> bool:
    """Return whether the path is ignored or below an ignored one."""
    return any(paths.covers(ignored_path, path) for ignored_path in ignored)
