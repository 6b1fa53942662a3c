"""`function.yaml`: a function's specification in its folder."""

import re
from collections.abc import Mapping
from decimal import Decimal
from difflib import get_close_matches
from enum import Enum, auto
from pathlib import Path
from typing import Any, Final

import textfiles
from kn_lambda.errors import CommandError, Exit

MANIFESTS: Final = ("function.yaml", "function.yml")
"""Names of the file; the first one that is there counts."""
_MERGED: Final = ("scaling", "rollout", "runtime")
"""Parts of `spec` in which flags change single values."""
_SETTINGS: Final = (
    "scaling",
    "timeoutSeconds",
    "timeout_seconds",
    "rollout",
    "build",
    "jobs",
    "durable",
    "http",
    "calls",
    "try",
)
"""Parts of `spec` with numbers and truth values only."""
_TEXTS: Final = ("runtime", "resources", "env", "source", "on", "eventing", "connections")
"""Parts of `spec` with texts only; quantities are texts as well."""
_TOP: Final = ("metadata", "spec")
_OF_METADATA: Final = ("name", "namespace")

_Place = tuple[str | int, ...]
"""Names and numbers that lead to a value."""

_TAG: Final = "tag:yaml.org,2002:"
_DECIMAL: Final = re.compile(r"-?(?:0|[1-9][0-9]{0,300}|(?=\.[0-9]))(?:\.[0-9]*(?:[eE][-+][0-9]+)?)?")
_LOSES_ZERO: Final = re.compile(r".*\.[0-9]+0")
_TRUE: Final = ("true", "yes", "on")


def manifest_of(folder: Path) -> dict[str, Any]:
    """Return the content of a folder's manifest; empty if there is none. Raises CommandError.

    Values are checked by the service, but for those that flags are merged with.
    """
    path = next((folder / name for name in MANIFESTS if (folder / name).exists()), None)
    if path is None:
        return {}
    import yaml

    reader = _Values()
    try:
        found = reader.read(text := textfiles.read(path)) or {}
    except (OSError, textfiles.UnreadableText) as error:
        raise CommandError(str(error), Exit.MISUSED) from error
    except yaml.YAMLError as error:
        raise CommandError(f"{path} is not valid YAML: {_mistake(text, error)}", Exit.MISUSED) from error
    except RecursionError as error:
        raise CommandError(f"{path} is nested too deeply or refers to itself", Exit.MISUSED) from error
    if not isinstance(found, dict):
        raise CommandError(f"{path} must contain metadata and spec", Exit.MISUSED)
    if problems := [*reader.problems, *_misplaced(found)]:
        raise CommandError("\n".join(f"{path}: {problem}" for problem in problems), Exit.MISUSED)
    parts = {name: found.get(name) or {} for name in _TOP}
    if isinstance(parts["spec"], dict):
        parts |= {f"spec.{name}": parts["spec"].get(name) or {} for name in _MERGED}
        if not _are_variables(parts["spec"].get("env") or {}):
            raise CommandError(f"{path}: spec.env must map names to values", Exit.MISUSED)
        if twice := _twice(parts["spec"].get("env")):
            raise CommandError(f"{path}: spec.env: {twice} is defined twice; remove one", Exit.MISUSED)
    if wrong := [name for name, part in parts.items() if not isinstance(part, dict)]:
        raise CommandError(f"{path}: {wrong[0]} must be a mapping", Exit.MISUSED)
    if parts["spec"].get("http", False) is None:  # the word alone says it
        parts["spec"]["http"] = {}
    return found


def variables_of(env: Any) -> dict[str, Any]:
    """Return variables by name, for both forms that function.yaml allows."""
    if isinstance(env, Mapping):
        return dict(env)
    return {
        one["name"]: one.get("value", {key: value for key, value in one.items() if key != "name"})
        for one in env or ()
    }


def _kind_of(place: _Place) -> "_Kind":
    match place:
        case ("spec", "jobs", "resources" | "nodeSelector" | "node_selector", *_):
            return _Kind.TEXT
        case ("spec", part, *_) if part in _SETTINGS:
            return _Kind.SETTING
        case ("spec", "schedules", int(), name) if name != "payload":
            return _Kind.TEXT
        case ("spec", part, *_) if part not in _TEXTS:
            return _Kind.ANY
    return _Kind.TEXT


def _misplaced(found: dict[str, Any]) -> list[str]:
    """Return the problems of names at the top that were meant as others. Further ones do not count."""
    problems = []
    for name in found:
        if name in (*_TOP, "apiVersion", "kind"):
            continue
        if near := get_close_matches(name.lower(), _TOP, 1):
            problems.append(f"unknown key {name}; did you mean {near[0]}?")
        elif name in (*_SETTINGS, *_TEXTS, *_OF_METADATA, "schedules", "answers", "canary"):
            place = "metadata" if name in _OF_METADATA else "spec"
            problems.append(f"{name} is not allowed at the top level; move it under {place}")
    return problems


