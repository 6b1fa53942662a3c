"""Detects changes to a function's files by polling.

Many editors save by writing a new file and renaming it, and they leave swap files and backups. Each poll
therefore scans all files. Irrelevant files are filtered out only after a change is found.
"""

import functools
import os
import re
import time
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Final

from automation.source.code import in_memory
from automation.source.handler_files import SCRIPTS
from automation.source.ignored_files import without_ignored
from kn_lambda.errors import CommandError
from kn_lambda.project.project_files import MODULES

_POLL_SECONDS: Final = 0.3
_SETTLE_SECONDS: Final = 0.05
_MAX_SETTLE_POLLS: Final = 20
"""Maximum polls while files keep changing. A program that writes constantly must not hide an edit."""
_VENV: Final = "pyvenv.cfg"
_CODE_SUFFIXES: Final = (".py", ".go", ".jsx", ".tsx", ".java", ".rs", ".sh", *SCRIPTS)
_MANIFEST: Final = re.compile(
    r"/(?:function\.ya?ml|(?:package|tsconfig)\.json|requirements[^/]*\.txt|pyproject\.toml|go\.mod|Procfile"
    r"|\.env[^/]*|\.(?:python|node)-version|\.nvmrc)$"
)

Snapshot = Mapping[str, tuple[int, ...]]
"""File versions by path. The path of a folder of installed packages ends with a slash."""


class FolderWatcher:
    """Watches a folder for changes to the files that `list_files` returns, and to the modules next to them.

    `select_written` gets the changed source files and the other changed files. It returns those that the
    function itself has written, which do not count.
    """

    def __init__(
        self,
        folder: Path,
        list_files: Callable[[], Collection[Path]],
        select_written: Callable[[list[str], list[str]], Collection[str]] = lambda sources, others: (),
    ) -> None:
        self._folder = folder
        self._list_files = list_files
        self._select_written = select_written
        self._snapshot = _take_snapshot(folder)
        self._files = self._relevant_files()
        self._extra_paths: Collection[Path] = ()
        self._extra_snapshot: Snapshot = {}
        self.changed: list[str] = []
        """The paths of the reported change."""

    def reset(self, extra_paths: Collection[Path] = ()) -> None:
        """Forget the reported change. Call it before the files are read.

        `extra_paths` are other files and folders to watch. They need not exist.
        """
        self.changed = []
        self._extra_paths = extra_paths
        self._extra_snapshot = _snapshot_of_paths(extra_paths)

    def wait(self, is_cancelled: Callable[[], bool] = bool) -> bool:
        """Block until a file changes. Return False if the wait is cancelled first."""
        while not self.has_changed():
            if is_cancelled():
                return False
            time.sleep(_POLL_SECONDS)
        return True

    def has_changed(self) -> bool:
        """Return whether a file was changed, added or deleted.

        The result stays true until `reset`, so that one caller cannot hide a change from the next one.
        """
        if not self.changed:
            extra = self._find_extra_changes()
            listed, ignored_modules = self._find_folder_changes()
            # JavaScript that Git ignores is often a compiler's output.
            modules = {path for path in ignored_modules if path.endswith(".py")}
            sources = sorted({*filter(_is_source, extra | listed), *modules})
            others = sorted((extra | listed | ignored_modules).difference(sources))
            written = self._select_written(sources, others)
            self.changed = [path for path in (*sources, *others) if path not in written]
        return bool(self.changed)

    def _find_extra_changes(self) -> set[str]:
        before = self._extra_snapshot
        if _snapshot_of_paths(self._extra_paths) != before:
            time.sleep(_SETTLE_SECONDS)
            self._extra_snapshot = _snapshot_of_paths(self._extra_paths)
        return _compare(before, self._extra_snapshot)

    def _find_folder_changes(self) -> tuple[set[str], set[str]]:
        """Return the changed files that are listed, and the changed modules that Git ignores.

        A function can import such a module, for example `local_settings.py`. Folders that are ignored as a
        whole, such as build output, do not count.
        """
        before, current = self._snapshot, _take_snapshot(self._folder)
        if current == before:
            return set(), set()
        for _ in range(_MAX_SETTLE_POLLS):  # A file may be missing while an editor saves it.
            time.sleep(_SETTLE_SECONDS)
            previous, current = current, _take_snapshot(self._folder)
            if current == previous:
                break
        changed, previous_files, self._snapshot = _compare(before, current), self._files, current
        self._files = self._relevant_files()
        listed = {
            path for path in changed if path.endswith("/") or path in previous_files or path in self._files
        }
        folders = set(map(os.path.dirname, self._files))
        modules = {
            path for path in changed if path.endswith(_CODE_SUFFIXES) and os.path.dirname(path) in folders
        }
        return listed, modules - listed

    def _relevant_files(self) -> Collection[str]:
        try:
            return {str(path) for path in self._list_files()}
        except (CommandError, OSError):  # Any change may fix the error.
            return self._snapshot.keys()


def _compare(before: Snapshot, after: Snapshot) -> set[str]:
    return {path for path in before.keys() | after.keys() if before.get(path) != after.get(path)}


def _is_source(path: str) -> bool:
    """Return whether a path is code, a manifest or a folder of packages."""
    return path.endswith(("/", *_CODE_SUFFIXES)) or bool(_MANIFEST.search(path))


def _snapshot_of_paths(paths: Collection[Path]) -> Snapshot:
    snapshots = (_take_snapshot(path) if path.is_dir() else {str(path): _version(path)} for path in paths)
    return {path: version for snapshot in snapshots for path, version in snapshot.items()}


def _take_snapshot(folder: Path) -> Snapshot:
    """Return the current file versions. For installed packages, only their folder is checked."""
    versions = {}
    for directory, folders, files in os.walk(folder):
        if _VENV in files and directory != str(folder):
            folders.clear()
            versions[f"{directory}/"] = tuple(
                number
                for site_packages in Path(directory).glob("lib/python*/site-packages")
                for number in _version(site_packages)
            )
            continue
        if MODULES in folders:
            versions[f"{directory}/{MODULES}/"] = _version(f"{directory}/{MODULES}")
        folders[:] = [name for name in folders if name != MODULES and not _is_temporary_file(name)]
        versions |= {
            f"{directory}/{name}": _version(f"{directory}/{name}")
            for name in files
            if not _is_temporary_file(name)
        }
    return versions


def _version(path: str | Path) -> tuple[int, ...]:
    try:
        info = os.stat(path)
    except OSError:  # The file was deleted after it was listed, or is a broken symlink.
        return ()
    return info.st_ino, info.st_size, info.st_mtime_ns


@functools.cache
def _is_temporary_file(name: str) -> bool:
    """Return whether a file name belongs to a swap file, a backup, a cache or similar."""
    return not without_ignored(in_memory({name: b""}))
