"""Selects the files of a folder, for the CLI, the client and Pulumi.

An untracked file that Git ignores is included only if it belongs to an entry point that no build script
produces, is named by a Dockerfile's COPY, is a version file, or has a `!` line in .funcignore.
"""

import posixpath
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Set
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath
from typing import Any, Final

from ..textfiles.encoding import decode
from .build_scripts import find_server_build_script
from .exclusions import find_excluded
from .gitignore import ignored_by_git, ignored_by_name
from .patterns import parent_folders
from .tool_files import parse_package

VERSION_FILES: Final[Mapping[str, tuple[str, ...]]] = {
    "python": (".python-version",),
    "nodejs": (".nvmrc", ".node-version"),
}
"""Files in which version managers keep a project's version, by language."""

_SCRIPTS: Final = (".js", ".mjs", ".cjs", ".ts", ".mts", ".cts")
_MODULE_ENDINGS: Final = ("", ".py", "/__init__.py", *_SCRIPTS, *(f"/index{end}" for end in _SCRIPTS))
_COPY: Final = re.compile(r"(?mi)^[ \t]*+(?:COPY|ADD)[ \t]++(?!.*--from=)(?:--\S++[ \t]++)*+(.+)")
_CONTINUATION: Final = re.compile(r"(?m)\\[ \t]*+\n|^[ \t]*+#.*+\n")


def find_excluded_in_folder(
    folder: Path,
    files: Mapping[str, Path],
    find_handler: Callable[[], str],
    links: Collection[str] = (),
    *,
    is_trusted: bool = True,
) -> set[str]:
    """Return the files that are not uploaded. Raises OSError and ValueError.

    `find_handler` returns the declared handler, if any. The other arguments are as for `ignored_by_git`.
    The author of a folder that is not trusted may never see a note, so no file is left out of it on a guess.
    """

    def read(path: str) -> bytes:
        is_readable = path in files and files[path].is_file() and (is_trusted or not files[path].is_symlink())
        return files[path].read_bytes() if is_readable else b""

    folder = folder.resolve()
    ignored, is_folder_ignored = ignored_by_git(folder, files, links, is_trusted=is_trusted)
    visible = {"", *parent_folders(files.keys() - ignored)}
    hidden = parent_folders(ignored) - visible
    needed = {posixpath.join(parent, name) for parent in visible for name in sum(VERSION_FILES.values(), ())}
    if any(path.endswith((".py", *_SCRIPTS)) for path in ignored):
        entry = _find_entry_point(files, parse_package(read("package.json")), find_handler())
        needed |= _list_entry_files(folder, entry, ignored, hidden) if entry in ignored else set()
    for pattern in _list_copied(read("Dockerfile")) if ignored else ():
        for path in (path for path in (*ignored, *hidden) if _matches(path, pattern)):
            below = {each for each in ignored if each.startswith(f"{path}/")} if path in hidden else set()
            needed |= {path} | (below and below - ignored_by_name(folder, below, posixpath.basename(path)))
    # The rules of a repository that ignores the folder were not written for this project.
    return find_excluded(
        files, read, ignored - needed, may_guess=is_trusted, is_ignored_guess=is_folder_ignored
    )


def _find_entry_point(paths: Collection[str], package: Mapping[str, Any], handler: str) -> str:
    """Return the file of the handler or of package.json's `main`, unless a build script produces it."""
    module = handler.rpartition(":" if ":" in handler else ".")[0]
    names = (module, module.replace(".", "/")) if module else (str(package.get("main") or ""),)
    candidates = (posixpath.normpath(name + end) for name in names if name for end in _MODULE_ENDINGS)
    entry = next((path for path in candidates if path in paths and path.endswith((".py", *_SCRIPTS))), "")
    return "" if entry.endswith(_SCRIPTS) and find_server_build_script(package) else entry


def _list_entry_files(folder: Path, entry: str, ignored: Set[str], hidden: Set[str]) -> set[str]:
    """Return an ignored entry file and the modules beside it, but no file that is ignored by its own name."""
    ancestors = map(str, reversed(PurePosixPath(entry).parents))
    if top := next((ancestor for ancestor in ancestors if ancestor in hidden), ""):
        related = {path for path in ignored if path.startswith(f"{top}/")}
    else:  # For example, index.js when *.js is ignored.
        suffix = posixpath.splitext(entry)[1]
        related = {
            path for path in ignored if path.endswith(suffix) and posixpath.dirname(path) not in hidden
        }
    return related - ignored_by_name(folder, related, posixpath.basename(entry))


def _list_copied(dockerfile: bytes) -> Iterator[str]:
    """Yield the paths and patterns that a Dockerfile copies from its folder by name."""
    for arguments in _COPY.findall(_CONTINUATION.sub("", decode(dockerfile, "Dockerfile"))):
        words = re.findall(r'"([^"]*)"', arguments) if arguments.startswith("[") else arguments.split()
        paths = (posixpath.normpath(word).lstrip("/") for word in words[:-1])
        # `*` and `config/*` name no more than `.` and `config/` do.
        yield from (re.sub(r"(?:^|/)[*.]++$", "", path) for path in paths)


def _matches(path: str, pattern: str) -> bool:
    return path.count("/") == pattern.count("/") and fnmatchcase(path, pattern)
