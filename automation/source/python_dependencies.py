"""Finds the file that lists a Python project's dependencies, and whether other files affect them.

The first of these that names packages is used: requirements.txt, pylock.toml, pyproject.toml (with the lock
file of uv, Poetry or PDM, if any), Pipfile.lock, Pipfile, setup.py. Files are only searched here.
Unrecognized content is left to the tools, which have the whole project. Packages that the tools cannot
install are rejected.
"""

import codecs
import posixpath
import re
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name

from automation.source.limits import MAX_PARSED_BYTES
from automation.source.manifest_files import InvalidManifest, decode_text, parse_once, read_text, read_toml

REQUIREMENTS: Final = "requirements.txt"
PROJECT: Final = "pyproject.toml"
MANIFESTS: Final = (REQUIREMENTS, "pylock.toml", PROJECT, "Pipfile", "setup.py", "setup.cfg")
"""Files that mark their folder as a project with its own dependencies."""

_PROJECT_LOCKS: Final = ("uv.lock", "poetry.lock", "pdm.lock")
_NON_INDEX_SOURCE: Final[Mapping[str, re.Pattern[str]]] = {
    "pylock.toml": re.compile(r"(?m)^\[packages\.(directory|archive|vcs)|\b(path|directory|vcs) *="),
    "uv.lock": re.compile(r'source = \{ (?!registry|(virtual|editable) = "\.")'),
    "poetry.lock": re.compile(r'(?m)^type = "(?!legacy)'),
    "pdm.lock": re.compile(r"(?m)^(path|git|url|editable) ="),
    "Pipfile.lock": re.compile(r'"(path|file|git|editable)": '),
    "Pipfile": re.compile(r"\b(path|file|git|editable) *="),
}
"""Patterns in other tools' files for packages that come from the project's folder or a repository."""
_PYLOCK_PACKAGE: Final = re.compile(r"(?m)^[ \t]*+(?:\[\[ *+packages *+\]\]|packages *+= *+\[\s*+[^\]])")
_PYLOCK_REPOSITORY: Final = re.compile(r"(?m)^[ \t]*+\[packages\.vcs\]|(?:^|[{,])[ \t]*+vcs *+[=.]")
_PIPENV_PACKAGE: Final = re.compile(r'"default"\s*+:\s*+\{\s*+"')
"""Lock files can be too large to parse, so they are searched."""
_SETTINGS: Final = ("uv.toml", "poetry.toml", "pdm.toml")
"""Settings files that these tools read as well."""

_ENCODINGS: Final = {
    codecs.BOM_UTF32_LE: "utf-32",  # starts with the UTF-16 byte order mark
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}
_CODING: Final = re.compile(rb"[ \t\f]*#.*?coding[:=][ \t]*([-\w.]+)")
_GROUP: Final = re.compile(r"[\w-][\w.-]*", re.ASCII)
_DEVELOPMENT_WORD: Final = re.compile(
    r"dev(?:el|elop|elopment)?|mypy|ci|fmt|qa|style|pre|(?:pre)?commit|cov(?:er|erage)?|documentation|jupyter"
    r"|typ(?:e|es|ing)|bench(?:marks?)?|(?:type)?check(?:s|ing)?|lint(?:s|ers?|ing)?|format(?:ters?|ting)?"
    r"|(?:test|tool|build)(?:s|ing)?|(?:doc|notebook|dep)s?|debug(?:ging)?|release|unit|integration|e2e",
    re.IGNORECASE,
)
"""The words in the names of dependency groups that serve only for development."""
_OPTION: Final = re.compile(
    r"--(?:pre|prefer-binary|require-hashes)|--(?:no|only)-binary[= ][\w:,.-]+|--trusted-host[= ]\S+"
    r"|(?:-i|-f|--index-url|--extra-index-url|--find-links)[= ]*https?://\S+"
)
_ALTERNATE_REQUIREMENTS: Final = re.compile(r"requirements(?:[/_.-]([\w.-]+))?\.(?:txt|in)")
"""Requirements files for one environment, or for pip-tools."""
_INCLUDE_DIRECTIVE: Final = re.compile(r"(?:-r|--requirement)[= ]*+(\S+)")
_FILE_DIRECTIVE: Final = re.compile(r"(?:-[rc]|--requirement|--constraint)[= ]*([\w./-]+)", re.ASCII)
"""Matches only paths that need no quoting in a Dockerfile."""
_IMAGE_FOLDERS: Final = ("code", "venv", "wrapper")
"""The folders beside which the files are copied."""
_MAX_COPIED_FILES: Final = 10
"""Each file is a layer of the image."""
_MAX_CHECKED_REQUIREMENTS: Final = 2000
"""Parsing a requirement is slow. A longer list is installed with the code in place, which always works."""
_VCS_URL: Final = re.compile(r"\b(?:git|hg|svn|bzr)\+\w+:")
_WITHOUT_GIT: Final = re.compile(r"(?:^|/)python:[^@]*(?:slim|alpine)")


