"""Reads the files of a Go project: modules, workspaces, imports and build constraints. No side effects."""

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from automation.source.manifest_files import InvalidManifest, decode_text, parse_once

GO_MODULE: Final = "knative-lambda/wrapper"
"""Module path of the Go wrapper. A function's module cannot use it."""

PACKAGE_PATH: Final = re.compile(r"[A-Za-z0-9_.][A-Za-z0-9._~/-]{0,254}")
_WORD: Final = re.compile(r'"[^"]*"|`[^`]*`|//.*|[()]|(?:(?!//)[^\s()"`])+')
_CONSTRAINT: Final = re.compile(r"^//go:build[ \t]+([^\r\n]+)", re.MULTILINE)
_ENABLED_BUILD_TAGS: Final = re.compile(r"linux|unix|amd64|arm64|gc|timetzdata|go1\.\d+")
_IMPORT: Final = re.compile(r'^import\b[^"(\n]*(?:"([^"\n]+)"|\(([^)]*)\)?)', re.MULTILINE)
_IMPORT_SPEC: Final = re.compile(r'(?:^|;)[^"/;\n]*"([^"\n]+)"', re.MULTILINE)
PACKAGE_CLAUSE: Final = re.compile(r"^[ \t]*package[ \t]+([A-Za-z_][A-Za-z0-9_]*)", re.MULTILINE)


@dataclass(frozen=True, kw_only=True)
class HandlerLocation:
    """Location of the handler in a project."""

    module: str = "."
    """Folder of the go.mod."""
    package: str = "."
    """Folder of the handler's package, relative to the module."""
    workspace: str = ""
    """Folder of the go.work that lists the module, if any."""

    def path_of(self, name: str) -> str:
        """Return the path of a file or folder of the module."""
        return posixpath.normpath(f"{self.module}/{name}")


def locate_handler(code: Mapping[str, bytes], entry: str) -> HandlerLocation:
    """Return a file's location in the module of the nearest go.mod. Raises InvalidManifest."""
    module, workspace = _find_folder(code, entry, "go.mod") or ".", _find_folder(code, entry, "go.work")
    is_in_workspace = (
        bool(workspace)
        and posixpath.relpath(module, workspace) in _read(code, f"{workspace}/go.work").used_folders
    )
    package = posixpath.relpath(posixpath.dirname(entry) or ".", module)
    return HandlerLocation(module=module, package=package, workspace=workspace if is_in_workspace else "")


def _find_folder(code: Mapping[str, bytes], path: str, name: str) -> str:
    """Return the nearest folder above a path that has a file, "." for the top folder, or ""."""
    while path := path.rpartition("/")[0]:
        if f"{path}/{name}" in code:
            return path
    return "." if name in code else ""


def module_path(code: Mapping[str, bytes], path: str = "go.mod") -> str:
    """Return the module path that a go.mod declares. Raises InvalidManifest."""
    declarations = _read(code, path).modules
    if len(declarations) != 1 or len(declarations[0]) != 1 or not PACKAGE_PATH.fullmatch(declarations[0][0]):
        raise InvalidManifest(
            f"{path} does not declare a valid module path (letters, digits and ._~/-); start it with "
            "`module parser`"
        )
    if declarations[0][0] == GO_MODULE:
        raise InvalidManifest(
            f"the module path {GO_MODULE} is reserved for the runtime wrapper; change it in {path}"
        )
    return declarations[0][0]


def read_directives(code: Mapping[str, bytes], path: str) -> list[list[str]]:
    """Return the lines of a go.mod or go.work as words, each with its verb. Raises InvalidManifest."""
    return _read(code, path).directives


class _Manifest(NamedTuple):
    """A go.mod or go.work, with what is looked up for each package."""

    directives: list[list[str]]
    modules: list[list[str]]
    used_folders: set[str]


def _read(code: Mapping[str, bytes], path: str) -> _Manifest:
    return parse_once(code, posixpath.normpath(path), _parse_manifest)


def _parse_manifest(content: bytes) -> _Manifest:
    directives: list[list[str]] = []
    block: list[str] = []
    for line in decode_text(content).replace("\\", "/").splitlines():
        words = [word.strip('"`') for word in _WORD.findall(line) if not word.startswith("//")]
        if words[-1:] == ["("]:
            block = words[:-1][:1]
        elif words == [")"]:
            block = []
        elif words:
            directives.append([*block, *words])
    modules = [words[1:] for words in directives if words[0] == "module"]
    used_folders = {posixpath.normpath(words[-1]) for words in directives if words[0] == "use"}
    return _Manifest(directives, modules, used_folders)


def imports_of(text: str) -> set[str]:
    """Return the packages that a file imports."""
    matches = _IMPORT.findall(text)
    return {single for single, _ in matches if single} | {
        package for _, block in matches for package in _IMPORT_SPEC.findall(block)
    }


def is_built(text: str) -> bool:
    """Return whether a file's build constraint includes it. One with parentheses counts as true."""
    line = _CONSTRAINT.search(text)
    return (
        line is None
        or "(" in line[1]
        or any(all(map(_is_tag_satisfied, part.split("&&"))) for part in line[1].split("||"))
    )


def _is_tag_satisfied(term: str) -> bool:
    tag = term.strip()
    return bool(_ENABLED_BUILD_TAGS.fullmatch(tag.lstrip("!"))) != tag.startswith("!")
