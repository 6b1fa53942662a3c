"""Finds the file with a project's handler, by its usual names or by the code. Pure.

The handler is, in this order:

1. the one that `spec.runtime.handler` names, now or in an earlier event: `shop.app.orders`,
   `dist/index.handler`, `orders.Handle`;
2. in `parser.py`, `parser.js` or `parser.go`;
3. in the `main` file of package.json, unless only a usual file at the top has a function `handler`;
4. in a usual file at the top (`main`, `handler`, `index`; of several the first with a function `handler`), in
   the only source file there, or in the only one with a function `handler`;
5. in the same places of a Python package that pyproject.toml names, or of the only one under `src/`, of
   `src/` itself, and of a package at the top whose handler imports from it
   (`from orders.prices import price`);
6. in the only module of Go, with or without a go.work, that has a function for it.

Tests, type declarations and configurations of tools do not count while there are other files, nor does
TypeScript under `src/` where a script is to make package.json's `main` of it. A named handler stays with
later builds, until a whole specification comes without one. A file that certainly has no handler, or one with
other arguments than event and context, is refused before the build, unless the project is a web application.
"""

import json
import posixpath
import re
import tomllib
from collections.abc import Collection, Mapping
from pathlib import PurePosixPath
from typing import Any, Final

from automation.source.code import PIECE_BYTES, Code

# Reads the text and JSON of package managers' files.


class InvalidManifest(Exception):
    """A manifest, or the code that belongs to it, cannot be built; the message gives the reason."""


def json_of(code: Mapping[str, bytes], name: str) -> Any:
    """Return a file's JSON. Raises InvalidManifest."""
    try:
        return json.loads(text_of(code, name))
    except (ValueError, RecursionError) as error:
        raise InvalidManifest(f"{name} is not valid JSON: {str(error)[:200]}") from error


def text_of(code: Mapping[str, bytes], name: str) -> str:
    """Return a file's text, empty if there is no file. Raises InvalidManifest."""
    try:
        return code.get(name, b"").decode("utf-8-sig")
    except UnicodeDecodeError as error:
        why = f"{error.reason} at byte {error.start}"
        raise InvalidManifest(f"{name} is not UTF-8 text: {why}; save it as UTF-8") from error


def within(name: str, said: str, remedy: str = "") -> str:
    """Return the path that a manifest points to, relative to the project.

    Raises InvalidManifest for one outside the project; `remedy` is what can be done but putting it there.
    """
    path = posixpath.normpath(posixpath.join(posixpath.dirname(name), said))
    if path.startswith(("../", "/")) or path == ".." or ":" in path:
        raise InvalidManifest(
            f"{name} refers to {said}, which is outside the uploaded files; move it into the function "
            f"directory{remedy}"
        )
    return path


def package_of(code: Mapping[str, bytes], path: str = "package.json") -> dict[str, Any]:
    """Return a package.json; empty if it is missing, or invalid, which `nodejs_project` reports."""
    try:
        found = json_of(code, path) if path in code else {}
    except InvalidManifest:
        found = {}
    return found if isinstance(found, dict) else {}


TYPESCRIPT: Final = (".ts", ".mts", ".cts")
"""File name extensions that newer versions of Node.js run directly."""

PYTHON_FILES: Final = ("parser.py", "main.py", "handler.py", "index.py")
NODEJS_FILES: Final = tuple(
    f"{stem}.{end}" for stem in ("parser", "index", "main", "handler") for end in ("js", "mjs", "cjs")
)
TYPESCRIPT_FILES: Final = tuple(
    f"{stem}{end}" for stem in ("parser", "index", "main", "handler") for end in TYPESCRIPT
)
GO_FILES: Final = ("parser.go", "main.go", "handler.go", "index.go")
"""Files in which the handler is looked for where nobody names one, first choice first."""

USUAL: Final = "handler"
"""Default name of a handler."""

_NO_CODE: Final = ("_test.go", ".d.ts", ".d.mts", ".d.cts")
GO_NAMES: Final = ("Handler", "Handle", "Parse", "handler", "handle", "parse")
"""Default names of a handler in Go, first choice first."""
_JAVASCRIPT: Final = (".js", ".mjs", ".cjs")
SCRIPTS: Final = (*_JAVASCRIPT, *TYPESCRIPT)
_SRC: Final = "src/"
_DEFAULT: Final = re.compile(r"\b(?:export[ \t]+default\b|exports[ \t]*=)[ \t]*(?:async\b|function\b|\()")
FROM_ELSEWHERE: Final = re.compile(
    r"\b(?:import|export)[ \t]*\*|\brequire\(|\bexports\["
    r"|__getattr__|(?<!\.)\b(?:globals|locals|vars|setattr|exec)\("
)
"""Signs that a file may have names that are not written in it."""
_LIST: Final = re.compile(r"\bexport[ \t]*\{|\bexports[ \t]*=")

