"""Notices changes of a function's files, in whatever way an editor saves them.

Many editors write another file beside the old one and rename it, and leave swap files and backups around it.
So all files are looked at each time, and what matters is decided when something differs.
"""

import functools
import os
import time
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Final

from automation.source.archives import without_ignored
from automation.source.code import in_memory
from kn_lambda.errors import CommandError
from kn_lambda.gitignore import MODULES

_LOOK_SECONDS: Final = 0.3
_STEP_SECONDS: Final = 0.05
_STEPS: Final = 20
"""Most looks at changes that go on. Programs that write all the time must not hide an edit."""
_VENV: Final = "pyvenv.cfg"

Look = Mapping[str, tuple[int, ...]]
"""What tells a file's versions apart, by path; a folder of installed packages ends with a slash."""


class Watched:
    """A folder whose changes are waited for; `files_of` returns those of its files that count."""

    def __init__(self, folder: Path, files_of: Callable[[], Collection[Path]]) -> None:
        self._folder = folder
        self._files_of = files_of
        self._seen = _look(folder)
        self._files = self._counting()

    def wait(self) -> None:
        """Return once `has_changed`."""
        while not self.has_changed():
            time.sleep(_LOOK_SECONDS)

    def has_changed(self) -> bool:
        """Return whether a file was changed, added or deleted since the last time."""
        before, now = self._seen, _look(self._folder)
        if now == before:
            return False
        for _ in range(_STEPS):  # Between an editor's steps a file may be missing.
            time.sleep(_STEP_SECONDS)
            last, now = now, _look(self._folder)
            if now == last:
                break
        changed = {path for path in before.keys() | now.keys() if before.get(path) != now.get(path)}
        counted, self._seen = self._files, now
        self._files = self._counting()
        return any(path.endswith("/") or path in counted or path in self._files for path in changed)

    def _counting(self) -> Collection[str]:
        try:
            return {str(path) for path in self._files_of()}
        except CommandError:  # Any change may mend it.
            return self._seen.keys()


def _look(folder: Path) -> Look:
    """Return the present versions. Of installed packages only the folder that lists them is looked at."""
    found = {}
    for place, folders, files in os.walk(folder):
        if _VENV in files and place != str(folder):
            folders.clear()
            found[f"{place}/"] = tuple(
                number for each in Path(place).glob("lib/python*/site-packages") for number in _version(each)
            )
            continue
        if MODULES in folders:
            found[f"{place}/{MODULES}/"] = _version(f"{place}/{MODULES}")
        folders[:] = [name for name in folders if name != MODULES and not _is_leftover(name)]
        found |= {f"{place}/{name}": _version(f"{place}/{name}") for name in files if not _is_leftover(name)}
    return found


def _version(path: str | Path) -> tuple[int, ...]:
    try:
        found = os.stat(path)
    except OSError:  # It was deleted since it was listed, or is a broken link.
        return ()
    return found.st_ino, found.st_size, found.st_mtime_ns


@functools.cache
def _is_leftover(name: str) -> bool:
    """Return whether it is a swap file, a backup, a cache or the like, which no function is made of."""
    return not without_ignored(in_memory({name: b""}))
