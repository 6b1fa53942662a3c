"""Finds the languages beside Python that this machine can build and run, on the PATH.

Node.js and Go are searched once for each process. Node.js' base image has the installed version in its name,
so a build that asks for another version fails as if the base image were not in the registry. Go's image
stands for all versions: Go builds older code unchanged, and downloads a newer compiler if a go.mod asks for
one.
"""

import functools
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

GO_RUN_IMAGE: Final = "alpine:3.22"
"""The base image of compiled functions. It is empty here, because they need no files."""

_GO_MINORS: Final = range(24, 40)
_SECONDS: Final = 10
_VERSION: Final = re.compile(r"(?:v|go)(\d+)\.(\d+)")


@dataclass(frozen=True)
class Toolchain:
    """An installed language."""

    folder: Path
    """The folder of its programs."""
    images: tuple[str, ...]
    """Base images that stand for it, the one for builds first."""
    env: Mapping[str, str] = field(default_factory=dict)
    """Variables that the images set beside PATH."""


@dataclass(frozen=True)
class _Wanted:
    programs: tuple[str, ...]
    """The first program prints the version."""
    question: str
    oldest: tuple[int, int]
    image: str
    """A template for the version's numbers."""


_WANTED: Final[Mapping[str, _Wanted]] = {
    "nodejs": _Wanted(("node", "npm"), "--version", (20, 0), "node:{0}-slim"),
    "go": _Wanted(("go",), "version", (1, 24), "golang:{0}.{1}-alpine"),
}


def found() -> dict[str, Toolchain]:
    """Return the installed toolchains by language."""
    looked = {language: _look(language) for language in _WANTED}
    return {language: each for language, each in looked.items() if isinstance(each, Toolchain)}


def missing() -> dict[str, str]:
    """Return the reason for each missing language."""
    looked = {language: _look(language) for language in _WANTED}
    return {language: each for language, each in looked.items() if isinstance(each, str)}


def service_environment() -> dict[str, str]:
    """Return the automation service's settings that name the base images of installed languages."""
    variables = {"GO_RUN_IMAGE": GO_RUN_IMAGE}
    names = {"nodejs": "NODE_BASE_IMAGE", "go": "GO_BASE_IMAGE"}
    return variables | {names[language]: each.images[0] for language, each in found().items()}


@functools.cache
def _look(language: str) -> Toolchain | str:
    wanted = _WANTED[language]
    paths = [shutil.which(program) for program in wanted.programs]
    for program, path in zip(wanted.programs, paths, strict=True):
        if path is None:
            return f"{program} is not on the PATH"
    try:
        asked = [str(paths[0]), wanted.question]
        text = subprocess.run(asked, capture_output=True, text=True, timeout=_SECONDS, check=True).stdout
    except (OSError, subprocess.SubprocessError) as error:
        return f"cannot determine the version of {wanted.programs[0]}: {error}"
    match = _VERSION.search(text)
    version = (int(match[1]), int(match[2])) if match else (0, 0)
    if version < wanted.oldest:
        return f"{text.strip()} is older than {wanted.oldest[0]}.{wanted.oldest[1]}"
    folder, image = Path(str(paths[0])).parent, wanted.image.format(*version)
    if language != "go":
        return Toolchain(folder, (image,))
    others = (wanted.image.format(1, minor) for minor in _GO_MINORS)
    return Toolchain(folder, (image, *others, GO_RUN_IMAGE), {"GOTOOLCHAIN": "auto"})
