"""Reads and writes YAML as Pulumi does: scalars of YAML 1.2, and go-yaml's layout. Keeps comments."""

import re
from typing import Any, Final, TypeGuard

import yaml

from engine.cli.exit_codes import usage_error

_NULL: Final = re.compile(r"~|null|Null|NULL|")
_BOOL: Final = re.compile(r"true|True|TRUE|false|False|FALSE")
_INT: Final = re.compile(r"[-+]?(0b[01_]+|0o[0-7_]+|0x[0-9a-fA-F_]+|[0-9][0-9_]*)")
_FLOAT: Final = re.compile(
    r"[-+]?(\.[0-9]+|[0-9][0-9_]*(\.[0-9]*)?)([eE][-+]?[0-9]+)?|[-+]?\.(inf|Inf|INF)|\.nan"
)


class _Loader(yaml.SafeLoader):
    """Reads dates, sexagesimal numbers and `yes` as strings, as go-yaml does."""

    yaml_implicit_resolvers: dict[str, Any] = {}  # noqa: RUF012 - PyYAML requires a class attribute


def _construct_int(_: yaml.SafeLoader, node: yaml.ScalarNode) -> int | float:
    text = node.value.replace("_", "")
    digits = text.lstrip("+-")
    octal = len(digits) > 1 and digits.startswith("0") and digits.isdigit()
    try:
        return int(text, 8 if octal else 0)
    except ValueError:  # 08 is not octal; go-yaml reads it as a float
        return float(text)


def _construct_float(_: yaml.SafeLoader, node: yaml.ScalarNode) -> float:
    return float(node.value.replace("_", "").lower().replace(".inf", "inf").replace(".nan", "nan"))


for _tag, _pattern, _first in (
    ("null", _NULL, ["~", "n", "N", ""]),
    ("bool", _BOOL, list("tTfF")),
    ("int", _INT, list("-+0123456789")),
    ("float", _FLOAT, list("-+0123456789.")),
):
    _anchored = re.compile(f"(?:{_pattern.pattern})$")
    _Loader.add_implicit_resolver(f"tag:yaml.org,2002:{_tag}", _anchored, _first)
_Loader.add_constructor("tag:yaml.org,2002:int", _construct_int)
_Loader.add_constructor("tag:yaml.org,2002:float", _construct_float)


class _Dumper(yaml.SafeDumper):
    """Indents list items, and uses double quotes where quotes are needed."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        return super().increase_indent(flow, False)

    def ignore_aliases(self, data: Any) -> bool:
        return True


def _is_ambiguous(dumper: yaml.SafeDumper, value: str) -> bool:
    """Return whether YAML 1.1 or 1.2 would read the text without quotes as another type."""
    yaml11_tag = dumper.resolve(yaml.ScalarNode, value, (True, False))  # type: ignore[no-untyped-call]
    return yaml11_tag != "tag:yaml.org,2002:str" or any(
        pattern.fullmatch(value) for pattern in (_NULL, _BOOL, _INT, _FLOAT)
    )


def _represent_str(dumper: yaml.SafeDumper, value: str) -> yaml.ScalarNode:
    style = None
    if "\n" in value:
        style = "|"
    elif _is_ambiguous(dumper, value):
        style = '"'
    return dumper.represent_scalar("tag:yaml.org,2002:str", value, style)


_Dumper.add_representer(str, _represent_str)


def load(text: str, where: str) -> Any:
    """Parse a document. Return None if it is empty. Error messages include `where`."""
    try:
        return yaml.load(text, _Loader)  # noqa: S506 - a SafeLoader
    except (yaml.YAMLError, ValueError) as error:
        raise usage_error(f"{where} is not valid YAML: {error}") from error


def dump(value: Any) -> str:
    """Return a document in go-yaml's layout, with keys in the given order."""
    return str(yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=float("inf")))


def update_document(text: str, new: dict[str, Any]) -> str:
    """Return the document with the value `new`. Unchanged parts keep their text and comments.

    New keys are added at the end. A document without block layout is rewritten completely.
    """
    node = yaml.compose(text, _Loader)
    if not _is_block(node):
        return dump(new)
    lines = text.splitlines(keepends=True)
    if lines and not lines[-1].endswith("\n"):
        lines[-1] += "\n"
    edits = sorted(_edits(node, new), key=lambda edit: edit[:2])
    # Edit from the end, so that line numbers stay valid. If two insertions share a line, the outer one comes
    # last.
    for start, end, replacement in reversed(edits):
        lines[start:end] = replacement
    result = "".join(lines)
    # Line-based edits do not support every YAML layout. If the result differs, rewrite the document.
    return result if _parses_to(result, new) else dump(new)


def _parses_to(text: str, value: dict[str, Any]) -> bool:
    try:
        return bool(yaml.load(text, _Loader) == value)  # noqa: S506 - a SafeLoader
    except (yaml.YAMLError, ValueError):
        return False


_Edit = tuple[int, int, list[str]]


def _edits(node: yaml.MappingNode, new: dict[str, Any]) -> list[_Edit]:
    edits: list[_Edit] = []
    existing_keys = set()
    indent = node.start_mark.column
    for key, value in node.value:
        existing_keys.add(key.value)
        edits += _entry_edits(key, value, new, indent)
    added = {key: value for key, value in new.items() if key not in existing_keys}
    if added:
        after = _last_line(node) + 1
        edits.append((after, after, _indented(added, indent)))
    return edits


def _entry_edits(key: yaml.Node, value: yaml.Node, new: dict[str, Any], indent: int) -> list[_Edit]:
    start, end = key.start_mark.line, _last_line(value) + 1
    if key.value not in new:
        return [(start, end, [])]
    new_value = new[key.value]
    if _parses_to(yaml.serialize(value, Dumper=yaml.SafeDumper), new_value):
        return []
    if _is_block(value) and isinstance(new_value, dict) and new_value:
        return _edits(value, new_value)
    return [(start, end, _indented({key.value: new_value}, indent))]


def _indented(value: dict[str, Any], indent: int) -> list[str]:
    return [" " * indent + line if line.strip() else line for line in dump(value).splitlines(keepends=True)]


def _is_block(node: yaml.Node | None) -> TypeGuard[yaml.MappingNode]:
    return isinstance(node, yaml.MappingNode) and not node.flow_style and bool(node.value)


def _last_line(node: yaml.Node) -> int:
    """Return the node's last line, without the comments after it."""
    if isinstance(node, yaml.CollectionNode) and not node.flow_style and node.value:
        last = node.value[-1]
        return _last_line(last[1] if isinstance(last, tuple) else last)
    end = node.end_mark
    return end.line - 1 if end.column == 0 and end.line > node.start_mark.line else end.line
