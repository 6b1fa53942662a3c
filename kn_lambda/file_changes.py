"""Detects changes to a function's files by polling.

Many editors save by writing a new file and renaming it, and they leave swap files and backups. Each poll
therefore scans all files. Irrelevant files are filtered out only after a change is found.
"""

import functools
import os
import time
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Final

from automation.source.code import in_memory
from automation.source.ignored_files import without_ignored
from kn_lambda.errors import CommandError
from kn_lambda.gitignore import MODULES

_POLL_SECONDS: Final = 0.3
_SETTLE_SECONDS: Final = 0.05
_MAX_SETTLE_POLLS: Final = 20
"""Maximum polls while files keep changing. A program that writes constantly must not hide an edit."""
_VENV: Final = "pyvenv.cfg"

Snapshot = Mapping[str, tuple[int, ...]]
"""File versions by path. The path of a folder of installed packages ends with a slash."""


class FolderWatcher:
    """Watches a folder for changes to the files that `list_files` returns."""

    def __init__(self, folder: Path, list_files: Callable[[], Collection[Path]]) -> None:
        self._folder = folder
        self._list_files = list_files
        self._snapshot = _take_snapshot(folder)
        self._files = self._relevant_files()
        self._extra_paths: Collection[Path] = ()
        self._extra_snapshot: Snapshot = {}
        self._has_changed = False

    def reset(self, extra_paths: Collection[Path] = ()) -> None:
        """Forget the reported change. Call it before the files are read.

        `extra_paths` are other files and folders, in which every change counts. They need not exist.
        """
        self._has_changed = False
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
        if not self._has_changed:
            has_extra_change = _snapshot_of_paths(self._extra_paths) != self._extra_snapshot
            if has_extra_change:
                time.sleep(_SETTLE_SECONDS)
            self._has_changed = self._has_folder_changed() or has_extra_change
        return self._has_changed

    def _has_folder_changed(self) -> bool:
        before, current = self._snapshot, _take_snapshot(self._folder)
        if current == before:
            return False
        for _ in range(_MAX_SETTLE_POLLS):  # A file may be missing while an editor saves it.
            time.sleep(_SETTLE_SECONDS)
            previous, current = current, _take_snapshot(self._folder)
            if current == previous:
                break
        changed = {path for path in before.keys() | current.keys() if before.get(path) != current.get(path)}
        previous_files, self._snapshot = self._files, current
        self._files = self._relevant_files()
        return any(path.endswith("/") or path in previous_files or path in self._files for path in changed)

    def _relevant_files(self) -> Collection[str]:
        try:
            return {str(path) for path in self._list_files()}
        except CommandError:  # Any change may fix the error.
            return self._snapshot.keys()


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
