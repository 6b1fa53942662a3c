"""Finds the commit of a folder's code for the function's history."""

import os
from argparse import Namespace
from collections.abc import Collection
from pathlib import Path
from typing import Any, Final

from automation.api_types.common import CommitJson
from kn_common.uploads.git_commands import run_git

_TIMEOUT_SECONDS: Final = 5
"""Commit details are optional, so they must not delay a deployment for long."""
_MAX_FIELD_LENGTH: Final = 200
_FORMAT: Final = "--format=%H%n%an%n%s"


def commit_of(sources: Collection[Path]) -> dict[str, Any]:
    """Return the `commit` field of an event: the last commit that changed any of these files and folders.

    The paths are absolute. The result is empty if there are none, or if Git has no such commit.
    """
    if not (sources and (log := _git_for_paths(sources, "log", "-1", _FORMAT, "--name-only"))):
        return {}
    id, author, subject, *files = log.split("\n")
    return {
        "commit": {
            "id": id,
            "author": author[:_MAX_FIELD_LENGTH],
            "subject": subject[:_MAX_FIELD_LENGTH],
            "files": len([path for path in files if path]),
            "edited": bool(_git_for_paths(sources, "status", "--porcelain").strip()),
        }
    }


def is_commit_missing(args: Namespace, commit: CommitJson) -> bool:
    """Return whether another author's commit is missing from a folder's history.

    The user's own commits are ignored, because they may have been amended or rebased. A shallow clone cannot
    be checked.
    """
    target = Path(args.folder).resolve()
    folder = target if target.is_dir() else target.parent
    if args.image or _git_output(folder, "rev-parse", "--is-shallow-repository").strip() != "false":
        return False
    id, author = str(commit["id"]), str(commit["author"])
    if author == _git_output(folder, "config", "user.name").strip()[:_MAX_FIELD_LENGTH]:
        return False
    # Other clients may send an abbreviated ID.
    return not _git_output(folder, "merge-base", id, "HEAD").startswith(id)


def is_partial(folder: Path) -> bool:
    """Return whether a sparse checkout or a missing submodule hides some of a folder's files."""
    entries = [entry.partition("\t") for entry in _git_output(folder, "ls-files", "-zts").split("\0")]
    return any(
        status.startswith("S ") or (" 160000 " in status and not (folder / path / ".git").exists())
        for status, _, path in entries
    )


def _git_for_paths(paths: Collection[Path], command: str, *options: str) -> str:
    """Run Git in the repository of the first path, and return its output, or "" on failure."""
    first = next(iter(paths))
    folder = first if first.is_dir() else first.parent
    return _git_output(folder, command, *options, "--", *(os.path.relpath(path, folder) for path in paths))


def _git_output(folder: Path, *arguments: str) -> str:
    options = ("--literal-pathspecs", "-c", "log.showSignature=false")
    return (run_git(folder, *options, *arguments, seconds=_TIMEOUT_SECONDS) or b"").decode("utf-8", "replace")
