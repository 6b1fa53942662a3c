"""Finds and sends what a function needs of the monorepo around its folder.

Packages name each other by their paths, or as members of a workspace, and sources import files of the folders
above. They go as they lie in the Git repository, with a file that tells the service which folder is the
function's.
"""

import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from packaging.utils import canonicalize_name

from automation.source.go import referenced_folders
from automation.source.handler_files import InvalidManifest
from automation.source.monorepos import FOLDER_FILE, python_local_paths, workspace_packages
from automation.source.nodejs_project import LOCKS
from automation.source.python import PROJECT, read_toml
from kn_lambda.gitignore import named_in, repository_of, sent
from kn_lambda.imports_above import search
from kn_lambda.package_json import (
    MANIFEST,
    READ_BY_TOOLS,
    dependencies_of,
    matching,
    members_of,
    package_of,
    workspace_of,
)
from kn_lambda.project_files import Contents, contents_of

_PYTHON: Final = ("pyproject.toml", "requirements.txt", "Pipfile")
_TOP_OF_UV: Final = ("pyproject.toml", "uv.lock", "uv.toml", ".python-version")
_TOP_OF_GO: Final = ("go.work", "go.work.sum")
_PATH: Final = re.compile(r"(?:(?:file|link|portal):)?(\.\.?/.*)")


@dataclass
class Beside:
    """What is needed around the function's folder."""

    packages: list[Path] = field(default_factory=list)
    """Folders, to be sent as a whole."""
    files: list[Path] = field(default_factory=list)
    """Single files."""
    installed: list[Path] = field(default_factory=list)
    """Folders in which tools install packages for the function."""

    @property
    def is_needed(self) -> bool:
        """Whether the function needs anything there."""
        return bool(self.packages or self.files)

    def top(self, folder: Path) -> Path:
        """Return the folder that has all of it, and the function's."""
        return Path(os.path.commonpath([folder, *self.packages, *(file.parent for file in self.files)]))


def beside(folder: Path, files: Iterable[Path] = ()) -> Beside:
    """Return what a function in this folder needs around it; nothing outside of its Git repository.

    `files` are the function's own, whose imports are followed.
    """
    folder, found = folder.resolve(), Beside()
    repository = repository_of(folder)
    if repository is None or not folder.is_dir():
        return found
    imported = search(folder, [path.resolve() for path in files], _searched(folder, repository))
    files_above = [each for each in imported.settings if not each.is_relative_to(folder)]
    for source in imported.sources:
        place = source if source.is_dir() else source.parent
        if not folder.is_relative_to(place):
            found.packages += [] if place in found.packages else [place]
        elif source.is_file():
            files_above.append(source)
    for home, patterns in imported.homes.items():
        files_above += _there(home, patterns)
    # Lists of packages name others, and Go's sources what is compiled in. Other manifests are read below.
    for file in files_above:
        names = named_in(file.name, file) if file.suffix in (".go", ".txt", ".toml") else ()
        for place in [(file.parent / name).resolve() for name in names]:
            if place.is_dir() and not folder.is_relative_to(place) and place.is_relative_to(repository):
                found.packages += [] if place in found.packages else [place]
            elif place.is_file() and place not in files_above:
                files_above.append(place)
    found.files, found.installed = sent(repository, files_above), [*imported.homes]
    read = [folder, *imported.homes, *found.packages]
    for package in read:
        try:
            needs = list(needs_of(package, repository, is_home=package in imported.homes))
        except (InvalidManifest, ValueError):
            continue  # The service says what is wrong with it, or the package manager.
        for place in [path.resolve() for each in needs for path in each.packages]:
            around = not place.is_relative_to(folder) and not folder.is_relative_to(place)
            if place.is_dir() and place.is_relative_to(repository) and around and place not in read:
                for each in (read, found.packages, found.installed):
                    each.append(place)
        found.files += [file for each in needs for file in each.files if file not in found.files]
    return found


def _searched(folder: Path, repository: Path) -> list[Path]:
    """Return the folders above, up to the repository's top and below the user's home."""
    home = Path.home().resolve()
    return [
        each for each in folder.parents if each.is_relative_to(repository) and not home.is_relative_to(each)
    ]


