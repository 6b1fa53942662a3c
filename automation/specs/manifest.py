"""Parses `function.yaml`, the specification in a function's folder."""

import re
from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from difflib import get_close_matches
from enum import Enum, auto
from pathlib import Path
from typing import Any, Final, NamedTuple

from automation.errors import InvalidEvent
from automation.specs.overrides import apply_override, is_stage_key, select_keys, to_snake_case
from automation.specs.variables import find_variable_problems, variables_of
from components.naming.stages import STAGE_ALLOWED, WILDCARD
from kn_common import textfiles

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
    "retries",
    "ordered",
    "http",
    "history",
    "calls",
    "replayTest",
    "replay_test",
    "try",
    "allowLoop",
    "allow_loop",
)
"""Sections of `spec` that contain only numbers, booleans and keywords."""
_STRING_SECTIONS: Final = (
    "runtime",
    "resources",
    "env",
    "source",
    "on",
    "eventing",
    "connections",
    "secrets",
)
"""Sections of `spec` that contain only strings. Quantities are strings."""
_TOP_LEVEL_KEYS: Final = ("metadata", "spec")
_METADATA_KEYS: Final = ("name", "namespace")
_EXAMPLES: Final = {
    "stages": "stages: {staging: {env: {MODE: test}}, pr-*: {scaling: {maxReplicas: 1}}}",
    "functions": "functions: {orders: {runtime: {handler: orders.handler}}, mail: {on: [order.paid]}}",
}
"""The top-level sections whose entries override `spec`, each with an example."""
_STAGES_TYPO_RATIO: Final = 0.82
"""High enough that the keys `status` and `tags` of other tools are still ignored."""
_INDEXED_VARIABLE: Final = re.compile(r"env\[(?P<index>[0-9]+)\](?:\.name)?")

_KeyPath = tuple[str | int, ...]
"""The keys and indexes that lead to a value."""
_Problem = tuple[str, str, str]
"""The path of a field, a message, and the field to show examples of."""

_TAG: Final = "tag:yaml.org,2002:"
_DECIMAL: Final = re.compile(r"-?(?:0|[1-9][0-9]{0,300}|(?=\.[0-9]))(?:\.[0-9]*(?:[eE][-+][0-9]+)?)?")
_TRAILING_ZERO: Final = re.compile(r".*\.[0-9]+0")
_TRUE: Final = ("true", "yes", "on")


class Manifest(NamedTuple):
    """A parsed function.yaml, and the stage and the function that it is read for."""

    path: Path
    document: dict[str, Any]
    """The file's content, before any override is applied."""
    lines: Mapping[str, int]
    """The line of each key and list item, by its path, such as `spec.schedules[0].name`."""
    stage: str = ""
    """Empty for production."""
    blank_fields: Sequence[str] = ()
    """The paths of the keys that have no value, not even `null`."""
    function: str = ""
    """A key of `functions`. Otherwise, only the shared settings apply."""

    @property
    def functions(self) -> dict[str, Any]:
        """The entries of `functions`. Empty if the folder is one function."""
        return self.document.get("functions") or {}

    @property
    def overrides(self) -> dict[str, Any]:
        """The entries of `stages`."""
        return self.document.get("stages") or {}

    @property
    def stage_sections(self) -> dict[str, dict[str, Any]]:
        """The shared `stages` and the function's own, by their path."""
        own = (self.functions.get(self.function) or {}).get("stages") or {}
        return {"stages": self.overrides, f"functions.{self.function}.stages": own}

    @property
    def applied_overrides(self) -> dict[str, dict[str, Any]]:
        """The overrides of the function and of the stage by their path, in the order of merging."""
        path, own = f"functions.{self.function}", dict(self.functions.get(self.function) or {})
        own.pop("stages", None)
        return ({path: own} if own else {}) | {
            f"{section}.{key}": entries[key] or {}
            for section, entries in self.stage_sections.items()
            for key in select_keys(entries, self.stage)
        }

    def merge_spec(self) -> dict[str, Any]:
        """Return `spec` with the overrides of the function and of the stage."""
        spec: dict[str, Any] = self.document.get("spec") or {}
        for override in self.applied_overrides.values():
            spec = apply_override(spec, override)
        return spec

    def locate(self, field: str) -> str:
        """Return the path in the file of a field of the merged spec, such as `stages.staging.env.MODE`."""
        sections = list(reversed(self.applied_overrides))
        if sections and (match := _INDEXED_VARIABLE.match(field)):  # Merging has changed the indexes.
            names = list(variables_of(self.merge_spec().get("env")))[int(match["index"]) :]
            field = f"env.{names[0]}{field[match.end() :]}" if names else field
        ancestor = field.partition("[")[0]  # A list comes from one section as a whole.
        while ancestor:
            for section in (*sections, "spec"):
                if self._find_own_line(f"{section}.{ancestor}"):
                    return f"{section}.{field}"
            ancestor = ancestor.rpartition(".")[0]
        return f"spec.{field}"

    def find_line(self, field: str) -> int:
        """Return the line of a field, or of its nearest ancestor below the top level. 0 if there is none."""
        parent = field[: max(field.rfind("."), field.rfind("["), 0)]
        return self._find_own_line(field) or (self.find_line(parent) if "." in parent else 0)

    def _find_own_line(self, field: str) -> int:
        return self.lines.get(field) or self.lines.get(to_snake_case(field), 0)

    def describe_problem(self, field: str, problem: str, *, example_of: str = "") -> str:
        """Return a message with a problem's line, followed by examples of a section or a field of `spec`."""
        from automation.specs.schema import format_examples

        section = re.split(r"[.\[]", example_of)[0]
        examples = (
            [_EXAMPLES[section]] if section in _EXAMPLES else format_examples(section) if section else []
        )
        location = f"{self.path}:{line}" if (line := self.find_line(field)) else self.path
        return "\n  ".join([f"{location}: {problem}", *(f"example: {text}" for text in examples)])


