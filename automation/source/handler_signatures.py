"""Rejects handlers that the runtime wrapper could not call, before an image is built.

The wrappers inspect the loaded function and are authoritative. This check rejects only what is certain from
the text of the handler's file: a name that occurs once, with plain parameters.
"""

import codecs
import re
from typing import Final

from automation.source import handler_files, nodejs_modules, python_applications
from automation.source.code import CHUNK_BYTES, Code
from automation.source.entry_points import WEB_HINT
from automation.source.handler_files import (
    GO_STRINGS_AND_COMMENTS,
)
from automation.source.limits import invalid_source_error, list_paths
from components.manifests.function import WEB

PYTHON_HANDLER_NAMES: Final = python_applications.HANDLER_NAMES
NODEJS_HANDLER_NAMES: Final = nodejs_modules.HANDLER_NAMES
_PYTHON_HINT: Final = "define `def handler(event):` or `def handler(event, context):`"
_NODEJS_HINT: Final = "export `function handler(event)` or `function handler(event, context)`"
_GO_HINT: Final = "define `func Handler(ctx context.Context, event map[string]any) (map[string]any, error)`"
_SIGNATURE_RULE: Final = "a handler receives the event and, optionally, the context"

_ARGUMENT_TOKEN: Final = re.compile(r"""[(){}\[\],'"`#<]|/[/*]""")
"""Argument separators, and the starts of strings, comments and generic types."""


def validate_signature(code: Code, entry: str, handler: str) -> None:
    """Raise InvalidEvent if the entry file certainly has no function that can be called as the handler."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > CHUNK_BYTES:
        return
    if code.head(entry).startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise invalid_source_error([f"{entry} is saved as UTF-16; save it as UTF-8"])
    text, name = code.text(entry), handler.rpartition(".")[2]
    check = {"py": _python_signature_problem, "go": _go_signature_problem}.get(entry.rpartition(".")[2])
    if problem := check(text, name) if check else _nodejs_signature_problem(code, entry, name):
        others = list_paths(sorted(code.keys() - {entry}, key=lambda path: (path.count("/"), path)))
        raise invalid_source_error([f"{entry} {problem}{others and f'; other files: {others}'}"])


def _python_signature_problem(text: str, name: str) -> str:
    text = handler_files.strip_python_literals(text)
    if handler_files.DYNAMIC_NAMES.search(text):
        return ""
    names = dict.fromkeys((name, *PYTHON_HANDLER_NAMES))
    if not re.search(rf"\b(?:{'|'.join(names)})\b", text):
        return f"defines none of the functions {', '.join(names)}; {_PYTHON_HINT}{WEB_HINT}"
    defined = re.search(rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(", text, re.MULTILINE)
    may_be_rebound = re.search(r"^@", text, re.MULTILINE) or len(re.findall(rf"\b{name}\b", text)) > 1
    arguments = None if may_be_rebound or not defined else _parse_arguments(text, defined.end())
    if arguments is None:
        return ""
    keywords = next(
        (number for number, argument in enumerate(arguments) if argument[0] == "*"),
        len(arguments),
    )
    positional = [argument for argument in arguments[:keywords] if argument != "/"]
    required = sum("=" not in argument for argument in positional)
    takes_any = any(re.match(r"\*\w", argument) for argument in arguments)
    if required > 2 or not (positional or takes_any):
        return f"defines {name} with {required} parameters; {_SIGNATURE_RULE}: {_PYTHON_HINT}"
    return ""


def _nodejs_signature_problem(code: Code, entry: str, name: str) -> str:
    outline = handler_files.outline_script(code, entry)
    if (
        outline.has_unknown_exports
        or outline.has_spread_exports
        or outline.has_errors
        or len(outline.exports) > 1
    ):
        return ""
    if not outline.exports:
        return f"exports nothing; {_NODEJS_HINT}{WEB_HINT}"
    ((exported, value),) = outline.exports.items()
    if value.parameters is None or value.variable:  # A variable may get another value.
        return ""
    if exported not in (name, *NODEJS_HANDLER_NAMES):
        handler = f"{entry.rpartition('.')[0]}.{exported}"
        return f"exports only {exported}; set spec.runtime.handler to `{handler}`, or {_NODEJS_HINT}"
    is_middleware = value.parameters[:2] in (("req", "res"), ("request", "response"))
    if value.required > (2 if is_middleware else 3):  # The third may be AWS Lambda's callback.
        return f"defines {exported} with {value.required} parameters; {_SIGNATURE_RULE}: {_NODEJS_HINT}"
    return ""


def _go_signature_problem(text: str, name: str) -> str:
    stripped = GO_STRINGS_AND_COMMENTS.sub("", text)
    defined = re.search(rf"^func[ \t]+{name}\(", stripped, re.MULTILINE)
    names = (_parse_arguments(stripped, defined.end()) if defined else None) or []
    if len(names) > 2:
        return f"defines {name} with {len(names)} parameters; {_SIGNATURE_RULE}: {_GO_HINT}"
    return ""


def _parse_arguments(text: str, start: int) -> list[str] | None:
    """Return the arguments of a function as written. Its opening bracket ends at `start`.

    Returns None if strings, comments or types may contain a comma or a bracket.
    """
    depth, names, offset = 0, [], start
    for match in _ARGUMENT_TOKEN.finditer(text, start):
        lexeme = match[0]
        if lexeme in "([{":
            depth += 1
        elif lexeme in ")]}" and depth:
            depth -= 1
        elif lexeme in ",)" and not depth:
            names.append(text[offset : match.start()].strip())
            offset = match.end()
            if lexeme == ")":
                return [name for name in names if name]
        elif lexeme not in ",":
            return None
    return None
