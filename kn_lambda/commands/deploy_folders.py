"""`deploy` of several folders, and of those that have changed.

All are sent first and waited for afterwards, so that they are built side by side. One that fails does not
hold up the others.
"""

import contextlib
import os
import time
from argparse import Namespace
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from kn_lambda import rollout
from kn_lambda.client import Service, service_of
from kn_lambda.commands.deploy import deploy, specification, tell_ready
from kn_lambda.errors import CommandError, Exit, NotReached
from kn_lambda.function_names import is_function
from kn_lambda.output import Output, few, shown, table

_OF_ONE: Final = ("name", "image", "id", "plan_id")
"""Flags that cannot mean several functions."""
_OF_OTHERS: Final = ("node_modules", "vendor", "venv", "site-packages", "__pycache__", "test", "tests")
"""Folders in which no functions are looked for, like hidden ones."""
_SOURCES: Final = ("src", "lib", "dist", "build")
"""Folders whose handler is that of the project around them."""
_UNCHANGED: Final = "unchanged"
_READY: Final = "ready"
_FAILED: Final = "failed"
_UNFINISHED: Final = {Exit.LATE: "not ready yet", Exit.WAITS: "waits"}


@dataclass
class _Kept(Output):
    """Keeps a command's result, and says its text like a message."""

    data: dict[str, Any] = field(default_factory=dict)

    def result(self, data: Any, text: str = "", names: Iterable[str] = ()) -> None:
        self.data = data
        self.say(text)


@dataclass
class _Deployment:
    """A folder, and what has become of it."""

    folder: Path
    name: str
    result: str = ""
    """The status of the service's reply, until there is more to say."""
    exit: int = Exit.DONE
    reply: dict[str, Any] = field(default_factory=dict)
    url: str = ""


def deploy_folders(given: Namespace, output: Output) -> int:
    """Deploy what the arguments name. The exit status is that of the first one that did not end well."""
    if not given.more and not given.changed:
        return deploy(given, output)
    for flag in (name for name in _OF_ONE if vars(given)[name]):
        raise CommandError(
            f"--{flag.replace('_', '-')} cannot be used with several folders or with --changed", Exit.MISUSED
        )
    rollout.deadline(given.timeout)  # refuses a wrong one before anything is sent
    began = time.monotonic()
    with service_of(given) as service:
        deployments = _named(_folders(given, output), given, service)
        try:
            for one in deployments:
                with _alone(one, output):
                    _send(one, service, given, output)
            for one in deployments:
                if not one.exit and not (given.plan or given.no_wait):
                    with _alone(one, output):
                        _wait(one, service, given, output, began)
        except KeyboardInterrupt:
            raise KeyboardInterrupt(
                "the deployments that were already submitted continue\n  to follow them: kn-lambda ls"
            ) from None
    _report(deployments, output)
    return next((one.exit for one in deployments if one.exit), Exit.DONE)


def _folders(given: Namespace, output: Output) -> list[Path]:
    """Return the folders of the functions, each once. Raises CommandError."""
    found: dict[Path, Path] = {}
    unclear: list[Path] = []
    for folder in map(Path, (given.folder, *given.more)):
        if not folder.exists():
            raise CommandError(f"{folder} does not exist; nothing was deployed", Exit.MISUSED)
        below = _functions_in(folder, unclear) if given.changed and folder.is_dir() else []
        found |= {each.resolve(): each for each in below or [folder]}
    if names := [shown(each) for each in unclear if each.resolve() not in found]:
        output.say(f"no function found in {few(names)}; add a function.yaml to mark a folder as a function")
    return list(found.values())


def _functions_in(folder: Path, unclear: list[Path]) -> list[Path]:
    """Return a folder if it is a function's, else those of the functions below it.

    Projects without any are added to `unclear`: they may be libraries, or have their handlers deep inside.
    """
    from kn_lambda.function_folders import PROJECTS

    if not os.access(folder, os.R_OK | os.X_OK):
        return []
    if is_function(folder):
        return [folder]
    inside = (each for each in sorted(folder.iterdir()) if each.is_dir() and not each.is_symlink())
    own = (each for each in inside if each.name[0] != "." and each.name not in _OF_OTHERS)
    below = [found for each in own for found in _functions_in(each, unclear)]
    if any(folder / name in below for name in _SOURCES):
        return [folder]
    if not below and any((folder / name).exists() for names in PROJECTS.values() for name in names):
        unclear.append(folder)
    return below


def _named(folders: Iterable[Path], given: Namespace, service: Service) -> list[_Deployment]:
    """Return the folders with their functions' names. Raises CommandError, before anything is changed."""
    found: dict[str, _Deployment] = {}
    for folder in folders:
        name, _ = specification(_of(folder, given), service, Output(quiet=True))
        if name in found:
            raise CommandError(
                f"{found[name].folder} and {folder} both define the function {name}; nothing was deployed",
                Exit.MISUSED,
                "set a different `metadata.name` in the function.yaml of one of them",
            )
        found[name] = _Deployment(folder, name)
    return list(found.values())


def _of(folder: Path, given: Namespace, **flags: bool) -> Namespace:
    return Namespace(**{**vars(given), "folder": str(folder), **flags})


@contextlib.contextmanager
def _alone(one: _Deployment, output: Output) -> Iterator[None]:
    """Have an error end this deployment only, unless the service is away."""
    try:
        yield
    except NotReached:
        raise
    except CommandError as error:
        one.result, one.exit = _UNFINISHED.get(error.status, _FAILED), error.status
        output.error(error, str(one.folder))


def _send(one: _Deployment, service: Service, given: Namespace, output: Output) -> None:
    if given.changed:
        # The service's plan knows of shared code, settings and rollbacks, which Git would not tell.
        plan = _Kept(quiet=True)
        deploy(_of(one.folder, given, plan=True), plan, service)
        if not any(plan.data.get(part) for part in ("summary", "changes", "configuration")):
            one.reply, one.result = plan.data["reply"], _UNCHANGED
            return
    output.say(output.paint("bold", one.name))
    kept = _Kept(quiet=output.quiet, colour=output.colour)
    one.exit = deploy(_of(one.folder, given, no_wait=True), kept, service)
    one.reply, one.result = kept.data, kept.data["status"]


def _wait(one: _Deployment, service: Service, given: Namespace, output: Output, began: float) -> None:
    """Wait until a function is ready. An unchanged one that does not work fails again, or CI would pass."""
    build = one.reply.get("build_id", "") if one.reply["status"] != "skipped" else ""
    revision = None if build else one.reply.get("revision")
    deadline, trial = rollout.deadline(given.timeout), one.reply.get("trial_id", "")
    found = rollout.wait(service, one.name, revision, deadline, output, build, trial)
    one.url = found.get("url") or ""
    if one.result == _UNCHANGED:
        return
    one.result = _READY
    tell_ready(service, one.name, found, one.folder, began, output)


def _report(deployments: list[_Deployment], output: Output) -> None:
    changed = [one for one in deployments if one.result != _UNCHANGED]
    if same := len(deployments) - len(changed):
        output.say(f"unchanged: {same} of {len(deployments)}")
    rows = [(one.name, one.result, one.url) for one in changed]
    data = [
        {
            "name": one.name,
            "folder": str(one.folder),
            "result": one.result,
            "url": one.url,
            "reply": one.reply,
        }
        for one in deployments
    ]
    output.result(data, table(("NAME", "RESULT", "URL"), rows), [one.name for one in changed])
