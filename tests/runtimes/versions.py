"""Finds or installs the language versions that functions are built on.

Python is searched on the PATH and in pyenv. Node.js is searched on the PATH, also under names such as
`node24`, or else installed once with npm. The installed Go downloads other Go versions. As a program, this
module prints the versions that `.ci/install-tools` must install.
"""

import contextlib
import os
import platform
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path

from automation.source.language_versions import DEFAULTS, END_OF_LIFE

VERSION_SETS = {
    "default": DEFAULTS,
    "oldest": {language: next(iter(END_OF_LIFE[language])) for language in DEFAULTS},
}
"""Names that stand for one version of Python and one of Node.js."""

_TIMEOUT_SECONDS = 200


class Missing(Exception):
    """A version is not available. The message says why."""


def parse_names(names: Iterable[str]) -> dict[str, str]:
    """Return the versions by language for names such as `python3.13` or `default`. A later name wins."""
    selected = {}
    for name in names:
        if name in VERSION_SETS:
            selected |= VERSION_SETS[name]
        elif match := re.fullmatch(r"(python|nodejs|go)(\d[\d.]*)", name):
            selected[match[1]] = match[2]
        else:
            raise ValueError(f"unknown runtime {name!r}; use default, oldest, or a name such as python3.13")
    return selected


def is_installed(language: str, version: str) -> bool:
    """Return whether a version of Python or Node.js is available without a download."""
    return (_find_python if language == "python" else _find_node)(version) is not None


def python(version: str) -> str:
    """Return the interpreter of a version such as 3.13. Raises Missing."""
    if path := _find_python(version):
        return path
    raise Missing(f"python{version} is neither on the PATH nor pyenv's")


def _find_python(version: str) -> str | None:
    installed = Path(os.environ.get("PYENV_ROOT") or Path.home() / ".pyenv") / "versions"
    pyenv_paths = sorted(installed.glob(f"{version}.*/bin/python{version}"))
    for path in (shutil.which(f"python{version}"), *pyenv_paths):
        if path and subprocess.run([path, "-c", ""], capture_output=True, check=False).returncode == 0:
            return str(path)
    return None


def _find_node(version: str) -> str | None:
    for path in filter(None, map(shutil.which, ("node", f"node{version}"))):
        with contextlib.suppress(Missing):  # A version manager's shim can fail.
            if _output_of([path, "--version"]).startswith(f"v{version}."):
                return path
    return None


def node(version: str) -> str:
    """Return the program of a version such as 24. Raises Missing."""
    if path := _find_node(version):
        return path
    machine = {"x86_64": "x64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
    package = f"node-{platform.system().lower()}-{machine}"
    return str(packages(f"{package}@{version}") / "node_modules" / package / "bin" / "node")


def packages(*wanted: str) -> Path:
    """Return a folder with these packages of npm, such as esbuild@0.28.2. Raises Missing."""
    if not shutil.which("npm"):
        raise Missing("there is no npm on the PATH")
    return _install(["npm", "install", "--no-save", "--no-audit", "--ignore-scripts", "--prefix"], wanted)


def python_packages(interpreter: str, *wanted: str) -> Path:
    """Return a folder for PYTHONPATH with these packages of PyPI, such as mangum==0.19.0. Raises Missing."""
    tag = _output_of([interpreter, "-c", "import sys; print(sys.implementation.cache_tag)"]).strip()
    return _install([interpreter, "-m", "pip", "install", "--quiet", "--target"], wanted, f"{tag}-")


def _install(command: Sequence[str], wanted: Sequence[str], prefix: str = "") -> Path:
    """Install packages once into a folder, which is the last argument of the command."""
    name = prefix + "-".join(re.sub("[@/=]+", "-", package) for package in wanted)
    folder = Path(tempfile.gettempdir()) / f"knative-lambda-{name}"
    if not folder.exists():
        staging = tempfile.mkdtemp(prefix=f"{folder.name}-")  # Others may install it at the same time.
        try:
            _output_of([*command, staging, *wanted])
            with contextlib.suppress(OSError):
                Path(staging).rename(folder)
        finally:
            shutil.rmtree(staging, ignore_errors=True)
    return folder


def go(version: str) -> str:
    """Return the value of GOTOOLCHAIN for a version such as 1.27. Raises Missing."""
    if not shutil.which("go"):
        raise Missing("go is not on the PATH")
    if re.search(rf"go{re.escape(version)}\b", _output_of(["go", "version"], GOTOOLCHAIN="local")):
        return "local"
    _output_of(["go", "version"], GOTOOLCHAIN=f"go{version}.0")
    return f"go{version}.0"


def _output_of(command: Sequence[str], **env: str) -> str:
    """Return a command's output. Raises Missing if it fails."""
    try:
        done = subprocess.run(
            command,
            env={**os.environ, **env},
            capture_output=True,
            text=True,
            check=True,
            timeout=_TIMEOUT_SECONDS,
        )
    except subprocess.CalledProcessError as error:
        raise Missing(f"{' '.join(command)}: {error.stderr.strip()[-300:]}") from error
    except subprocess.TimeoutExpired as error:
        raise Missing(str(error)) from error
    return done.stdout


if __name__ == "__main__":
    needed = {
        "python": END_OF_LIFE["python"],
        "nodejs": sorted({selected["nodejs"] for selected in VERSION_SETS.values()}),
    }
    for language, supported in needed.items():
        for version in supported:
            if not is_installed(language, version):
                print(f"{language}={version}")  # noqa: T201
