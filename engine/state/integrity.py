"""Invariants of a checkpoint, checked when it is read and written."""

import dataclasses
import hashlib
from collections.abc import Iterable, Mapping
from typing import Any, Final, get_origin, get_type_hints

from engine.state.snapshot import ResourceState
from engine.state.urns import is_provider_type, parse_reference


def problem(resources: Iterable[ResourceState]) -> str | None:
    """Return a description of the first broken invariant, or None.

    Every resource has a URN and a type. Components have no id. References point to earlier resources, and
    provider references have the recorded id. Each URN has at most one live resource.
    """
    live_urns: set[str] = set()
    seen: set[str] = set()
    provider_ids: set[str] = set()
    for state in resources:
        violation = _resource_problem(state) or _dangling_reference(state, seen, provider_ids)
        if violation is None and not state.delete and state.urn in live_urns:
            violation = "is recorded twice without being marked for deletion"
        if violation is not None:
            return f"resource {state.urn or '(without URN)'} {violation}"
        seen.add(state.urn)
        if not state.delete:
            live_urns.add(state.urn)
        if state.custom and is_provider_type(state.type):
            provider_ids.add(f"{state.urn}::{state.id}")
    return None


def magic(version: str) -> str:
    """Return the manifest's checksum of a version. It is empty for an empty version."""
    return hashlib.sha256(version.encode()).hexdigest() if version else ""


def _resource_problem(state: ResourceState) -> str | None:
    if not state.urn or not state.type:
        return "lacks its URN or its type"
    if not state.custom and state.id:
        return f"is a component but has the id {state.id!r}"
    if state.custom and not state.provider and not is_provider_type(state.type):
        return "is a custom resource without a provider"
    return None


def _dangling_reference(state: ResourceState, seen: set[str], provider_ids: set[str]) -> str | None:
    if state.provider and not state.pending_replacement and state.provider not in provider_ids:
        try:
            parse_reference(state.provider)
        except ValueError as error:
            return str(error)
        return f"refers to the provider {state.provider}, which is not recorded before it"
    missing = state.needs() - seen
    if state.pending_replacement:
        missing.discard(state.provider.rpartition("::")[0])
    return f"refers to {min(missing)}, which is not recorded before it" if missing else None


def validate_attribute(attribute: str, value: Any) -> Any:
    """Return the value for an attribute of ResourceState. Raises TypeError if it has the wrong type.

    Lists become tuples if the attribute is a tuple.
    """
    kind = _KINDS[attribute]
    if kind is not object and not isinstance(value, kind):
        raise TypeError(f"{attribute} is not a {kind.__name__}: {value!r:.80}")
    if kind is list:
        return tuple(_texts(attribute, value))
    if attribute in _MAPS_OF_LISTS:
        return {key: _texts(attribute, items or []) for key, items in value.items()}
    if attribute == "custom_timeouts" and not all(isinstance(item, int | float) for item in value.values()):
        raise TypeError(f"{attribute} are not numbers: {value!r:.80}")
    return value


def _texts(attribute: str, items: Any) -> list[str]:
    if not isinstance(items, list) or not all(isinstance(item, str) for item in items):
        raise TypeError(f"{attribute} is not a list of strings: {items!r:.80}")
    return items


def _kind(hint: Any) -> type:
    origin = get_origin(hint)
    if origin is tuple:
        return list
    if origin in (dict, Mapping):
        return dict
    return hint if hint in (str, bool) else object


_HINTS: Final = get_type_hints(ResourceState)
_KINDS: Final[dict[str, type]] = {
    field.name: _kind(_HINTS[field.name]) for field in dataclasses.fields(ResourceState) if field.init
}

_MAPS_OF_LISTS: Final = frozenset({"property_dependencies", "resource_hooks"})