def parse_manifest(path: Path, content: bytes, stage: str = "", function: str = "") -> Manifest:
    """Parse a function.yaml. `path` names it in messages. Raises InvalidEvent.

    This function checks only what is merged or converted. The event's parser validates the values.
    """
    import yaml

    reader = _LiteralYamlReader()
    try:
        document = reader.read(text := textfiles.decode(content, str(path))) or {}
    except textfiles.UnreadableText as error:
        raise InvalidEvent(str(error)) from error
    except yaml.YAMLError as error:
        raise InvalidEvent(f"{path} is not valid YAML: {_describe_yaml_error(text, error)}") from error
    except RecursionError as error:
        raise InvalidEvent(f"{path} is nested too deeply or refers to itself") from error
    if not isinstance(document, dict):
        raise InvalidEvent(f"{path} must contain metadata and spec")
    manifest = Manifest(path, document, reader.lines, stage, reader.blank_fields, function)
    problems = [manifest.describe_problem(*entry) for entry in reader.problems]
    problems += [
        manifest.describe_problem(field, problem, example_of=example_of)
        for field, problem, example_of in _misplaced_keys(document)
    ]
    problems = problems or [
        manifest.describe_problem(field, problem, example_of=example_of)
        for field, problem, example_of in _malformed_sections(document)
    ]
    if problems:
        raise InvalidEvent("\n".join(problems))
    if function and manifest.functions and function not in manifest.functions:
        raise InvalidEvent(
            f"{path} declares no function {function!r}; allowed: {', '.join(manifest.functions)}"
        )
    if (document.get("spec") or {}).get("http", False) is None:  # A bare `http:` enables it.
        document["spec"]["http"] = {}
    for name, entry in manifest.functions.items():
        if f"functions.{name}.http" in reader.blank_fields:
            entry["http"] = {}
    return manifest


def _malformed_sections(document: Mapping[str, Any]) -> Iterator[_Problem]:
    """Yield the problems that prevent merging overrides and flags."""
    for name in (*_TOP_LEVEL_KEYS, *_EXAMPLES):
        if not isinstance(document.get(name) or {}, dict):
            yield name, f"{name} must be a mapping", name
    if isinstance(spec := document.get("spec"), dict):
        yield from _malformed_spec(spec, "spec")
    if isinstance(overrides := document.get("stages"), dict):
        for key, override in overrides.items():
            yield from _malformed_stage("stages", key, override)
    if isinstance(functions := document.get("functions"), dict) and functions:
        if isinstance(metadata := document.get("metadata"), dict) and "name" in metadata:
            yield "metadata.name", "metadata.name is not allowed, because functions has the names", ""
        for name, entry in functions.items():
            yield from _malformed_function(name, entry)


def _malformed_function(name: str, entry: Any) -> Iterator[_Problem]:
    from automation.events.function_ids import NAME

    path = f"functions.{name}"
    if not NAME.accepts(name):
        yield path, f"functions: invalid name {name!r}; allowed: {NAME.allowed}", "functions"
    if isinstance(entry, dict):
        entry = dict(entry)
        if not isinstance(overrides := entry.pop("stages", None) or {}, dict):
            yield f"{path}.stages", f"{path}.stages must be a mapping", "stages"
        else:
            for key, override in overrides.items():
                yield from _malformed_stage(f"{path}.stages", key, override)
    yield from _malformed_override(path, entry, "functions")


def _malformed_stage(section: str, key: str, override: Any) -> Iterator[_Problem]:
    if is_stage_key(key):
        yield from _malformed_override(f"{section}.{key}", override, "stages")
    else:
        allowed = f"{STAGE_ALLOWED}, with {WILDCARD} for any characters"
        yield f"{section}.{key}", f"{section}: invalid stage {key!r}; allowed: {allowed}", "stages"


