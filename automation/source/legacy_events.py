"""Detects handlers that read event attributes from their first argument, the legacy convention.

Such a function starts with HANDLER_EVENT `mixed`. If the data has a field with the same name, the handler
gets that field in this mode as well. So it is enough to find a name that data rarely has, or that a dict
cannot have. Go's wrapper decides by the type of the argument.
"""

import re
from typing import Final

from automation.source import handler_files
from automation.source.code import CHUNK_BYTES, Code
from automation.source.handler_files import (
    strip_python_literals,
)
from automation.source.nodejs_syntax import Outline
from components.manifests.function import WEB

_ATTRIBUTES: Final = "envelope|id|source|type|subject|time|data"
_ENVELOPE_PREFILTER: Final = re.compile(rf"source|envelope|\.(?:{_ATTRIBUTES})\b")
_UNTYPED: Final = r"(?:[ \t]*:[ \t]*(?:dict|Dict|Mapping|Any|object)\b[^,()=]*+)?"
_WITHOUT_DEFAULT: Final = r"(?![ \t]*or\b)"
"""Every event has a source, so code that supplies a default for it reads a field of the data."""


def reads_envelope(code: Code, entry: str, handler: str) -> bool:
    """Return whether the handler clearly reads event attributes from its event argument."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > CHUNK_BYTES:
        return False
    text, name = code.text(entry), handler.rpartition(".")[2]
    # Most files have none of these words, and searching for them is faster than parsing.
    if entry.endswith(".go") or not _ENVELOPE_PREFILTER.search(text):
        return False
    if entry.endswith(".py"):
        return _python_reads_envelope(text, re.escape(name))
    return _nodejs_reads_envelope(handler_files.outline_script(code, entry), name)


def _python_reads_envelope(text: str, name: str) -> bool:
    defined = re.search(
        rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(\s*(\w+){_UNTYPED}\s*[,)]", text, re.MULTILINE
    )
    event = defined[1] if defined else ""
    attribute = re.compile(rf"(?<![\w.]){event}\.(?:{_ATTRIBUTES})\b(?!\s*\()")
    if not event or not (attribute.search(text) or _reads_source(text, event)) or _is_reassigned(text, event):
        return False
    return _reads_source(text, event) or attribute.search(strip_python_literals(text)) is not None


def _nodejs_reads_envelope(outline: Outline, name: str) -> bool:
    """Check the first argument of the named function, or of the default export."""
    function = outline.exports.get(name) or outline.exports.get("default")
    event = function.parameters[0] if function and function.parameters and not function.is_first_typed else ""
    is_read = {f"{event}.envelope", f"{event}.source"} & outline.members
    return bool(event and is_read) and event not in outline.assigned


def _is_reassigned(text: str, event: str) -> bool:
    """Return whether the argument is reassigned, for example to a model built from the data."""
    return re.search(rf"(?<![\w.]){event}[ \t]*(?::[ \t]*\w+[ \t]*)?=(?![=>])", text) is not None


def _reads_source(text: str, event: str) -> bool:
    access = rf"""(?<![\w.]){event}(?:\[|\.get\()\s*(['"])source\1\s*[\])]{_WITHOUT_DEFAULT}"""
    return re.search(access, text) is not None
