"""Indents JSON without encoding it again, which would round its numbers and drop repeated keys."""

import json
import re
from typing import Any, Final

from automation.events import untrusted_json

_MAX_DEPTH: Final = 12
"""Indenting deeper JSON can multiply its size by a hundred, and would block the event loop."""
_MAX_CHARACTERS: Final = 64 * 1024
_TOKEN: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"|\[\s*+\]|\{\s*+\}|[\[\]{},:]|[^\s"\[\]{},:]++')


def indent_json(text: str) -> str:
    """Return JSON with one value on each line. Other text, and large or deep JSON, is not changed."""
    try:
        if len(text) > _MAX_CHARACTERS or untrusted_json.is_deeper_than(
            untrusted_json.loads(text), _MAX_DEPTH
        ):
            return text
    except ValueError:
        return text
    parts, depth = [], 0
    for token in _TOKEN.findall(text):
        depth += (token in ("[", "{")) - (token in ("]", "}"))
        line_break = "\n" + "  " * depth
        if token in ("[", "{", ","):
            parts.append(token + line_break)
        elif token in ("]", "}"):
            parts.append(line_break + token)
        elif token.startswith('"'):
            parts.append(json.dumps(json.loads(token), ensure_ascii=False))
        else:
            parts.append(": " if token == ":" else token)  # noqa: S105 - not a credential
    return "".join(parts)


def format_json(value: Any, indent: str = "") -> str:
    """Format a parsed value on several lines. A SentNumber keeps its digits."""
    inner = indent + "  "
    if isinstance(value, dict) and value:
        members = (f"{format_json(str(key))}: {format_json(item, inner)}" for key, item in value.items())
        return f"{{\n{inner}" + f",\n{inner}".join(members) + f"\n{indent}}}"
    if isinstance(value, list | tuple) and value:
        return f"[\n{inner}" + f",\n{inner}".join(format_json(item, inner) for item in value) + f"\n{indent}]"
    return (
        value.text if isinstance(value, untrusted_json.SentNumber) else json.dumps(value, ensure_ascii=False)
    )