class PythonDependencies(NamedTuple):
    """Dependencies of a project."""

    files: Sequence[str] = ()
    """The file that lists the packages, and the other files that its installation reads."""
    alone: bool = False
    """Whether no other file of the project affects the installation."""
    itself: bool = False
    """Whether the project is a package too, to be installed with its dependencies."""
    ignored: Sequence[str] = ()
    """Other files that list packages. Lock files among them still decide the versions that pip installs."""
    groups: Sequence[str] = ()
    """Dependency groups that are installed with the main dependencies."""


def detect_dependencies(code: Mapping[str, bytes], base_image: str) -> PythonDependencies:
    """Return the dependencies that the project's files list. Raises InvalidManifest."""
    dependencies = (
        _from_requirements(code)
        or _from_pylock(code)
        or _from_pyproject(code)
        or _from_pipenv(code)
        or _from_setup(code)
    )
    if not dependencies:
        _reject_conda(code)
        return PythonDependencies(itself=_is_package(read_toml(code, PROJECT)))
    if _WITHOUT_GIT.search(base_image) and _needs_vcs(code, dependencies.files[0]):
        file = next(name for name in dependencies.files if name in code)
        raise InvalidManifest(
            f"{file} installs a package from a repository, but {base_image} has no git; use an archive "
            "URL, such as `package @ https://…/archive/main.tar.gz`, or set buildPythonImage to an image "
            "that has git"
        )
    others = [name for name in _NON_INDEX_SOURCE if name in code and name not in dependencies.files]
    if PROJECT not in dependencies.files and b"dependencies" in code.get(PROJECT, b""):
        others.append(PROJECT)
    if dependencies.files[0] in _NON_INDEX_SOURCE:
        return dependencies._replace(ignored=others)
    # pip is held to the versions in the lock files, so they must be there during the installation.
    locks = [name for name in others if name not in ("Pipfile", PROJECT)]
    return dependencies._replace(files=(*dependencies.files, *locks), ignored=others)


def find_ignored_requirements(code: Mapping[str, bytes]) -> str:
    """Return a nonstandard requirements file if there is no manifest. Production files come first."""
    if any(name in code for name in MANIFESTS):
        return ""
    names = {path: match[1] or "" for path in code if (match := _ALTERNATE_REQUIREMENTS.fullmatch(path))}
    candidates = [path for path, name in names.items() if not _is_for_development(name)]
    return min(candidates, key=lambda path: ("prod" not in path, "base" not in path, path), default="")


def _from_requirements(code: Mapping[str, bytes]) -> PythonDependencies | None:
    if not requirement_lines(code, REQUIREMENTS):
        return None
    files = [REQUIREMENTS]
    for name in files:
        lines = requirement_lines(code, name)
        if len(lines) > _MAX_CHECKED_REQUIREMENTS:
            return PythonDependencies((REQUIREMENTS,))
        for line in lines:
            if path := _find_included_file(line, name, code):
                files += [] if path in files else [path]
            elif not _is_remote_requirement(line, code):
                return PythonDependencies((REQUIREMENTS,))
        if len(files) > _MAX_COPIED_FILES:
            return PythonDependencies((REQUIREMENTS,))
    return PythonDependencies(tuple(files), alone=True)


def _find_included_file(line: str, name: str, code: Mapping[str, bytes]) -> str:
    """Return the file that `-r` or `-c` names in a line of `name`, if it can be copied before the code."""
    if not (match := _FILE_DIRECTIVE.fullmatch(line)):
        return ""
    path = posixpath.normpath(posixpath.join(posixpath.dirname(name), match[1]))
    return path if path in code and path.partition("/")[0] not in _IMAGE_FOLDERS else ""


