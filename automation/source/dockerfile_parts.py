"""Common parts of the Dockerfiles: dependencies in a layer of their own, the wrapper as entrypoint.

The build context has the user's files under `code/` and the runtime's under `wrapper/`. A manifest is
copied from `code/` and installed before the code is copied, so the layer is rebuilt only when the manifest
changes. A manifest that points to files of the folder needs the code first. Every value in a Dockerfile has
to match a pattern without characters that need quotes; other values raise ValueError.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from components.manifests.kaniko import PACKAGE_FILES

IMAGE: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,400}(?:@sha256:[0-9a-f]{64})?")
HANDLER: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_./-]{0,249}", re.ASCII)

START_SCRIPT: Final = ("/bin/sh", "/app/wrapper/start.sh")
"""Precedes an interpreter's command, so that the process which redacts output runs no user's code."""

_FINAL_INSTRUCTIONS: Final = "ENV HOME=/tmp\nUSER 1000:1000\nEXPOSE 8080\n"
"""HOME is for programs that write caches and settings. Only /tmp is writable in a function."""


@dataclass(frozen=True, kw_only=True)
class Toolchain:
    """Images and package sources for one language, from the stack's settings."""

    base_image: str
    """Image with the language's interpreter or compiler."""
    run_image: str = ""
    """Image that compiled functions run in. Only Go uses it."""
    mirror: str = ""
    """Package source: pip's index, npm's registry or GOPROXY. If empty, the tool's default is used."""
    runtime: str = ""
    """Runtime that is built for the event's version, such as `python3.11`. Empty if it had none."""
    private: bool = False
    """Whether package managers have credentials. See `arguments`."""

    @property
    def arguments(self) -> str:
        """Instructions that give package managers their credentials.

        Build arguments are variables during RUN and are not in the image. They are paths of files that are in
        no layer.
        """
        return "".join(f"ARG {name}\n" for name in PACKAGE_FILES) if self.private else ""


def final_instructions(command: Sequence[str], folder: str = "") -> str:
    """Return the last instructions. The command starts in `folder`, the function's folder, if set.

    Variables such as NODE_OPTIONS and PYTHONPATH can then use paths relative to it.
    """
    return (
        f"{f'WORKDIR {folder}{chr(10)}' if folder else ''}{_FINAL_INSTRUCTIONS}ENTRYPOINT "
        f"{json.dumps(command)}\n"
    )


def require_match(name: str, value: str, pattern: re.Pattern[str]) -> str:
    """Return the value if it matches the pattern. Raises ValueError."""
    if not pattern.fullmatch(value):
        raise ValueError(f"{name} {value[:100]!r} is invalid; it must match {pattern.pattern}")
    return value
