"""Finds the function's folder in a monorepo, and rejects packages that were not uploaded.

A function may need packages outside its folder. `kn-lambda deploy` then uploads both with their repository
layout, and a file that names the function's folder. The handler, the language and the manifests are detected
in that folder. Package managers find the rest at the same paths as on the developer's machine.

A project may depend on packages by a path outside its folder. A build cannot find those that were not
uploaded. Its tools would report a path on the build machine, or silently install nothing. The packages exist
on the developer's machine, so `kn-lambda dev` runs such projects.

The module has no side effects.
"""

import contextlib
import functools
import posixpath
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import PurePosixPath
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.source import python_dependencies
from automation.source.code import Code
from automation.source.handler_files import SCRIPTS, is_support_file
from automation.source.languages import NODEJS, PYTHON, Language, UnknownLanguage, detect
from automation.source.limits import parent_folders
from automation.source.manifest_files import InvalidManifest, read_json, read_toml, resolve_reference
from automation.source.typescript import TYPE_IMPORT

FOLDER_FILE: Final = ".funcfolder"
"""Names the function's folder in one line."""
_LOCK: Final = "uv.lock"
_FOLDER: Final = re.compile(r"[\w@.+-]+(?:/[\w@.+-]+)*", re.ASCII)
_REQUIREMENT: Final = re.compile(
    r"(?:(?:-e|--editable|-r|--requirement|-c|--constraint)[= ]*)?(?:[\w.-]+ *@ *)?(?:file:)?"
    r"(\.\.?/[^\s;\[]+)(?:\[[^\]]*\])?"
)
"""Matches a local path in requirements.txt that is installed unconditionally."""
_CONDITIONS: Final = frozenset(("optional", "markers", "marker", "python", "platform", "sys_platform"))
"""Keys of packages that are not always installed."""
_DEPENDENCY: Final = re.compile(r"(?:(?:file|link|portal):)?(\.\.?/.*)")
"""A path in package.json."""
_IMPORTED: Final = re.compile(
    r"""\b(?:require\s*\(|import\s*\(|from|import)\s*['"]((?:@[^'"/\s]++/)?[^'"/\s]++)['"/]"""
)
_MEMBER_FILE: Final = re.compile(
    r"(?:(?!node_modules/|examples?/|tests?/|docs?/|\.)[^/]+/){1,2}"
    r"(?:package\.json|pyproject\.toml|requirements\.txt|(?:manage|app|main)\.py)"
)
"""A file that marks its folder as a project of its own."""
_MAX_MEMBERS: Final = 20
_MAX_SEARCH_BYTES: Final = 4 * 1024 * 1024


def function_folder(code: Code) -> str:
    """Return the function's folder, or "" if the code is not a monorepo. Raises InvalidEvent."""
    if FOLDER_FILE not in code:
        return ""
    folder = code[FOLDER_FILE].decode("utf-8", "replace").strip()
    if folder != posixpath.normpath(folder) or not _FOLDER.fullmatch(folder) or not files_under(code, folder):
        raise InvalidEvent(
            f"{FOLDER_FILE} sets the function's directory to {folder[:100]!r}; it must be an uploaded "
            f"directory "
            "whose path contains only letters, digits, / and @.+-_: rename it"
        )
    return folder


def with_only_web_member(code: Code, language: str | None) -> Code:
    """Return a workspace with its only web application as the function's folder, or else unchanged.

    Raises InvalidEvent if several members are web applications.
    """
    folders = sorted(
        {posixpath.dirname(path) for path in code if _MEMBER_FILE.fullmatch(path)},
    )[:_MAX_MEMBERS]
    members = []
    for folder in filter(_FOLDER.fullmatch, folders):
        with contextlib.suppress(UnknownLanguage):
            members += [folder] if detect(files_under(code, folder), language).web else []
    members = [folder for folder in members if not folder.startswith(tuple(f"{other}/" for other in members))]
    if len(members) > 1:
        raise InvalidEvent(
            f"the directories {', '.join(members)} each contain a web application; deploy one of them "
            f"(CLI: `kn-lambda deploy {members[0]}`)"
        )
    return code.with_file(FOLDER_FILE, members[0].encode()) if members else code


def files_under(code: Code, folder: str) -> Code:
    """Return a folder's files with paths relative to it, or all files if `folder` is empty."""
    if not folder:
        return code
    return code.subset({path.removeprefix(f"{folder}/"): path for path in code.list_under(folder)})


def find_project_root(repository: Collection[str], folder: str, *manifests: str) -> str | None:
    """Return the nearest folder with one of these files, searching upwards from the function's.

    Package managers search in the same way. Return "" for the top folder, and None if there is no such
    folder.
    """
    parents = (str(parent) for parent in (PurePosixPath(folder, "_")).parents)
    folders = ("" if parent == "." else parent for parent in parents)
    return next(
        (
            parent
            for parent in folders
            if any(posixpath.join(parent, name) in repository for name in manifests)
        ),
        None,
    )


