"""Finds what a function's sources import from the folders above, and whose manifests count for them.

Go, Node.js and TypeScript look for the nearest manifest in the folders above, and people install Python's
packages from one there. Only what is imported is found.
"""

import ast
import contextlib
import functools
import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import textfiles
from automation.source.go import imports_of, module_path
from automation.source.handler_files import InvalidManifest, is_support_file
from automation.source.nodejs_project import IMPORT, TYPE_IMPORT
from kn_lambda.function_folders import PROJECTS
from kn_lambda.package_json import MANIFEST, READ_BY_TOOLS, dependencies_of, members_of, package_of
from textfiles import json_comments

_READ_BYTES: Final = 1024 * 1024
"""Longer sources are made by tools."""
_SCRIPTS: Final = (".ts", ".tsx", ".mts", ".cts", ".js", ".jsx", ".mjs", ".cjs")
_ENDS: Final = ("", *_SCRIPTS, ".json", *(f"/index{end}" for end in _SCRIPTS), f"/{MANIFEST}")
_TSCONFIG: Final = "tsconfig.json"
_LISTS: Final = PROJECTS["python"]
_READ_WITH_THEM: Final = (
    *("requirements/*.txt", "requirements*.txt", "constraints*.txt", "pylock.toml", "uv.lock", "uv.toml"),
    *("poetry.lock", "poetry.toml", "pdm.lock", "pdm.toml", "Pipfile.lock", ".python-version"),
)
_MISSING: Final = re.compile(r"\b(?:ImportError|ModuleNotFoundError|Exception|BaseException)\b")


@dataclass
class Needed:
    """What was found; without repetitions, in the order of the search."""

    sources: dict[Path, None] = field(default_factory=dict)
    """Files that are imported, and folders that are packages of Python."""
    settings: dict[Path, None] = field(default_factory=dict)
    """Other files that tools read with them."""
    homes: dict[Path, Sequence[str]] = field(default_factory=dict)
    """Folders whose manifests list the packages, with patterns for these."""


def search(folder: Path, files: Iterable[Path], above: Sequence[Path]) -> Needed:
    """Return what the function's files need; `above` are the folders to look in, the nearest first."""
    sources = [path for path in files if path.is_relative_to(folder) and not is_support_file(path.name)]
    needed = Needed()
    languages = ((_add_go, (".go",)), (_add_nodejs, _SCRIPTS), (_add_python, (".py",)))
    for add, ends in languages if above else ():
        # The service says what is wrong with a manifest, or the package manager.
        with contextlib.suppress(InvalidManifest, ValueError):
            if own := [path for path in sources if path.name.endswith(ends)]:
                add(needed, folder, own, above)
    return needed


def _add_go(needed: Needed, folder: Path, sources: Sequence[Path], above: Sequence[Path]) -> None:
    """Add the module's files that the function's sources import, and those that these do."""
    home = _nearest([folder, *above], "go.mod")
    if home is None or home == folder:
        return
    module, queue = module_path({"go.mod": (home / "go.mod").read_bytes()}), list(sources)
    for path in queue:
        for package in sorted(imports_of(_text_of(path))):
            place = home / package.removeprefix(module).lstrip("/")
            if "." not in package.partition("/")[0] and not f"{package}/".startswith(f"{module}/"):
                continue  # of the standard library
            needed.homes[home] = ("go.mod", "go.sum")
            if f"{package}/".startswith(f"{module}/") and not place.is_relative_to(folder):
                inner = [each for each in sorted(place.glob("*.go")) if not each.name.endswith("_test.go")]
                queue += [each for each in inner if each not in needed.sources]
                needed.sources |= dict.fromkeys(inner)
    if home in needed.homes and (home / "vendor").is_dir():
        needed.sources[home / "vendor"] = None


def _add_nodejs(needed: Needed, folder: Path, sources: Sequence[Path], above: Sequence[Path]) -> None:
    """Add the files that the function's sources import, and those that these do."""
    queue, read = list(sources), functools.cache(lambda place: _settings_of(place / _TSCONFIG))
    needed.settings |= dict.fromkeys(read(folder).files)
    for path in queue:
        around = [each for each in path.parents if each.is_relative_to(above[-1])]
        settings = read(_nearest(around, _TSCONFIG) or folder)
        for name in sorted({each[3] for each in IMPORT.finditer(TYPE_IMPORT.sub("", _text_of(path)))}):
            targets = [path.parent / name] if name.startswith(".") else settings.targets(name)
            file = next((found for each in targets if (found := _file(each))), None)
            home = _nearest(around, MANIFEST)
            if file is None:
                if home and home != folder and not (folder / "node_modules" / name).exists():
                    _add_package(needed, home, name)
            elif file.is_relative_to(above[-1]) and not file.is_relative_to(folder):
                needed.settings |= {} if name.startswith(".") else dict.fromkeys(settings.files)
                queue += [file] if file not in needed.sources else []
                needed.sources[file] = None


