"""Runs Git."""

import os
import subprocess
from pathlib import Path
from typing import Final

_GIT: Final = ("git", "-c", "safe.bareRepository=explicit")
"""Ignores implicit bare repositories.

A clone can contain one whose configuration makes Git run arbitrary programs.
"""
_HOOK_VARIABLES: Final = {"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_COMMON_DIR"}
"""Variables that Git sets for hooks. They would override the repository of the requested folder."""


def run_git(
    folder: Path, *arguments: str, text: str = "", also: int = 0, seconds: int | None = None
) -> bytes | None:
    """Run Git with `text` as input, and return its output.

    Returns None on a timeout or a failure. `also` is an additional exit status that counts as success.
    """
    env = {name: value for name, value in os.environ.items() if name not in _HOOK_VARIABLES}
    env["GIT_OPTIONAL_LOCKS"] = "0"
    command, stdin = [*_GIT, "-C", str(folder), *arguments], os.fsencode(text)
    try:
        result = subprocess.run(command, env=env, input=stdin, capture_output=True, timeout=seconds)
    except (OSError, subprocess.SubprocessError):
        return None
    return result.stdout if result.returncode in (0, also) else None
