"""Recognizes the files that systems, editors and tools leave in a project. No build uses them."""

import contextlib
import json
import re
from collections.abc import Callable, Collection, Iterable
from fnmatch import translate
from typing import Any, Final

IGNORED_NAMES: Final = (
    # macOS
    *("__MACOSX", "._*", ".DS_Store", ".Spotlight-V100", ".Trashes", ".fseventsd", "Icon\r"),
    # Windows
    *("Thumbs.db", "ehthumbs.db", "desktop.ini", "$RECYCLE.BIN", "System Volume Information"),
    # editors and office programs: settings, swap files, backups, locks
    *(".idea", ".vscode", ".vs", ".*.sw[a-p]", "*~", "#*#", ".#*", "~$*", ".~lock.*#"),
    # version control
    *(".git", ".hg", ".svn"),
    # caches
    *("__pycache__", ".mypy_cache", ".pytest_cache", ".ruff_cache", ".tox", ".nox", ".ipynb_checkpoints"),
    "*.tsbuildinfo",  # with it TypeScript writes only what has changed since its last build
)
"""Patterns for file and folder names. They match in any folder and ignore case."""

_IGNORED_NAME: Final = re.compile("|".join(map(translate, IGNORED_NAMES)), re.IGNORECASE)
NODE_MODULES: Final = "node_modules/"
DEPENDENCY_KEYS: Final = (
    "dependencies",
    "devDependencies",
    "optionalDependencies",
    "peerDependencies",
    "workspaces",
)


def is_tool_file(path: str) -> bool:
    """Return whether a file or one of its folders matches IGNORED_NAMES."""
    return any(map(_IGNORED_NAME.match, path.split("/")))


def select_own_files(names: Iterable[str], paths: Collection[str], read: Callable[[str], bytes]) -> set[str]:
    """Return the names that are neither a tool's files, nor in packages that a build installs again."""
    folders = {name: f"/{name}".partition(f"/{NODE_MODULES}")[0] for name in names}
    manifests = {folder: f"{folder}/package.json"[1:] for folder in folders.values()}
    installed = {
        folder
        for folder, path in manifests.items()
        if path in paths and any(map(parse_package(read(path)).get, DEPENDENCY_KEYS))
    }
    return {name for name, folder in folders.items() if folder not in installed and not is_tool_file(name)}


def parse_package(content: bytes) -> dict[str, Any]:
    """Return the fields of a package.json, or none if it is invalid, which the build reports."""
    with contextlib.suppress(ValueError, RecursionError):
        if isinstance(package := json.loads(content), dict):
            return package
    return {}