def _mistake(text: str, error: Any) -> str:
    """Return the location and cause of a YAML syntax error, with a remedy for special characters."""
    if not getattr(error, "problem_mark", None):
        return str(error)
    lines = text.split("\n")
    marks = [mark for mark in (error.context_mark, error.problem_mark) if mark and mark.line < len(lines)]
    characters = {lines[mark.line][mark.column : mark.column + 1] for mark in marks}
    special = next((each for each in "*&@%`" if each in characters), "")
    remedy = f"; quote strings that start with {special}" if special else ""
    remedy = "; indent with spaces, not tabs" if "\t" in characters else remedy
    return f"{error.problem.removeprefix('but ')} in line {error.problem_mark.line + 1}{remedy}"


def _twice(env: Any) -> str:
    """Return the first name that a list of variables has twice; empty if there is none."""
    names = [str(one["name"]) for one in env] if isinstance(env, list) else []
    return next((name for number, name in enumerate(names) if name in names[:number]), "")


def _are_variables(env: Any) -> bool:
    """Return whether a value has the form of variables: by name, or a list as in containers."""
    return isinstance(env, dict) or (
        isinstance(env, list) and all(isinstance(one, dict) and "name" in one for one in env)
    )


class _Kind(Enum):
    """What the values of a place are."""

    ANY = auto()
    """Whatever they look like."""
    TEXT = auto()
    SETTING = auto()
    """Numbers and truth values, in any notation: `1_000`, `1:30`, `yes`."""


class _Values:
    """Reads YAML so that values arrive as they were written.

    YAML 1.1 makes numbers of `12:30` and `01234`, and truth values of `no` and `on`. Here everything is a
    text but true, false, null and plain decimal numbers. What could not arrive as it was written is a
    problem, such as `1.10`, which loses its zero as a number.
    """

    def __init__(self) -> None:
        self.problems: list[str] = []
        """What is wrong, each with its place and the remedy."""

    def read(self, text: str) -> Any:
        """Return the document, None if it is empty. Raises yaml.YAMLError and RecursionError."""
        import yaml

        from textfiles.yaml import loader

        node = yaml.compose(text, Loader=loader())
        return None if node is None else self._value(node, ())

    def _value(self, node: Any, place: _Place) -> Any:
        tag = node.tag.removeprefix(_TAG)
        if tag == "map":
            return self._object(node, place)
        if tag == "seq":
            return [self._value(each, (*place, number)) for number, each in enumerate(node.value)]
        if isinstance(node.value, str) and tag in ("null", "str", "bool", "int", "float"):
            return self._scalar(tag, node.value, place, is_plain=not node.style)
        self._note(place, f"unsupported tag {tag}; remove the tag")
        return None

    def _object(self, node: Any, place: _Place) -> dict[str, Any]:
        found: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for key, value in node.value:
            if key.tag == f"{_TAG}merge":
                for part in value.value if value.tag == f"{_TAG}seq" else [value]:
                    inner = self._value(part, place)
                    merged = {**inner, **merged} if isinstance(inner, dict) else merged
            elif isinstance(key.value, str):
                if key.value in found:
                    self._note((*place, key.value), "duplicate key; remove one")
                found[key.value] = self._value(value, (*place, key.value))
            else:
                self._note(place, "a key is a list or a mapping; keys must be strings")
        return {**merged, **found}

    def _scalar(self, tag: str, text: str, place: _Place, *, is_plain: bool) -> Any:
        if tag == "null":
            return None
        kind = _kind_of(place)
        if kind is _Kind.SETTING and is_plain:
            return _setting(text)
        if tag == "str" or kind is _Kind.TEXT:
            return text
        if tag != "bool":
            return self._number(text, place)
        value = text.lower() in _TRUE
        if text.lower() not in ("true", "false"):
            self._changed(text, value, place)
        return value

    def _number(self, text: str, place: _Place) -> Any:
        if not _DECIMAL.fullmatch(text):
            return text
        number = float(text) if "." in text else int(text)
        if _LOSES_ZERO.fullmatch(text) or Decimal(text) != Decimal(repr(number)):
            self._changed(text, number, place)
        return number

    def _changed(self, text: str, value: Any, place: _Place) -> None:
        said = repr(value).lower()
        self._note(place, f'{text} would be read as {said}; quote it as "{text}", or write {said}')

    def _note(self, place: _Place, problem: str) -> None:
        path = "".join(f"[{each}]" if isinstance(each, int) else f".{each}" for each in place)
        self.problems.append(f"{path.lstrip('.') or 'the document'}: {problem}")


def _setting(text: str) -> Any:
    """Return a number or a truth value in any notation of YAML 1.1, else the text.

    `010` stays a text as well: YAML makes 8 of it, and people mean 10.
    """
    import yaml

    try:
        value = yaml.safe_load(text)
        digits = text.replace("_", "")
        is_octal = digits.isdecimal() and int(digits) != value
    except (yaml.YAMLError, ValueError):  # such as `=`, or the 45th of a month
        return text
    return value if isinstance(value, int | float) and not is_octal else text
