"""Static analysis of handler code: web applications and handler arguments.

Code is treated as a web application only if the wrappers would find no event handler. A file that may have
one remains an event handler, unless the specification sets `http`. The wrappers detect the interface from the
object that they load. The module has no side effects.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from automation.source import handler_files
from automation.source.code import CHUNK_BYTES, Code
from automation.source.handler_files import (
    DEFAULT_HANDLER,
    GO_NAMES,
    GO_STRINGS_AND_COMMENTS,
    SCRIPTS,
    strip_python_literals,
)
from automation.source.limits import invalid_source_error
from components.manifests.function import OWN_SERVER, WEB

_STEMS: Final = ("app", "main", "server", "index", "application", "api", "wsgi", "asgi")
_FOLDERS: Final = ("", "src/", "app/", "api/")
_PYTHON_SERVER_COMMAND: Final = re.compile(
    r"\b(?:gunicorn|[uh]\w+corn|waitress-serve)\b.*?\s['\"]?([a-zA-Z_][\w.]*)(?::\w|\.[aw]sgi\b)"
)
"""Matches the module in the command of a Python server."""
_SCRIPT_PATH: Final = re.compile(r"(?:^|\s)(?:\./)?([\w/.-]+\.(?:py|[cm]?[jt]s))\b")
_NODE_COMMAND: Final = re.compile(r"(?:^|\s)(?:node|np[mx]|yarn|pnpm)\s")
_PACKAGE: Final = "package.json"
_PYTHON_MANIFESTS: Final = ("requirements.txt", "pyproject.toml")
_FRAMEWORK_ENTRY: Final = re.compile(r"\w+/wsgi\.py|\w+/asgi\.py|cmd/[\w-]+/main\.go")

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
"""Matches where a handler may be defined, assigned or imported, but not similar framework names."""
_PYTHON_APP: Final = re.compile(
    r"""^(\w+)[ \t]*(?::[^=\n]+)?=[ \t]*(?:\w+\.)*
        (?:FastAPI|Flask|Starlette|Quart|Litestar|Bottle|get_[aw]sgi_application|(?<=falcon\.)App|(?<=asgi\.)App)\(
    | ^def[ \t]+(\w+)\(\s*\w[^,()]*+,\s*start_response\b
    | ^async[ \t]+def[ \t]+(\w+)\(\s*scope\b[^,()]*,\s*receive\b""",
    re.MULTILINE | re.VERBOSE,
)
_PYTHON_FACTORY_APP: Final = re.compile(
    r"^(app|application)[ \t]*(?::[^=\n]+)?=[ \t]*(?:\w+\.)*\w+_app\(", re.MULTILINE
)
"""An application that a factory returns, such as `create_app`."""

_SCRIPT_HANDLERS: Final = ("handler", "main", "parse", "lambdaHandler")
_SCRIPT_COMMENT: Final = re.compile(r"^[ \t]*(?://[^\n]*|/\*(?s:.*?)(?:\*/|\Z))", re.MULTILINE)
_SCRIPT_APP_CONSTRUCTOR: Final = (
    r"(?:express\(|require\(['\"]express['\"]\)\(|new[ \t]+(?:\w*Hono|Koa)\b|(?:http\.)?createServer\()"
)
_SCRIPT_APP: Final = re.compile(
    rf"\b(?:const|let|var)[ \t]+(\w+)[ \t]*(?::[^=\n]{{1,80}})?=\s*{_SCRIPT_APP_CONSTRUCTOR}"
)
_MAX_APPLICATIONS: Final = 10
"""Maximum number of applications checked per file. Each needs a search of the whole file."""
_DEFAULT_EXPORT: Final = re.compile(r"\b(?:export[ \t]+default\b|module\.exports[ \t]*=)\s*")
_METHOD: Final = "fetch|GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS"
_KEY: Final = r"[{{,]\s*(?:async\s+)?({})\s*[,:}}(]"
_INDIRECT_EXPORT: Final = re.compile(
    rf"\bas[ \t]+(?:{'|'.join(_SCRIPT_HANDLERS)}|default)\b|\bexport[ \t]*\*"
    r"|\bthis\.handler\b|\bexports(?:\[|\.default\b)"
)
"""Exports that may be a handler, and that `exports_name` does not find."""
_SCRIPT_LISTEN_CALL: Final = re.compile(r"\.listen\(|^serve\(", re.MULTILINE)

_GO_APP: Final = r"""^func[ \t]+{0}\((?:\w+[ \t]+http\.ResponseWriter\b
        | \)[ \t]*\*?(?:http|mux|chi|gin|echo)\.[A-Z]\w*[ \t]*\{{)
    | ^var[ \t]+{0}[ \t]*(?:=[ \t]*)?\*?(?:http|mux|chi|gin|echo)\.
        (?:Handler|ServeMux|New|Default\(|Router|Engine|FileServer)"""
"""Matches a name that is an http.Handler, has its parameters, or returns one."""


class Application(NamedTuple):
    """A web application in a project."""

    language: str
    entry: str
    """Path of its file."""
    name: str
    """Its name in that file."""


def is_application(code: Code, entry: str, name: str) -> bool:
    """Return whether a configured handler is a web application."""
    text = code.text(entry)
    if entry.endswith(".go"):
        return _go_application(code, entry, name) != ""
    matches = (
        _PYTHON_APP.finditer(strip_python_literals(text))
        if entry.endswith(".py")
        else _SCRIPT_APP.finditer(text)
    )
    return any(name in match.groups() for match in matches)


def find_application(code: Code, entries: list[str], languages: list[str]) -> Application | None:
    """Return a project's application in one of these languages, or else its custom server.

    `entries` are the files that could contain a handler.
    """
    if any(may_have_handler(code, entry) for entry in entries):
        return None
    for path in dict.fromkeys((*_started_files(code), *entries, *_conventional_files(code))):
        language = {"py": "python", "go": "go"}.get(path.rpartition(".")[2], "nodejs")
        if path in code and language in languages and (name := _application_name(code, path)):
            return Application(language, path, name)
    # In a Go project, a `start` script belongs to a tool.
    return None if any(entry.endswith(".go") for entry in entries) else find_custom_server(code, languages)


def find_custom_server(code: Code, languages: list[str]) -> Application | None:
    """Return the server that a project command starts. Its entry is the file with that command."""
    file, command = next(_start_commands(code), ("", ""))
    has_python = any(path.endswith(".py") or path in _PYTHON_MANIFESTS for path in code)
    is_node = (
        file == _PACKAGE or _NODE_COMMAND.search(command[:1000]) or (_PACKAGE in code and not has_python)
    )
    language = "nodejs" if is_node else "python" if has_python else ""
    return Application(language, file, OWN_SERVER) if file and language in languages else None


def _start_commands(code: Code) -> Iterator[tuple[str, str]]:
    """Yield (file, command) for the Procfile's `web` command and the `start` script."""
    if match := re.search(r"(?m)^\ufeff?web:[ \t]*(\S.*)", code.text("Procfile")):
        yield "Procfile", match[1]
    scripts = handler_files.read_package_json(code).get("scripts")
    if isinstance(scripts, dict) and scripts.get("start"):
        yield _PACKAGE, str(scripts["start"])


def _started_files(code: Code) -> Iterator[str]:
    """Yield the files that the project's own commands start."""
    for _, command in _start_commands(code):
        if module := _PYTHON_SERVER_COMMAND.search(command[:1000]):
            yield handler_files.find_handler_file(code, "python", f"{module[1]}.app")
        yield from _SCRIPT_PATH.findall(command[:1000])


def _conventional_files(code: Code) -> Iterator[str]:
    """Yield the conventional locations of application files."""
    endings = (".py", *SCRIPTS, ".go")
    yield from (f"{folder}{stem}{end}" for folder in _FOLDERS for stem in _STEMS for end in endings)
    yield from sorted(filter(_FRAMEWORK_ENTRY.fullmatch, code), key=lambda path: ("asgi" in path, path))


def may_have_handler(code: Code, entry: str) -> bool:
    """Return whether a wrapper may find an event handler through this file."""
    if entry not in code:  # the project's build will generate it from a source file with the same name
        stem = posixpath.basename(entry).partition(".")[0]
        sources = [
            path for folder in ("src/", "") if (path := handler_files.resolve_script(code, f"{folder}{stem}"))
        ]
        return not sources or not _application_name(code, sources[0])
    if code.members[entry].size > CHUNK_BYTES:
        return True
    text = code.text(entry)
    if entry.endswith(".py"):
        return _PYTHON_HANDLER.search(strip_python_literals(text)) is not None
    if _application_name(code, entry):
        return False
    if entry.endswith(".go"):
        return any(
            handler_files.defines(code, path, DEFAULT_HANDLER) for path in _go_package_files(code, entry)
        )
    return handler_files.may_export(text)


def _application_name(code: Code, path: str) -> str:
    """Return the name of the application in a file, or "" if it has none."""
    if path.endswith(".go"):
        return _go_application(code, path)
    if not path.endswith(".py"):
        return _script_application(code, path)
    text = strip_python_literals(code.text(path))
    names = [
        name
        for pattern in (_PYTHON_APP, _PYTHON_FACTORY_APP)
        for match in pattern.finditer(text)
        for name in match.groups()
    ]
    return next((name for name in ("app", "application", *names) if name and name in names), "")


def _script_application(code: Code, path: str) -> str:
    text = _SCRIPT_COMMENT.sub("", code.text(path))
    if _INDIRECT_EXPORT.search(text) or any(
        handler_files.exports_name(text, name) for name in _SCRIPT_HANDLERS
    ):
        return ""
    applications = _SCRIPT_APP.findall(text)[:_MAX_APPLICATIONS]
    if default := _DEFAULT_EXPORT.search(text):
        rest = text[default.end() :]
        if rest.startswith("{") and not re.search(_KEY.format("|".join(_SCRIPT_HANDLERS)), rest):
            key = re.search(_KEY.format("|".join((_METHOD, *applications))), rest)
            return key[1] if key else ""
        word = re.match(r"(\w+)[ \t]*;?[ \t\r]*$", rest[:200], re.MULTILINE)
        is_app = word and (word[1] in applications or f"{word[1]}.listen(" in text)
        return "default" if is_app or re.match(_SCRIPT_APP_CONSTRUCTOR, rest) else ""
    names = (name for name in (*applications, *_METHOD.split("|")) if handler_files.exports_name(text, name))
    listens = _SCRIPT_LISTEN_CALL.search(text) and not re.search(r"\bexports?\b", text)
    return next(names, "app" if listens else "")


def _go_package_files(code: Code, entry: str) -> list[str]:
    return handler_files.sources(code, entry.removesuffix(posixpath.basename(entry)), (".go",))


def _go_application(code: Code, entry: str, handler_name: str = "") -> str:
    text = "\n".join(code.text(path) for path in _go_package_files(code, entry))
    names = (handler_name, handler_name[0].upper() + handler_name[1:]) if handler_name else GO_NAMES
    name = next(
        (
            candidate
            for candidate in names
            if re.search(rf"(?m)^(?:func|var)[ \t]+{re.escape(candidate)}\b", text)
        ),
        "",
    )
    return (
        name if name and re.search(_GO_APP.format(re.escape(name)), text, re.MULTILINE | re.VERBOSE) else ""
    )


# Rejects handlers that the runtime wrapper could not call, before an image is built.
#
# The wrappers inspect the loaded function and are authoritative. This check rejects only what is certain from
# the text of the handler's file: a name that occurs once, with plain parameters.

PYTHON_HANDLER_NAMES: Final = ("handler", "main", "parse", "lambda_handler", "handle")
NODEJS_HANDLER_NAMES: Final = ("handler", "main", "parse", "default", "lambdaHandler")
"""Functions that the wrappers fall back to if the configured one is missing, in order."""
_PYTHON_HINT: Final = "define `def handler(event):` or `def handler(event, context):`"
_NODEJS_HINT: Final = "export `function handler(event)` or `function handler(event, context)`"
_GO_HINT: Final = "define `func Handler(ctx context.Context, event map[string]any) (map[string]any, error)`"
_SIGNATURE_RULE: Final = "a handler receives the event and, optionally, the context"

_EXPORT: Final = re.compile(
    r"""(?:\bexports\.(\w+)\s*=\s*|\bexport\s+const\s+(\w+)\s*=\s*|\bexport\s+(?=(?:async\s+)?function\s+(\w+)))
    (?:async\b\s*)?(?:function\b\s*+\w*+\s*+)?\(""",
    re.VERBOSE,
)
_BODY: Final = re.compile(r"\s*(?:=>|\{)")
_ARGUMENT_TOKEN: Final = re.compile(r"""[(){}\[\],'"`#<]|/[/*]""")
"""Argument separators, and the starts of strings, comments and generic types."""


def validate_signature(code: Code, entry: str, handler: str) -> None:
    """Raise InvalidEvent if the entry file certainly has no function that can be called as the handler."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > CHUNK_BYTES:
        return
    text, name = code.text(entry), handler.rpartition(".")[2]
    check = {"py": _python_signature_problem, "go": _go_signature_problem}.get(
        entry.rpartition(".")[2], _nodejs_signature_problem
    )
    if problem := check(text, name):
        raise invalid_source_error([f"{entry} {problem}"])


def _python_signature_problem(text: str, name: str) -> str:
    text = handler_files.strip_python_literals(text)
    if handler_files.DYNAMIC_NAMES.search(text):
        return ""
    names = dict.fromkeys((name, *PYTHON_HANDLER_NAMES))
    if not re.search(rf"\b(?:{'|'.join(names)})\b", text):
        return f"defines none of the functions {', '.join(names)}; {_PYTHON_HINT}"
    defined = re.search(rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(", text, re.MULTILINE)
    may_be_rebound = re.search(r"^@", text, re.MULTILINE) or len(re.findall(rf"\b{name}\b", text)) > 1
    arguments = None if may_be_rebound or not defined else _parse_arguments(text, defined.end())
    if not arguments:
        return ""
    keywords = next(
        (number for number, argument in enumerate(arguments.names) if argument[0] == "*"),
        len(arguments.names),
    )
    positional = [argument for argument in arguments.names[:keywords] if argument != "/"]
    required = sum("=" not in argument for argument in positional)
    takes_any = any(re.match(r"\*\w", argument) for argument in arguments.names)
    if required > 2 or not (positional or takes_any):
        return f"defines {name} with {required} parameters; {_SIGNATURE_RULE}: {_PYTHON_HINT}"
    return ""


def _nodejs_signature_problem(text: str, name: str) -> str:
    if not handler_files.may_export(text):
        return f"exports nothing; {_NODEJS_HINT}"
    words = re.findall(r"\bexports?\b", text)
    export = _EXPORT.search(text) if len(words) == 1 else None
    arguments = _parse_arguments(text, export.end()) if export else None
    if not export or not arguments or not _BODY.match(text, arguments.end):
        return ""
    exported = next(filter(None, export.groups()))
    if exported not in (name, *NODEJS_HANDLER_NAMES):
        return f"exports only {exported}; set spec.runtime.handler to `module.{exported}`, or {_NODEJS_HINT}"
    parameters = [argument for argument in arguments.names if not re.match(r"this\b", argument)]
    required = next(
        (number for number, argument in enumerate(parameters) if "=" in argument or "..." in argument),
        len(parameters),
    )
    return (
        f"defines {exported} with {required} parameters; {_SIGNATURE_RULE}: {_NODEJS_HINT}"
        if required > 2
        else ""
    )


def _go_signature_problem(text: str, name: str) -> str:
    stripped = GO_STRINGS_AND_COMMENTS.sub("", text)
    defined = re.search(rf"^func[ \t]+{name}\(", stripped, re.MULTILINE)
    arguments = _parse_arguments(stripped, defined.end()) if defined else None
    names = arguments.names if arguments else ()
    if len(names) > 2:
        return f"defines {name} with {len(names)} parameters; {_SIGNATURE_RULE}: {_GO_HINT}"
    return ""


class _Arguments(NamedTuple):
    names: Sequence[str]
    """Each argument as written, with its default and its type."""
    end: int
    """Offset after the closing bracket."""


def _parse_arguments(text: str, start: int) -> _Arguments | None:
    """Return the arguments of a function whose opening bracket ends at `start`.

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
                return _Arguments([name for name in names if name], offset)
        elif lexeme not in ",":
            return None
    return None


# Detects handlers that read event attributes from their first argument, the legacy convention.
#
# Such a function starts with HANDLER_EVENT `mixed`. If the data has a field with the same name, the handler
# gets that field in this mode as well. So it is enough to find a name that data rarely has, or that a dict
# cannot have. Go's wrapper decides by the type of the argument.

_ATTRIBUTES: Final = "envelope|id|source|type|subject|time|data"
_ENVELOPE_PREFILTER: Final = re.compile(rf"source|envelope|\.(?:{_ATTRIBUTES})\b")
_UNTYPED: Final = r"(?:[ \t]*:[ \t]*(?:dict|Dict|Mapping|Any|any|unknown|object)\b[^,)=]*)?"
_SLASH_COMMENT: Final = re.compile(r"(?<![:\\])//[^\n]*")
_COMMENT: Final = re.compile(rf"/\*(?:.*?\*/|(?P<unclosed>.*))|{_SLASH_COMMENT.pattern}", re.DOTALL)
"""Also matches a `/*` that is never closed, as in a glob, so that the search takes linear time."""


def reads_envelope(code: Code, entry: str, handler: str) -> bool:
    """Return whether the handler clearly reads event attributes from its event argument."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > CHUNK_BYTES:
        return False
    text, name = code.text(entry), re.escape(handler.rpartition(".")[2])
    # Most files have none of these words, and searching for them is faster than removing comments.
    if entry.endswith(".go") or not _ENVELOPE_PREFILTER.search(text):
        return False
    if entry.endswith(".py"):
        return _python_reads_envelope(text, name)
    return _nodejs_reads_envelope(text, name) and _nodejs_reads_envelope(
        _COMMENT.sub(_drop_comment, text), name
    )


def _drop_comment(match: re.Match[str]) -> str:
    return "" if match["unclosed"] is None else _SLASH_COMMENT.sub("", match[0])


def _python_reads_envelope(text: str, name: str) -> bool:
    defined = re.search(
        rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(\s*(\w+){_UNTYPED}\s*[,)]", text, re.MULTILINE
    )
    event = defined[1] if defined else ""
    attribute = re.compile(rf"(?<![\w.]){event}\.(?:{_ATTRIBUTES})\b(?!\s*\()")
    if not event or not (attribute.search(text) or _reads_source(text, event)) or _is_reassigned(text, event):
        return False
    return _reads_source(text, event) or attribute.search(strip_python_literals(text)) is not None


def _nodejs_reads_envelope(text: str, name: str) -> bool:
    """Check the first argument of the named function, or of the default export."""
    function = r"(?:async\b\s*)?(?:function\b\s*+\w*+\s*+)?"
    match = re.search(
        rf"\b(?:{name}\s*[=:]\s*{function}|function\s+{name}\s*|(?:export\s+default|exports\s*=)\s*{function})"
        rf"\(?\s*(\w+){_UNTYPED}\s*(?:[,)]|=>)",
        text,
    )
    if not match or _is_reassigned(text, event := match[1]):
        return False
    return bool(
        re.search(rf"(?<![\w.]){event}\s*\??\.\s*(?:envelope|source)\b", text) or _reads_source(text, event)
    )


def _is_reassigned(text: str, event: str) -> bool:
    """Return whether the argument is reassigned, for example to a model built from the data."""
    return re.search(rf"(?<![\w.]){event}[ \t]*(?::[ \t]*\w+[ \t]*)?=(?![=>])", text) is not None


def _reads_source(text: str, event: str) -> bool:
    return re.search(rf"""(?<![\w.]){event}(?:\[|\.get\()\s*(['"])source\1""", text) is not None