_PYTHON_TEXT: Final = re.compile(
    r'''""".*?"""|\'\'\'.*?\'\'\'|"(?:\\.|[^"\\\n])*+"?|'(?:\\.|[^'\\\n])*+'?|#[^\n]*''', re.DOTALL
)
"""Strings and comments of Python."""
GO_TEXT: Final = re.compile(
    r'"(?:\\.|[^"\\\n])*+"?|`[^`]*`|\'(?:\\.|[^\'\\\n])++\'?|//[^\n]*|/\*(?:.*?\*/|.*)', re.DOTALL
)
"""Strings and comments of Go."""

_BESIDE: Final = re.compile(
    r"""\..* | .*_test\.go
    | (?:test_.* | .*_test | tests? | conftest | setup | hatch_build | versioneer | noxfile | tasks | fabfile
        | dodo | locustfile | manage | .*[._]conf | __.*__)\.py
    | (?:.*\.(?:config | conf | setup | workspace | stories | test | spec | e2e | cy | bench | d) | .*[_-]test
        | test[_-].* | tests? | [Gg](?:runt|ulp)file | [Jj]akefile | knexfile)\.[cm]?[jt]s""",
    re.VERBOSE,
)


def is_beside(path: str) -> bool:
    """Return whether a file name is that of a test, a type declaration or a tool's configuration."""
    return _BESIDE.fullmatch(PurePosixPath(path).name) is not None


def sources(paths: Collection[str], folder: str, suffixes: tuple[str, ...]) -> list[str]:
    """Return the source files directly in a folder, such as `lib/`; an empty name is the top folder."""
    return [
        path
        for path in sorted(paths)
        if path.endswith(suffixes)
        and path.startswith(folder)
        and "/" not in path[len(folder) :]
        and not path.endswith(_NO_CODE)
    ]


def main(code: Mapping[str, bytes]) -> str:
    """Return the path of `main` in package.json; empty if there is none."""
    said = package_of(code).get("main")
    return str(PurePosixPath(said)) if isinstance(said, str) and said else ""


def script(paths: Collection[str], name: str) -> str:
    """Return the file that Node.js loads for a path without extension, or for a folder; empty if none."""
    endings = ("", *SCRIPTS, *(f"/index{end}" for end in SCRIPTS))
    stem = "" if name in ("", ".") else name
    return next(
        (path for end in endings if (path := f"{stem}{end}".lstrip("/")) in paths and path.endswith(SCRIPTS)),
        "",
    )


def packages(code: Code) -> list[str]:
    """Return the folders, with their slashes, where a Python project may have its modules."""
    name = _project(code)
    inner = {path.split("/")[1] for path in code if path.startswith(_SRC) and path.count("/") > 1}
    only = [each for each in inner if f"{_SRC}{each}/__init__.py" in code] if len(inner) > 1 else inner
    return [
        *([f"{_SRC}{name}/", f"{name}/"] if name else []),
        *(f"{_SRC}{each}/" for each in only if len(only) == 1),
        _SRC,
    ]


def code_of(text: str) -> str:
    """Return Python's source without comments, and with a number for each string."""
    return _PYTHON_TEXT.sub(lambda found: "" if found[0].startswith("#") else "0", text)


def is_member(code: Code, path: str) -> bool:
    """Return whether a file of Python certainly needs the top folder that it is in, as its package.

    It does if it imports by the package's name, or by a dot, whenever it is imported itself.
    """
    folder, _, inner = path.partition("/")
    if "/" in inner or not inner.endswith(".py"):
        return False
    word = re.escape(folder)
    own = {f"{folder}/{folder}.py", f"{folder}/{folder}/__init__.py"} & code.members.keys()
    named = rf"|from[ \t]+{word}\b|import[ \t]+{word}\b" if not own else ""
    text = code_of(code.text(path))
    return re.search(rf"^(?:from[ \t]*\.{named})", text, re.MULTILINE) is not None


