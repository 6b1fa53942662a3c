"""Runs Git, and tells the commit that a folder's code is from, for the function's history."""

import os
import subprocess
from argparse import Namespace
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

_SECONDS: Final = 5
"""A deployment does not wait longer for a text."""
_CHARACTERS: Final = 200
_GIT: Final = ("git", "-c", "safe.bareRepository=explicit")
"""A clone can hold a folder that looks like a repository, whose configuration has Git run programs."""
_OF_HOOKS: Final = {"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_COMMON_DIR"}
"""Variables by which Git tells its hooks of a repository, whatever folder is asked for."""
_FORMAT: Final = "--format=%H%n%an%n%s"


def commit_of(given: Namespace) -> dict[str, Any]:
    """Return the field `commit` of a deployment's event: the last commit that changed what is deployed.

    It is empty for an image, and where Git knows no such commit.
    """
    place = Path(given.folder).resolve()
    if given.image or not (said := _git(place, "log", "-1", _FORMAT, "--name-only")):
        return {}
    id, author, subject, *files = said.split("\n")
    return {
        "commit": {
            "id": id,
            "author": author[:_CHARACTERS],
            "subject": subject[:_CHARACTERS],
            "files": len([path for path in files if path]),
            "edited": bool(_git(place, "status", "--porcelain").strip()),
        }
    }


def lacks(given: Namespace, commit: Mapping[str, Any]) -> bool:
    """Return whether somebody else's commit, as `commit_of` tells, is not part of a folder's history.

    Who amends or rebases commits of their own has their changes. A shallow clone does not tell.
    """
    place = Path(given.folder).resolve()
    folder = place if place.is_dir() else place.parent
    if given.image or _said(folder, "rev-parse", "--is-shallow-repository").strip() != "false":
        return False
    id, author = str(commit["id"]), str(commit["author"])
    if author == _said(folder, "config", "user.name").strip()[:_CHARACTERS]:
        return False
    return not _said(folder, "merge-base", id, "HEAD").startswith(id)  # others may send a short one


def _git(place: Path, command: str, *options: str) -> str:
    """Return what Git says about a folder or file; empty if it cannot."""
    folder, path = (place, ".") if place.is_dir() else (place.parent, place.name)
    return _said(folder, command, *options, "--", path)


def _said(folder: Path, *words: str) -> str:
    options = ("--literal-pathspecs", "-c", "log.showSignature=false")
    return (run(folder, *options, *words, seconds=_SECONDS) or b"").decode("utf-8", "replace")


def run(folder: Path, *words: str, text: str = "", also: int = 0, seconds: int | None = None) -> bytes | None:
    """Return what Git prints for a text on its input; None unless it ends in time, with 0 or `also`."""
    own = {name: value for name, value in os.environ.items() if name not in _OF_HOOKS}
    own["GIT_OPTIONAL_LOCKS"] = "0"
    command, given = [*_GIT, "-C", str(folder), *words], os.fsencode(text)
    try:
        done = subprocess.run(command, env=own, input=given, capture_output=True, timeout=seconds)
    except (OSError, subprocess.SubprocessError):
        return None
    return done.stdout if done.returncode in (0, also) else None
