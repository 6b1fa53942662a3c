"""What a handler's code tells: whether it is a web application, and how it takes its arguments. Pure.

Code is taken for an application only where the wrappers would find no handler for events: a file that may
have one stays what it is, and `http` in its specification says otherwise. The wrappers tell the interface by
what they load.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from automation.source import handler_files
from automation.source.code import PIECE_BYTES, Code
from automation.source.handler_files import GO_NAMES, GO_TEXT, SCRIPTS, USUAL, code_of
from automation.source.limits import refusal
from components.manifests.function import OWN_SERVER, WEB

GO_LISTENS: Final = re.compile(
    r"\bhttp\.ListenAndServe(?=\()|\b(?P<server>\w+(?:\.\w+){0,4})\.ListenAndServe\(\)"
)
"""Where a program in Go begins to serve: by the function, or by the server that is named."""
GO_PROGRAM: Final = "main"
"""Name of the application of such a program."""

_STEMS: Final = ("app", "main", "server", "index", "application", "api", "wsgi", "asgi")
_FOLDERS: Final = ("", "src/", "app/", "api/")
_STARTED: Final = re.compile(
    r"\b(?:gunicorn|[uh]\w+corn|waitress-serve)\b.*?\s['\"]?([a-zA-Z_][\w.]*)(?::\w|\.[aw]sgi\b)"
)
"""The module that a server of Python is started with."""
_RUN: Final = re.compile(r"(?:^|\s)(?:\./)?([\w/.-]+\.(?:py|[cm]?[jt]s))\b")
_BY_NODE: Final = re.compile(r"(?:^|\s)(?:node|np[mx]|yarn|pnpm)\s")
_PACKAGE: Final = "package.json"
_OF_PYTHON: Final = ("requirements.txt", "pyproject.toml")
_OF_PROJECT: Final = re.compile(r"\w+/wsgi\.py|\w+/asgi\.py|cmd/[\w-]+/main\.go")

_HANDLERS: Final = "handler|main|parse|lambda_handler|handle"
_PYTHON_HANDLER: Final = re.compile(
    rf"""^[ \t]*(?:async[ \t]+)?def[ \t]+(?:{_HANDLERS}|__getattr__)[ \t]*\(\s*(?!self\b|cls\b)[\w*]
    | ^(?:{_HANDLERS}|[ \t]+(?:lambda_)?handler)[ \t]*(?::[^=\n]+)?=
        (?![ \t]*(?:logging\.|\w*(?:Stream|File)Handler\(|Blueprint\())
    | ^[ \t]*from[ \t]+(?!flask\b|bottle\b|urllib\b)[\w.]+[ \t]+import[ \t]*
        (?:\*|(?:\([^)]{{0,4000}}|[^\n]*)\b(?:{_HANDLERS})\b)
    | \bglobals\(""",
    re.MULTILINE | re.VERBOSE,
)
"""Where a handler may be defined, assigned or imported. Applications have other things of these names."""
_PYTHON: Final = re.compile(
    r"""^(\w+)[ \t]*(?::[^=\n]+)?=[ \t]*(?:\w+\.)*
        (?:FastAPI|Flask|Starlette|Quart|Litestar|Bottle|get_[aw]sgi_application|(?<=falcon\.)App|(?<=asgi\.)App)\(
    | ^def[ \t]+(\w+)\(\s*\w[^,()]*+,\s*start_response\b
    | ^async[ \t]+def[ \t]+(\w+)\(\s*scope\b[^,()]*,\s*receive\b""",
    re.MULTILINE | re.VERBOSE,
)
_PYTHON_MADE: Final = re.compile(
    r"^(app|application)[ \t]*(?::[^=\n]+)?=[ \t]*(?:\w+\.)*\w+_app\(", re.MULTILINE
)
"""What a factory returns, such as `create_app`."""

_SCRIPT_HANDLERS: Final = ("handler", "main", "parse", "lambdaHandler")
_SCRIPT_COMMENT: Final = re.compile(r"^[ \t]*(?://[^\n]*|/\*(?s:.*?)(?:\*/|\Z))", re.MULTILINE)
_MAKES: Final = (
    r"(?:express\(|require\(['\"]express['\"]\)\(|new[ \t]+(?:\w*Hono|Koa)\b|(?:http\.)?createServer\()"
)
_SCRIPT: Final = re.compile(rf"\b(?:const|let|var)[ \t]+(\w+)[ \t]*(?::[^=\n]{{1,80}})?=\s*{_MAKES}")
_MOST_MADE: Final = 10
"""Applications of one file that are looked at: each takes a search through all of it."""
_DEFAULT: Final = re.compile(r"\b(?:export[ \t]+default\b|module\.exports[ \t]*=)\s*")
_METHOD: Final = "fetch|GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS"
_KEY: Final = r"[{{,]\s*(?:async\s+)?({})\s*[,:}}(]"
_RENAMED: Final = re.compile(
    rf"\bas[ \t]+(?:{'|'.join(_SCRIPT_HANDLERS)}|default)\b|\bexport[ \t]*\*"
    r"|\bthis\.handler\b|\bexports(?:\[|\.default\b)"
)
"""Exports that may be a handler, and that `exports_name` does not find."""
_LISTENS: Final = re.compile(r"\.listen\(|^serve\(", re.MULTILINE)

_GO: Final = r"""^func[ \t]+{0}\((?:\w+[ \t]+http\.ResponseWriter\b
        | \)[ \t]*\*?(?:http|mux|chi|gin|echo)\.[A-Z]\w*[ \t]*\{{)
    | ^var[ \t]+{0}[ \t]*(?:=[ \t]*)?\*?(?:http|mux|chi|gin|echo)\.
        (?:Handler|ServeMux|New|Default\(|Router|Engine|FileServer)"""
"""A name that is an http.Handler, has the arguments of one, or returns one."""


class Application(NamedTuple):
    """A web application in a project."""

    language: str
    entry: str
    """Path of its file."""
    name: str
    """Its name there."""


def is_application(code: Code, entry: str, name: str) -> bool:
    """Return whether a handler that somebody has named is an application."""
    text = code.text(entry)
    if entry.endswith(".go"):
        return _go_application(code, entry, name) != ""
    found = _PYTHON.finditer(code_of(text)) if entry.endswith(".py") else _SCRIPT.finditer(text)
    return any(name in each.groups() for each in found)


def find_application(code: Code, entries: list[str], languages: list[str]) -> Application | None:
    """Return a project's application in one of these languages, else its own server.

    `entries` are where a handler would be.
    """
    if any(_may_have_handler(code, entry) for entry in entries):
        return None
    for path in dict.fromkeys((*_started(code), *entries, *_usual(code))):
        language = {"py": "python", "go": "go"}.get(path.rpartition(".")[2], "nodejs")
        if path in code and language in languages and (name := _application(code, path)):
            return Application(language, path, name)
    # Beside code in Go a script `start` is that of a tool.
    return None if any(entry.endswith(".go") for entry in entries) else own_server(code, languages)


def own_server(code: Code, languages: list[str]) -> Application | None:
    """Return the server that a command of the project starts; its entry is the file with that command."""
    file, command = next(_commands(code), ("", ""))
    has_python = any(path.endswith(".py") or path in _OF_PYTHON for path in code)
    is_node = file == _PACKAGE or _BY_NODE.search(command[:1000]) or (_PACKAGE in code and not has_python)
    language = "nodejs" if is_node else "python" if has_python else ""
    return Application(language, file, OWN_SERVER) if file and language in languages else None


def _commands(code: Code) -> Iterator[tuple[str, str]]:
    """Yield the project's own commands with their files: `web` of a Procfile, and the script `start`."""
    if found := re.search(r"(?m)^\ufeff?web:[ \t]*(\S.*)", code.text("Procfile")):
        yield "Procfile", found[1]
    scripts = handler_files.package_of(code).get("scripts")
    if isinstance(scripts, dict) and scripts.get("start"):
        yield _PACKAGE, str(scripts["start"])


def _started(code: Code) -> Iterator[str]:
    """Yield the files that the project's own commands start."""
    for _, command in _commands(code):
        if module := _STARTED.search(command[:1000]):
            yield handler_files.located(code, "python", f"{module[1]}.app")
        yield from _RUN.findall(command[:1000])


def _usual(code: Code) -> Iterator[str]:
    """Yield the files in which applications usually are."""
    endings = (".py", *SCRIPTS, ".go")
    yield from (f"{folder}{stem}{end}" for folder in _FOLDERS for stem in _STEMS for end in endings)
    yield from sorted(filter(_OF_PROJECT.fullmatch, code), key=lambda path: ("asgi" in path, path))


def _may_have_handler(code: Code, entry: str) -> bool:
    """Return whether a wrapper may find a handler for events by this file."""
    if entry not in code:  # the project's own build is to write it, of a source with its name
        stem = posixpath.basename(entry).partition(".")[0]
        sources = [path for folder in ("src/", "") if (path := handler_files.script(code, f"{folder}{stem}"))]
        return not sources or not _application(code, sources[0])
    if code.members[entry].size > PIECE_BYTES:
        return True
    text = code.text(entry)
    if entry.endswith(".py"):
        return _PYTHON_HANDLER.search(code_of(text)) is not None
    if _application(code, entry):
        return False
    if entry.endswith(".go"):
        return any(handler_files.defines(code, path, USUAL) for path in _package(code, entry))
    return handler_files.exports(text)


def _application(code: Code, path: str) -> str:
    """Return the name of the application in a file; empty if it has none."""
    if path.endswith(".go"):
        return _go_application(code, path)
    if not path.endswith(".py"):
        return _script_application(code, path)
    text = code_of(code.text(path))
    names = [
        name for each in (_PYTHON, _PYTHON_MADE) for found in each.finditer(text) for name in found.groups()
    ]
    return next((name for name in ("app", "application", *names) if name and name in names), "")


def _script_application(code: Code, path: str) -> str:
    text = _SCRIPT_COMMENT.sub("", code.text(path))
    if _RENAMED.search(text) or any(handler_files.exports_name(text, name) for name in _SCRIPT_HANDLERS):
        return ""
    made = _SCRIPT.findall(text)[:_MOST_MADE]
    if default := _DEFAULT.search(text):
        rest = text[default.end() :]
        if rest.startswith("{") and not re.search(_KEY.format("|".join(_SCRIPT_HANDLERS)), rest):
            key = re.search(_KEY.format("|".join((_METHOD, *made))), rest)
            return key[1] if key else ""
        word = re.match(r"(\w+)[ \t]*;?[ \t\r]*$", rest[:200], re.MULTILINE)
        is_made = word and (word[1] in made or f"{word[1]}.listen(" in text)
        return "default" if is_made or re.match(_MAKES, rest) else ""
    names = (name for name in (*made, *_METHOD.split("|")) if handler_files.exports_name(text, name))
    listens = _LISTENS.search(text) and not re.search(r"\bexports?\b", text)
    return next(names, "app" if listens else "")


def _package(code: Code, entry: str) -> list[str]:
    return handler_files.sources(code, entry.removesuffix(posixpath.basename(entry)), (".go",))


def _go_application(code: Code, entry: str, named: str = "") -> str:
    text = "\n".join(code.text(path) for path in _package(code, entry))
    if (
        named in ("", GO_PROGRAM)
        and re.search(r"(?m)^func main\(", code.text(entry))
        and GO_LISTENS.search(text)
    ):
        return GO_PROGRAM
    names = (named, named[0].upper() + named[1:]) if named else GO_NAMES
    name = next(
        (each for each in names if re.search(rf"(?m)^(?:func|var)[ \t]+{re.escape(each)}\b", text)), ""
    )
    return name if name and re.search(_GO.format(re.escape(name)), text, re.MULTILINE | re.VERBOSE) else ""


# Refuses handlers that the runtime's wrapper could not call, before an image is built for them.
#
# The wrappers look at the loaded function, and have the last word. Here only that is refused which the text
# of the handler's file leaves no doubt about: a name that is written once, with arguments that are plain
# words.

PYTHON: Final = ("handler", "main", "parse", "lambda_handler", "handle")
NODEJS: Final = ("handler", "main", "parse", "default", "lambdaHandler")
"""Functions that the wrappers take if the named one is not there, in their order."""
_PLAIN: Final = "define `def handler(event):` or `def handler(event, context):`"
_EXPORTED: Final = "export `function handler(event)` or `function handler(event, context)`"
_WITH_CONTEXT: Final = (
    "define `func Handler(ctx context.Context, event map[string]any) (map[string]any, error)`"
)
_CALLED: Final = "a handler receives the event and, optionally, the context"

_EXPORT: Final = re.compile(
    r"""(?:\bexports\.(\w+)\s*=\s*|\bexport\s+const\s+(\w+)\s*=\s*|\bexport\s+(?=(?:async\s+)?function\s+(\w+)))
    (?:async\b\s*)?(?:function\b\s*+\w*+\s*+)?\(""",
    re.VERBOSE,
)
_BODY: Final = re.compile(r"\s*(?:=>|\{)")
_MARK: Final = re.compile(r"""[(){}\[\],'"`#<]|/[/*]""")
"""What divides arguments, and what strings, comments and types with arguments of their own begin with."""


def refuse_arguments(code: Code, entry: str, handler: str) -> None:
    """Raise InvalidEvent if the entry file certainly has no function that can be called as the handler."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > PIECE_BYTES:
        return
    text, name = code.text(entry), handler.rpartition(".")[2]
    check = {"py": _python, "go": _go}.get(entry.rpartition(".")[2], _nodejs)
    if problem := check(text, name):
        raise refusal([f"{entry} {problem}"])


def _python(text: str, name: str) -> str:
    text = handler_files.code_of(text)
    if handler_files.FROM_ELSEWHERE.search(text):
        return ""
    names = dict.fromkeys((name, *PYTHON))
    if not re.search(rf"\b(?:{'|'.join(names)})\b", text):
        return f"defines none of the functions {', '.join(names)}; {_PLAIN}"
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
        return f"defines {name} with {needed} parameters; {_CALLED}: {_PLAIN}"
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
    return f"defines {exported} with {needed} parameters; {_CALLED}: {_EXPORTED}" if needed > 2 else ""


def _go(text: str, name: str) -> str:
    plain = GO_TEXT.sub("", text)
    defined = re.search(rf"^func[ \t]+{name}\(", plain, re.MULTILINE)
    found = _arguments(plain, defined.end()) if defined else None
    names = found.names if found else ()
    if len(names) > 2:
        return f"defines {name} with {len(names)} parameters; {_CALLED}: {_WITH_CONTEXT}"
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
_SLASH_COMMENT: Final = re.compile(r"(?<![:\\])//[^\n]*")
_COMMENT: Final = re.compile(rf"/\*(?:.*?\*/|(?P<unclosed>.*))|{_SLASH_COMMENT.pattern}", re.DOTALL)
"""Also matches a `/*` that is never closed, as in a glob, so that the search takes linear time."""


def reads_envelope(code: Code, entry: str, handler: str) -> bool:
    """Return whether the handler's file clearly has it read the event's attributes from the event itself."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > PIECE_BYTES:
        return False
    text, name = code.text(entry), re.escape(handler.rpartition(".")[2])
    # Most have none of these words, and to look for them is quicker than to leave out comments.
    if entry.endswith(".go") or not _MAYBE.search(text):
        return False
    if entry.endswith(".py"):
        return _python_reads(text, name)
    return _nodejs_reads(text, name) and _nodejs_reads(_COMMENT.sub(_drop_comment, text), name)


def _drop_comment(found: re.Match[str]) -> str:
    return "" if found["unclosed"] is None else _SLASH_COMMENT.sub("", found[0])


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
    function = r"(?:async\b\s*)?(?:function\b\s*+\w*+\s*+)?"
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