def defines(code: Code, path: str, name: str) -> bool:
    """Return whether the first piece of a source file seems to define or export a function of this name."""
    text, word = code.text(path), re.escape(name)
    if path.endswith(".py"):
        pattern = (
            rf"^(?:async[ \t]+)?def[ \t]+{word}[ \t]*\(\s*[\w*]|^{word}[ \t]*[:=]"
            rf"|^from[ \t]+[\w.]+[ \t]+import\b[^\n]*\b{word}\b"
        )
    elif path.endswith(".go"):
        pattern = rf"^func[ \t]+(?:{'|'.join(GO_NAMES) if name == USUAL else word})[ \t]*[\[(]"
    else:
        return exports_name(text, word) or (name == USUAL and _DEFAULT.search(text) is not None)
    return re.search(pattern, text, re.MULTILINE) is not None


def exports_name(text: str, word: str) -> bool:
    """Return whether a script exports a name, alone or in a list.

    The patterns match short ranges only, because minified files have very long lines.
    """
    alone = rf"\bexports\.{word}\b|\bexport[ \t]+(?:\w+[ \t*]+){{1,3}}{word}\b"
    listed = rf"[{{,]\s*{word}\s*[,:}}(]"
    return re.search(alone, text) is not None or (
        _LIST.search(text) is not None and re.search(listed, text) is not None
    )


def exports(text: str) -> bool:
    """Return whether a script may export something."""
    return re.search(r"\b(?:exports?|module|this)\b", text) is not None


def lacks(code: Code, entry: str, function: str) -> bool:
    """Return whether a file certainly lacks a function: its name is not in the text.

    Never true for Go, where a package has many files.
    """
    if function == USUAL or entry.endswith(".go") or entry not in code:
        return False
    if code.members[entry].size > PIECE_BYTES:
        return False
    text = code.text(entry)
    return re.search(rf"\b{re.escape(function)}\b", text) is None and not FROM_ELSEWHERE.search(text)


def is_there(code: Code, entry: str) -> bool:
    """Return whether an entry file has a handler, and is not a program of its own."""
    if entry.endswith(".go"):
        files = sources(code, "", (".go",))
        has = any(defines(code, path, USUAL) for path in files)
        return has and not any(defines(code, path, "main") for path in files)
    return entry in code and (PurePosixPath(entry).stem == "parser" or defines(code, entry, USUAL))


def located(code: Code, language: str, named: str) -> str:
    """Return the file of a handler that is named with its module; empty if there is none."""
    module, _, function = named.rpartition(".")
    if language == "nodejs":
        return script(code, module) or script(code, module.replace(".", "/"))
    if language == "go":
        return _go_file(code, module, function)
    stem = module.replace(".", "/")
    files = (f"{base}{stem}{end}" for base in ("", _SRC) for end in (".py", "/__init__.py"))
    return next((path for path in files if path in code), "")


def called(paths: Collection[str], entry: str, named: str = "") -> str:
    """Return the handler's name for the wrapper: a dotted module in Python, a path in Node.js.

    A handler in Go is compiled in, and keeps its name.
    """
    function = named.rpartition(".")[2] or USUAL
    if entry.endswith(".go"):
        return named
    stem = entry[: -len(PurePosixPath(entry).suffix)]
    if not entry.endswith(".py"):
        return f"{stem}.{function}"
    # Modules under src/ are imported without that prefix, unless src is a package itself.
    stem = stem if f"{_SRC}__init__.py" in paths else stem.removeprefix(_SRC)
    return f"{stem.removesuffix('/__init__').replace('/', '.')}.{function}"


def _project(code: Code) -> str:
    """Return the package name in pyproject.toml; empty if there is none."""
    try:
        project = tomllib.loads(text_of(code, "pyproject.toml"))
        name = project.get("project", {}).get("name") or project["tool"]["poetry"]["name"]
    except (InvalidManifest, tomllib.TOMLDecodeError, KeyError, AttributeError, TypeError):
        return ""
    return re.sub(r"[-_.]+", "_", name).lower() if isinstance(name, str) else ""


def _go_file(code: Code, module: str, function: str) -> str:
    """Return the file of a function in a package; `module` is the package's folder, file or own name."""
    if f"{module}.go" in code:
        return f"{module}.go"
    inner = [path for path in sources(code, f"{module}/", (".go",)) if defines(code, path, function)]
    package = re.compile(rf"^package[ \t]+{re.escape(module.rpartition('/')[2])}\b", re.MULTILINE)
    top = (path for path in sources(code, "", (".go",)) if package.search(code.text(path)))
    return next((path for path in (*inner, *top) if defines(code, path, function)), "")
