"""Builds functions in Python: the installation of packages and the Dockerfile. Pure.

Package managers read their own files, in the build and with the whole project in place
(runtimes/python/wrapper/install_packages.py). Here the files are read only to choose the one that counts,
and to decide whether its packages can be a layer of their own. Packages go into a virtual environment:
pip's `--target` would hide the standard library, and keep packages from child processes.
"""

import codecs
import posixpath
import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name

from automation.source.handler_files import InvalidManifest, called, json_of, text_of
from automation.source.language_versions import HANDLER, IMAGE, Toolchain, checked, end
from components.settings.builds import INDEX_URL

# Finds the file that lists a Python project's dependencies, and whether other files affect them.
#
# The first of these that names packages counts: requirements.txt, pylock.toml, pyproject.toml by the lock of
# uv, poetry or pdm if it has one, Pipfile.lock, Pipfile, setup.py. Files are only searched here: contents
# that are not understood are left to the tools, which have the whole project. Packages that the tools cannot
# install are refused.

REQUIREMENTS: Final = "requirements.txt"
PROJECT: Final = "pyproject.toml"
LISTS: Final = (REQUIREMENTS, "pylock.toml", PROJECT, "Pipfile", "setup.py", "setup.cfg")
"""Files that make their folder one with packages of its own."""

_PROJECT_LOCKS: Final = ("uv.lock", "poetry.lock", "pdm.lock")
_LOCAL: Final[Mapping[str, re.Pattern[str]]] = {
    "pylock.toml": re.compile(r"(?m)^\[packages\.(directory|archive|vcs)|\b(path|directory|vcs) *="),
    "uv.lock": re.compile(r'source = \{ (?!registry|(virtual|editable) = "\.")'),
    "poetry.lock": re.compile(r'(?m)^type = "(?!legacy)'),
    "pdm.lock": re.compile(r"(?m)^(path|git|url|editable) ="),
    "Pipfile.lock": re.compile(r'"(path|file|git|editable)": '),
    "Pipfile": re.compile(r"\b(path|file|git|editable) *="),
}
"""Patterns in other tools' files for packages that come from the project's folder or a repository."""
_SETTINGS: Final = ("uv.toml", "poetry.toml", "pdm.toml")
"""Settings files that these tools read as well."""

_ENCODINGS: Final = {
    codecs.BOM_UTF32_LE: "utf-32",  # begins with the mark of UTF-16
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}
_CODING: Final = re.compile(rb"[ \t\f]*#.*?coding[:=][ \t]*([-\w.]+)")
_GROUP: Final = re.compile(r"[\w-][\w.-]*", re.ASCII)
_FOR_DEVELOPERS: Final = re.compile(
    r"dev|test|lint|doc|typ|mypy|ci$|format|fmt|style|check|qa|bench|cover|debug|tool|build|release|pre.?commit"
    r"|notebook|jupyter",
    re.IGNORECASE,
)
"""Prefixes of dependency groups that are for development only, though their tool installs them by default."""
_OPTION: Final = re.compile(
    r"--(?:pre|prefer-binary|require-hashes)|--(?:no|only)-binary[= ][\w:,.-]+|--trusted-host[= ]\S+"
    r"|(?:-i|-f|--index-url|--extra-index-url|--find-links)[= ]*https?://\S+"
)
_UNREAD: Final = re.compile(r"requirements(?:[/_.-]([\w.-]+))?\.(?:txt|in)")
"""Lists for one environment, or for pip-tools."""
_OTHER_FILE: Final = re.compile(r"(?:-r|--requirement)[= ]*(\S+)")
_REPOSITORY: Final = re.compile(r"\b(?:git|hg|svn|bzr)\+\w+:")
_WITHOUT_GIT: Final = re.compile(r"(?:^|/)python:[^@]*(?:slim|alpine)")


class Needs(NamedTuple):
    """Dependencies of a project."""

    files: Sequence[str] = ()
    """The file that lists the packages, and the file that it belongs to."""
    alone: bool = False
    """Whether no other file of the project affects the installation."""
    itself: bool = False
    """Whether the project is a package too, to be installed with its dependencies."""
    ignored: Sequence[str] = ()
    """Other files that list packages."""
    groups: Sequence[str] = ()
    """Dependency groups that are installed with the main dependencies."""


