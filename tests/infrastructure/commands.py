"""Runs external programs, and reports progress and failures."""

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path


class SetupError(Exception):
    """The test infrastructure cannot be set up or removed. The message is meant for the user."""


def report(message: str) -> None:
    """Print progress to stderr, because scripts read the result from stdout."""
    sys.stderr.write(f"{message}\n")


def last_lines(text: str, count: int = 15) -> str:
    """Return the end of a log, with long lines shortened."""
    return "\n".join(line[:400] for line in text.splitlines()[-count:])


def run(
    *command: str | Path, cwd: Path | None = None, env: Mapping[str, str] | None = None, stdin: str = ""
) -> str:
    """Run a program with additional environment variables, and return its output. Raises SetupError."""
    arguments = [str(part) for part in command]
    try:
        result = subprocess.run(
            arguments, cwd=cwd, env={**os.environ, **(env or {})}, input=stdin, capture_output=True, text=True
        )
    except FileNotFoundError:
        raise SetupError(f"{arguments[0]} is required, but it is not on the PATH") from None
    if result.returncode:
        output = last_lines(result.stdout + result.stderr)
        raise SetupError(f"`{shlex.join(arguments)}` exited with status {result.returncode}:\n{output}")
    return result.stdout


def succeeds(*command: str | Path) -> bool:
    """Run a program, and return whether it exists and exits with status 0."""
    try:
        run(*command)
    except SetupError:
        return False
    return True


def is_root() -> bool:
    return os.geteuid() == 0


def require_root(purpose: str) -> None:
    if not is_root():
        raise SetupError(f"root is required to {purpose}; run the command again as root")


def require_program(program: str, purpose: str) -> None:
    if not shutil.which(program):
        raise SetupError(f"{program} is required to {purpose}, but it is not on the PATH")
