"""Finds the parts of a monorepo that a function needs in its upload.

Packages reference each other by path or as workspace members, and sources import files from parent folders.
The upload keeps the repository's layout. A marker file tells the control plane which folder is the
function's.
"""

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any, Final

from packaging.utils import canonicalize_name

from automation.source.go import referenced_folders
from automation.source.manifest_files import InvalidManifest, read_toml
from automation.source.monorepos import FOLDER_FILE, python_local_paths, workspace_packages
from automation.source.nodejs_project import LOCKS
from automation.source.python_dependencies import PROJECT
from kn_common.uploads.exclusions import find_excluded, normalize_nfc
from kn_common.uploads.gitignore import ignored_in_repository, repository_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.package_json import (
    MANIFEST,
    PACKAGE_MANAGER_FILES,
    dependencies_of,
    match_members,
    read_package,
    workspace_members,
    workspace_patterns,
)
from kn_lambda.project.parent_imports import find_parent_imports, list_typescript_settings
from kn_lambda.project.project_files import Contents, collect_contents, resolve_files

_PYTHON_MANIFESTS: Final = ("pyproject.toml", "requirements.txt", "Pipfile")
_UV_ROOT_FILES: Final = ("pyproject.toml", "uv.lock", "uv.toml", ".python-version")
_GO_ROOT_FILES: Final = ("go.work", "go.work.sum")
_PATH: Final = re.compile(r"(?:(?:file|link|portal):)?(\.\.?/.*)")
_REFERENCE_PATTERNS: Final[Mapping[str, re.Pattern[str]]] = {
    "requirements*.txt": re.compile(r"(?m)#.*|^\s*--?[\w-]+[ =]*([^\s;#]+)|(?:file:)?([^\s;#=@]*/[^\s;#]+)"),
    "pyproject.toml": re.compile(
        r"#.*|\b(?:path|file|readme|version[-_]file|write[-_]to)\s*=\s*[\"']([^\"']+)",
    ),
    "*.go": re.compile(r"(?m)^//go:embed[ \t]+(.+)"),
}
"""Patterns whose groups capture references to other files, by file name. They skip comments."""


@dataclass
class MonorepoDependencies:
    """The files and folders that a function needs outside its own folder."""

    packages: list[Path] = field(default_factory=list)
    """Folders that are uploaded entirely."""
    files: list[Path] = field(default_factory=list)
    """Individual files."""
    installed: list[Path] = field(default_factory=list)
    """Folders in which tools install packages for the function."""

    @property
    def is_needed(self) -> bool:
        """Whether the function needs anything outside its folder."""
        return bool(self.packages or self.files)

    def common_root(self, folder: Path) -> Path:
        """Return the folder that contains the function and all its dependencies."""
        return Path(os.path.commonpath([folder, *self.packages, *(file.parent for file in self.files)]))


def find_dependencies(folder: Path, files: Iterable[Path] = ()) -> MonorepoDependencies:
    """Return what a function needs outside its folder, within its Git repository.

    `files` are the function's own files, whose imports are followed.
    """
    folder, dependencies = folder.resolve(), MonorepoDependencies()
    repository = repository_of(folder)
    if repository is None or not folder.is_dir():
        return dependencies
    imported = find_parent_imports(folder, resolve_files(files), _searchable_parents(folder, repository))
    parent_files = [item for item in imported.settings if not item.is_relative_to(folder)]
    for source in imported.sources:
        location = source if source.is_dir() else source.parent
        if not folder.is_relative_to(location):
            dependencies.packages += [] if location in dependencies.packages else [location]
        elif source.is_file():
            parent_files.append(source)
    for project_root, patterns in imported.homes.items():
        parent_files += _existing_files(project_root, patterns)
    # Requirements files reference other files, and Go sources embed files. Other manifests are read below.
    for file in parent_files:
        for location in [(file.parent / name).resolve() for name in _list_references(file)]:
            if (
                location.is_dir()
                and not folder.is_relative_to(location)
                and location.is_relative_to(repository)
            ):
                dependencies.packages += [] if location in dependencies.packages else [location]
            elif location.is_file() and location not in parent_files:
                parent_files.append(location)
    dependencies.files, dependencies.installed = _select_files(repository, parent_files), [*imported.homes]
    queue = [folder, *imported.homes, *dependencies.packages]
    for package in queue:
        try:
            needs = list(package_needs(package, repository, is_home=package in imported.homes))
        except (InvalidManifest, ValueError):
            continue  # The control plane or the package manager reports the error.
        for location in [path.resolve() for item in needs for path in item.packages]:
            is_outside = not location.is_relative_to(folder) and not folder.is_relative_to(location)
            if (
                location.is_dir()
                and location.is_relative_to(repository)
                and is_outside
                and location not in queue
            ):
                for item in (queue, dependencies.packages, dependencies.installed):
                    item.append(location)
        dependencies.files += [
            file for item in needs for file in item.files if file not in dependencies.files
        ]
    # The build scripts of shared packages need these.
    settings = [file for package in dependencies.packages for file in list_typescript_settings(package)]
    inherited = [file for file in settings if not any(map(file.is_relative_to, dependencies.packages))]
    dependencies.files = list(dict.fromkeys([*dependencies.files, *_select_files(repository, inherited)]))
    return dependencies


