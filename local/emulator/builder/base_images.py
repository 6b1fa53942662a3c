"""Images that must exist before the first build: the executor, and language base images.

A base image has no files. The Python image points to a virtual environment with only pip, so that neither a
build nor a function sees the project's packages. The other images point to programs on the PATH.
"""

import fcntl
import hashlib
import importlib.util
import json
import logging
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

from kn_common.atomic_files import PRIVATE, write_atomically
from local.emulator.builder.build import ENVIRONMENT_FILE
from local.emulator.builder.run_commands import passthrough_variables
from local.emulator.images import ImageConfig, ImageStore

_SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_PIP_SCRIPT = '#!/bin/sh\nexec "$(dirname "$0")/python" -m pip "$@"\n'
_DESCRIBE_PYTHON = """
import importlib.util, json, sys
pip = importlib.util.find_spec("pip")
print(json.dumps([sys.version, sys._base_executable, pip and pip.submodule_search_locations[0]]))
"""
_TIMEOUT_SECONDS = 60
_LOG = logging.getLogger(__name__)


def register_builder_images(
    images: ImageStore,
    *,
    kaniko_image: str,
    repo_root: Path,
    cache_dir: Path,
    base_images: Sequence[str],
) -> None:
    """Register the executor under `kaniko_image`, and this machine's Python under each of `base_images`.

    `repo_root` is where the package `local` is; `cache_dir` becomes LOCAL_BUILD_CACHE, with the Python
    environment (made once, well under a second) and the user's pip settings in it. Raises OSError,
    RuntimeError without pip.
    """
    cache_dir.mkdir(parents=True, exist_ok=True)
    _save_environment(cache_dir / ENVIRONMENT_FILE)
    images.register_builtin(kaniko_image, _executor(images, repo_root, cache_dir))
    python = python_image(_ensure_own_python(cache_dir / "python"))
    for reference in base_images:
        images.register_builtin(reference, python)


def register_pythons(images: ImageStore, interpreters: Mapping[str, Path], cache_dir: Path) -> None:
    """Register further interpreters by base image, except those that do not work, such as an unset shim."""
    for reference, interpreter in interpreters.items():
        try:
            environment = _ensure_other_python(cache_dir / "python", interpreter)
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            _LOG.warning("cannot build with %s: %s", interpreter, error)
        else:
            images.register_builtin(reference, python_image(environment))


def _ensure_own_python(root: Path) -> Path:
    return _ensure_environment(root, sys.version, _base_executable(), _make_environment)


def _ensure_other_python(root: Path, interpreter: Path) -> Path:
    version, executable, pip_location = json.loads(_run(interpreter, "-I", "-c", _DESCRIBE_PYTHON))

    def make(folder: Path) -> None:
        if not pip_location:
            _run(executable, "-I", "-m", "venv", folder)
            return
        _run(executable, "-I", "-m", "venv", "--without-pip", folder)
        packages = next((folder / "lib").glob("python*/site-packages"))
        (packages / "pip").symlink_to(pip_location)  # This process's pip may be too old for a newer Python.
        _write_pip_scripts(folder)

    return _ensure_environment(root, version, executable, make)


def _run(*command: str | Path) -> bytes:
    return subprocess.run(command, capture_output=True, check=True, timeout=_TIMEOUT_SECONDS).stdout


def _ensure_environment(root: Path, version: str, executable: str, make: Callable[[Path], None]) -> Path:
    """Return the folder of an interpreter's clean environment, and create it if it does not exist.

    `version` is its `sys.version`. Safe to call from several processes concurrently.
    """
    identity = hashlib.sha256(f"{version}{executable}".encode()).hexdigest()[:8]
    folder = root / f"{version.split(maxsplit=1)[0]}-{identity}"
    complete = folder / ".complete"
    root.mkdir(parents=True, exist_ok=True)
    with (root / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists():
            shutil.rmtree(folder, ignore_errors=True)
            make(folder)
            complete.touch()
    return folder


def python_image(environment: Path) -> ImageConfig:
    """Return the configuration of a base image that uses the virtual environment."""
    version = environment.name.rpartition("-")[0]
    env = {"PATH": f"{environment / 'bin'}:{_SYSTEM_PATH}", "LANG": "C.UTF-8", "PYTHON_VERSION": version}
    return ImageConfig(cmd=("python3",), env=env)


def programs_image(folder: Path, env: Mapping[str, str] = MappingProxyType({})) -> ImageConfig:
    """Return the configuration of a base image that uses the programs in a folder."""
    return ImageConfig(env={"PATH": f"{folder}:{_SYSTEM_PATH}", "LANG": "C.UTF-8", **env})


def _executor(images: ImageStore, repo_root: Path, cache_dir: Path) -> ImageConfig:
    return ImageConfig(
        entrypoint=(sys.executable, "-m", "local.emulator.builder"),
        env={
            "PATH": _SYSTEM_PATH,
            "PYTHONPATH": str(repo_root),
            "LOCAL_IMAGE_STORE": str(images.root.absolute()),
            "LOCAL_BUILD_CACHE": str(cache_dir.absolute()),
        },
    )


def _save_environment(file: Path) -> None:
    # The settings are kept out of the image's configuration, because an index URL may contain a password.
    # Only the owner can read this file.
    write_atomically(file, json.dumps(passthrough_variables(os.environ)), PRIVATE)


def _make_environment(folder: Path) -> None:
    """Create a virtual environment with a copy of this interpreter's pip.

    This is ten times faster than ensurepip.
    """
    # Created by the base interpreter's venv, so that it works inside another environment, too.
    import venv

    venv.EnvBuilder(symlinks=True, with_pip=False).create(folder)
    packages = next((folder / "lib").glob("python*/site-packages"))
    if (pip := _find_own_pip()) is None:
        subprocess.run(
            [folder / "bin/python", "-m", "ensurepip", "--default-pip"], check=True, stdout=sys.stderr
        )
        return
    shutil.copytree(pip, packages / "pip")
    _write_pip_scripts(folder)


def _find_own_pip() -> Path | None:
    pip = importlib.util.find_spec("pip")
    return Path(pip.origin).parent if pip and pip.origin else None


def _write_pip_scripts(folder: Path) -> None:
    for name in ("pip", "pip3"):
        (folder / "bin" / name).write_text(_PIP_SCRIPT)
        (folder / "bin" / name).chmod(0o755)


def _base_executable() -> str:
    return str(getattr(sys, "_base_executable", sys.executable))
