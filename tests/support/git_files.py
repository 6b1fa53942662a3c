"""Lists the files of the working tree, and those that have changed since a commit."""

import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]


class GitError(Exception):
    """The files cannot be listed. The message says why."""


def list_changes(since: str) -> list[str]:
    """Return the files that differ from a commit, or from where this branch left it. Raises GitError."""
    changes = run_git("diff", "--name-only", "--no-renames", "--merge-base", since, "--")
    changes += run_git("ls-files", "--others", "--exclude-standard")
    if not changes:
        raise GitError(f"nothing has changed since {since}; name an earlier commit")
    return changes


def list_files(*paths: str) -> list[str]:
    """Return the files below these paths that Git does not ignore."""
    names = run_git("ls-files", "--cached", "--others", "--exclude-standard", "--", *paths)
    return sorted(set(names))


def is_test_file(path: str) -> bool:
    """Return whether a path names an existing file that pytest would collect."""
    is_named_as_test = Path(path).name.startswith("test_") and path.endswith(".py")
    return is_named_as_test and path.startswith(("tests/", "engine/tests/")) and (ROOT / path).exists()


def run_git(*arguments: str) -> list[str]:
    """Return git's output lines. Exit status 1 means that a search had no match."""
    command = ["git", "-c", "core.quotePath=false", *arguments]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if result.returncode > 1:
        raise GitError(f"git {arguments[0]} failed: {result.stderr.strip()}")
    return result.stdout.splitlines()