def needs_of(code: Mapping[str, bytes], base_image: str) -> Needs:
    """Return the dependencies that the project's files list. Raises InvalidManifest."""
    found = _requirements(code) or _pylock(code) or _project(code) or _pipenv(code) or _setup(code)
    if not found:
        _refuse_conda(code)
        return Needs(itself=_is_package(toml_of(code, PROJECT)))
    if _WITHOUT_GIT.search(base_image) and _names_repository(code, found.files[0]):
        file = next(name for name in found.files if name in code)
        raise InvalidManifest(
            f"{file} installs a package from a repository, but {base_image} has no git; use an archive "
            "URL, such as `package @ https://…/archive/main.tar.gz`, or set buildPythonImage to an image "
            "that has git"
        )
    others = [name for name in _LOCAL if name in code and name not in found.files]
    if PROJECT not in found.files and b"dependencies" in code.get(PROJECT, b""):
        others.append(PROJECT)
    return found._replace(ignored=others)


def unread(code: Mapping[str, bytes]) -> str:
    """Return a list of packages that no tool reads by itself, if there is no other; production's first."""
    if any(name in code for name in LISTS):
        return ""
    names = {path: match[1] or "" for path in code if (match := _UNREAD.fullmatch(path))}
    found = [path for path, name in names.items() if not _FOR_DEVELOPERS.match(name)]
    return min(found, key=lambda path: ("prod" not in path, "base" not in path, path), default="")


def _requirements(code: Mapping[str, bytes]) -> Needs | None:
    lines = lines_of(code, REQUIREMENTS)
    return Needs((REQUIREMENTS,), all(_is_plain(line, code) for line in lines)) if lines else None


def _pylock(code: Mapping[str, bytes]) -> Needs | None:
    name = "pylock.toml"
    return Needs((name,), _is_registrys(code, name)) if toml_of(code, name).get("packages") else None


def _project(code: Mapping[str, bytes]) -> Needs | None:
    document = toml_of(code, PROJECT)
    lock = next((name for name in _PROJECT_LOCKS if name in code), "")
    if lock and not document:
        raise InvalidManifest(f"found {lock} without a {PROJECT}; add it to the same directory")
    project, tools = _table(document, "project"), _table(document, "tool")
    requirements, dynamic = _texts(project, "dependencies"), _texts(project, "dynamic")
    if not requirements and not _poetrys(document) and "dependencies" not in dynamic:
        return None
    if not lock and not requirements and _poetrys(document):
        lock = "poetry.lock"  # poetry creates it
    if not lock and _table(tools, "uv").keys() & {"sources", "index"}:
        lock = "uv.lock"
    alone = not dynamic and not any(name in code for name in _SETTINGS)
    if lock:
        alone = alone and _is_registrys(code, lock)
        return Needs((lock, PROJECT), alone, _is_package(document), groups=_groups(document, lock))
    alone = alone and all(_is_plain(line, code) for line in requirements)
    return Needs((PROJECT,), alone, _is_package(document) and "dependencies" not in dynamic)


def _pipenv(code: Mapping[str, bytes]) -> Needs | None:
    if "Pipfile.lock" in code and _table(json_of(code, "Pipfile.lock"), "default"):
        return Needs(("Pipfile.lock", "Pipfile"), _is_registrys(code, "Pipfile.lock"))
    if _table(toml_of(code, "Pipfile"), "packages"):
        return Needs(("Pipfile",), _is_registrys(code, "Pipfile"))
    return None


def _setup(code: Mapping[str, bytes]) -> Needs | None:
    names = (name for name in ("setup.py", "setup.cfg") if b"install_requires" in code.get(name, b""))
    return next((Needs((name,)) for name in names), None)


def _refuse_conda(code: Mapping[str, bytes]) -> None:
    """Refuse packages that only conda can install."""
    for name in ("environment.yml", "environment.yaml"):
        listed = re.findall(r"(?m)^ *- *([\w.-]+)", text_of(code, name).partition("dependencies:")[2])
        if set(listed) - {"python", "pip"}:
            raise InvalidManifest(
                f"{name} requires conda, which builds do not support; add {REQUIREMENTS} to the same "
                "directory"
            )


