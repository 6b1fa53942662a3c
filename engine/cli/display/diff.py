"""Formats differences as text: one line per resource, or several lines per property."""

import difflib
import json
from collections.abc import Mapping
from typing import Any

from engine.reporting.differences import Change, changes, steps_of
from engine.reporting.masking import MASK
from engine.values.paths import ABSENT
from engine.values.signatures import ARCHIVE, ASSET, SECRET, SIGNATURE, UNKNOWN_TEXTS


def short(metadata: Mapping[str, Any]) -> str:
    """Return the changed top-level properties on one line: `+new-gone~changed,other`."""
    groups: dict[str, list[str]] = {"+": [], "-": [], "~": []}
    signs: dict[str, str] = {}
    for change in changes(metadata):
        top = str(steps_of(change.path)[0])
        is_top_level = change.path == top
        signs[top] = change.sign if is_top_level and signs.get(top, change.sign) == change.sign else "~"
    for name, sign in signs.items():
        groups[sign].append(name)
    return "".join(f"{sign}{','.join(sorted(names))}" for sign, names in groups.items() if names)


def format_value(value: Any) -> str:
    """Return a value on one line: JSON, with short forms for secrets, unknown values and assets."""
    if isinstance(value, str):
        return "[unknown]" if value in UNKNOWN_TEXTS else json.dumps(value, ensure_ascii=False)
    if isinstance(value, Mapping):
        if SIGNATURE in value:
            return _format_special_value(value)
        inner = ", ".join(f"{key}: {format_value(item)}" for key, item in value.items())
        return f"{{{inner}}}"
    if isinstance(value, list):
        return f"[{', '.join(map(format_value, value))}]"
    return json.dumps(value)


def lines(change: Change) -> list[str]:
    """Return the lines for a change, `path: old => new`. Multiline strings get a line diff."""
    if change.old is ABSENT:
        return [f"{change.path}: {format_value(change.new)}"]
    if change.new is ABSENT:
        return [f"{change.path}: {format_value(change.old)}"]
    if _is_multiline(change.old) and _is_multiline(change.new):
        return [f"{change.path}:", *(f"    {line}" for line in _text_diff(change.old, change.new))]
    return [f"{change.path}: {format_value(change.old)} => {format_value(change.new)}"]


def _format_special_value(value: Mapping[str, Any]) -> str:
    kind = value[SIGNATURE]
    if kind == SECRET:
        return MASK
    if kind in (ASSET, ARCHIVE):
        source = value.get("path") or value.get("uri") or str(value.get("hash") or "")[:7]
        return f"{'asset' if kind == ASSET else 'archive'}({source})"
    return str(value.get("urn") or value.get("value") or "[special]")


def _is_multiline(value: Any) -> bool:
    return isinstance(value, str) and "\n" in value


def _text_diff(old: str, new: str) -> list[str]:
    diff_lines = difflib.unified_diff(old.splitlines(), new.splitlines(), n=1, lineterm="")
    return [line for line in diff_lines if not line.startswith(("---", "+++"))]
