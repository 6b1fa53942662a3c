"""Helpers for Kubernetes objects. Pure, except for the clock and generated names."""

import datetime
import secrets
from collections.abc import Iterator
from typing import Any

Json = dict[str, Any]
"""One Kubernetes object or a part of it, as parsed JSON."""
Key = tuple[str, str]
"""Namespace and name."""

_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""The characters of generated names. As in the real server, vowels and lookalikes are excluded."""


def now() -> datetime.datetime:
    """Return the current time in UTC."""
    return datetime.datetime.now(datetime.UTC)


def timestamp(moment: datetime.datetime | None = None) -> str:
    """Format a time as Kubernetes does, in whole seconds. The default is the current time."""
    return (moment or now()).strftime("%Y-%m-%dT%H:%M:%SZ")


def generated_name(base: str) -> str:
    """Return `generateName` with a random five-character suffix, truncated to fit a label."""
    return base[:58] + random_suffix()


def random_suffix() -> str:
    """Return the random five-character suffix of a generated name."""
    return "".join(secrets.choice(_ALPHABET) for _ in range(5))


def key(obj: Json) -> Key:
    """Return namespace and name."""
    return obj["metadata"].get("namespace", ""), obj["metadata"]["name"]


def at(value: Any, path: str, default: Any = None) -> Any:
    """Return the value at a dotted path."""
    for name in path.split("."):
        value = value.get(name) if isinstance(value, dict) else None
    return default if value is None else value


def iter_matches(value: Any, pattern: str, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the path and value of each match of a dotted pattern.

    `a|b` matches both fields, and `*` each item of a list.
    """
    if not pattern:
        yield path.removeprefix("."), value
        return
    step, _, rest = pattern.partition(".")
    if step == "*":
        for index, item in enumerate(value):
            yield from iter_matches(item, rest, f"{path}[{index}]")
    for name in step.split("|") if isinstance(value, dict) else ():
        if name in value:
            yield from iter_matches(value[name], rest, f"{path}.{name}")


def label(obj: Json, name: str) -> str:
    """Return the value of a label, or an empty string if it is not set."""
    return str(obj["metadata"].get("labels", {}).get(name, ""))


def with_metadata(obj: Json, **changes: Any) -> Json:
    """Return the object with metadata fields set, or removed if None. Other parts are shared."""
    metadata = obj["metadata"] | changes
    return obj | {"metadata": {name: value for name, value in metadata.items() if value is not None}}


def is_terminating(obj: Json) -> bool:
    """Return whether an object is being deleted."""
    return "deletionTimestamp" in obj["metadata"]


def owner_reference(owner: Json) -> Json:
    """Return the reference that makes `owner` the controller of the object that carries it."""
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "controller": True,
        "blockOwnerDeletion": True,
    }


def controller_of(obj: Json) -> Json:
    """Return the owner reference of the object's controller, or an empty dict."""
    return next(
        (
            reference
            for reference in obj["metadata"].get("ownerReferences", ())
            if reference.get("controller")
        ),
        {},
    )


def condition(obj: Json, type: str) -> Json:
    """Return the status condition of a type, or an empty dict."""
    return next((entry for entry in at(obj, "status.conditions", ()) if entry.get("type") == type), {})


def is_true(obj: Json, type: str) -> bool:
    """Return whether a status condition is True."""
    return condition(obj, type).get("status") == "True"


def with_transitions(conditions: list[Json], before: Json, moment: str = "") -> list[Json]:
    """Add `lastTransitionTime` to the conditions. Unchanged ones keep their time from `before`."""
    result = []
    for entry in conditions:
        old = condition(before, entry["type"])
        since = old.get("lastTransitionTime") if old.get("status") == entry["status"] else None
        result.append({"lastTransitionTime": since or moment or timestamp(), **entry})
    return result
