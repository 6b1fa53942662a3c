"""Finds or installs the language versions that functions are built on.

Node.js is installed once with npm and cached between runs. The installed Go downloads other Go versions.
Python is searched on the PATH and in pyenv. As a program, this module prints the Python versions that it
does not find.
"""

import contextlib
import os
import platform
import re
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from automation.source.language_versions import END_OF_LIFE

_TIMEOUT_SECONDS = 200


class Missing(Exception):
    """A version is not available. The message says why."""


def python(version: str) -> str:
    """Return the interpreter of a version such as 3.13. Raises Missing."""
    installed = Path(os.environ.get("PYENV_ROOT") or Path.home() / ".pyenv") / "versions"
    pyenv_paths = sorted(installed.glob(f"{version}.*/bin/python{version}"))
    for path in (shutil.which(f"python{version}"), *pyenv_paths):
        if path and subprocess.run([path, "-c", ""], capture_output=True, check=False).returncode == 0:
            return str(path)
    raise Missing(f"python{version} is neither on the PATH nor pyenv's")


def node(version: str) -> str:
    """Return the program of a version such as 24. Raises Missing."""
    on_path = shutil.which("node")
    if on_path and _output_of([on_path, "--version"]).startswith(f"v{version}."):
        return on_path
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
    for supported in END_OF_LIFE["python"]:
        try:
            python(supported)
        except Missing:
            print(supported)  # noqa: T201