def _from_pylock(code: Mapping[str, bytes]) -> PythonDependencies | None:
    name = "pylock.toml"
    return (
        PythonDependencies((name,), _uses_only_indexes(code, name))
        if _PYLOCK_PACKAGE.search(read_text(code, name))
        else None
    )


def _from_pyproject(code: Mapping[str, bytes]) -> PythonDependencies | None:
    document = read_toml(code, PROJECT)
    lock = next((name for name in _PROJECT_LOCKS if name in code), "")
    if lock and not document:
        raise InvalidManifest(f"found {lock} without a {PROJECT}; add it to the same directory")
    project, tools = _get_table(document, "project"), _get_table(document, "tool")
    requirements, dynamic = _get_strings(project, "dependencies"), _get_strings(project, "dynamic")
    if not (
        requirements or _poetry_dependencies(document) or _groups(document, lock) or "dependencies" in dynamic
    ):
        return None
    if not lock and not requirements and _poetry_dependencies(document):
        lock = "poetry.lock"  # poetry creates it
    if not lock and _get_table(tools, "uv").keys() & {"sources", "index"}:
        lock = "uv.lock"
    is_self_contained = not dynamic and not any(name in code for name in _SETTINGS)
    if lock:
        is_self_contained = is_self_contained and _uses_only_indexes(code, lock)
        return PythonDependencies(
            (lock, PROJECT), is_self_contained, _is_package(document), groups=_groups(document, lock)
        )
    is_self_contained = is_self_contained and len(requirements) <= _MAX_CHECKED_REQUIREMENTS
    is_self_contained = is_self_contained and all(_is_remote_requirement(line, code) for line in requirements)
    return PythonDependencies(
        (PROJECT,), is_self_contained, _is_package(document) and "dependencies" not in dynamic
    )


def _from_pipenv(code: Mapping[str, bytes]) -> PythonDependencies | None:
    if _PIPENV_PACKAGE.search(read_text(code, "Pipfile.lock")):
        return PythonDependencies(("Pipfile.lock", "Pipfile"), _uses_only_indexes(code, "Pipfile.lock"))
    if _get_table(read_toml(code, "Pipfile"), "packages"):
        return PythonDependencies(("Pipfile",), _uses_only_indexes(code, "Pipfile"))
    return None


def _from_setup(code: Mapping[str, bytes]) -> PythonDependencies | None:
    names = (name for name in ("setup.py", "setup.cfg") if b"install_requires" in code.get(name, b""))
    return next((PythonDependencies((name,)) for name in names), None)


def _reject_conda(code: Mapping[str, bytes]) -> None:
    """Reject packages that only conda can install."""
    for name in ("environment.yml", "environment.yaml"):
        listed = re.findall(r"(?m)^ *- *([\w.-]+)", read_text(code, name).partition("dependencies:")[2])
        if set(listed) - {"python", "pip"}:
            raise InvalidManifest(
                f"{name} requires conda, which builds do not support; add {REQUIREMENTS} to the same "
                "directory"
            )


def _is_package(document: Mapping[str, Any]) -> bool:
    tools = _get_table(document, "tool")
    package_mode = _get_table(tools, "poetry").get(
        "package-mode", _get_table(tools, "uv").get("package", True)
    )
    return (
        "build-system" in document and bool(package_mode) and bool("project" in document or "poetry" in tools)
    )