def _list_references(file: Path) -> Iterator[str]:
    for kind, pattern in _REFERENCE_PATTERNS.items():
        if fnmatchcase(file.name, kind) and file.exists():
            for match in pattern.finditer(file.read_text("utf-8", "replace")):
                for name in " ".join(match.groups("")).split():
                    yield re.split(r"[*?\[]", name.removeprefix("all:"))[0]


def _select_files(repository: Path, paths: Iterable[Path]) -> list[Path]:
    """Return the files that are inside a repository and are not excluded from uploads."""
    inside = [path for path in paths if path.resolve().is_relative_to(repository)]
    names = {normalize_nfc(path.relative_to(repository).as_posix()): path for path in inside}
    try:
        excluded = find_excluded(names, lambda name: b"", ignored_in_repository(repository, names))
    except ValueError as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error
    return [path for name, path in names.items() if name not in excluded]


def describe_omitted_imports(folder: Path, files: Iterable[Path]) -> str:
    """Return a warning if a function imports files of its parents, which only a repository includes."""
    folder = folder.resolve()
    if not folder.is_dir() or repository_of(folder):
        return ""
    parents = _searchable_parents(folder, folder.parent.parent)
    sources = find_parent_imports(folder, resolve_files(files), parents).sources
    if not sources:
        return ""
    return (
        f"{folder.name} imports {_relative_name(next(iter(sources)), folder)}, but shared code is uploaded "
        f"only within a Git repository; run `git init` in {os.path.commonpath([folder, *sources])}"
    )


def _searchable_parents(folder: Path, repository: Path) -> list[Path]:
    """Return the parent folders up to the repository root, stopping below the user's home folder."""
    home = Path.home().resolve()
    return [
        parent
        for parent in folder.parents
        if parent.is_relative_to(repository) and not home.is_relative_to(parent)
    ]


def merge_contents(
    folder: Path, contents: Contents, dependencies: MonorepoDependencies, work_dir: Path
) -> Contents:
    """Return the function's contents together with its monorepo dependencies.

    `work_dir` receives the marker file.
    """
    folder = folder.resolve()
    root = dependencies.common_root(folder)
    (work_dir / FOLDER_FILE).write_bytes(f"{folder.relative_to(root).as_posix()}\n".encode())
    files = {
        FOLDER_FILE: work_dir / FOLDER_FILE,
        **{file.relative_to(root).as_posix(): file for file in dependencies.files},
    }
    packages = {package: collect_contents(package, is_function=False) for package in dependencies.packages}
    by_folder = {folder: contents, **packages}
    for directory, folder_contents in by_folder.items():
        files |= {
            f"{directory.relative_to(root).as_posix()}/{name}": path
            for name, path in folder_contents.files.items()
        }
    summaries = {
        _relative_name(package, folder): folder_contents.notices
        for package, folder_contents in packages.items()
    }
    return replace(
        contents,
        files=dict(sorted(files.items())),
        linked=[
            *contents.linked,
            *summaries,
            *(_relative_name(file, folder) for file in dependencies.files),
        ],
        package_notices=[f"{package}: {summary}" for package, summary in summaries.items() if summary],
    )


