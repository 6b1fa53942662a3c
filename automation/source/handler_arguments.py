"""Refuses handlers that the runtime's wrapper could not call, before an image is built for them. Pure.

The wrappers look at the loaded function, and have the last word. Here only that is refused which the text of
the handler's file leaves no doubt about: a name that is written once, with arguments that are plain words.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from automation.source import handler_files
from automation.source.code import PIECE_BYTES, Code, refusal
from automation.source.go import TEXT
from automation.source.handler_files import code_of
from components.manifests.function import WEB

PYTHON: Final = ("handler", "main", "parse", "lambda_handler", "handle")
NODEJS: Final = ("handler", "main", "parse", "default", "lambdaHandler")
"""Functions that the wrappers take if the named one is not there, in their order."""
_PLAIN: Final = "write `def handler(event):` or `def handler(event, context):`"
_EXPORTED: Final = "export `function handler(event)` or `function handler(event, context)`"
_WITH_CONTEXT: Final = (
    "write `func Handler(ctx context.Context, event map[string]any) (map[string]any, error)`"
)
_CALLED: Final = "it is called with the event, or event and context"

_EXPORT: Final = re.compile(
    r"""(?:\bexports\.(\w+)\s*=\s*|\bexport\s+const\s+(\w+)\s*=\s*|\bexport\s+(?=(?:async\s+)?function\s+(\w+)))
    (?:async\b\s*)?(?:function\b\s*\w*\s*)?\(""",
    re.VERBOSE,
)
_BODY: Final = re.compile(r"\s*(?:=>|\{)")
_MARK: Final = re.compile(r"""[(){}\[\],'"`#<]|/[/*]""")
"""What divides arguments, and what strings, comments and types with arguments of their own begin with."""


def refuse_arguments(code: Code, entry: str, handler: str) -> None:
    """Raise InvalidEvent if the entry file certainly has no function that can be called as the handler."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > PIECE_BYTES:
        return
    text, name = code.head(entry).decode("utf-8", "replace"), handler.rpartition(".")[2]
    check = {"py": _python, "go": _go}.get(entry.rpartition(".")[2], _nodejs)
    if problem := check(text, name):
        raise refusal([f"{entry} {problem}"])


def _python(text: str, name: str) -> str:
    text = handler_files.code_of(text)
    if handler_files.FROM_ELSEWHERE.search(text):
        return ""
    names = dict.fromkeys((name, *PYTHON))
    if not re.search(rf"\b(?:{'|'.join(names)})\b", text):
        return f"has none of the functions {', '.join(names)}; {_PLAIN}"
    defined = re.search(rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(", text, re.MULTILINE)
    is_changed = re.search(r"^@", text, re.MULTILINE) or len(re.findall(rf"\b{name}\b", text)) > 1
    found = None if is_changed or not defined else _arguments(text, defined.end())
    if not found:
        return ""
    keywords = next((number for number, each in enumerate(found.names) if each[0] == "*"), len(found.names))
    positional = [each for each in found.names[:keywords] if each != "/"]
    needed = sum("=" not in each for each in positional)
    takes_any = any(re.match(r"\*\w", each) for each in found.names)
    if needed > 2 or not (positional or takes_any):
        return f"has {name} with {needed} arguments; {_CALLED}: {_PLAIN}"
    return ""


def _nodejs(text: str, name: str) -> str:
    if not handler_files.exports(text):
        return f"exports nothing; {_EXPORTED}"
    words = re.findall(r"\bexports?\b", text)
    export = _EXPORT.search(text) if len(words) == 1 else None
    found = _arguments(text, export.end()) if export else None
    if not export or not found or not _BODY.match(text, found.end):
        return ""
    exported = next(filter(None, export.groups()))
    if exported not in (name, *NODEJS):
        return f"exports only {exported}; set spec.runtime.handler to `module.{exported}`, or {_EXPORTED}"
    known = [each for each in found.names if not re.match(r"this\b", each)]
    needed = next((number for number, each in enumerate(known) if "=" in each or "..." in each), len(known))
    return f"has {exported} with {needed} arguments; {_CALLED}: {_EXPORTED}" if needed > 2 else ""


def _go(text: str, name: str) -> str:
    plain = TEXT.sub("", text)
    defined = re.search(rf"^func[ \t]+{name}\(", plain, re.MULTILINE)
    found = _arguments(plain, defined.end()) if defined else None
    names = found.names if found else ()
    if len(names) > 2:
        return f"has {name} with {len(names)} arguments; {_CALLED}: {_WITH_CONTEXT}"
    return ""


class _Arguments(NamedTuple):
    names: Sequence[str]
    """Each argument as it is written, with its default and its type."""
    end: int
    """Place behind the closing bracket."""


def _arguments(text: str, start: int) -> _Arguments | None:
    """Return the arguments of a function, whose opening bracket ends at `start`.

    None where strings, comments or types may hold a comma or a bracket.
    """
    depth, names, began = 0, [], start
    for found in _MARK.finditer(text, start):
        mark = found[0]
        if mark in "([{":
            depth += 1
        elif mark in ")]}" and depth:
            depth -= 1
        elif mark in ",)" and not depth:
            names.append(text[began : found.start()].strip())
            began = found.end()
            if mark == ")":
                return _Arguments([each for each in names if each], began)
        elif mark not in ",":
            return None
    return None


# Tells handlers that read the event's attributes from their first argument, as they could at first.
#
# Such a function begins with HANDLER_EVENT `mixed`. Data may have the same names, and then it is what the
# handler gets in that mode as well. So a name is enough that data rarely has, or that a dict cannot have.
# Go's wrapper tells by the type of the argument.

_ATTRIBUTES: Final = "envelope|id|source|type|subject|time|data"
_MAYBE: Final = re.compile(rf"source|envelope|\.(?:{_ATTRIBUTES})\b")
_UNTYPED: Final = r"(?:[ \t]*:[ \t]*(?:dict|Dict|Mapping|Any|any|unknown|object)\b[^,)=]*)?"
_COMMENT: Final = re.compile(r"/\*.*?\*/|(?<![:\\])//[^\n]*", re.DOTALL)


def reads_envelope(code: Code, entry: str, handler: str) -> bool:
    """Return whether the handler's file clearly has it read the event's attributes from the event itself."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > PIECE_BYTES:
        return False
    text, name = code.head(entry).decode("utf-8", "replace"), re.escape(handler.rpartition(".")[2])
    # Most have none of these words, and to look for them is quicker than to leave out comments.
    if entry.endswith(".go") or not _MAYBE.search(text):
        return False
    if entry.endswith(".py"):
        return _python_reads(text, name)
    return _nodejs_reads(text, name) and _nodejs_reads(_COMMENT.sub("", text), name)


def _python_reads(text: str, name: str) -> bool:
    defined = re.search(
        rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(\s*(\w+){_UNTYPED}\s*[,)]", text, re.MULTILINE
    )
    event = defined[1] if defined else ""
    attribute = re.compile(rf"(?<![\w.]){event}\.(?:{_ATTRIBUTES})\b(?!\s*\()")
    if not event or not (attribute.search(text) or _reads_source(text, event)) or _is_replaced(text, event):
        return False
    return _reads_source(text, event) or attribute.search(code_of(text)) is not None


def _nodejs_reads(text: str, name: str) -> bool:
    """The argument is that of the function by its name, or of the default export."""
    function = r"(?:async\b\s*)?(?:function\b\s*\w*\s*)?"
    found = re.search(
        rf"\b(?:{name}\s*[=:]\s*{function}|function\s+{name}\s*|(?:export\s+default|exports\s*=)\s*{function})"
        rf"\(?\s*(\w+){_UNTYPED}\s*(?:[,)]|=>)",
        text,
    )
    if not found or _is_replaced(text, event := found[1]):
        return False
    return bool(
        re.search(rf"(?<![\w.]){event}\s*\??\.\s*(?:envelope|source)\b", text) or _reads_source(text, event)
    )


def _is_replaced(text: str, event: str) -> bool:
    """Return whether the argument's name gets another value, such as the data as an object of a class."""
    return re.search(rf"(?<![\w.]){event}[ \t]*(?::[ \t]*\w+[ \t]*)?=(?![=>])", text) is not None


def _reads_source(text: str, event: str) -> bool:
    return re.search(rf"""(?<![\w.]){event}(?:\[|\.get\()\s*(['"])source\1""", text) is not None
