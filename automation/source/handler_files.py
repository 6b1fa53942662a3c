"""Finds source files by their names, and searches them for functions. The module has no side effects."""

import re
from collections.abc import Callable, Collection, Mapping
from pathlib import PurePosixPath
from typing import Final

from automation.source.code import CHUNK_BYTES, Code
from automation.source.entry_points import MAIN
from automation.source.limits import MAX_PATH_BYTES
from automation.source.manifest_files import InvalidManifest, read_package_json, read_toml
from automation.source.nodejs_syntax import Outline, read_outline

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
"""Files that are searched for the handler if none is configured, in order of preference."""

DEFAULT_HANDLER: Final = "handler"
"""Default name of a handler."""

_NON_SOURCE_SUFFIXES: Final = ("_test.go", ".d.ts", ".d.mts", ".d.cts", "kn-lambda.cjs")
GO_NAMES: Final = ("Handler", "Handle", "Parse", "handler", "handle", "parse")
"""Default handler names in Go, in order of preference."""
_JAVASCRIPT: Final = (".js", ".mjs", ".cjs")
SCRIPTS: Final = (*_JAVASCRIPT, *TYPESCRIPT)
_SRC: Final = "src/"
DYNAMIC_NAMES: Final = re.compile(
    r"\b(?:import|export)[ \t]*\*|\brequire\(|\bexports\["
    r"|__getattr__|(?<!\.)\b(?:globals|locals|vars|setattr|exec)\("
)
"""Patterns that suggest a file may have names that do not appear in its text."""

PYTHON_STRINGS_AND_COMMENTS: Final = re.compile(
    r'''""".*?"""|\'\'\'.*?\'\'\'|"(?:\\.|[^"\\\n])*+"?|'(?:\\.|[^'\\\n])*+'?|#[^\n]*''', re.DOTALL
)
"""Matches Python strings and comments."""
GO_STRINGS_AND_COMMENTS: Final = re.compile(
    r'"(?:\\.|[^"\\\n])*+"?|`[^`]*`|\'(?:\\.|[^\'\\\n])++\'?|//[^\n]*|/\*(?:.*?\*/|.*)', re.DOTALL
)
"""Matches Go strings and comments."""

_SUPPORT_FILE: Final = re.compile(
    r"""\..* | .*_test\.go
    | (?:test_.* | .*_test | tests? | conftest | setup | hatch_build | versioneer | noxfile | tasks | fabfile
        | dodo | locustfile | manage | .*[._]conf | __.*__)\.py
    | (?:.*\.(?:config | conf | setup | workspace | stories | test | spec | e2e | cy | bench | d) | .*[_-]test
        | test[_-].* | tests? | [Gg](?:runt|ulp)file | [Jj]akefile | knexfile)\.[cm]?[jt]s""",
    re.VERBOSE,
)
_MAX_REACHABLE_FILES: Final = 40
_MAX_IMPORTED_BYTES: Final = 512 * 1024


def is_support_file(path: str) -> bool:
    """Return whether a file is named like a test, a type declaration or a tool's configuration."""
    return _SUPPORT_FILE.fullmatch(PurePosixPath(path).name) is not None


def sources(code: Code, folder: str, suffixes: tuple[str, ...]) -> list[str]:
    """Return the source files directly in a folder, such as `lib/`. "" is the top folder."""
    return [
        path
        for path in code.paths_by_folder.get(folder, ())
        if path.endswith(suffixes) and not path.endswith(_NON_SOURCE_SUFFIXES)
    ]


def package_main(code: Mapping[str, bytes]) -> str:
    """Return the path of `main` in package.json, or "" if there is none."""
    entry = read_package_json(code).get("main")
    return str(PurePosixPath(entry)) if isinstance(entry, str) and 0 < len(entry) <= MAX_PATH_BYTES else ""


