"""Provides a function's dependencies for `kn-lambda dev`.

The project's own environment is used if it has one. Otherwise the steps of the function's Dockerfile run in a
cache folder instead of `/app`. The same tool therefore installs the same packages, and the project is not
modified.
"""

import fcntl
import hashlib
import os
import re
import shlex
import shutil
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Final

from automation.source.languages import PYTHON, Language
from kn_lambda import child_processes
from kn_lambda.config.settings import cache_folder
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.monorepo_files import MonorepoDependencies
from kn_lambda.project.project_files import MODULES
from kn_lambda.terminal.output import summarize_names

_VENV_FOLDERS: Final = (".venv", "venv")
"""Folders in which a project may have its virtual environment."""
_CACHE_RETENTION_SECONDS: Final = 30 * 24 * 3600
_INSTALL_STEP: Final = re.compile(r"(?m)^RUN (?!python wrapper/precompile\.py )")
_END_OF_INSTALL_STEPS: Final = "ENV HANDLER="
"""The first Dockerfile instruction after the package installation steps."""
_DEPENDENCY_FILES: Final = re.compile(
    r"^[^/]+\.txt$|requirements|constraints|\.(?:toml|lock)$|(?:^|/)(?:setup\.(?:py|cfg)|Pipfile|\.npmrc"
    r"|\.yarnrc.*|package(?:-lock)?\.json|npm-shrinkwrap\.json|pnpm-[^/]*\.yaml)$"
)
"""Matches files that may declare dependencies."""


def find_own_packages(language: Language, folders: Iterable[Path]) -> Path | None:
    """Return the first node_modules in these folders, or the Python of the first virtual environment."""
    names = [f"{name}/bin/python" for name in _VENV_FOLDERS] if language is PYTHON else [MODULES]
    return next((folder / name for folder in folders for name in names if (folder / name).exists()), None)


def prepend_to_path(program: Path) -> str:
    """Return a PATH on which a program comes first."""
    return os.pathsep.join((str(program.parent), *os.get_exec_path()))


def reject_uninstalled_workspace(folder: Path, dependencies: MonorepoDependencies, install_hint: str) -> None:
    """Raise CommandError if the function needs workspace packages.

    Only the workspace's package manager can install them.
    """
    if dependencies.installed:
        names = summarize_names([os.path.relpath(path, folder) for path in dependencies.installed])
        raise CommandError(
            f"{folder.name} depends on {names}; first install its packages with {install_hint}",
            Exit.USAGE_ERROR,
        )


def install_packages(
    folder: Path,
    files: Mapping[str, Path],
    build: Mapping[str, bytes],
    wrapper: Path,
    interpreter: Path,
    report: Callable[[str], None],
) -> Path | None:
    """Install the project's packages and return the local equivalent of `/app`.

    Returns None if the project has no packages. `build` contains the generated files of the image build.
    Raises CommandError with the output of the tool that failed.
    """
    steps = build["Dockerfile"].decode().partition(_END_OF_INSTALL_STEPS)[0]
    if not _INSTALL_STEP.search(steps):
        return None
    version = child_processes.run([str(interpreter), "--version"], folder)
    dependency_files = [
        (path, files[path].read_bytes()) for path in sorted(files) if _DEPENDENCY_FILES.search(path)
    ]
    project_cache = cache_folder(os.environ) / "packages" / f"{folder.name}-{_digest(folder)}"
    app = project_cache / _digest((steps, version, str(interpreter.resolve()), dependency_files))
    project_cache.mkdir(parents=True, exist_ok=True)
    with (project_cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (app / "done").exists():
            _remove_unused(project_cache)
            report(f"installing the packages of {folder.name}")
            shutil.rmtree(app, ignore_errors=True)
            context = app / "context"
            _create_build_context(context, files, build, wrapper)
            if interpreter.name != "node":
                # Like a base image, this environment has pip and none of this machine's packages.
                child_processes.run([str(interpreter), "-I", "-m", "venv", "base"], app)
                interpreter = app / "base" / "bin" / "python"
            _run_dockerfile_steps(steps, context, app, interpreter)
            shutil.rmtree(context)
        (app / "done").touch()
        _link_project_files(folder, app / "code")
    return app


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]


def _remove_unused(folder: Path) -> None:
    """Remove cached installations that have not been used for a long time."""
    for marker in folder.glob("*/done"):
        if marker.stat().st_mtime < time.time() - _CACHE_RETENTION_SECONDS:
            shutil.rmtree(marker.parent, ignore_errors=True)


def _create_build_context(
    context: Path, files: Mapping[str, Path], build: Mapping[str, bytes], wrapper: Path
) -> None:
    for name, path in files.items():
        (context / "code" / name).parent.mkdir(parents=True, exist_ok=True)
        (context / "code" / name).symlink_to(path)
    for name, data in build.items():
        (context / name).parent.mkdir(parents=True, exist_ok=True)
        (context / name).write_bytes(data)
    (context / "wrapper").symlink_to(wrapper)


def _run_dockerfile_steps(steps: str, context: Path, app: Path, interpreter: Path) -> None:
    """Run a Dockerfile's instructions locally, with `interpreter` first on the PATH."""
    workdir = app
    # pnpm's default layout needs symlinks to be resolved, but node runs with --preserve-symlinks.
    environment = {**os.environ, "npm_config_node_linker": "hoisted", "pnpm_config_node_linker": "hoisted"}
    environment["PATH"] = prepend_to_path(interpreter)
    for line in steps.splitlines():
        instruction, _, arguments = line.partition(" ")
        if instruction == "WORKDIR":
            workdir = app / Path(arguments).relative_to("/app")
            workdir.mkdir(parents=True, exist_ok=True)
        elif instruction == "ENV":
            environment |= dict(assignment.split("=", 1) for assignment in shlex.split(arguments))
        elif instruction == "COPY":
            *names, target = arguments.split()
            if target.endswith("/"):
                (workdir / target).mkdir(parents=True, exist_ok=True)
            for name in names:
                if (context / name).is_dir():
                    shutil.copytree(context / name, workdir / target, dirs_exist_ok=True)
                else:
                    shutil.copy(context / name, workdir / target)
        elif instruction == "RUN":
            child_processes.run(["sh", "-c", arguments], workdir, environment)


def _link_project_files(folder: Path, code: Path) -> None:
    """Replace copies of the project's files with symlinks, so that packages see later edits."""
    for path in folder.iterdir():
        copy = code / path.name
        if not copy.is_symlink():
            shutil.rmtree(copy) if copy.is_dir() else copy.unlink(missing_ok=True)
            copy.symlink_to(path)