def _is_package(document: Mapping[str, Any]) -> bool:
    tools = _table(document, "tool")
    chosen = _table(tools, "poetry").get("package-mode", _table(tools, "uv").get("package", True))
    return "build-system" in document and bool(chosen) and bool("project" in document or "poetry" in tools)


def _poetrys(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the dependencies in poetry's own tables."""
    poetry = _table(_table(document, "tool"), "poetry")
    names = ("main", *_groups(document, "poetry.lock"))
    groups = [_table(_table(poetry, "group"), name) for name in names]
    listed = [_table(each, "dependencies").items() for each in (poetry, *groups)]
    return {name: value for items in listed for name, value in items if name != "python"}


def _groups(document: Mapping[str, Any], lock: str) -> list[str]:
    """Return the groups that the lock's tool installs by default, without those for development."""
    tools = _table(document, "tool")
    found: list[str] = []
    if lock == "poetry.lock":
        groups = _table(_table(tools, "poetry"), "group")
        found = [name for name in groups if name != "main" and not _table(groups, name).get("optional")]
    elif lock == "uv.lock":
        uv = _table(tools, "uv")
        is_all = uv.get("default-groups") == "all"
        found = list(_table(document, "dependency-groups")) if is_all else _texts(uv, "default-groups")
    return [name for name in found if _GROUP.fullmatch(name) and not _FOR_DEVELOPERS.match(name)]


def _names_repository(code: Mapping[str, bytes], file: str) -> bool:
    """Return whether a package that is always installed has to be cloned from a repository."""
    if file == REQUIREMENTS:
        return any(_REPOSITORY.search(line) for line in lines_of(code, REQUIREMENTS, follow=True))
    if file == "pylock.toml":
        return any("vcs" in each for each in toml_of(code, file)["packages"])
    document = toml_of(code, "Pipfile" if file.startswith("Pipfile") else PROJECT)
    requirements = _texts(_table(document, "project"), "dependencies")
    return any("git" in each for each in sources_of(document)) or any(map(_REPOSITORY.search, requirements))


def sources_of(document: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the tables that say where packages come from, in the forms of Poetry, pipenv and uv."""
    requirements = _texts(_table(document, "project"), "dependencies")
    names = {canonicalize_name(match[0]) for each in requirements if (match := _GROUP.match(each))}
    sources = _table(_table(_table(document, "tool"), "uv"), "sources")
    tables = [*_poetrys(document).values(), *_table(document, "packages").values()]
    tables += [found for name, found in sources.items() if canonicalize_name(name) in names]
    return [each for each in tables if isinstance(each, dict)]


def _is_registrys(code: Mapping[str, bytes], name: str) -> bool:
    """Return whether all packages in another tool's file come from a package index."""
    return name in code and not _LOCAL[name].search(text_of(code, name))


def _is_plain(line: str, code: Mapping[str, bytes]) -> bool:
    """Return whether a requirement is installed from an index or URL, without files of the project."""
    if _OPTION.fullmatch(line):
        return True
    try:
        requirement = Requirement(re.sub(r"\s--hash[= ]\S+", "", line))
    except InvalidRequirement:
        return False
    # A requirement that looks like a name may be the path of a wheel.
    return requirement.name not in code and (requirement.url or "https://").startswith(
        ("https://", "http://")
    )


def lines_of(code: Mapping[str, bytes], name: str, *, follow: bool = False) -> list[str]:
    """Return the requirements of a file, without comments; `follow` adds those of files that it includes."""
    text = re.sub(r"\\\r?\n", " ", _text(code, name))
    lines = [line for each in text.splitlines() if (line := re.sub(r"(^|\s)#.*", "", each).strip())]
    if follow:
        for other in [match[1] for line in lines if (match := _OTHER_FILE.fullmatch(line))]:
            path = posixpath.normpath(posixpath.join(posixpath.dirname(name), other))
            lines += lines_of({each: code[each] for each in code if each != name}, path, follow=True)
    return lines


def _text(code: Mapping[str, bytes], name: str) -> str:
    """Return a file's text, decoded by pip's rules: a byte order mark, or a coding comment at the top."""
    data = code.get(name, b"")
    found = next((encoding for mark, encoding in _ENCODINGS.items() if data.startswith(mark)), None)
    comments = (_CODING.match(line) for line in data.split(b"\n")[:2])
    found = found or next((match[1].decode() for match in comments if match), None)
    try:
        return data.decode(found) if found else text_of(code, name)
    except (LookupError, UnicodeDecodeError) as error:
        raise InvalidManifest(f"{name} is not {found} text: {error}; save it as UTF-8") from error


def toml_of(code: Mapping[str, bytes], name: str) -> dict[str, Any]:
    """Return a file's TOML, empty if there is no file. Raises InvalidManifest."""
    try:
        return tomllib.loads(text_of(code, name))
    except tomllib.TOMLDecodeError as error:
        raise InvalidManifest(f"{name} is not valid TOML: {str(error)[:200]}") from error


def _texts(table: Mapping[str, Any], name: str) -> list[str]:
    found = table.get(name)
    return [each for each in found if isinstance(each, str)] if isinstance(found, list) else []


def _table(document: Any, name: str) -> dict[str, Any]:
    """Return a table of a document; empty where there is none."""
    found = document.get(name) if isinstance(document, dict) else None
    return found if isinstance(found, dict) else {}


_INSTALLER: Final = "wrapper/install_packages.py"
_PIP: Final = "pip install --no-cache-dir --disable-pip-version-check"
_COPY_WRAPPER: Final = (
    "COPY wrapper ./wrapper\nRUN python -m compileall -q --invalidation-mode=unchecked-hash wrapper || true\n"
)
"""Instances write no bytecode: without this layer each would compile the wrapper, a third of its start.

The layer comes first, so that the first build of any function takes it from the cache.
"""


@dataclass(frozen=True, kw_only=True)
class Place:
    """Where a function lies in the code of a monorepo."""

    folder: str = ""
    home: str = ""
    """The folder whose manifests count, the function's or one above."""
    project: Mapping[str, bytes] | None = None
    """The files of that folder; None: the function's own."""


def files(
    code: Mapping[str, bytes], tools: Toolchain, entry: str, named: str = "", place: Place = Place()
) -> tuple[str, dict[str, bytes]]:
    """Return the handler's name and the generated files for an entry file.

    `named` is the handler in the event, if there is one. Raises InvalidManifest.
    """
    handler = named or called(code, entry)
    if not HANDLER.fullmatch(handler):
        raise InvalidManifest(
            f"{entry} is not a valid module path (letters, digits, - and _); rename it or shorten its path"
        )
    needs = needs_of(code if place.project is None else place.project, tools.base_image)
    return handler, {"Dockerfile": dockerfile(tools, handler, needs, place).encode()}


def dockerfile(tools: Toolchain, handler: str, needs: Needs, place: Place = Place()) -> str:
    """Return the Dockerfile of a Python function. Raises ValueError."""
    pip = _PIP + (_index(checked("mirror", tools.mirror, INDEX_URL)) if tools.mirror else "")
    named = ",".join(("+".join((*needs.files[:1], *needs.groups)), *needs.ignored))
    inside = posixpath.join("code", place.home).rstrip("/")
    in_project = f"RUN cd {inside} && python {posixpath.relpath('.', inside)}/{_INSTALLER}"
    steps = "COPY code ./code\n"
    if needs.files and needs.alone and not place.folder:
        manifests = "".join(f"COPY code/{name} ./{name}\n" for name in needs.files)
        steps = f"{manifests}RUN python {_INSTALLER} {named} {pip}\n{steps}"
    elif needs.files:
        steps += f"{in_project} {named} {pip}\n"
    if needs.itself:
        steps += f"{in_project} . {pip}\n"
    python = "/app/venv/bin/python" if needs.files or needs.itself else "python"
    return (
        f"FROM {checked('base_image', tools.base_image, IMAGE)}\n{tools.arguments}"
        "ENV PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 PORT=8080\n"
        "WORKDIR /app\n"
        f"{_COPY_WRAPPER}{steps}"
        f'ENV HANDLER="{checked("handler", handler, HANDLER)}"\n'
        f"{end([python, '/app/wrapper'], posixpath.join('/app/code', place.folder).rstrip('/'))}"
    )


def _index(url: str) -> str:
    """Return pip's options for an index; pip ignores one without TLS unless its host is trusted."""
    parts = urlsplit(url)
    return f" --index-url={url}" + (f" --trusted-host={parts.netloc}" if parts.scheme == "http" else "")
