"""The values in a function's Secret: which ones are valid, and how a change replaces them.

While a change is in progress, the Secret holds its values under the keys `ROLE.CHANGE.KEY`, which no variable
name can collide with. Each function below is therefore one atomic write of the Secret, and can be repeated.
No value ever leaves the Secret.

In a function's own Secret, the digest of a value stays after its change. It proves that the platform has
stored the value. Its name is the value's version, which differs for each write, even of the same value. A
value without one gets a mark when its function is deleted, which only keeps it from a successor.
"""

import hashlib
import re
from collections.abc import Collection, Iterable, Mapping
from typing import Final

Data = Mapping[str, bytes]
"""The content of a Secret."""

MAX_VALUE_BYTES: Final = 127 * 1024
"""Linux cannot start a process with a variable of over 128 KiB, including its name."""

_MIN_REDACTED_CHARACTERS: Final = 8
"""The runtime wrappers leave shorter values in logs and errors."""
_NEXT: Final = "next"
"""A new value that no function may read yet."""
_PREVIOUS: Final = "previous"
"""The last value that the functions were known to start with."""
_DIGEST: Final = "digest"
"""The hash of the new value. It shows whether someone else has written the key since."""
_RESTORED: Final = "restored"
"""The time at which the previous value was restored. It stays until the key is written again."""
_ROLES: Final = (_NEXT, _PREVIOUS, _DIGEST, _RESTORED)
_LEFT: Final = "plan-left-"
"""Starts the change of a mark, which is otherwise a digest."""
_SHARED: Final = b"\0"
"""The previous value of a key that has replaced a shared one. No real value has this byte."""
VERSIONED_KEY: Final = re.compile(r"pulumi\.(?P<variable>.+)\.(?P<number>[0-9]+)")
"""A key whose value never changes. It has a number, because a hash would let readers test guesses."""


def find_problem(value: bytes) -> str:
    """Return why a process cannot receive a value in an environment variable, or an empty string."""
    if len(value) > MAX_VALUE_BYTES:
        return (
            f"it has {len(value):,} bytes, and a variable can have at most {MAX_VALUE_BYTES:,}; split it "
            "into several secrets"
        )
    if b"\0" in value:
        return "environment variables cannot contain NUL bytes; encode the value in base64"
    try:
        value.decode()
    except UnicodeDecodeError as error:
        return f"it is not UTF-8 (byte {error.start + 1}); save it as UTF-8, or encode it in base64"
    return ""


def list_short_keys(values: Data) -> list[str]:
    """Return the keys of the valid values that are too short to redact, sorted."""
    return sorted(
        key for key, value in values.items() if 0 < len(value.decode().strip()) < _MIN_REDACTED_CHARACTERS
    )


def describe_short_value(key: str) -> str:
    """Return the warning for one of `list_short_keys`."""
    return (
        f"the value of {key} is too short to redact, so it can appear in logs and errors; use at least "
        f"{_MIN_REDACTED_CHARACTERS} characters, or a plain variable if it is not confidential"
    )


def list_notes(values: Data) -> list[str]:
    """Return the warnings for whoever sets these valid values."""
    return [describe_short_value(key) for key in list_short_keys(values)]


def user_keys(names: Iterable[str]) -> list[str]:
    """Return a Secret's keys without those of changes, sorted."""
    return sorted(name for name in names if _split(name) is None)


def restored_keys(data: Data) -> dict[str, str]:
    """Return the keys whose last change was rolled back, each with the time of that."""
    return {key: data[name].decode() for key, name in _find(data, _RESTORED).items()}


def choose_versions(data: Data, values: Data) -> dict[str, str]:
    """Return the versioned key for each variable: the one that already has its value, or an unused one."""
    matches = [match for key in data if (match := VERSIONED_KEY.fullmatch(key))]

    def choose(variable: str) -> str:
        versions = {match[0]: int(match["number"]) for match in matches if match["variable"] == variable}
        unused = f"pulumi.{variable}.{max(versions.values(), default=0) + 1}"
        return next((key for key in versions if data[key] == values[variable]), unused)

    return {variable: choose(variable) for variable in values}


def list_versions(data: Data) -> dict[str, str]:
    """Return the keys by their versions, for the current values that the platform has stored."""
    return {name: key for name, key in _list_digests(data).items() if not _is_mark(name)}


def _is_mark(name: str) -> bool:
    return name.startswith(f"{_DIGEST}.{_LEFT}")


def _list_digests(data: Data) -> dict[str, str]:
    return {
        name: parts[2]
        for name, digest in data.items()
        if (parts := _split(name)) and parts[0] == _DIGEST and parts[2] in data
        if digest == _digest(data[parts[2]]) and f"{_NEXT}.{parts[1]}.{parts[2]}" not in data
    }


def select_keys(data: Data, versions: Collection[str]) -> list[str]:
    """Return the keys that nobody has written since they had these versions, sorted."""
    current = list_versions(data)
    return sorted({*current.values()} - {key for version, key in current.items() if version not in versions})


def select_ended(data: Data, versions: Collection[str]) -> list[str]:
    """Return the keys that a new function must not use: those of `select_keys`, and the marked ones."""
    digests = _list_digests(data)
    current = {key for name, key in digests.items() if not (name in versions or _is_mark(name))}
    return sorted({*digests.values()} - current)