def resolve_script(paths: Collection[str], name: str) -> str:
    """Return the file that Node.js loads for an extensionless path or a folder, or "" if none."""
    endings = ("", *SCRIPTS, *(f"/index{end}" for end in SCRIPTS))
    stem = "" if name in ("", ".") else name
    return next(
        (path for end in endings if (path := f"{stem}{end}".lstrip("/")) in paths and path.endswith(SCRIPTS)),
        "",
    )


def python_package_folders(code: Code) -> list[str]:
    """Return the folders that may contain a Python project's modules, with trailing slashes."""
    name = _project_name(code)
    src_subfolders = {path.split("/")[1] for path in code if path.startswith(_SRC) and path.count("/") > 1}
    candidates = (
        [package for package in src_subfolders if f"{_SRC}{package}/__init__.py" in code]
        if len(src_subfolders) > 1
        else src_subfolders
    )
    return [
        *([f"{_SRC}{name}/", f"{name}/"] if name else []),
        *(f"{_SRC}{package}/" for package in candidates if len(candidates) == 1),
        _SRC,
    ]


def strip_python_literals(text: str) -> str:
    """Return Python source code without comments, and with each string replaced by a number."""
    return PYTHON_STRINGS_AND_COMMENTS.sub(lambda match: "" if match[0].startswith("#") else "0", text)


def needs_parent_package(code: Code, path: str) -> bool:
    """Return whether a Python file certainly needs its top-level folder as its package.

    It does if it has a module-level import that is relative or uses the package's name.
    """
    folder, _, relative_path = path.partition("/")
    if "/" in relative_path or not relative_path.endswith(".py"):
        return False
    folder_pattern = re.escape(folder)
    same_name_modules = {f"{folder}/{folder}.py", f"{folder}/{folder}/__init__.py"} & code.members.keys()
    absolute_import = (
        rf"|from[ \t]+{folder_pattern}\b|import[ \t]+{folder_pattern}\b" if not same_name_modules else ""
    )
    text = strip_python_literals(code.text(path))
    return re.search(rf"^(?:from[ \t]*\.{absolute_import})", text, re.MULTILINE) is not None


def defines(code: Code, path: str, name: str) -> bool:
    """Return whether the first chunk of a source file seems to define or export this function."""
    text, name_pattern = code.text(path), re.escape(name)
    if path.endswith(".py"):
        pattern = (
            rf"^(?:async[ \t]+)?def[ \t]+{name_pattern}[ \t]*\(\s*[\w*]|^{name_pattern}[ \t]*[:=]"
            rf"|^from[ \t]+[\w.]+[ \t]+import\b[^\n]*\b{name_pattern}\b"
        )
    elif path.endswith(".go"):
        pattern = (
            rf"^func[ \t]+(?:{'|'.join(GO_NAMES) if name == DEFAULT_HANDLER else name_pattern})[ \t]*[\[(]"
        )
    else:
        # Few files have the name, and searching for it is faster than parsing.
        is_mentioned = name in text or (name == DEFAULT_HANDLER and "export" in text)
        exports = outline_script(code, path).exports if is_mentioned else {}
        default = exports.get("default") if name == DEFAULT_HANDLER else None
        # A default export that is a variable is usually a helper.
        return name in exports or bool(default and default.parameters is not None and not default.variable)
    return re.search(pattern, text, re.MULTILINE) is not None


def outline_script(code: Code, path: str) -> Outline:
    """Return the outline of the first chunk of a script. A missing file has an empty one."""
    source = code.head(path) if path in code else b""
    return read_outline(source, is_typescript=path.endswith(TYPESCRIPT))


def may_export(code: Code, path: str) -> bool:
    """Return whether a script may export something."""
    outline = outline_script(code, path)
    return bool(
        outline.exports or outline.has_unknown_exports or outline.has_spread_exports or outline.has_errors
    )


def lacks_function(code: Code, entry: str, function: str) -> bool:
    """Return whether a file certainly lacks a function: its name is not in the text.

    Never true for Go, where a package has many files.
    """
    if function in (DEFAULT_HANDLER, MAIN, "default") or entry.endswith(".go") or entry not in code:
        return False
    if code.members[entry].size > CHUNK_BYTES:
        return False
    text = code.text(entry)
    return re.search(rf"\b{re.escape(function)}\b", text) is None and not DYNAMIC_NAMES.search(text)


