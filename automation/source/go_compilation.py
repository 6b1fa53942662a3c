"""Extracts the compilation steps from a Dockerfile. A code change needs only these steps."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

BUILD_FOLDER: Final = "/build"
"""Working directory of the compiler stage."""
COMPILER_FOLDERS: Final = ("GOROOT", "GOCACHE", "GOMODCACHE")
"""Go variables that name the directories of the compiler, the build cache and the module cache."""
COMPILER_ARCHIVES_FOLDER: Final = "compiler"
"""Folder in a build's output for archives of those directories. If it exists, they are archived."""
COMPLETION_MARKER: Final = "whole"
"""File in that folder that marks the archives as complete."""

_COPY_CODE: Final = "COPY code ./code"
_COPY_PROGRAM: Final = re.compile(rf"COPY --from=build {BUILD_FOLDER}/(\S+) \./\S+")
_CACHE_WARMUP_SUFFIX: Final = " || true"
"""Ends commands that precompile packages only to warm the layer cache."""


@dataclass(frozen=True, kw_only=True)
class Compilation:
    """The steps of a Dockerfile that compile a program."""

    below: tuple[str, ...]
    """Instructions of the compiler's stage before the code is copied."""
    image: tuple[str, ...]
    """Instructions of the image's stage, without the program."""
    copies: tuple[tuple[str, str], ...]
    """Copy sources and their targets under `BUILD_FOLDER`, starting with the code."""
    command: str
    program: str
    """Path of the program that the command produces, relative to `BUILD_FOLDER`."""

    @property
    def variables(self) -> Mapping[str, str]:
        """Environment variables of the compiler."""
        settings = (line.removeprefix("ENV ") for line in self.below if line.startswith("ENV "))
        return dict(word.split("=", 1) for line in settings for word in shlex.split(line))


def parse_compilation(dockerfile: str) -> Compilation | None:
    """Return a Dockerfile's compilation steps, or None if it does anything else with the code."""
    lines = dockerfile.splitlines()
    stages = [number for number, line in enumerate(lines) if line.startswith("FROM ")]
    if len(stages) != 2 or _COPY_CODE not in lines[: stages[1]]:
        return None
    code = lines.index(_COPY_CODE)
    setup, (*copies, command), image = lines[:code], lines[code : stages[1]], lines[stages[1] :]
    programs = [match[1] for line in image if (match := _COPY_PROGRAM.fullmatch(line))]
    only_copied = all(line.startswith("COPY ") for line in copies) and command.startswith("RUN ")
    if len(programs) != 1 or not only_copied:
        return None
    return Compilation(
        below=tuple(line for line in setup if not line.endswith(_CACHE_WARMUP_SUFFIX)),
        image=tuple(line for line in image if not _COPY_PROGRAM.fullmatch(line)),
        copies=tuple((source, target) for _, source, target in map(str.split, copies)),
        command=command.removeprefix("RUN "),
        program=programs[0],
    )