def with_workspace_lock(code: Code, repository: Code, folder: str) -> Code:
    """Return a function's files with the lock file of its uv workspace."""
    lock = next((path for path in list_inherited_paths(folder, _LOCK) if path in repository), None)
    is_member = python_dependencies.PROJECT in code and _LOCK not in code
    return code.with_file(_LOCK, repository[lock]) if lock and is_member else code


def inherits_uv_files(project: Mapping[str, bytes], repository: Collection[str], folder: str) -> bool:
    """Return whether the project in `folder` follows a uv.lock, and has a lock file or settings above it."""
    return _LOCK in python_dependencies.detect_dependencies(project, "").files and any(
        path in repository for path in list_inherited_paths(folder, _LOCK, "uv.toml")
    )


def list_inherited_paths(folder: str, *names: str) -> list[str]:
    """Return the paths that files with these names would have above a folder, the nearest first."""
    return [str(parent / name) for parent in PurePosixPath(folder).parents for name in names]


def check_local_packages(
    code: Code, language: Language, repository: Collection[str] = (), folder: str = ""
) -> None:
    """Raise InvalidManifest if the function certainly needs a package that was not uploaded.

    `repository` has the paths of a monorepo, and `folder` is the function's folder in it.
    """
    references: Iterator[tuple[str, str]] = iter(())
    if language.name == PYTHON.name:
        if not (folder and python_dependencies.PROJECT in repository):
            _check_workspace_root(code)
        references = python_local_paths(code)
    elif language.name == NODEJS.name:
        references = _nodejs_local_paths(code, is_member=bool(folder) and NODEJS.manifest in repository)
    uploaded = {*repository, *parent_folders(repository)}
    for name, path in references:
        target = posixpath.normpath(posixpath.join(folder, path))
        if target not in uploaded:
            resolve_reference(name, path)


def _check_workspace_root(code: Code) -> None:
    names = workspace_packages(code)
    if names and "workspace" not in _uv_settings(code):
        raise InvalidManifest(
            f"pyproject.toml depends on the workspace package {names[0]}, but the workspace root was not "
            "uploaded; add its files (CLI: run kn-lambda deploy in a Git repository, which uploads them)"
        )


def workspace_packages(code: Mapping[str, bytes]) -> list[str]:
    """Return the packages that a project gets from its uv workspace."""
    sources = _uv_settings(code).get("sources")
    items = sources.items() if isinstance(sources, dict) else ()
    return [name for name, source in items if isinstance(source, dict) and source.get("workspace")]


def _uv_settings(code: Mapping[str, bytes]) -> dict[str, Any]:
    tools = read_toml(code, python_dependencies.PROJECT).get("tool")
    settings = tools.get("uv") if isinstance(tools, dict) else None
    return settings if isinstance(settings, dict) else {}


def python_local_paths(code: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    """Yield the relative paths of packages, each with the file that names it."""
    files = python_dependencies.detect_dependencies(code, "").files
    if python_dependencies.REQUIREMENTS in files:
        matches = map(
            _REQUIREMENT.fullmatch,
            python_dependencies.requirement_lines(code, python_dependencies.REQUIREMENTS),
        )
        yield from ((python_dependencies.REQUIREMENTS, match[1]) for match in matches if match)
    for name in {python_dependencies.PROJECT, "Pipfile"} & {*files}:
        for source in python_dependencies.package_sources(read_toml(code, name)):
            path = source.get("path")
            if isinstance(path, str) and not path.startswith("/") and not source.keys() & _CONDITIONS:
                yield name, path


def _nodejs_local_paths(code: Code, *, is_member: bool) -> Iterator[tuple[str, str]]:
    """Yield the relative paths of packages that the code imports. npm installs others as empty links."""
    package = read_json(code, NODEJS.manifest) if NODEJS.manifest in code else {}
    dependencies = package.get("dependencies") if isinstance(package, dict) else None
    if not isinstance(dependencies, dict):
        return
    has_workspace_root = package.get("workspaces") or "pnpm-workspace.yaml" in code or is_member
    imported = functools.cache(lambda: _list_imported_packages(code))
    for name, spec in dependencies.items():
        if str(spec).startswith("workspace:") and not has_workspace_root:
            raise InvalidManifest(
                f"package.json depends on the workspace package {name}, but the workspace root was not "
                "uploaded; deploy the root and specify the handler relative to it, such as "
                "apps/orders/index.handler"
            )
        path = _DEPENDENCY.fullmatch(str(spec))
        if path and name in imported():
            yield NODEJS.manifest, path[1]


def _list_imported_packages(code: Code) -> set[str]:
    """Return the packages that the project's sources import. Empty if they are too large to search."""
    sources = [
        path
        for path in code
        if path.endswith(SCRIPTS) and not is_support_file(path) and "node_modules" not in path.split("/")
    ]
    if sum(code.members[path].size for path in sources) > _MAX_SEARCH_BYTES:
        return set()
    texts = (content.decode("utf-8", "replace") for _, content in code.scan(sources))
    return {name for text in texts for name in _IMPORTED.findall(TYPE_IMPORT.sub("", text))}
