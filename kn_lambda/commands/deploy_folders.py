"""`deploy` and `plan`: selects the functions that the arguments name, and deploys one or a release."""

import contextlib
from argparse import Namespace
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

from kn_lambda.api.client import Service, connect_service
from kn_lambda.commands.deploy import deploy, plan
from kn_lambda.deployments import rollout
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.applications import find_application
from kn_lambda.project.function_names import find_function_folders, name_from_folder
from kn_lambda.project.function_yaml import list_declared_functions
from kn_lambda.terminal.output import Output, sanitize, summarize_names

_SINGLE_FUNCTION_FLAGS: Final = ("name", "image", "id", "plan_id")
"""Flags that apply to a single function only."""


def deploy_folders(args: Namespace, output: Output) -> int:
    """Deploy the functions in the arguments. Return the exit status of the first failure."""
    rollout.deadline(args.timeout)  # Reject an invalid timeout before anything is sent.
    with connect_service(args) as service:
        return _run(args, service, output)


def plan_folder(args: Namespace, output: Output) -> int:
    """Show the changes that a deployment would make."""
    vars(args).update(plan=True, plan_id="", id="", reason="", more=[], changed=False)
    with connect_service(args) as service:
        return _run(args, service, output)


def _run(args: Namespace, service: Service, output: Output) -> int:
    is_list = bool(args.more or args.changed)
    if is_list:
        _reject_single_function_flags(args)
    folders = _find_folders(args, service, output)
    if not (is_list or any(folders.values())):
        return (plan if args.command == "plan" else deploy)(args, service, output)
    _reject_single_function_flags(args)
    from kn_lambda.commands.deploy_release import Member, Release

    members = [
        Member(flags, was_found)
        for folder, was_found in folders.items()
        for flags in _list_flags(folder, args)
    ]
    return Release(members, args, service, output).deploy(requires_all=not is_list)


def _reject_single_function_flags(args: Namespace) -> None:
    for flag in (name for name in _SINGLE_FUNCTION_FLAGS if vars(args)[name]):
        raise CommandError(
            f"--{flag.replace('_', '-')} cannot be used with several functions or with --changed",
            Exit.USAGE_ERROR,
        )


def _find_folders(args: Namespace, service: Service, output: Output) -> dict[Path, bool]:
    """Return the function folders, and whether a search has found each. Raises CommandError."""
    folders: dict[Path, tuple[Path, bool]] = {}
    unrecognized: list[Path] = []
    for folder in map(Path, (args.folder, *args.more)):
        if (args.more or args.changed) and not folder.exists():
            raise CommandError(f"{folder} does not exist; nothing was deployed", Exit.USAGE_ERROR)
        if args.changed:
            found = find_function_folders(folder, unrecognized) if folder.is_dir() else []
        elif args.name or args.image or args.handler:
            found = []
        else:
            found = find_application(folder, unrecognized, partial(_is_deployed, folder, service))
        folders |= {path.resolve(): (path, bool(found)) for path in found or [folder]}
    if names := [sanitize(path) for path in unrecognized if path.resolve() not in folders]:
        output.info(
            f"no function found in {summarize_names(names)}; add a function.yaml to mark a folder as a "
            f"function"
        )
    return dict(folders.values())


def _is_deployed(folder: Path, service: Service) -> bool:
    """Return whether a function with the folder's name exists. Raises CommandError."""
    try:
        name = service.qualify_name(name_from_folder(folder))
    except CommandError:  # Only the functions in the folder need a valid name and a tenant.
        return False
    function = service.find_function(name)
    return bool(function and function.get("revisions"))


def _list_flags(folder: Path, args: Namespace) -> Iterator[Namespace]:
    """Yield the arguments that deploy each function of a folder on its own."""
    names: list[str] = []
    with contextlib.suppress(CommandError):  # The check of the function reports it.
        names = list_declared_functions(folder) if folder.is_dir() else []
    for name in names or [""]:
        yield Namespace(**{**vars(args), "folder": str(folder), "name": name})
