"""Finds the function's folder in the code of a monorepo, and refuses packages that are not sent. Pure.

A function may need packages that lie beside its folder. `kn-lambda deploy` then sends both as they lie in the
repository, with a file that names the function's folder. Handler, language and manifests are looked for in
that; package managers find the rest where it is at home.

A project may have packages by their path outside of its folder. No build could find those that are not sent:
its tools would name a path of the build's machine, or install nothing without a word. At home they are there:
`kn-lambda dev` runs such projects.
"""

import posixpath
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import PurePosixPath
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.source import python
from automation.source.code import Code
from automation.source.handler_files import SCRIPTS, InvalidManifest, is_beside, json_of, within
from automation.source.languages import NODEJS, PYTHON, Language
from automation.source.nodejs_project import TYPES

FILE: Final = ".funcfolder"
"""Names the function's folder in one line."""
_LOCK: Final = "uv.lock"
_FOLDER: Final = re.compile(r"[\w@.+-]+(?:/[\w@.+-]+)*", re.ASCII)
_REQUIREMENT: Final = re.compile(
    r"(?:(?:-e|--editable|-r|--requirement|-c|--constraint)[= ]*)?(?:[\w.-]+ *@ *)?(?:file:)?"
    r"(\.\.?/[^\s;\[]+)(?:\[[^\]]*\])?"
)
"""A path in requirements.txt that is installed on any machine."""
_CONDITIONS: Final = frozenset(("optional", "markers", "marker", "python", "platform", "sys_platform"))
"""Keys of packages that are not always installed."""
_DEPENDENCY: Final = re.compile(r"(?:(?:file|link|portal):)?(\.\.?/.*)")
"""A path in package.json."""
_READ_BYTES: Final = 4 * 1024 * 1024


def folder_of(code: Code) -> str:
    """Return the function's folder; empty if the code is the function's alone. Raises InvalidEvent."""
    if FILE not in code:
        return ""
    said = code[FILE].decode("utf-8", "replace").strip()
    if said != posixpath.normpath(said) or not _FOLDER.fullmatch(said) or not inside(code, said):
        raise InvalidEvent(
            f"{FILE} sets the function's directory to {said[:100]!r}; it must be an uploaded directory "
            "whose path contains only letters, digits, / and @.+-_: rename it"
        )
    return said


def inside(code: Code, folder: str) -> Code:
    """Return the files of a folder by their paths in it; all files if `folder` is empty."""
    if not folder:
        return code
    return code.chosen(
        {path.removeprefix(f"{folder}/"): path for path in code if path.startswith(f"{folder}/")}
    )


def home(whole: Collection[str], folder: str, *manifests: str) -> str | None:
    """Return the nearest folder with one of these files, from the function's upwards; None if none has one.

    Tools look for them so, and an empty text is the top.
    """
    above = (str(each) for each in (PurePosixPath(folder, "_")).parents)
    places = ("" if each == "." else each for each in above)
    return next(
        (each for each in places if any(posixpath.join(each, name) in whole for name in manifests)), None
    )


def with_lock(code: Code, whole: Code, folder: str) -> Code:
    """Return a function's files, with the lock of the workspace of uv that it is a member of."""
    above = (posixpath.normpath(f"{each}/{_LOCK}") for each in PurePosixPath(folder).parents)
    lock = next((path for path in above if path in whole), None)
    return code if lock is None or _LOCK in code else code.with_file(_LOCK, whole[lock])


def refuse(code: Code, language: Language, whole: Collection[str] = (), folder: str = "") -> None:
    """Raise InvalidManifest if the function certainly needs a package that is not among the files.

    `whole` has the paths of a monorepo's code, and `folder` is the function's there.
    """
    found: Iterator[tuple[str, str]] = iter(())
    if language.name == PYTHON.name:
        if not (folder and python.PROJECT in whole):
            _refuse_workspace(code)
        found = of_python(code)
    elif language.name == NODEJS.name:
        found = _of_nodejs(code, is_member=bool(folder) and NODEJS.manifest in whole)
    for name, path in found:
        place = posixpath.normpath(posixpath.join(folder, path))
        if not any(each.startswith(f"{place}/") or each == place for each in whole):
            within(name, path)


def _refuse_workspace(code: Code) -> None:
    names = workspace_packages(code)
    if names and "workspace" not in _uv(code):
        raise InvalidManifest(
            f"pyproject.toml depends on the workspace package {names[0]}, but the workspace root was not "
            "uploaded; run kn-lambda deploy in a Git repository, which uploads the required workspace "
            "files"
        )


def workspace_packages(code: Mapping[str, bytes]) -> list[str]:
    """Return the packages that a project has from its workspace of uv."""
    sources = _uv(code).get("sources")
    found = sources.items() if isinstance(sources, dict) else ()
    return [name for name, each in found if isinstance(each, dict) and each.get("workspace")]


def _uv(code: Mapping[str, bytes]) -> dict[str, Any]:
    found = python.toml_of(code, python.PROJECT).get("tool", {}).get("uv", {})
    return found if isinstance(found, dict) else {}


def of_python(code: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    """Yield the relative paths of packages, each with the file that names it."""
    files = python.needs_of(code, "").files
    if python.REQUIREMENTS in files:
        found = map(_REQUIREMENT.fullmatch, python.lines_of(code, python.REQUIREMENTS))
        yield from ((python.REQUIREMENTS, match[1]) for match in found if match)
    for name in {python.PROJECT, "Pipfile"} & {*files}:
        for each in python.sources_of(python.toml_of(code, name)):
            path = each.get("path")
            if isinstance(path, str) and not path.startswith("/") and not each.keys() & _CONDITIONS:
                yield name, path


def _of_nodejs(code: Code, *, is_member: bool) -> Iterator[tuple[str, str]]:
    """Yield the relative paths of packages that the code imports: npm installs the others as empty links."""
    package = json_of(code, NODEJS.manifest) if NODEJS.manifest in code else {}
    wanted = package.get("dependencies") if isinstance(package, dict) else None
    if not isinstance(wanted, dict):
        return
    is_top = package.get("workspaces") or "pnpm-workspace.yaml" in code or is_member
    for name, said in wanted.items():
        if str(said).startswith("workspace:") and not is_top:
            raise InvalidManifest(
                f"package.json depends on the workspace package {name}, but the workspace root was not "
                "uploaded; deploy the root and specify the handler relative to it, such as "
                "apps/orders/index.handler"
            )
        path = _DEPENDENCY.fullmatch(str(said))
        if path and _is_imported(code, name):
            yield NODEJS.manifest, path[1]


def _is_imported(code: Code, package: str) -> bool:
    """Return whether the project's sources import a package; False if they are too big to be searched."""
    sources = [
        path
        for path in code
        if path.endswith(SCRIPTS) and not is_beside(path) and "node_modules" not in path.split("/")
    ]
    if sum(code.members[path].size for path in sources) > _READ_BYTES:
        return False
    name = re.escape(package)
    imported = re.compile(rf"""\b(?:require\s*\(|import\s*\(|from|import)\s*['"]{name}['"/]""")
    return any(imported.search(TYPES.sub("", code[path].decode("utf-8", "replace"))) for path in sources)