@dataclass(frozen=True)
class PackageNeeds:
    """What one package needs outside its own folder."""

    packages: Sequence[Path] = ()
    """Entire folders."""
    files: Sequence[Path] = ()
    """Workspace files that the package manager reads."""


def package_needs(package: Path, repository: Path, *, is_home: bool = False) -> Iterator[PackageNeeds]:
    """Yield what a package's manifests reference, for each language that it uses.

    With `is_home`, the manifests apply to a subfolder, and the package may be a workspace root.
    """
    parents = [parent for parent in package.parents if parent.is_relative_to(repository)]
    parents = [package, *parents] if is_home else parents
    if any((package / name).is_file() for name in _PYTHON_MANIFESTS):
        yield from _python_needs(package, parents)
    if (package / "package.json").is_file():
        yield from _nodejs_needs(package, parents)
    if (package / "go.mod").is_file():
        yield from _go_needs(package, parents)


def _python_needs(package: Path, parents: Iterable[Path]) -> Iterator[PackageNeeds]:

    manifests = {
        name: (package / name).read_bytes() for name in _PYTHON_MANIFESTS if (package / name).is_file()
    }
    yield PackageNeeds([package / path for _, path in python_local_paths(manifests)])
    for root in parents:
        if workspace := _table(_read_pyproject(root), "tool", "uv", "workspace"):
            members = match_members(root, workspace.get("members", ()), workspace.get("exclude", ()), PROJECT)
            if package in (root, *members):
                required = set(map(canonicalize_name, workspace_packages(manifests)))
                names = {member: _table(_read_pyproject(member), "project").get("name") for member in members}
                # uv reads the manifests of all members, and compares them with its lock file.
                files = [
                    *_existing_files(root, _UV_ROOT_FILES),
                    *(member / "pyproject.toml" for member in members),
                ]
                yield PackageNeeds(
                    [member for member in members if canonicalize_name(str(names[member])) in required], files
                )
            return


def _read_pyproject(folder: Path) -> Mapping[str, Any]:

    path = folder / PROJECT
    return read_toml({PROJECT: path.read_bytes()}, PROJECT) if path.is_file() else {}


def _nodejs_needs(package: Path, parents: Iterable[Path]) -> Iterator[PackageNeeds]:

    dependencies = dependencies_of(package)
    yield PackageNeeds(
        [package / match[1] for version in dependencies.values() if (match := _PATH.fullmatch(str(version)))]
    )
    for root in parents:
        if workspace_patterns(root):
            members = workspace_members(root)
            needed = [member for member in members if read_package(member).get("name") in dependencies]
            # A function does not need the workspace if it has no dependencies, or has its own lock file.
            is_standalone = package != root and any((package / lock).is_file() for lock in LOCKS)
            if package in (root, *members) and dependencies and not is_standalone:
                # The root lock file has the versions of all members, and references their manifests.
                files = [
                    *_existing_files(root, PACKAGE_MANAGER_FILES),
                    *(member / MANIFEST for member in members),
                ]
                yield PackageNeeds(needed, files)
            return


def _go_needs(package: Path, parents: Iterable[Path]) -> Iterator[PackageNeeds]:

    if (package / "vendor").is_dir():
        return
    yield PackageNeeds(
        [
            package / path
            for path in referenced_folders({"go.mod": (package / "go.mod").read_bytes()}, "go.mod")
        ]
    )
    for root in parents:
        if (root / "go.work").is_file():
            modules = [
                root / path
                for path in referenced_folders({"go.work": (root / "go.work").read_bytes()}, "go.work")
            ]
            if package in [module.resolve() for module in modules]:
                yield PackageNeeds(modules, _existing_files(root, _GO_ROOT_FILES))
            return


def _existing_files(folder: Path, patterns: Iterable[str]) -> list[Path]:
    return [path for pattern in patterns for path in sorted(folder.glob(pattern)) if path.is_file()]


def _table(document: Any, *names: str) -> dict[str, Any]:
    for name in names:
        document = document.get(name) if isinstance(document, dict) else None
    return document if isinstance(document, dict) else {}


def _relative_name(path: Path, folder: Path) -> str:
    return Path(os.path.relpath(path, folder)).as_posix()
