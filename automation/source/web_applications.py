"""Finds the web application of a project by its code. Pure.

Code is taken for one only where the wrappers would find no handler for events: a file that may have one stays
what it is, and `http` in its specification says otherwise. The wrappers tell the interface by what they load.
"""

import posixpath
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from automation.source import handler_files
from automation.source.code import PIECE_BYTES, Code
from automation.source.handler_files import GO_NAMES, SCRIPTS, USUAL, code_of
from components.manifests.function import OWN_SERVER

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
    | ^def[ \t]+(\w+)\(\s*\w+[^,()]*,\s*start_response\b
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


def is_named(code: Code, entry: str, name: str) -> bool:
    """Return whether a handler that somebody has named is an application."""
    text = _text(code, entry)
    if entry.endswith(".go"):
        return _go_application(code, entry, name) != ""
    found = _PYTHON.finditer(code_of(text)) if entry.endswith(".py") else _SCRIPT.finditer(text)
    return any(name in each.groups() for each in found)


def find(code: Code, entries: list[str], languages: list[str]) -> Application | None:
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
    if found := re.search(r"(?m)^\ufeff?web:[ \t]*(\S.*)", _text(code, "Procfile")):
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


def _text(code: Code, path: str) -> str:
    return code.head(path).decode("utf-8", "replace") if path in code else ""


def _may_have_handler(code: Code, entry: str) -> bool:
    """Return whether a wrapper may find a handler for events by this file."""
    if entry not in code:  # the project's own build is to write it, of a source with its name
        stem = posixpath.basename(entry).partition(".")[0]
        sources = [path for folder in ("src/", "") if (path := handler_files.script(code, f"{folder}{stem}"))]
        return not sources or not _application(code, sources[0])
    if code.members[entry].size > PIECE_BYTES:
        return True
    text = _text(code, entry)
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
    text = code_of(_text(code, path))
    names = [
        name for each in (_PYTHON, _PYTHON_MADE) for found in each.finditer(text) for name in found.groups()
    ]
    return next((name for name in ("app", "application", *names) if name and name in names), "")


def _script_application(code: Code, path: str) -> str:
    text = _SCRIPT_COMMENT.sub("", _text(code, path))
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
    text = "\n".join(_text(code, path) for path in _package(code, entry))
    if (
        named in ("", GO_PROGRAM)
        and re.search(r"(?m)^func main\(", _text(code, entry))
        and GO_LISTENS.search(text)
    ):
        return GO_PROGRAM
    names = (named, named[0].upper() + named[1:]) if named else GO_NAMES
    name = next(
        (each for each in names if re.search(rf"(?m)^(?:func|var)[ \t]+{re.escape(each)}\b", text)), ""
    )
    return name if name and re.search(_GO.format(re.escape(name)), text, re.MULTILINE | re.VERBOSE) else ""
