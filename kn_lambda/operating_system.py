"""Rejects the commands that need process groups and file locks on Windows, which has neither."""

import sys

from kn_lambda.errors import CommandError, Exit


def require_unix(subject: str) -> None:
    """Raise CommandError on Windows."""
    if sys.platform == "win32":
        raise CommandError(
            f"{subject} needs Linux or macOS; on Windows, run it in WSL",
            Exit.USAGE_ERROR,
            "to install WSL: wsl --install",
        )
