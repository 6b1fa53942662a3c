"""Property values inside the engine: plain JSON values and a few kinds of special leaves.

Other modules encode them for the wire (protobuf Struct) and for the state (checkpoint JSON).
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final


@dataclass(frozen=True)
class Secret:
    """A secret value. The value may be any property value except another Secret."""

    value: Any

    def __repr__(self) -> str:
        return "Secret([secret])"


class Unknown:
    """The type of UNKNOWN; there is one instance."""

    def __repr__(self) -> str:
        return "UNKNOWN"


UNKNOWN: Final = Unknown()
"""A value that is not known in a preview."""


@dataclass(frozen=True, kw_only=True)
class Asset:
    """A file, given as `text`, `path` or `uri`. `hash` is the hexadecimal sha256 of its bytes."""

    hash: str = ""
    text: str | None = None
    path: str | None = None
    uri: str | None = None


@dataclass(frozen=True, kw_only=True)
class Archive:
    """Several files by name, or an archive file at a `path` or `uri`. `hash` is hexadecimal."""

    hash: str = ""
    assets: "Mapping[str, Asset | Archive] | None" = None
    path: str | None = None
    uri: str | None = None


@dataclass(frozen=True, kw_only=True)
class ResourceReference:
    """A resource used as a value.

    `id` is None for a component, UNKNOWN if the resource is not created yet.
    """

    urn: str
    id: str | Unknown | None = None
    package_version: str = ""


def secret(value: Any) -> Secret:
    """Wrap the value, unless it is a Secret already."""
    return value if isinstance(value, Secret) else Secret(value)


def unwrap(value: Any) -> Any:
    """Return the value without its Secret wrappers, at any depth. UNKNOWN stays."""
    if isinstance(value, Secret):
        return unwrap(value.value)
    # Most values are strings. Skipping the call for them halves the time.
    if isinstance(value, dict):
        return {key: item if type(item) is str else unwrap(item) for key, item in value.items()}
    if isinstance(value, list):
        return [item if type(item) is str else unwrap(item) for item in value]
    return value


def contains_unknown(value: Any) -> bool:
    """Return whether the value contains UNKNOWN."""
    if isinstance(value, Secret):
        return contains_unknown(value.value)
    return value is UNKNOWN or _any_part(value, contains_unknown)


def contains_secret(value: Any) -> bool:
    """Return whether the value contains a Secret."""
    return isinstance(value, Secret) or _any_part(value, contains_secret)


def _any_part(value: Any, test: Callable[[Any], bool]) -> bool:
    """Return whether any item of a dict or list passes the test. Strings are skipped for speed."""
    if isinstance(value, dict):
        value = value.values()
    elif not isinstance(value, list):
        return False
    for item in value:  # noqa: SIM110 - `any` with a generator takes more than twice as long
        if type(item) is not str and test(item):
            return True
    return False


def same(left: Any, right: Any) -> bool:
    """Return whether two values are equal in JSON: `1` equals `1.0` but not `true`."""
    # Python's == runs in C and detects nearly every difference. Only True == 1 must be ruled out afterwards.
    return bool(left == right) and (left is right or _same_kinds(left, right))


def _same_kinds(left: Any, right: Any) -> bool:
    if isinstance(left, dict):
        return all(_same_kinds(item, right[key]) for key, item in left.items())
    if isinstance(left, list):
        return all(map(_same_kinds, left, right))
    if isinstance(left, Secret):
        return _same_kinds(left.value, right.value)
    return isinstance(left, bool) == isinstance(right, bool)
