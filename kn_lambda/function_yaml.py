"""Reads `function.yaml`, the specification in a function's folder."""

import re
from collections.abc import Iterator, Mapping
from decimal import Decimal
from difflib import get_close_matches
from enum import Enum, auto
from pathlib import Path
from typing import Any, Final, NamedTuple

from kn_common import textfiles
from kn_lambda.errors import CommandError, Exit

MANIFESTS: Final = ("function.yaml", "function.yml")
"""Accepted file names, in order of precedence."""
_MERGED_SECTIONS: Final = ("scaling", "rollout", "runtime")
"""Sections of `spec` in which flags override individual values."""
_NUMERIC_SECTIONS: Final = (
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
"""Sections of `spec` that contain only numbers and booleans."""
_STRING_SECTIONS: Final = ("runtime", "resources", "env", "source", "on", "eventing", "connections")
"""Sections of `spec` that contain only strings. Quantities are strings."""
_TOP_LEVEL_KEYS: Final = ("metadata", "spec")
_METADATA_KEYS: Final = ("name", "namespace")

_KeyPath = tuple[str | int, ...]
"""The keys and indexes that lead to a value."""

_TAG: Final = "tag:yaml.org,2002:"
_DECIMAL: Final = re.compile(r"-?(?:0|[1-9][0-9]{0,300}|(?=\.[0-9]))(?:\.[0-9]*(?:[eE][-+][0-9]+)?)?")
_TRAILING_ZERO: Final = re.compile(r".*\.[0-9]+0")
_TRUE: Final = ("true", "yes", "on")


class Manifest(NamedTuple):
    """A parsed function.yaml."""

    path: Path
    document: dict[str, Any]
    lines: Mapping[str, int]
    """The line of each key and list item, by its path, such as `spec.schedules[0].name`."""

    def find_line(self, field: str) -> int:
        """Return the line of a field, or of its nearest ancestor below the top level. 0 if there is none."""
        snake_case = re.sub(r"[A-Z]", lambda match: f"_{match[0].lower()}", field)
        parent = field[: max(field.rfind("."), field.rfind("["), 0)]
        line = self.lines.get(field) or self.lines.get(snake_case)
        return line or (self.find_line(parent) if "." in parent else 0)

    def describe_problem(self, field: str, problem: str, *, example_of: str = "") -> str:
        """Return a message with a problem's line, followed by examples of a field under `spec`."""
        from kn_lambda.function_schema import format_examples

        examples = format_examples(re.split(r"[.\[]", example_of)[0]) if example_of else ()
        location = f"{self.path}:{line}" if (line := self.find_line(field)) else self.path
        return "\n  ".join([f"{location}: {problem}", *(f"example: {text}" for text in examples)])


def read_manifest(folder: Path) -> dict[str, Any]:
    """Return the document in a folder's function.yaml, or an empty dict. Raises CommandError."""
    manifest = load_manifest(folder)
    return manifest.document if manifest else {}


def load_manifest(folder: Path) -> Manifest | None:
    """Parse a folder's function.yaml. Return None if the file does not exist.

    The control plane validates the values. This function checks only the sections that flags are merged into.
    Raises CommandError.
    """
    path = next((folder / name for name in MANIFESTS if (folder / name).exists()), None)
    if path is None:
        return None
    import yaml

    reader = _LiteralYamlReader()
    try:
        document = reader.read(text := textfiles.read(path)) or {}
    except (OSError, textfiles.UnreadableText) as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error
    except yaml.YAMLError as error:
        raise CommandError(
            f"{path} is not valid YAML: {_describe_yaml_error(text, error)}", Exit.USAGE_ERROR
        ) from error
    except RecursionError as error:
        raise CommandError(f"{path} is nested too deeply or refers to itself", Exit.USAGE_ERROR) from error
    if not isinstance(document, dict):
        raise CommandError(f"{path} must contain metadata and spec", Exit.USAGE_ERROR)
    manifest = Manifest(path, document, reader.lines)
    problems = [manifest.describe_problem(*entry) for entry in (*reader.problems, *_misplaced_keys(document))]
    problems = problems or [
        manifest.describe_problem(field, problem, example_of=field.removeprefix("spec."))
        for field, problem in _malformed_sections(document)
    ]
    if problems:
        raise CommandError("\n".join(problems), Exit.USAGE_ERROR)
    if (document.get("spec") or {}).get("http", False) is None:  # A bare `http:` enables it.
        document["spec"]["http"] = {}
    return manifest


def _malformed_sections(document: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the path and the problem of each section that flags cannot be merged into."""
    sections = {name: document.get(name) or {} for name in _TOP_LEVEL_KEYS}
    if isinstance(spec := sections["spec"], dict):
        sections |= {f"spec.{name}": spec.get(name) or {} for name in _MERGED_SECTIONS}
        if not _is_valid_env(spec.get("env") or {}):
            yield "spec.env", "spec.env must map names to values"
        elif duplicate := _first_duplicate(spec.get("env")):
            yield "spec.env", f"spec.env: {duplicate} is defined twice; remove one"
    yield from (
        (name, f"{name} must be a mapping") for name, value in sections.items() if not isinstance(value, dict)
    )


def variables_of(env: Any) -> dict[str, Any]:
    """Return variables by name, for both forms that function.yaml allows."""
    if isinstance(env, Mapping):
        return dict(env)
    return {
        variable["name"]: variable.get(
            "value", {key: value for key, value in variable.items() if key != "name"}
        )
        for variable in env or ()
    }


def variables_as_list(variables: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the result of `variables_of` in the form of a container's `env`."""
    return [
        {"name": name, **value} if isinstance(value, Mapping) else {"name": name, "value": value}
        for name, value in variables.items()
    ]


def _kind_of(key_path: _KeyPath) -> "_Kind":
    match key_path:
        case ("spec", "jobs", "resources" | "nodeSelector" | "node_selector", *_):
            return _Kind.TEXT
        case ("spec", section, *_) if section in _NUMERIC_SECTIONS:
            return _Kind.SETTING
        case ("spec", "schedules", int(), name) if name != "payload":
            return _Kind.TEXT
        case ("spec", section, *_) if section not in _STRING_SECTIONS:
            return _Kind.ANY
    return _Kind.TEXT


def _misplaced_keys(document: dict[str, Any]) -> list[tuple[str, str]]:
    """Return misspelled or misplaced top-level keys with their errors. Other unknown keys are ignored."""
    problems = []
    for name in document:
        if name in (*_TOP_LEVEL_KEYS, "apiVersion", "kind"):
            continue
        if matches := get_close_matches(name.lower(), _TOP_LEVEL_KEYS, 1):
            problems.append((name, f"unknown key {name}; did you mean {matches[0]}?"))
        elif name in (
            *_NUMERIC_SECTIONS,
            *_STRING_SECTIONS,
            *_METADATA_KEYS,
            "schedules",
            "answers",
            "canary",
        ):
            section = "metadata" if name in _METADATA_KEYS else "spec"
            problems.append((name, f"{name} is not allowed at the top level; move it under {section}"))
    return problems


def _describe_yaml_error(text: str, error: Any) -> str:
    """Return the location and cause of a YAML syntax error, with a remedy for special characters."""
    if not getattr(error, "problem_mark", None):
        return str(error)
    lines = text.split("\n")
    marks = [mark for mark in (error.context_mark, error.problem_mark) if mark and mark.line < len(lines)]
    characters = {lines[mark.line][mark.column : mark.column + 1] for mark in marks}
    special = next((character for character in "*&@%`" if character in characters), "")
    remedy = f"; quote strings that start with {special}" if special else ""
    remedy = "; indent with spaces, not tabs" if "\t" in characters else remedy
    return f"{error.problem.removeprefix('but ')} in line {error.problem_mark.line + 1}{remedy}"


def _first_duplicate(env: Any) -> str:
    """Return the first duplicate name in a list of variables, or "" if there is none."""
    names = [str(variable["name"]) for variable in env] if isinstance(env, list) else []
    return next((name for index, name in enumerate(names) if name in names[:index]), "")


def _is_valid_env(env: Any) -> bool:
    """Return whether a value is a mapping of variables, or a list as in a container spec."""
    return isinstance(env, dict) or (
        isinstance(env, list) and all(isinstance(variable, dict) and "name" in variable for variable in env)
    )


class _Kind(Enum):
    """The type of value that a key path expects."""

    ANY = auto()
    """Inferred from the value."""
    TEXT = auto()
    SETTING = auto()
    """Numbers and booleans, in any notation: `1_000`, `1:30`, `yes`."""


class _LiteralYamlReader:
    """Reads YAML without the implicit conversions of YAML 1.1.

    YAML 1.1 reads `12:30` and `01234` as numbers, and `no` and `on` as booleans. Here everything is a string
    except true, false, null and plain decimal numbers. A value that would not be preserved is an error, such
    as `1.10`, which loses its zero as a number.
    """

    def __init__(self) -> None:
        self.problems: list[tuple[str, str]] = []
        """The key paths with errors, and their messages."""
        self.lines: dict[str, int] = {}

    def read(self, text: str) -> Any:
        """Return the document, or None if it is empty. Raises yaml.YAMLError or RecursionError."""
        import yaml

        from kn_common.textfiles.yaml import loader

        node = yaml.compose(text, Loader=loader())
        return None if node is None else self._read_value(node, ())

    def _read_value(self, node: Any, key_path: _KeyPath) -> Any:
        tag = node.tag.removeprefix(_TAG)
        if tag == "map":
            return self._read_mapping(node, key_path)
        if tag == "seq":
            for index, item in enumerate(node.value):
                self.lines[_format_path((*key_path, index))] = item.start_mark.line + 1
            return [self._read_value(item, (*key_path, index)) for index, item in enumerate(node.value)]
        if isinstance(node.value, str) and tag in ("null", "str", "bool", "int", "float"):
            return self._read_scalar(tag, node.value, key_path, is_plain=not node.style)
        self._report(key_path, f"unsupported tag {tag}; remove the tag")
        return None

    def _read_mapping(self, node: Any, key_path: _KeyPath) -> dict[str, Any]:
        mapping: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for key, value in node.value:
            if key.tag == f"{_TAG}merge":
                for part in value.value if value.tag == f"{_TAG}seq" else [value]:
                    inner = self._read_value(part, key_path)
                    merged = {**inner, **merged} if isinstance(inner, dict) else merged
            elif isinstance(key.value, str):
                self.lines[_format_path((*key_path, key.value))] = key.start_mark.line + 1
                if key.value in mapping:
                    self._report((*key_path, key.value), "duplicate key; remove one")
                mapping[key.value] = self._read_value(value, (*key_path, key.value))
            else:
                self._report(key_path, "a key is a list or a mapping; keys must be strings")
        return {**merged, **mapping}

    def _read_scalar(self, tag: str, text: str, key_path: _KeyPath, *, is_plain: bool) -> Any:
        if tag == "null":
            return None
        kind = _kind_of(key_path)
        if kind is _Kind.SETTING and is_plain:
            return _parse_setting(text)
        if tag == "str" or kind is _Kind.TEXT:
            return text
        if tag != "bool":
            return self._read_number(text, key_path)
        value = text.lower() in _TRUE
        if text.lower() not in ("true", "false"):
            self._report_conversion(text, value, key_path)
        return value

    def _read_number(self, text: str, key_path: _KeyPath) -> Any:
        if not _DECIMAL.fullmatch(text):
            return text
        number = float(text) if "." in text else int(text)
        if _TRAILING_ZERO.fullmatch(text) or Decimal(text) != Decimal(repr(number)):
            self._report_conversion(text, number, key_path)
        return number

    def _report_conversion(self, text: str, value: Any, key_path: _KeyPath) -> None:
        converted = repr(value).lower()
        self._report(
            key_path, f'{text} would be read as {converted}; quote it as "{text}", or write {converted}'
        )

    def _report(self, key_path: _KeyPath, problem: str) -> None:
        path = _format_path(key_path)
        self.problems.append((path, f"{path or 'the document'}: {problem}"))


def _format_path(key_path: _KeyPath) -> str:
    return "".join(f"[{key}]" if isinstance(key, int) else f".{key}" for key in key_path).lstrip(".")


def _parse_setting(text: str) -> Any:
    """Parse a number or boolean in any YAML 1.1 notation; otherwise return the string.

    `010` also stays a string, because YAML reads it as 8 and users mean 10.
    """
    import yaml

    try:
        value = yaml.safe_load(text)
        digits = text.replace("_", "")
        is_octal = digits.isdecimal() and int(digits) != value
    except (yaml.YAMLError, ValueError):  # For example `=`, or an invalid date.
        return text
    return value if isinstance(value, int | float) and not is_octal else text
