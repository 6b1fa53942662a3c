"""Configuration values: keys, paths into structured values, encryption, and string conversion.

A value is a YAML scalar, list or map. `{secure: v1:...}` is an encrypted string.
"""

import copy
import json
from collections.abc import Callable
from typing import Any, Final

from engine.cli.exit_codes import usage_error
from engine.reporting.masking import MASK
from engine.values import paths
from engine.values.paths import ABSENT, member

_SECURE: Final = "secure"


def full_key(text: str, project: str) -> str:
    """Return the key with its namespace. The default namespace is the project's name."""
    parts = text.split(":")
    if len(parts) == 3 and parts[1] == "config":
        parts = [parts[0], parts[2]]
    if len(parts) > 2 or not all(parts):
        raise usage_error(
            f"invalid configuration key: could not parse {text} as a configuration key "
            "(configuration keys should be of the form `<namespace>:<name>`)"
        )
    return ":".join(parts if len(parts) == 2 else [project, *parts])


def key_path(text: str, project: str) -> tuple[str, paths.Path]:
    """Split `name.inner[0]` into the key `project:name` and the path inside its value."""
    namespace, separator, path_text = text.rpartition(":")
    try:
        path = paths.parse(path_text)
    except ValueError as error:
        raise usage_error(f"invalid configuration key: {error}") from error
    if not path or not isinstance(path[0], str):
        raise usage_error(f"invalid configuration key: {text} does not begin with a name")
    return full_key(f"{namespace}{separator}{path[0]}", project), path[1:]


def secure(ciphertext: str) -> dict[str, str]:
    """Return the stored form of an encrypted string."""
    return {_SECURE: ciphertext}


def contains_secure(value: Any) -> bool:
    """Return whether the value contains an encrypted string."""
    if isinstance(value, dict):
        return _is_secure(value) or any(map(contains_secure, value.values()))
    return isinstance(value, list) and any(map(contains_secure, value))


def reveal(value: Any, decrypt: Callable[[str], str]) -> Any:
    """Return the value with every encrypted string decrypted."""
    if isinstance(value, dict):
        if _is_secure(value):
            return decrypt(value[_SECURE])
        return {str(key): reveal(item, decrypt) for key, item in value.items()}
    return [reveal(item, decrypt) for item in value] if isinstance(value, list) else value


def masked(value: Any) -> Any:
    """Return the value with every encrypted string replaced by `[secret]`."""
    return reveal(value, lambda _: MASK)


def text_of(value: Any) -> str:
    """Return the string that programs get for a value: strings unchanged, other values as JSON."""
    if isinstance(value, str):
        return value
    return json.dumps(value, separators=(",", ":"), sort_keys=True, ensure_ascii=False)


def coerce(text: str) -> Any:
    """Convert a string inside a list or map to a boolean or an integer, if it looks like one."""
    if text in ("true", "false"):
        return text == "true"
    digits = text.removeprefix("-")
    if not digits.isascii() or not digits.isdigit() or (len(text) > 1 and text[0] == "0"):
        return text
    return int(text) if -(2**63) <= int(text) < 2**64 else text


def parse_typed(text: str, kind: str) -> Any:
    """Parse a string as string, bool, int or float. Raises CliError if it is invalid."""
    parsers: dict[str, Callable[[str], Any]] = {"string": str, "int": int, "float": float, "bool": _boolean}
    try:
        return parsers[kind](text)
    except ValueError as error:
        raise usage_error(f"the value {text!r} is not a valid {kind}") from error


def at(value: Any, path: paths.Path) -> Any:
    """Return the value at the path, or ABSENT. Encrypted strings have no inner values."""
    for step in path:
        value = ABSENT if _is_secure(value) else member(value, step)
    return value


def with_value(root: Any, path: paths.Path, value: Any) -> Any:
    """Return the root with the value at the path. Creates missing maps and lists.

    An index may be at most the list's length.
    """
    if not path:
        return value
    changed = copy.deepcopy(root) if isinstance(root, dict | list) and not _is_secure(root) else None
    if changed is None:
        changed = [] if isinstance(path[0], int) else {}
    _set_in_container(changed, path, value)
    return changed


def without_value(root: Any, path: paths.Path) -> Any:
    """Return the root without the value at the path."""
    parent = at(root, path[:-1])
    if at(parent, path[-1:]) is ABSENT:
        return root
    if isinstance(parent, list):
        rest: Any = [item for index, item in enumerate(parent) if index != path[-1]]
    else:
        rest = {key: item for key, item in parent.items() if key != path[-1]}
    if _is_secure(rest):
        raise usage_error('maps with the single key "secure" are reserved')
    return with_value(root, path[:-1], rest)


def _set_in_container(container: Any, path: paths.Path, value: Any) -> None:
    step, rest = path[0], path[1:]
    if isinstance(container, list):
        if not isinstance(step, int):
            raise usage_error(f"{step!r}: key for an array must be an int")
        if step > len(container):
            raise usage_error(f"[{step}]: array index out of range")
        container.extend([None] * (step == len(container)))
        container[step] = with_value(_require_container(step, container[step], rest), rest, value)
    elif isinstance(step, str):
        container[step] = with_value(_require_container(step, container.get(step), rest), rest, value)
    else:
        raise usage_error(f"[{step}]: key for a map must be a string")


def _require_container(step: int | str, current: Any, rest: paths.Path) -> Any:
    """Return the current value. Raises CliError if the path continues into a scalar."""
    if rest and current is not None and not isinstance(current, dict | list):
        raise usage_error(f"{step!r}: expected {'an array' if isinstance(rest[0], int) else 'a map'}")
    return current


def _is_secure(value: Any) -> bool:
    return isinstance(value, dict) and set(value) == {_SECURE} and isinstance(value[_SECURE], str)


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError(text)
    return text.lower() == "true"
