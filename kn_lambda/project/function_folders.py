"""Distinguishes a folder that contains functions from a function with subfolders."""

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
from automation.source.handler_selection import select
from automation.source.languages import DetectedHandler, UnknownLanguage, detect
from automation.source.limits import parent_folders
from automation.source.manifest_files import InvalidManifest, read_json
from automation.specs.manifest import MANIFESTS
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.package_json import MANIFEST

_MAX_DEPTH: Final = 2
"""Search depth for functions, enough for `services/orders`."""
_COMMON_ENTRY_NAMES: Final = ("parser", "main", "handler", "index")
PROJECT_FILES: Final = {
    "python": ("requirements.txt", "pyproject.toml", "Pipfile", "setup.py", "setup.cfg"),
    "nodejs": ("package.json",),
    "go": ("go.mod", "go.work"),
    "dockerfile": ("Dockerfile",),
}
"""Files that mark a folder as one project, by language."""


class ParentFolderError(CommandError):
    """A folder was expected to be one function, but contains several."""


def reject_parent_folder(folder: Path, code: Code, handler: str) -> None:
    """Raise ParentFolderError if a folder contains functions but is not a function itself.

    An explicit handler or a function.yaml marks the folder as a single function. A dependency manifest also
    does, but only if the folder has a handler in the same language, because functions may share dependencies.
    """
    detection = try_detect(code)
    projects = PROJECT_FILES[detection.language.name] if detection else ()
    if (
        handler
        or any(name in code for name in (*MANIFESTS, *projects))
        or (not detection and package_main(code))
    ):
        return
    entry = detection.entry if detection else ""
    functions = _find_functions(code, 1 if detection else _MAX_DEPTH)
    if len(functions) > bool(detection) and not _is_function(code, entry, functions.values()):
        try:
            if code.get(MANIFEST):
                read_json(code, MANIFEST)  # Its `main` may name the handler.
        except InvalidManifest as error:
            raise CommandError(str(error), Exit.USAGE_ERROR) from error
        manifests = (PurePosixPath(path) for path in code if PurePosixPath(path).name in MANIFESTS)
        names = sorted({*functions, *(str(path.parent) for path in manifests)})
        raise ParentFolderError(
            f"{folder} contains function folders: {', '.join(names)}; specify one of them, or use --handler "
            "if they form a single function",
            Exit.USAGE_ERROR,
            f"deploy {shlex.quote(str(folder / next(iter(functions))))}",
        )


def _find_functions(code: Code, depth: int) -> dict[str, str]:
    """Return each function folder's handler file. Nested function folders are skipped."""
    functions: dict[str, str] = {}
    for name in sorted(folder for folder in parent_folders(code) if folder.count("/") < depth):
        if not name.startswith(tuple(f"{folder}/" for folder in functions)) and (
            path := find_entry_file(_subfolder(code, name))
        ):
            functions[name] = f"{name}/{path}"
    return functions


def try_detect(code: Code, handler: str = "") -> DetectedHandler | None:
    """Return the language and the handler's file, or None if they cannot be detected."""
    try:
        return detect(code, None, handler)
    except UnknownLanguage:
        return None


def try_select(code: Code, handler: str = "") -> DetectedHandler | None:
    """Like `try_detect`, but by what the files define. It also finds a `parse` in a library."""
    try:
        return select(code, None, handler).handler
    except UnknownLanguage:
        return None


def _subfolder(code: Code, folder: str) -> Code:
    return code.subset(
        {path.removeprefix(f"{folder}/"): path for path in code if path.startswith(f"{folder}/")}
    )


def find_entry_file(code: Code) -> str:
    """Return the handler's file if the folder is a function, not a package, tests or tools."""
    detection = try_detect(code) and try_select(code)
    is_top_level = (
        detection is not None
        and detection.entry in code
        and "/" not in detection.entry
        and "__init__.py" not in code
    )
    return (
        detection.entry
        if detection
        and is_top_level
        and not is_support_file(detection.entry)
        and _has_handler(code, detection.entry)
        else ""
    )


def _has_handler(code: Code, path: str) -> bool:
    """Return whether a file defines a function with a conventional handler name."""
    return any(defines(code, path, name) for name in (DEFAULT_HANDLER, "lambda_handler"))


def _is_function(code: Code, entry: str, other_entries: Collection[str]) -> bool:
    """Return whether the top-level file is a handler, by its name or by cross-references."""
    if not entry or "/" in entry:
        return False
    if PurePosixPath(entry).stem in _COMMON_ENTRY_NAMES and has_handler(code, entry):
        return True
    return any(
        _mentions(code, entry, path.partition("/")[0]) or _mentions(code, path, PurePosixPath(entry).stem)
        for path in other_entries
    )


def _mentions(code: Code, path: str, word: str) -> bool:
    """Return whether a source file contains this word."""
    text = code.head(path).decode("utf-8", "replace")
    return re.search(rf"(?<![\w-]){re.escape(word)}(?![\w-])", text) is not None
