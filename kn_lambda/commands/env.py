"""`env`, `run` and `demo`: platforms in clusters and on this machine. They need the extra `platform`.

Their programs take this process over, so that they get its signals and end as they need to.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
from argparse import Namespace
from importlib.metadata import Distribution, distribution
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final, NoReturn

from kn_lambda import platform_code
from kn_lambda.errors import CommandError, Exit
from kn_lambda.hints import program
from kn_lambda.output import Output
from kn_lambda.settings import state_folder

_PROGRAM: Final = "Pulumi.yaml"
_ENGINE: Final = {"ENGINE_COMMAND": "kn-lambda env"}
"""How the engine names itself."""
_PYTHON: Final = (sys.executable, "-P", "-m")
"""Runs a module. Without -P one of the same name in the current folder would run in its place."""
_NAME: Final = "knative-lambda"
_TOOLS: Final = {"uv-receipt.toml": "uv tool install", "pipx_metadata.json": "pipx install --force"}
"""Commands of tools that give a program an environment of its own, by the file that they keep in it."""


def env(words: list[str]) -> int:
    """Run the engine's command line with the platform's program. `new` and `doctor` are not the engine's."""
    if words[:1] == ["new"]:
        return _new(words[1:])
    _refuse_without("pulumi")
    elsewhere = any(word.startswith(("-C", "--cwd")) or word in ("-h", "--help") for word in words)
    if words and not elsewhere and not has_program():
        raise CommandError(
            f"no {_PROGRAM} found in {Path.cwd()} or its parents; run this in an environment's project "
            "folder",
            Exit.MISUSED,
            "env new",
        )
    command = words if words[:1] == ["doctor"] else ["engine", *words]
    return _become(command, **_ENGINE)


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
    _refuse_without("pulumi")
    return subprocess.run([*_PYTHON, module, *words], env=_environment(**_ENGINE), stdout=stdout, check=False)


def _new(words: list[str]) -> int:
    """Make a folder with the platform's program, and the values of its stacks."""
    if len(words) > 1 or (words and words[0].startswith("-")):
        raise CommandError("usage: kn-lambda env new [FOLDER]", Exit.MISUSED)
    folder = Path(*words or ["platform"])
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CommandError(f"{folder} exists and is not empty", Exit.MISUSED, "choose another folder name")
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


def _become(command: list[str], **variables: str) -> NoReturn:
    """Have a module of the platform take this process over, with its arguments."""
    sys.stdout.flush()
    os.execve(sys.executable, [*_PYTHON, *command], _environment(**variables))  # noqa: S606


def _environment(**variables: str) -> dict[str, str]:
    path = os.pathsep.join(filter(None, [str(platform_code.ROOT), os.environ.get("PYTHONPATH")]))
    return {**os.environ, **variables, "PYTHONPATH": path}


def _refuse_without(package: str) -> None:
    """Raise CommandError if the extra `platform` is not installed, by one of its packages."""
    if find_spec(package) is None:
        raise CommandError(
            "this command requires the `platform` extra, but only the client is installed",
            Exit.MISUSED,
            f"to install it: {platform_command()}",
        )


def run(given: Namespace, output: Output) -> NoReturn:
    """Run a local platform with the examples until Ctrl-C."""
    _local("run", *(["--fresh"] if given.fresh else []))


def _local(*command: str) -> NoReturn:
    """Run the local platform. Its data is in the checkout, or in the user's state folder."""
    _refuse_without("aiohttp")
    work = [] if platform_code.IS_CHECKOUT else ["--work", str(state_folder(os.environ))]
    _become(["local", *work, *command])


def demo(given: Namespace, output: Output) -> NoReturn:
    """Deploy every example once, and stop."""
    _local("demo")


def platform_command(prefix: Path = Path(sys.prefix)) -> str:
    """Return the command that adds the extra `platform`, from where the package came from.

    The package is in no public index, and one of its name there would be somebody else's.
    """
    if platform_code.IS_CHECKOUT:
        checkout = shlex.quote(f"{platform_code.ROOT}[platform]")
        return f"{shlex.quote(sys.executable)} -m pip install -e {checkout}"
    package = distribution(_NAME)
    return f"{_installer(package, prefix)} {shlex.quote(f'{_NAME}[platform]{_origin(package)}')}"


def _installer(package: Distribution, prefix: Path) -> str:
    for file, command in _TOOLS.items():
        if (prefix / file).exists():
            return command
    python = shlex.quote(sys.executable)
    by_uv = (package.read_text("INSTALLER") or "").strip() == "uv"
    return f"uv pip install --python {python}" if by_uv else f"{python} -m pip install"


def _origin(package: Distribution) -> str:
    """Return the URL of the package, as installers record it (PEP 610). Empty if it came from an index."""
    recorded = json.loads(package.read_text("direct_url.json") or "{}")
    if not recorded:
        return ""
    url, repository = recorded["url"], recorded.get("vcs_info")
    return f" @ {repository['vcs']}+{url}@{repository['commit_id']}" if repository else f" @ {url}"