def _add_package(needed: Needed, home: Path, name: str) -> None:
    """Add the manifest's folder if it lists the package, or has it in its workspace."""
    if any(f"{name}/".startswith(f"{each}/") for each in dependencies_of(home)):
        needed.homes[home] = READ_BY_TOOLS
    for member in members_of(home):
        if f"{name}/".startswith(f"{package_of(member).get('name')}/"):
            needed.homes[home] = READ_BY_TOOLS
            needed.sources[member] = None


def _file(path: Path) -> Path | None:
    """Return the file that an import loads; TypeScript's have the names of what is made of them."""
    stem = path.with_suffix(path.suffix.replace("js", "ts")) if path.suffix in _SCRIPTS else path
    places = [Path(f"{each}{end}") for each in (path, stem) for end in _ENDS]
    return next((each.resolve() for each in places if each.is_file()), None)


@dataclass(frozen=True)
class _Settings:
    """What tsconfig.json says of imports: the files that their names stand for."""

    files: Sequence[Path] = ()
    base: Path | None = None
    """Folder that names are looked for in."""
    paths: Mapping[str, Sequence[Path]] = field(default_factory=dict)
    """Places by name; both may have a `*`."""

    def targets(self, name: str) -> list[Path]:
        """Return the places that a name may stand for, without their extensions."""
        found = []
        for pattern, places in self.paths.items():
            start, star, end = pattern.partition("*")
            if name == pattern or (star and name.startswith(start) and name.endswith(end)):
                inner = name[len(start) : len(name) - len(end)]
                found += [Path(str(place).replace("*", inner)) for place in places]
        return [*found, *([self.base / name] if self.base else [])]


def _settings_of(path: Path, seen: Sequence[Path] = ()) -> _Settings:
    """Return the settings of a tsconfig.json and of those that it extends, as far as they can be read."""
    try:
        document = json_comments.loads(textfiles.read(path))
    except (OSError, ValueError):
        document = None  # The compiler says what is wrong with it.
    if not isinstance(document, dict) or path in seen:
        return _Settings()
    inherited, files = _Settings(), [path]
    extended = document.get("extends", ())
    for name in [extended] if isinstance(extended, str) else extended:
        if str(name).startswith("."):  # others are packages
            place = (path.parent / name).resolve()
            inherited = _settings_of(
                place if place.suffix == ".json" else Path(f"{place}.json"), [*seen, path]
            )
            files += inherited.files
    options: dict[str, Any] = document.get("compilerOptions") or {}
    base = path.parent / options["baseUrl"] if isinstance(options.get("baseUrl"), str) else inherited.base
    said = options.get("paths")
    if not isinstance(said, dict):
        return _Settings(files, base, inherited.paths)
    start = base or path.parent
    paths = {
        name: [start / each for each in places] for name, places in said.items() if isinstance(places, list)
    }
    return _Settings(files, base, paths)


def _add_python(needed: Needed, folder: Path, sources: Sequence[Path], above: Sequence[Path]) -> None:
    """Add the modules that the function's sources import, and those that these do."""
    home, queue = _nearest([folder, *above], *_LISTS), list(sources)
    for path in queue:
        for name, has_to_be_there in _imported(_text_of(path)):
            places = dict.fromkeys((path.parent, folder, folder / "src", *above))
            module = next((found for place in places if (found := _module(place, name))), None)
            if module is None and has_to_be_there and home and home != folder:
                needed.homes[home] = (*_LISTS, *_READ_WITH_THEM)
            elif module and not module.is_relative_to(folder) and module not in needed.sources:
                needed.sources[module] = None
                queue += sorted(module.rglob("*.py")) if module.is_dir() else [module]


def _module(place: Path, name: str) -> Path | None:
    """Return the file or the folder of a module."""
    file, package = place / f"{name}.py", place / name
    if (package / "__init__.py").is_file() or not file.is_file():
        return package if any(package.glob("*.py")) else None
    return file


def _imported(text: str) -> Iterator[tuple[str, bool]]:
    """Yield the modules that a file imports, but for Python's own, and whether it fails without them."""
    try:
        tree = ast.parse(text)
    except (SyntaxError, ValueError, RecursionError):
        return  # The service says what is wrong with it, or the function.
    tries = [
        each for each in ast.walk(tree) if isinstance(each, ast.Try) and any(map(_catches, each.handlers))
    ]
    optional = {inner for each in tries for statement in each.body for inner in ast.walk(statement)}
    for each in ast.walk(tree):
        names = [one.name for one in each.names] if isinstance(each, ast.Import) else []
        if isinstance(each, ast.ImportFrom) and each.module and not each.level:
            names = [each.module]
        for name in sorted({one.partition(".")[0] for one in names} - sys.stdlib_module_names):
            yield name, each not in optional


def _catches(handler: ast.ExceptHandler) -> bool:
    return handler.type is None or _MISSING.search(ast.unparse(handler.type)) is not None


def _text_of(path: Path) -> str:
    """Return a source's text; empty for one that is not there, or that is too long."""
    is_short = path.is_file() and path.stat().st_size <= _READ_BYTES
    return path.read_text("utf-8", "replace") if is_short else ""


def _nearest(folders: Iterable[Path], *names: str) -> Path | None:
    """Return the first folder that has one of these files."""
    return next((each for each in folders if any((each / name).is_file() for name in names)), None)
