"""Reads the language versions that a project accepts, for builds and for `kn-lambda dev`.

They are in the files of version managers and package managers. The selected version must satisfy all of them.
Constraints that cannot be parsed are left to the tools, which read their own files during the build.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any, Final, NamedTuple

from packaging.specifiers import InvalidSpecifier, SpecifierSet
from semantic_version import NpmSpec, Version

from automation.errors import InvalidEvent
from automation.source import language_versions
from automation.source.languages import NODEJS, PYTHON, Language
from automation.source.manifest_files import (
    InvalidManifest,
    decode_text,
    parse_once,
    read_package_json,
    read_toml,
)
from kn_common.uploads.folders import VERSION_FILES

_SINGLE_VERSION: Final = re.compile(r"(?:cpython-|python-|v|=)?\s*(\d+(?:\.\d+){0,2})")
"""Matches a single version in the format of version managers."""
_PYTHON_REQUIRES: Final = re.compile(r"""\bpython_requires\s*+=\s*+["']?([^"'\n#]+)""")
_NODE_LTS_VERSIONS: Final = {
    **{"lts/fermium": "14", "lts/gallium": "16", "lts/hydrogen": "18"},
    **{"lts/iron": "20", "lts/jod": "22", "lts/krypton": "24"},
}
"""Node.js LTS aliases in .nvmrc."""
_SPACE_AFTER_OPERATOR: Final = re.compile(r"([<>=~^]) +")
_MAX_CHARACTERS: Final = 200
"""A constraint is evaluated for hundreds of releases, so a longer one is left to the tools."""
_RELEASES: Final = range(60)
"""The minor and patch numbers to try. No version has had more releases."""


class VersionConstraint(NamedTuple):
    """A file's constraint on the language version."""

    file: str
    text: str
    accepts: Callable[[str], bool]
    """Whether any release of a version, such as 3.13, satisfies the constraint."""


def version_constraints(code: Mapping[str, bytes], language: Language, entry: str) -> list[VersionConstraint]:
    """Return the constraints in the entry file's folder, or else in the nearest parent folder."""
    read = {PYTHON.name: _python_declarations, NODEJS.name: _nodejs_declarations}.get(language.name)
    if read is None:
        return []  # the `go` command reads Go's version files itself
    for folder in PurePosixPath(entry).parents:
        declarations = [
            (name, text, parse(text))
            for name, text, parse in read(code, folder)
            if 0 < len(text) <= _MAX_CHARACTERS
        ]
        if constraints := [
            VersionConstraint(str(folder / name), text, accepts)
            for name, text, accepts in declarations
            if accepts
        ]:
            return constraints
    return []


def nearest_version(
    offered: Sequence[str], preferred: str, constraints: Sequence[VersionConstraint]
) -> str | None:
    """Return the version nearest to `preferred` that satisfies all constraints, or None.

    A constraint that accepts only versions older than those offered gets the oldest offered version.
    """
    outdated = outdated_constraints(offered, constraints)
    compatible = [
        version
        for version in offered
        if all(constraint.accepts(version) or constraint in outdated for constraint in constraints)
    ]
    newer = [
        version
        for version in compatible
        if outdated or language_versions.version_key(version) >= language_versions.version_key(preferred)
    ]
    return next(iter(newer or reversed(compatible)), None)


def outdated_constraints(
    offered: Sequence[str], constraints: Sequence[VersionConstraint]
) -> list[VersionConstraint]:
    """Return the constraints that accept only versions older than those offered."""
    family, _, number = f".{offered[0]}".rpartition(".")
    older_versions = [f"{family}.{release}".lstrip(".") for release in range(int(number))]
    return [
        constraint
        for constraint in constraints
        if any(map(constraint.accepts, older_versions)) and not any(map(constraint.accepts, offered))
    ]


def select_cluster_version(
    language: Language, runtime: str | None, constraints: Sequence[VersionConstraint]
) -> str:
    """Return the version of a new Python or Node.js function on the default images. Raises InvalidEvent."""
    default = language_versions.DEFAULTS[language.name]
    version = language.resolve_version(runtime)
    return version or require_version(language, language.versions, default, constraints)


def list_accepted_versions(language: Language, constraints: Sequence[VersionConstraint]) -> tuple[str, ...]:
    """Return the supported versions that satisfy all constraints."""
    return tuple(each for each in language.versions if all(rule.accepts(each) for rule in constraints))


def require_version(
    language: Language, offered: Sequence[str], preferred: str, constraints: Sequence[VersionConstraint]
) -> str:
    """Return `nearest_version`. Raises InvalidEvent if there is none."""
    version = nearest_version(offered, preferred, constraints)
    if version is None:
        required = (f"{rule.file} requires {language.name} {rule.text}" for rule in constraints)
        raise InvalidEvent(
            f"{' and '.join(required)}; "
            f"available versions: {', '.join(offered)}; change the file, or set spec.runtime.version "
            f"(CLI: `--runtime {language.name}{preferred}`)"
        )
    return version


_VersionDeclarations = Iterable[tuple[str, str, Callable[[str], Callable[[str], bool] | None]]]
"""File name, constraint text, and the function that parses the text into a predicate."""


def _python_declarations(code: Mapping[str, bytes], folder: PurePosixPath) -> _VersionDeclarations:
    project, pipfile = (_parse_toml(code, folder / name) for name in ("pyproject.toml", "Pipfile"))
    pinned = _string_at(pipfile, "requires", "python_full_version") or _string_at(
        pipfile, "requires", "python_version"
    )
    return (
        *_version_manager_declarations(code, folder, PYTHON),
        ("pyproject.toml", _string_at(project, "project", "requires-python"), _parse_specifiers),
        ("pyproject.toml", _string_at(project, "tool", "poetry", "dependencies", "python"), _parse_range),
        ("Pipfile", pinned, _parse_single_version),
        *(
            (name, _python_requires(code, folder / name), _parse_specifiers)
            for name in ("setup.cfg", "setup.py")
        ),
    )


def _nodejs_declarations(code: Mapping[str, bytes], folder: PurePosixPath) -> _VersionDeclarations:
    package = read_package_json(code, str(folder / "package.json"))
    return *_version_manager_declarations(code, folder, NODEJS), (
        "package.json",
        _string_at(package, "engines", "node"),
        _parse_range,
    )


def _version_manager_declarations(
    code: Mapping[str, bytes], folder: PurePosixPath, language: Language
) -> _VersionDeclarations:
    return [
        (name, _first_line(code, folder / name), _parse_single_version)
        for name in VERSION_FILES[language.name]
    ]


def _parse_single_version(text: str) -> Callable[[str], bool] | None:
    """Return a predicate for one version. Only the components in which images differ are compared."""
    match = _SINGLE_VERSION.fullmatch(_NODE_LTS_VERSIONS.get(text, text))
    if match is None:
        return None
    prefix = f"{match[1]}."
    return lambda version: prefix.startswith(f"{version}.") or f"{version}.".startswith(prefix)


def _parse_specifiers(text: str) -> Callable[[str], bool] | None:
    """Return a predicate for Python version specifiers."""
    try:
        allowed = SpecifierSet(text)
    except InvalidSpecifier:
        return None
    return lambda version: any(allowed.contains(f"{version}.{patch}") for patch in _RELEASES)


def _parse_range(text: str) -> Callable[[str], bool] | None:
    """Return a predicate for an npm or Poetry range. Poetry separates with commas."""
    if single := _parse_single_version(text):
        return single
    try:
        allowed = NpmSpec(_SPACE_AFTER_OPERATOR.sub(r"\1", text.replace(",", " ")))
    except ValueError:
        return None

    def accepts(version: str) -> bool:
        major, _, minor = version.partition(".")
        releases = (
            [(minor, patch) for patch in _RELEASES] if minor else [(number, 99) for number in _RELEASES]
        )
        return any(Version(f"{major}.{number}.{patch}") in allowed for number, patch in releases)

    return accepts


def _python_requires(code: Mapping[str, bytes], path: PurePosixPath) -> str:
    match = _PYTHON_REQUIRES.search(code.get(str(path), b"").decode("utf-8", "replace"))
    return match[1].strip() if match else ""


def _first_line(code: Mapping[str, bytes], path: PurePosixPath) -> str:
    """Return the first line of a file that is not a comment."""
    lines = (line.partition("#")[0].strip() for line in parse_once(code, str(path), decode_text).splitlines())
    return next(filter(None, lines), "")


def _parse_toml(code: Mapping[str, bytes], path: PurePosixPath) -> dict[str, Any]:
    try:
        return read_toml(code, str(path))
    except InvalidManifest:
        return {}  # `python_dependencies` reports the error if the build uses this file


def _string_at(document: Any, *keys: str) -> str:
    """Return the string at a key path of a document, or an empty string."""
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document if isinstance(document, str) else ""
