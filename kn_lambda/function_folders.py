"""Tells a folder of functions from a function with folders."""

import re
import shlex
from collections.abc import Collection
from pathlib import Path, PurePosixPath
from typing import Final

from automation.source.code import Code
from automation.source.handler_files import (
    DEFAULT_HANDLER,
    defines,
    has_handler,
    is_support_file,
    package_main,
)
from automation.source.languages import DetectedHandler, UnknownLanguage, detect
from automation.source.limits import parent_folders
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_yaml import MANIFESTS

_DEPTH: Final = 2
"""How far down functions are looked for, such as `services/orders`."""
_USUAL: Final = ("parser", "main", "handler", "index")
PROJECTS: Final = {
    "python": ("requirements.txt", "pyproject.toml", "Pipfile", "setup.py", "setup.cfg"),
    "nodejs": ("package.json",),
    "go": ("go.mod", "go.work"),
    "dockerfile": ("Dockerfile",),
}
"""Files that make one project of their folder, by language."""


def refuse(folder: Path, code: Code, handler: str) -> None:
    """Raise CommandError for a folder that is no function and holds some.

    A named handler or function.yaml makes one function of it, and so does a manifest of its language, unless
    no handler belongs to that: functions may share their packages.
    """
    found = detected(code)
    projects = PROJECTS[found.language.name] if found else ()
    if handler or any(name in code for name in (*MANIFESTS, *projects)) or (not found and package_main(code)):
        return
    entry = found.entry if found else ""
    functions = _functions(code, 1 if found else _DEPTH)
    if len(functions) > bool(found) and not _is_function(code, entry, functions.values()):
        raise CommandError(
            f"{folder} contains function folders: {', '.join(functions)}; specify one of them, use "
            "--changed to deploy all that have changed, or use --handler if they form a single function",
            Exit.MISUSED,
            f"deploy {shlex.quote(str(folder / next(iter(functions))))}",
        )


def _functions(code: Code, depth: int) -> dict[str, str]:
    """Return the files with handlers by the folders of their functions; none is inside of another."""
    functions: dict[str, str] = {}
    for name in sorted(each for each in parent_folders(code) if each.count("/") < depth):
        if not name.startswith(tuple(f"{each}/" for each in functions)) and (
            path := entry_of(_inside(code, name))
        ):
            functions[name] = f"{name}/{path}"
    return functions


def detected(code: Code, handler: str = "") -> DetectedHandler | None:
    """Return the language and the file with the handler; None if they are not clear."""
    try:
        return detect(code, None, handler)
    except UnknownLanguage:
        return None


def _inside(code: Code, folder: str) -> Code:
    return code.subset(
        {path.removeprefix(f"{folder}/"): path for path in code if path.startswith(f"{folder}/")}
    )


def entry_of(code: Code) -> str:
    """Return the file with the handler if the folder looks like a function: no package, tests or tools."""
    found = detected(code)
    own = found is not None and found.entry in code and "/" not in found.entry and "__init__.py" not in code
    return (
        found.entry
        if found and own and not is_support_file(found.entry) and _has_handler(code, found.entry)
        else ""
    )


def _has_handler(code: Code, path: str) -> bool:
    """Return whether a file has a handler by one of the names that are for nothing else."""
    return any(defines(code, path, name) for name in (DEFAULT_HANDLER, "lambda_handler"))


def _is_function(code: Code, entry: str, others: Collection[str]) -> bool:
    """Return whether the file at the top is the function's: by its name, or because others belong to it."""
    if not entry or "/" in entry:
        return False
    if PurePosixPath(entry).stem in _USUAL and has_handler(code, entry):
        return True
    return any(
        _names(code, entry, path.partition("/")[0]) or _names(code, path, PurePosixPath(entry).stem)
        for path in others
    )


def _names(code: Code, path: str, word: str) -> bool:
    """Return whether a source file has this word."""
    text = code.head(path).decode("utf-8", "replace")
    return re.search(rf"(?<![\w-]){re.escape(word)}(?![\w-])", text) is not None
