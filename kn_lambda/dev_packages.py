"""The packages of a function's project, for `kn-lambda dev`: from its own environment, else installed here.

An installation carries out the steps of the Dockerfile that the function's image is built with, in a folder
of the user's cache instead of `/app`. So the same tool installs the same packages, and the project stays as
it is.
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

from kn_lambda import child_processes
from kn_lambda.errors import CommandError, Exit
from kn_lambda.monorepo_files import Beside
from kn_lambda.output import few
from kn_lambda.settings import cache_folder

_ENVIRONMENTS: Final = (".venv", "venv")
"""Folders in which a project may have its virtual environment."""
_KEPT_SECONDS: Final = 30 * 24 * 3600
_INSTALLS: Final = re.compile(r"(?m)^RUN (?!python -m compileall )")
_START: Final = "ENV HANDLER="
"""The Dockerfile's first instruction that is not about packages."""
_LISTS: Final = re.compile(
    r"^[^/]+\.txt$|requirements|constraints|\.(?:toml|lock)$|(?:^|/)(?:setup\.(?:py|cfg)|Pipfile|\.npmrc"
    r"|\.yarnrc.*|package(?:-lock)?\.json|npm-shrinkwrap\.json|pnpm-[^/]*\.yaml)$"
)
"""Files that may name packages."""


def own_python(folders: Iterable[Path]) -> Path | None:
    """Return the interpreter of the first virtual environment in these folders, if there is one."""
    pythons = (folder / name / "bin" / "python" for folder in folders for name in _ENVIRONMENTS)
    return next((path for path in pythons if path.exists()), None)


def refuse_uninstalled(folder: Path, around: Beside, way: str) -> None:
    """Raise CommandError if the function needs packages beside its folder: their own tool installs those."""
    if around.installed:
        names = few([os.path.relpath(each, folder) for each in around.installed])
        raise CommandError(
            f"{folder.name} depends on {names}; first install its packages with {way}", Exit.MISUSED
        )


def installed(
    folder: Path,
    files: Mapping[str, Path],
    build: Mapping[str, bytes],
    wrapper: Path,
    interpreter: str,
    report: Callable[[str], None],
) -> Path | None:
    """Return the folder that stands for `/app`, with the project's packages; None if it lists none.

    `build` are the generated files of the image's build. Raises CommandError with the words of the tool that
    failed.
    """
    steps = build["Dockerfile"].decode().partition(_START)[0]
    if not _INSTALLS.search(steps):
        return None
    version = child_processes.run([interpreter, "--version"], folder)
    lists = [(path, files[path].read_bytes()) for path in sorted(files) if _LISTS.search(path)]
    of_folder = cache_folder(os.environ) / "packages" / f"{folder.name}-{_digest(folder)}"
    app = of_folder / _digest((steps, version, lists))
    of_folder.mkdir(parents=True, exist_ok=True)
    with (of_folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (app / "done").exists():
            _remove_unused(of_folder)
            report(f"installing the packages of {folder.name}")
            shutil.rmtree(app, ignore_errors=True)
            context = app / "context"
            _prepare(context, files, build, wrapper)
            _carry_out(steps, context, app, interpreter)
            shutil.rmtree(context)
        (app / "done").touch()
        _link(folder, app / "code")
    return app


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]


def _remove_unused(folder: Path) -> None:
    """Remove packages of earlier states that were not used for a long time."""
    for done in folder.glob("*/done"):
        if done.stat().st_mtime < time.time() - _KEPT_SECONDS:
            shutil.rmtree(done.parent, ignore_errors=True)


def _prepare(context: Path, files: Mapping[str, Path], build: Mapping[str, bytes], wrapper: Path) -> None:
    """Make the folder that the build copies from."""
    for name, path in files.items():
        (context / "code" / name).parent.mkdir(parents=True, exist_ok=True)
        (context / "code" / name).symlink_to(path)
    for name, data in build.items():
        (context / name).parent.mkdir(parents=True, exist_ok=True)
        (context / name).write_bytes(data)
    (context / "wrapper").symlink_to(wrapper)


def _carry_out(steps: str, context: Path, app: Path, interpreter: str) -> None:
    """Carry out a Dockerfile's instructions. `python` is the interpreter, whatever its name is here."""
    place = app
    # Links in what pnpm installs by default would have to be followed, and node is told not to.
    environment = {**os.environ, "npm_config_node_linker": "hoisted", "pnpm_config_node_linker": "hoisted"}
    for line in steps.splitlines():
        instruction, _, rest = line.partition(" ")
        if instruction == "WORKDIR":
            place = app / Path(rest).relative_to("/app")
            place.mkdir(parents=True, exist_ok=True)
        elif instruction == "ENV":
            environment |= dict(each.split("=", 1) for each in shlex.split(rest))
        elif instruction == "COPY":
            *names, target = rest.split()
            for name in names:
                if (context / name).is_dir():
                    shutil.copytree(context / name, place / target, dirs_exist_ok=True)
                else:
                    shutil.copy(context / name, place / target)
        elif instruction == "RUN":
            script = f'python() {{ "$0" "$@"; }}; {rest}'
            child_processes.run(["sh", "-c", script, interpreter], place, environment)


def _link(folder: Path, code: Path) -> None:
    """Replace copies of the project's files by links: packages may lead to them, and they change."""
    for path in folder.iterdir():
        copy = code / path.name
        if not copy.is_symlink():
            shutil.rmtree(copy) if copy.is_dir() else copy.unlink(missing_ok=True)
            copy.symlink_to(path)
