"""`deploy` and `plan`: selects the functions that the arguments name, and deploys one or a release."""

import contextlib
from argparse import Namespace
from collections.abc import Iterator
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Final

from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import RECORD_ONLY
from kn_lambda.commands.deploy import deploy, plan
from kn_lambda.commands.deploy_members import UndeclaredMembers, list_members
from kn_lambda.deployments import rollout
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import application_ids
from kn_lambda.project.applications import find_application, list_possible_names
from kn_lambda.project.function_names import find_function_folders
from kn_lambda.project.function_yaml import list_declared_functions
from kn_lambda.project.unused_declarations import describe_unused_manifests, read_git_exclusions
from kn_lambda.terminal.output import Output, summarize_names

_SINGLE_FUNCTION_FLAGS: Final = ("name", "image", "id", "plan_id")
"""Flags that apply to a single function only."""


def deploy_folders(args: Namespace, output: Output) -> int:
    """Deploy the functions in the arguments. Return the exit status of the first failure."""
    rollout.deadline(args.timeout)  # Reject an invalid timeout before anything is sent.
    with connect_service(args) as service:
        return _run(args, service, output)


def plan_folder(args: Namespace, output: Output) -> int:
    """Show the changes that a deployment would make."""
    vars(args).update(plan=True, plan_id="", id="", reason="", more=[], changed=False, prune=False)
    with connect_service(args) as service:
        return _run(args, service, output)


def _run(args: Namespace, service: Service, output: Output) -> int:
    is_list = bool(args.more or args.changed)
    if is_list:
        _reject_single_function_flags(args)
    _validate_prune(args)
    folders = _find_folders(args, service, output)
    if not (is_list or any(folders.values())):
        return _run_single(args, service, output)
    _reject_single_function_flags(args)
    from kn_lambda.commands.deploy_release import Member, Release

    members = [
        Member(flags, was_found=root is not None, root=root or _find_own_root(flags))
        for folder, root in folders.items()
        for flags in _list_flags(folder, args)
    ]
    return Release(members, args, service, output).deploy(requires_all=not is_list)


def _run_single(args: Namespace, service: Service, output: Output) -> int:
    """Deploy one function. Its folder may have declared others before, or this one under another name."""
    run, root, folder = plan if args.command == "plan" else deploy, _find_own_root(args), Path(args.folder)
    if args.name or args.image or not (root or args.prune or args.command == "plan"):
        return run(args, service, output)
    names = [_qualify(name, args, service) for name in list_possible_names(folder)]
    undeclared = UndeclaredMembers({folder: [folder]}, list(filter(None, names)), service)
    undeclared.report(args, output)
    status = run(args, service, output, root)
    if args.command == "plan" and args.expect_no_changes and undeclared:
        return Exit.CHANGES
    return undeclared.prune(args, status, names, output)


def _find_own_root(args: Namespace) -> Path | None:
    """Return a function's folder if that identifies it. A temporary or reused folder does not."""
    folder = Path(args.folder)
    return folder if not args.name and folder.is_dir() and application_ids.has_remote(folder) else None


def _validate_prune(args: Namespace) -> None:
    for flag in (name for name in ("no_wait", "name", "image", "handler") if args.prune and vars(args)[name]):
        raise CommandError(
            f"--{flag.replace('_', '-')} cannot be used with --prune, which needs the result of the whole "
            "application",
            Exit.USAGE_ERROR,
        )


def _reject_single_function_flags(args: Namespace) -> None:
    for flag in (name for name in _SINGLE_FUNCTION_FLAGS if vars(args)[name]):
        raise CommandError(
            f"--{flag.replace('_', '-')} cannot be used with several functions or with --changed",
            Exit.USAGE_ERROR,
        )


def _find_folders(args: Namespace, service: Service, output: Output) -> dict[Path, Path | None]:
    """Return the function folders, each with the folder whose search found it. Raises CommandError."""
    folders: dict[Path, tuple[Path, Path | None]] = {}
    unrecognized: list[Path] = []
    roots = list(map(Path, (args.folder, *args.more)))
    for folder in roots:
        if (args.more or args.changed) and not folder.exists():
            raise CommandError(f"{folder} does not exist; nothing was deployed", Exit.USAGE_ERROR)
        if args.changed:
            found = find_function_folders(folder, unrecognized) if folder.is_dir() else []
        elif args.name or args.image or args.handler:
            found = []
        else:
            is_deployed = partial(_is_deployed, folder, args, service)
            has_members = partial(_has_members, folder, args=args, service=service)
            found = find_application(folder, unrecognized, is_deployed, has_members)
        selected = _skip_ignored(folder, found, args, service, output) if found else [folder]
        folders |= {path.resolve(): (path, folder if found else None) for path in selected}
    unused = (describe_unused_manifests(root, folders) for root in roots if not args.image)
    for warning in dict.fromkeys(chain.from_iterable(unused)):
        output.warn(warning)
    if names := [str(path) for path in unrecognized if path.resolve() not in folders]:
        output.info(
            f"no function found in {summarize_names(names)}; add a function.yaml to mark a folder as a "
            f"function"
        )
    return dict(folders.values())


def _skip_ignored(
    root: Path, found: list[Path], args: Namespace, service: Service, output: Output
) -> list[Path]:
    """Return the function folders without the new ones that Git ignores, such as a copy for an experiment."""
    ignored = list(filter(read_git_exclusions(root), found))
    taken = {
        name for folder in found if ignored and folder not in ignored for name in list_possible_names(folder)
    }
    skipped = [
        folder
        for folder in ignored
        if taken.intersection(list_possible_names(folder)) or not _is_deployed(folder, args, service)
    ]
    message = f"skipped {summarize_names(list(map(str, skipped)))}, which Git ignores"
    if skipped == found:
        raise CommandError(f"{message}; name a folder to deploy it anyway", Exit.USAGE_ERROR)
    if skipped:
        output.warn(f"{message}; name a folder to deploy it anyway")
    return [folder for folder in found if folder not in skipped]


def _qualify(name: str, args: Namespace, service: Service) -> str:
    """Return a function's full name, or "" if it has none. Its deployment reports that error."""
    try:
        return service.qualify_name(name.rpartition("/")[2] if args.third_party else name)
    except CommandError:
        return ""


def _is_deployed(folder: Path, args: Namespace, service: Service) -> bool:
    """Return whether a function with the folder's name exists. Raises CommandError."""
    names = filter(None, (_qualify(name, args, service) for name in list_possible_names(folder)))
    functions = (service.find_function(name, RECORD_ONLY) for name in names)
    return any(function and function.get("revisions") for function in functions)


def _has_members(root: Path, folders: list[Path], args: Namespace, service: Service) -> bool:
    """Return whether a subfolder's function is recorded as a member of this folder's application."""
    names = {_qualify(name, args, service) for folder in folders for name in list_possible_names(folder)}
    names -= {"", _qualify(list_possible_names(root)[0], args, service)}
    application = application_ids.identify(root)
    members = (
        list_members(service, tenant, application) for tenant in {name.partition("/")[0] for name in names}
    )
    return any(names.intersection(each or ()) for each in members)


def _list_flags(folder: Path, args: Namespace) -> Iterator[Namespace]:
    """Yield the arguments that deploy each function of a folder on its own."""
    names: list[str] = []
    with contextlib.suppress(CommandError):  # The check of the function reports it.
        names = list_declared_functions(folder) if folder.is_dir() else []
    for name in names or [""]:
        yield Namespace(**{**vars(args), "folder": str(folder), "name": name})
