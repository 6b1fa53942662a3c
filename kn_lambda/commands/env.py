"""`env`: environments in clusters. It needs the extra `platform`.

The engine takes this process over, so that it gets its signals and ends as it needs to.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final, NoReturn

from kn_lambda import platform_code
from kn_lambda.errors import CommandError, Exit
from kn_lambda.hints import program
from kn_lambda.installation import platform_command
from kn_lambda.output import Output

_PROGRAM: Final = "Pulumi.yaml"
_ENGINE: Final = {"ENGINE_COMMAND": "kn-lambda env"}
"""How the engine names itself."""
_PYTHON: Final = (sys.executable, "-P", "-m")
"""Runs a module. Without -P one of the same name in the current folder would run in its place."""


def env(words: list[str]) -> int:
    """Run the engine's command line with the platform's program. `new` and `doctor` are not the engine's."""
    if words[:1] == ["new"]:
        return _new(words[1:])
    refuse_without("pulumi")
    elsewhere = any(word.startswith(("-C", "--cwd")) or word in ("-h", "--help") for word in words)
    if words and not elsewhere and not has_program():
        raise CommandError(
            f"{Path.cwd()} has no {_PROGRAM}, the program of an environment", Exit.MISUSED, "env new"
        )
    command = words if words[:1] == ["doctor"] else ["engine", *words]
    return become(command, **_ENGINE)


def has_program() -> bool:
    """Return whether this folder, or one above it, has the program of an environment."""
    here = Path.cwd()
    return any((folder / _PROGRAM).exists() for folder in (here, *here.parents))


def engine(*words: str) -> int:
    """Run a command of the engine to its end, and return its exit status."""
    return _run("engine", *words).returncode


def lost_functions() -> list[dict[str, Any]] | None:
    """Return what brings back the functions of a lost cluster; None: that cannot be told from here."""
    done = _run("doctor.lost_functions", stdout=subprocess.PIPE)
    return None if done.returncode else json.loads(done.stdout)


def _run(module: str, *words: str, stdout: int | None = None) -> "subprocess.CompletedProcess[bytes]":
    refuse_without("pulumi")
    return subprocess.run([*_PYTHON, module, *words], env=_environment(**_ENGINE), stdout=stdout, check=False)


def _new(words: list[str]) -> int:
    """Make a folder with the platform's program, and the values of its stacks."""
    if len(words) > 1 or (words and words[0].startswith("-")):
        raise CommandError("usage: kn-lambda env new [FOLDER]", Exit.MISUSED)
    folder = Path(*words or ["platform"])
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CommandError(f"{folder} exists and is not empty", Exit.MISUSED, "give another name")
    left_out = shutil.ignore_patterns("Pulumi.local.yaml")
    shutil.copytree(platform_code.ROOT / "stacks", folder / "stacks", ignore=left_out, dirs_exist_ok=True)
    for name in (_PROGRAM, "__main__.py"):
        shutil.copy(platform_code.ROOT / name, folder)
    place = shlex.quote(str(folder))
    output = Output()
    output.result({}, str(folder))
    command = program(os.path.abspath(sys.argv[0]))  # a relative path would not be found from there
    output.say(f"  next: set the values in {place}/stacks/Pulumi.dev.yaml")
    output.say(f"  then: cd {place} && {command} env stack init dev")
    return Exit.DONE


def become(command: list[str], **variables: str) -> NoReturn:
    """Have a module of the platform take this process over, with its arguments."""
    sys.stdout.flush()
    os.execve(sys.executable, [*_PYTHON, *command], _environment(**variables))  # noqa: S606


def _environment(**variables: str) -> dict[str, str]:
    return {**os.environ, **variables, "PYTHONPATH": _path()}


def _path() -> str:
    return os.pathsep.join(filter(None, [str(platform_code.ROOT), os.environ.get("PYTHONPATH")]))


def refuse_without(package: str) -> None:
    """Raise CommandError if the extra `platform` is not installed, by one of its packages."""
    if find_spec(package) is None:
        raise CommandError(
            "the platform is not installed, only the client commands",
            Exit.MISUSED,
            f"install it: {platform_command()}",
        )