def _poetry_dependencies(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the dependencies in Poetry's own tables."""
    poetry = _get_table(_get_table(document, "tool"), "poetry")
    names = ("main", *_groups(document, "poetry.lock"))
    groups = [_get_table(_get_table(poetry, "group"), name) for name in names]
    listed = [_get_table(table, "dependencies").items() for table in (poetry, *groups)]
    return {name: value for items in listed for name, value in items if name != "python"}


def _groups(document: Mapping[str, Any], lock: str) -> list[str]:
    """Return the groups that the lock's tool installs by default, without those for development."""
    tools = _get_table(document, "tool")
    names: list[str] = []
    if lock == "poetry.lock":
        groups = _get_table(_get_table(tools, "poetry"), "group")
        names = [
            name
            for name in {**groups, **_get_table(document, "dependency-groups")}
            if name != "main" and not _get_table(groups, name).get("optional")
        ]
    elif lock == "uv.lock":
        uv = _get_table(tools, "uv")
        is_all = uv.get("default-groups") == "all"
        names = (
            list(_get_table(document, "dependency-groups")) if is_all else _get_strings(uv, "default-groups")
        )
    return [name for name in names if _GROUP.fullmatch(name) and not _is_for_development(name)]


def _is_for_development(name: str) -> bool:
    return all(map(_DEVELOPMENT_WORD.fullmatch, re.split(r"[._-]", name)))


def _needs_vcs(code: Mapping[str, bytes], file: str) -> bool:
    """Return whether a package that is always installed has to be cloned from a repository."""
    if file == REQUIREMENTS:
        return any(_VCS_URL.search(line) for line in requirement_lines(code, REQUIREMENTS, follow=True))
    if file == "pylock.toml":
        return _PYLOCK_REPOSITORY.search(read_text(code, file)) is not None
    document = read_toml(code, "Pipfile" if file.startswith("Pipfile") else PROJECT)
    requirements = _get_strings(_get_table(document, "project"), "dependencies")
    return any("git" in source for source in package_sources(document)) or any(
        map(_VCS_URL.search, requirements)
    )


def package_sources(document: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the tables that say where packages come from, in the forms of Poetry, pipenv and uv."""
    requirements = _get_strings(_get_table(document, "project"), "dependencies")
    names = {canonicalize_name(match[0]) for item in requirements if (match := _GROUP.match(item))}
    sources = _get_table(_get_table(_get_table(document, "tool"), "uv"), "sources")
    tables = [*_poetry_dependencies(document).values(), *_get_table(document, "packages").values()]
    tables += [source for name, source in sources.items() if canonicalize_name(name) in names]
    return [item for item in tables if isinstance(item, dict)]


def _uses_only_indexes(code: Mapping[str, bytes], name: str) -> bool:
    """Return whether all packages in another tool's file come from a package index."""
    return name in code and not _NON_INDEX_SOURCE[name].search(read_text(code, name))


def _is_remote_requirement(line: str, code: Mapping[str, bytes]) -> bool:
    """Return whether a requirement is installed from an index or URL, without files of the project."""
    if _OPTION.fullmatch(line):
        return True
    try:
        requirement = Requirement(re.sub(r"\s--hash[= ]\S+", "", line))
    except (InvalidRequirement, RecursionError):
        return False
    # A requirement that looks like a name may be the path of a wheel.
    return requirement.name not in code and (requirement.url or "https://").startswith(
        ("https://", "http://")
    )


def requirement_lines(code: Mapping[str, bytes], name: str, *, follow: bool = False) -> list[str]:
    """Return a file's requirements without comments. With `follow`, add those of included files."""
    lines, names, seen = list[str](), [name], {name}
    for current in names:
        # With hashes, the file is a lock file, and larger than other manifests.
        own = parse_once(code, current, _parse_requirements, MAX_PARSED_BYTES)
        lines += own
        for match in filter(None, map(_INCLUDE_DIRECTIVE.fullmatch, own if follow else ())):
            path = posixpath.normpath(posixpath.join(posixpath.dirname(current), match[1]))
            if path in code and path not in seen:
                seen.add(path)
                names.append(path)
    return lines


def _parse_requirements(content: bytes) -> list[str]:
    text = re.sub(r"\\\r?\n", " ", _decode(content))
    items = dict.fromkeys(text.splitlines())
    return [line for item in items if (line := re.sub(r"(^|\s)#.*", "", item).strip())]


def _decode(data: bytes) -> str:
    """Return a file's text, decoded by pip's rules: a byte order mark, or a coding comment at the top."""
    detected = next((encoding for bom, encoding in _ENCODINGS.items() if data.startswith(bom)), None)
    comments = (_CODING.match(line) for line in data.split(b"\n", 2)[:2])
    detected = detected or next((match[1].decode() for match in comments if match), None)
    try:
        if detected and codecs.lookup(detected).name in ("punycode", "idna"):  # They take quadratic time.
            raise LookupError("it is an encoding for host names")
        return data.decode(detected) if detected else decode_text(data)
    except (LookupError, UnicodeError) as error:
        raise ValueError(f"is not {detected} text: {error}; save it as UTF-8") from error


def _get_strings(table: Mapping[str, Any], name: str) -> list[str]:
    values = table.get(name)
    return [value for value in values if isinstance(value, str)] if isinstance(values, list) else []


def _get_table(document: Any, name: str) -> dict[str, Any]:
    """Return a table of a document, or {} if there is none."""
    table = document.get(name) if isinstance(document, dict) else None
    return table if isinstance(table, dict) else {}