def has_handler(code: Code, entry: str) -> bool:
    """Return whether an entry file has a handler and is not a standalone program."""
    if entry.endswith(".go"):
        files = sources(code, "", (".go",))
        is_defined = any(defines(code, path, DEFAULT_HANDLER) for path in files)
        return is_defined and not any(defines(code, path, "main") for path in files)
    return entry in code and (PurePosixPath(entry).stem == "parser" or defines(code, entry, DEFAULT_HANDLER))


def dotted_handler(handler: str) -> str:
    """Return `module:object`, `module:object.attribute` or `module:factory()` as `module.name`."""
    module, colon, name = handler.partition(":")
    return f"{module}.{re.split(r'[.(]', name)[0]}" if colon else handler


def find_handler_file(code: Code, language: str, handler_name: str) -> str:
    """Return the file of a module-qualified handler, or "" if there is none."""
    module, _, function = handler_name.rpartition(".")
    if language == "nodejs":
        executable = module if function == MAIN and module in code else ""  # such as bin/www
        return resolve_script(code, module) or resolve_script(code, module.replace(".", "/")) or executable
    if language == "go":
        return _go_file(code, module, function)
    stem = module.replace(".", "/")
    files = (f"{base}{stem}{end}" for base in ("", _SRC) for end in (".py", "/__init__.py"))
    return next((path for path in files if path in code), "")


def wrapper_handler_name(paths: Collection[str], entry: str, handler_name: str = "") -> str:
    """Return the handler's name for the wrapper: a dotted module in Python, a path in Node.js.

    A handler in Go is compiled in, and keeps its name.
    """
    function = handler_name.rpartition(".")[2] or DEFAULT_HANDLER
    if entry.endswith(".go"):
        return handler_name
    stem = entry.removesuffix(PurePosixPath(entry).suffix)
    if not entry.endswith(".py"):
        return f"{stem}.{function}"
    # Modules under src/ are imported without that prefix, unless src is a package itself.
    stem = stem if f"{_SRC}__init__.py" in paths else stem.removeprefix(_SRC)
    return f"{stem.removesuffix('/__init__').replace('/', '.')}.{function}"


def _project_name(code: Code) -> str:
    """Return the package name in pyproject.toml, or "" if there is none."""
    try:
        project = read_toml(code, "pyproject.toml")
        name = project.get("project", {}).get("name") or project["tool"]["poetry"]["name"]
    except (InvalidManifest, KeyError, AttributeError, TypeError):
        return ""
    return re.sub(r"[-_.]+", "_", name).lower() if isinstance(name, str) else ""


def _go_file(code: Code, module: str, function: str) -> str:
    """Return the file that defines a function. `module` is a package's folder, file or name."""
    if f"{module}.go" in code:
        return f"{module}.go"
    folder_matches = [path for path in sources(code, f"{module}/", (".go",)) if defines(code, path, function)]
    package = re.compile(rf"^package[ \t]+{re.escape(module.rpartition('/')[2])}\b", re.MULTILINE)
    top_level_files = (path for path in sources(code, "", (".go",)) if package.search(code.text(path)))
    return next((path for path in (*folder_matches, *top_level_files) if defines(code, path, function)), "")


def reachable_files(code: Code, entry: str, imported_files: Callable[[str], set[str]]) -> list[str]:
    """Return a file and the project's files that it imports, directly or not.

    The nearest come first. Reading them takes time, so their number and their total size are limited.
    """
    files, remaining_bytes = [entry], _MAX_IMPORTED_BYTES
    for path in files:
        for imported in sorted(imported_files(path).difference(files)):
            if len(files) == _MAX_REACHABLE_FILES:
                return files
            if (size := code.members[imported].size) <= remaining_bytes:
                files.append(imported)
                remaining_bytes -= size
    return files