def _malformed_override(path: str, override: Any, example_of: str) -> Iterator[_Problem]:
    if isinstance(override, dict):
        if "spec" in override:
            problem = f"{path}.spec is not allowed; put its fields directly under {path}"
            yield f"{path}.spec", problem, example_of
        yield from _malformed_spec(override, path)
    elif override is not None:
        yield path, f"{path} must be a mapping with fields of spec", example_of


def _malformed_spec(spec: Mapping[str, Any], path: str) -> Iterator[_Problem]:
    for name in (name for name in _EXAMPLES if name in spec):
        yield f"{path}.{name}", f"{path}.{name} is not allowed; move it to the top level, next to spec", name
    for field, problem in find_variable_problems(spec, path):
        yield field, problem, field.removeprefix(f"{path}.")
    for name in _MERGED_SECTIONS:
        if not isinstance(spec.get(name) or {}, dict):
            yield f"{path}.{name}", f"{path}.{name} must be a mapping", name


def _kind_of(key_path: _KeyPath) -> "_Kind":
    match key_path:
        case ("functions", _, "stages", _, *rest) | ("functions" | "stages", _, *rest):
            return _kind_of(("spec", *rest))
        case ("spec", "jobs", "resources" | "nodeSelector" | "node_selector", *_):
            return _Kind.TEXT
        case ("spec", "source", *_, "revision" | "number" | "useFunctionYaml"):
            return _Kind.SETTING
        case ("spec", section, *_) if section in _NUMERIC_SECTIONS:
            return _Kind.SETTING
        case ("spec", "schedules", int(), name) if name != "payload":
            return _Kind.TEXT
        case ("spec", section, *_) if section not in _STRING_SECTIONS:
            return _Kind.ANY
    return _Kind.TEXT


def _misplaced_keys(document: dict[str, Any]) -> Iterator[_Problem]:
    """Yield the problems of misspelled or misplaced top-level keys. Other unknown keys are ignored."""
    spec_keys = (*_NUMERIC_SECTIONS, *_STRING_SECTIONS, "schedules", "answers", "emits", "canary")
    for name, value in document.items():
        if name in (*_TOP_LEVEL_KEYS, *_EXAMPLES, "apiVersion", "kind"):
            continue
        if matches := get_close_matches(name.lower(), _TOP_LEVEL_KEYS, 1):
            yield name, f"unknown key {name}; did you mean {matches[0]}?", ""
        elif name in (*spec_keys, *_METADATA_KEYS):
            section = "metadata" if name in _METADATA_KEYS else "spec"
            yield name, f"{name} is not allowed at the top level; move it under {section}", ""
        elif isinstance(value, dict) and (
            matches := get_close_matches(name.lower(), _EXAMPLES, 1, _STAGES_TYPO_RATIO)
        ):
            yield name, f"unknown key {name}; did you mean {matches[0]}?", matches[0]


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
        self.blank_fields: list[str] = []

    def read(self, text: str) -> Any:
        """Return the document, or None if it is empty. Raises yaml.YAMLError or RecursionError."""
        import yaml

        from kn_common.textfiles.yaml import loader

        node = yaml.compose(text, Loader=loader())
        return None if node is None else self._read_value(node, ())

    def _read_value(self, node: Any, key_path: _KeyPath) -> Any:
        tag = node.tag.removeprefix(_TAG)
        if (tag, node.id) == ("map", "mapping"):
            return self._read_mapping(node, key_path)
        if (tag, node.id) == ("seq", "sequence"):
            return [self._read_item(item, (*key_path, index)) for index, item in enumerate(node.value)]
        if isinstance(node.value, str) and tag in ("null", "str", "bool", "int", "float"):
            return self._read_scalar(tag, node.value, key_path, is_plain=not node.style)
        self._report(key_path, f"unsupported tag {tag}; remove the tag")
        return None

    def _read_item(self, node: Any, key_path: _KeyPath) -> Any:
        value = self._read_value(node, key_path)
        self.lines[_format_path(key_path)] = node.start_mark.line + 1
        if key_path[-2:-1] == ("env",) and isinstance(value, dict):  # Errors also refer to it by its name.
            self.lines[_format_path((*key_path[:-1], str(value.get("name"))))] = node.start_mark.line + 1
        return value

    def _read_mapping(self, node: Any, key_path: _KeyPath) -> dict[str, Any]:
        mapping: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for key, value in node.value:
            if key.tag == f"{_TAG}merge":
                for part in value.value if value.id == "sequence" else [value]:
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
            if not text:
                self.blank_fields.append(_format_path(key_path))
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
