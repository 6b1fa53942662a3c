"""Finds the functions of an application: those below a folder, and those that one function.yaml declares."""

import contextlib
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from automation.specs.manifest import MANIFESTS
from kn_lambda.errors import CommandError
from kn_lambda.project.function_names import list_source_folders, name_from_metadata, search_subfolders
from kn_lambda.project.function_yaml import list_declared_functions, read_manifest

if TYPE_CHECKING:
    from automation.source.code import Code
    from automation.source.languages import DetectedHandler


def find_application(
    root: Path,
    unrecognized: list[Path],
    is_deployed: Callable[[], bool] = lambda: False,
    has_members: Callable[[list[Path]], bool] = lambda folders: False,
) -> list[Path]:
    """Return the function folders of an application, or nothing if the path is one function.

    A project can have subfolders that look like functions, such as its routes or its examples. If its files
    leave a doubt, `is_deployed` tells whether it already runs as one function, and `has_members` whether it
    runs as an application. Projects without a function are added to `unrecognized`. Raises CommandError.
    """
    if not root.is_dir():
        return []
    if _has_manifest(root):
        return [root] if list_declared_functions(root) else []
    projects: list[Path] = []
    folders = search_subfolders(root, projects)
    if not folders or not all(map(_has_manifest, list_source_folders(root, folders))):
        return []
    if _is_one_project(root, folders) and not has_members(folders):
        return []
    # A function that is named like its application says nothing about the application's folder.
    names = {name.rpartition("/")[2] for folder in folders for name in list_possible_names(folder)}
    if root.resolve().name not in names and is_deployed():
        return []
    unrecognized += projects
    return folders


def _is_one_project(root: Path, folders: list[Path]) -> bool:
    """Return whether a folder's files form one function, although these subfolders look like functions."""
    from automation.source.start_commands import find_start_command
    from kn_lambda.project.function_folders import ParentFolderError, try_detect
    from kn_lambda.project.project_files import collect_contents, read_code

    is_declared = any(map(_has_manifest, folders))
    try:
        code = read_code(collect_contents(root).files)
    except ParentFolderError:
        return False
    except CommandError:  # The file at fault may be in no function's folder.
        return not is_declared or bool(list_source_folders(root, folders))
    detection = try_detect(code)
    if detection and (find_start_command(code) or list_source_folders(root, folders)):
        return True
    if detection and not any((root / detection.entry).is_relative_to(folder) for folder in folders):
        return not (is_declared and _is_script(code, detection))
    if len(folders) == 1 and (detection or not is_declared):
        return not (list_declared_functions(folders[0]) or _has_protocol(folders[0]))
    return detection is not None and not is_declared


def _is_script(code: "Code", detection: "DetectedHandler") -> bool:
    """Return whether the detected file cannot be deployed, such as a script that seeds a database."""
    from automation.errors import InvalidEvent
    from automation.source.handler_files import DEFAULT_HANDLER
    from automation.source.handler_signatures import validate_signature
    from automation.source.languages import DOCKERFILE

    if detection.application or detection.language is DOCKERFILE:
        return False
    try:
        validate_signature(code, detection.entry, detection.name_for_wrapper(code) or DEFAULT_HANDLER)
    except InvalidEvent:
        return True
    return False


def list_possible_names(folder: Path) -> list[str]:
    """Return the names under which a folder would be deployed, with the tenant if function.yaml has one."""
    with contextlib.suppress(CommandError, OSError):  # Its deployment reports the error.
        metadata = read_manifest(folder).get("metadata") or {}
        entries = [{**metadata, "name": name} for name in list_declared_functions(folder)] or [metadata]
        return [name_from_metadata(entry, folder) for entry in entries]
    return [folder.name]


def _has_protocol(folder: Path) -> bool:
    """Return whether a folder must be built from its own Dockerfile, which its parent's build cannot do."""
    return "protocol" in ((read_manifest(folder).get("spec") or {}).get("runtime") or {})


def _has_manifest(folder: Path) -> bool:
    return any((folder / name).exists() for name in MANIFESTS)