def mark_left(data: Data, deletion: int) -> Data:
    """Mark the values that the platform has not stored, as left by the deletion with this number."""
    known = {*_list_digests(data).values(), *_find(data, _NEXT), *_find(data, _PREVIOUS)}
    keys = [key for key in user_keys(data) if key not in known]
    marks = {f"{_DIGEST}.{_LEFT}{deletion}.{key}": _digest(data[key]) for key in keys}
    return {**_without(data, (_DIGEST,), keys=keys), **marks}


def unmark_left(data: Data, deletion: int) -> Data:
    """Undo `mark_left`."""
    return _without(data, (_DIGEST,), change=f"{_LEFT}{deletion}")


def select_others(names: Iterable[str], keys: Collection[str]) -> list[str]:
    """Return the names in a Secret without some keys and their versions, for a write from outside."""
    others = _without(dict.fromkeys(names, b""), (_DIGEST,), keys=keys)
    return [name for name in others if name not in keys]


def write(data: Data, values: Mapping[str, bytes | None], change: str = "") -> Data:
    """Set keys without keeping their previous values. None deletes a key. `change` gives them versions."""
    digests = {
        f"{_DIGEST}.{change}.{key}": _digest(value)
        for key, value in values.items()
        if change and value is not None
    }
    return {**_set(_without(data, (_NEXT, _DIGEST), keys=values), values), **digests}


def stage(data: Data, change: str, values: Data) -> Data:
    """Add the values of a change, without giving them to any function.

    Like `write`, it drops the staged values of earlier changes. One that was interrupted would otherwise
    overwrite the key when it continues.
    """
    # Without its staged value, the digest of a dropped change would count as a version.
    dropped = {name.replace(_NEXT, _DIGEST, 1) for key, name in _find(data, _NEXT).items() if key in values}
    staged = {
        name: value for name, value in _without(data, (_NEXT,), keys=values).items() if name not in dropped
    }
    for key, value in values.items():
        staged |= {f"{_NEXT}.{change}.{key}": value, f"{_DIGEST}.{change}.{key}": _digest(value)}
    return staged


def staged_keys(data: Data, change: str) -> list[str]:
    """Return the keys for which a change has a value that is not current yet."""
    return sorted(_find(data, _NEXT, change))


def activate(data: Data, change: str, shared_keys: Collection[str] = ()) -> Data:
    """Make the staged values current, and keep the previous ones.

    If another change of a key is still in progress, its value is unproven. This change then takes over that
    change's previous value.
    """
    staged, inherited = _find(data, _NEXT, change), _find(data, _PREVIOUS)
    previous = {
        f"{_PREVIOUS}.{change}.{key}": data.get(name, _SHARED)
        for key in staged
        if (name := inherited.get(key, key)) in data or key in shared_keys
    }
    written = _set(data, {key: data[name] for key, name in staged.items()})
    return {**_without(written, (_NEXT,), change=change), **previous}


def restorable_keys(data: Data, change: str) -> list[str]:
    """Return the keys that have a previous value, and still have the value of this change."""
    digests = _find(data, _DIGEST, change)
    return sorted(
        key
        for key in _find(data, _PREVIOUS, change)
        if key in data and key in digests and data[digests[key]] == _digest(data[key])
    )


def restore(data: Data, change: str, time: str) -> Data:
    """Give the restorable keys their previous values."""
    previous, keys = _find(data, _PREVIOUS, change), restorable_keys(data, change)
    marks = {f"{_RESTORED}.{change}.{key}": time.encode() for key in keys}
    values = {key: None if data[previous[key]] == _SHARED else data[previous[key]] for key in keys}
    return {**_set(data, values), **marks}


def discard(data: Data, change: str, *, keeps_versions: bool = False) -> Data:
    """Delete the values that a change has kept. With `keeps_versions`, its versions replace earlier ones."""
    own = _find(data, _DIGEST, change).values() if keeps_versions else ()
    versions = {name: key for name, key in list_versions(data).items() if name in own}
    remaining = _without(data, (_NEXT, _PREVIOUS, _DIGEST), change=change)
    in_progress = {*_find(remaining, _NEXT), *_find(remaining, _PREVIOUS)}
    remaining = _without(remaining, (_DIGEST,), keys={*versions.values()} - in_progress)
    return {**remaining, **{name: data[name] for name in versions}}


def _set(data: Data, values: Mapping[str, bytes | None]) -> Data:
    kept = _without(data, (_PREVIOUS, _RESTORED), keys=values)
    return {name: value for name, value in {**kept, **values}.items() if value is not None}


def _split(name: str) -> tuple[str, str, str] | None:
    """Return the role, change and key in a name, or None if it does not belong to a change."""
    match name.split(".", 2):
        case [role, change, key] if role in _ROLES and change.startswith("plan-"):
            return role, change, key
    return None


def _find(data: Data, role: str, change: str = "") -> dict[str, str]:
    """Return the names with a role by their key, for one change or for all."""
    return {
        parts[2]: name
        for name in data
        if (parts := _split(name)) and parts[0] == role and change in ("", parts[1])
    }


def _without(data: Data, roles: Collection[str], *, change: str = "", keys: Collection[str] = ()) -> Data:
    """Remove the names with these roles that belong to a change, or to one of the keys."""
    return {
        name: value
        for name, value in data.items()
        if not ((parts := _split(name)) and parts[0] in roles and (parts[1] == change or parts[2] in keys))
    }


def _digest(value: bytes) -> bytes:
    return hashlib.sha256(value).hexdigest().encode()