def joined(
    folder: Path,
    own: Contents,
    around: Beside,
    made: Path,
    running: Callable[[], Collection[str]] = tuple,
) -> Contents:
    """Return the function's contents with what it needs around it.

    `made` is a folder for a file of ours; `running` returns the files that the function has now.
    """
    folder = folder.resolve()
    top = around.top(folder)
    (made / FOLDER_FILE).write_text(folder.relative_to(top).as_posix() + "\n")
    files = {
        FOLDER_FILE: made / FOLDER_FILE,
        **{file.relative_to(top).as_posix(): file for file in around.files},
    }

    def has(package: Path) -> Collection[str]:
        start = f"{os.path.relpath(package, folder)}/"
        return {name.removeprefix(start) for name in running() if name.startswith(start)}

    packages = {
        package: contents_of(package, is_function=False, running=partial(has, package))
        for package in around.packages
    }
    parts = {folder: own, **packages}
    for place, part in parts.items():
        files |= {f"{place.relative_to(top).as_posix()}/{name}": path for name, path in part.files.items()}
    shown = {os.path.relpath(package, folder): part.told for package, part in packages.items()}
    return replace(
        own,
        files=dict(sorted(files.items())),
        linked=[*own.linked, *shown, *(os.path.relpath(file, folder) for file in around.files)],
        told_beside=[f"{package}: {told}" for package, told in shown.items() if told],
    )


@dataclass(frozen=True)
class Needs:
    """What one package needs of the folders around it."""

    packages: Sequence[Path] = ()
    """Folders, as a whole."""
    files: Sequence[Path] = ()
    """Files of the workspace, which its tool reads."""


def needs_of(package: Path, repository: Path, *, is_home: bool = False) -> Iterator[Needs]:
    """Yield what a package's manifests name, for each language that it has manifests of.

    With `is_home` they count for a folder below, and the package may be the top of a workspace.
    """
    above = [each for each in package.parents if each.is_relative_to(repository)]
    above = [package, *above] if is_home else above
    if any((package / name).is_file() for name in _PYTHON):
        yield from _of_python(package, above)
    if (package / "package.json").is_file():
        yield from _of_node(package, above)
    if (package / "go.mod").is_file():
        yield from _of_go(package, above)


def _of_python(package: Path, above: Iterable[Path]) -> Iterator[Needs]:

    manifests = {name: (package / name).read_bytes() for name in _PYTHON if (package / name).is_file()}
    yield Needs([package / path for _, path in python_local_paths(manifests)])
    for top in above:
        if workspace := _table(_project(top), "tool", "uv", "workspace"):
            members = matching(top, workspace.get("members", ()), workspace.get("exclude", ()), PROJECT)
            if package in (top, *members):
                wanted = set(map(canonicalize_name, workspace_packages(manifests)))
                names = {each: _table(_project(each), "project").get("name") for each in members}
                # uv reads the manifests of all members, and compares them with its lock.
                files = [*_there(top, _TOP_OF_UV), *(each / "pyproject.toml" for each in members)]
                yield Needs(
                    [each for each in members if canonicalize_name(str(names[each])) in wanted], files
                )
            return


def _project(folder: Path) -> Mapping[str, Any]:

    path = folder / PROJECT
    return read_toml({PROJECT: path.read_bytes()}, PROJECT) if path.is_file() else {}


def _of_node(package: Path, above: Iterable[Path]) -> Iterator[Needs]:

    wanted = dependencies_of(package)
    yield Needs([package / match[1] for said in wanted.values() if (match := _PATH.fullmatch(str(said)))])
    for top in above:
        if workspace_of(top):
            members = members_of(top)
            needed = [each for each in members if package_of(each).get("name") in wanted]
            # A function without packages needs nothing of it, and one with a lock of its own is for itself.
            alone = package != top and any((package / lock).is_file() for lock in LOCKS)
            if package in (top, *members) and wanted and not alone:
                # The top's lock has the versions of all members, and names their manifests.
                files = [*_there(top, READ_BY_TOOLS), *(each / MANIFEST for each in members)]
                yield Needs(needed, files)
            return


def _of_go(package: Path, above: Iterable[Path]) -> Iterator[Needs]:

    if (package / "vendor").is_dir():
        return
    yield Needs(
        [
            package / path
            for path in referenced_folders({"go.mod": (package / "go.mod").read_bytes()}, "go.mod")
        ]
    )
    for top in above:
        if (top / "go.work").is_file():
            modules = [
                top / path
                for path in referenced_folders({"go.work": (top / "go.work").read_bytes()}, "go.work")
            ]
            if package in [each.resolve() for each in modules]:
                yield Needs(modules, _there(top, _TOP_OF_GO))
            return


def _there(folder: Path, patterns: Iterable[str]) -> list[Path]:
    return [path for each in patterns for path in sorted(folder.glob(each)) if path.is_file()]


def _table(document: Any, *names: str) -> dict[str, Any]:
    for name in names:
        document = document.get(name) if isinstance(document, dict) else None
    return document if isinstance(document, dict) else {}
