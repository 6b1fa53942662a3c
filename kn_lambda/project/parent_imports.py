"""Finds what a function imports from its parent folders, and which manifests apply to it.

Go, Node.js and TypeScript use the nearest manifest in a parent folder. Python projects often do so by
convention. Only imported files are found.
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

from automation.source.go_files import imports_of, module_path
from automation.source.handler_files import is_support_file
from automation.source.manifest_files import InvalidManifest
from automation.source.typescript import IMPORT, TYPE_IMPORT
from kn_common import python_syntax, textfiles
from kn_common.textfiles import json_comments
from kn_lambda.project.function_folders import PROJECT_FILES
from kn_lambda.project.package_json import (
    MANIFEST,
    PACKAGE_MANAGER_FILES,
    dependencies_of,
    read_package,
    workspace_members,
)

_MAX_SOURCE_BYTES: Final = 1024 * 1024
"""Larger source files are assumed to be generated, and are not scanned."""
_SCRIPTS: Final = (".ts", ".tsx", ".mts", ".cts", ".js", ".jsx", ".mjs", ".cjs")
_IMPORT_SUFFIXES: Final = ("", *_SCRIPTS, ".json", *(f"/index{end}" for end in _SCRIPTS), f"/{MANIFEST}")
_TSCONFIG: Final = "tsconfig.json"
_PYTHON_MANIFESTS: Final = PROJECT_FILES["python"]
_PYTHON_SUPPORT_FILES: Final = (
    *("requirements/*.txt", "requirements*.txt", "constraints*.txt", "pylock.toml", "uv.lock", "uv.toml"),
    *("poetry.lock", "poetry.toml", "pdm.lock", "pdm.toml", "Pipfile.lock", ".python-version"),
)
_IMPORT_ERRORS: Final = re.compile(r"\b(?:ImportError|ModuleNotFoundError|Exception|BaseException)\b")
_IMPORT_TEXT: Final = re.compile(r"from[\s\\]+(?=(\w+))|import\b((?:[^\n;\\]|\\\n)*)")
"""Captures the text that may name the modules of each Python import, also in comments and strings."""
_TOP_LEVEL_NAME: Final = re.compile(r"(?<![\w.])\w+")


@dataclass
class ParentImports:
    """The search result, without duplicates and in search order."""

    sources: dict[Path, None] = field(default_factory=dict)
    """Imported files, and folders that are Python packages."""
    settings: dict[Path, None] = field(default_factory=dict)
    """Configuration files that tools read together with the sources."""
    homes: dict[Path, Sequence[str]] = field(default_factory=dict)
    """Folders whose manifests declare the dependencies, with patterns for those manifests."""


def find_parent_imports(folder: Path, files: Iterable[Path], parents: Sequence[Path]) -> ParentImports:
    """Return what the function's files import from `parents`, which are ordered nearest first."""
    sources = [path for path in files if path.is_relative_to(folder) and not is_support_file(path.name)]
    result = ParentImports()
    languages = ((_add_go, (".go",)), (_add_nodejs, _SCRIPTS), (_add_python, (".py",)))
    for add, suffixes in languages if parents else ():
        # The control plane or the package manager reports an invalid manifest.
        with contextlib.suppress(InvalidManifest, ValueError):
            if matching := [path for path in sources if path.name.endswith(suffixes)]:
                add(result, folder, matching, parents)
    return result


def _add_go(result: ParentImports, folder: Path, sources: Sequence[Path], parents: Sequence[Path]) -> None:
    """Add the module's files that the function imports, directly or indirectly."""
    module_root = _nearest([folder, *parents], "go.mod")
    if module_root is None or module_root == folder:
        return
    module, queue = module_path({"go.mod": (module_root / "go.mod").read_bytes()}), list(sources)
    for path in queue:
        for package in sorted(imports_of(_read_source(path))):
            package_dir = module_root / package.removeprefix(module).lstrip("/")
            if "." not in package.partition("/")[0] and not f"{package}/".startswith(f"{module}/"):
                continue  # Standard library.
            result.homes[module_root] = ("go.mod", "go.sum")
            if f"{package}/".startswith(f"{module}/") and not package_dir.is_relative_to(folder):
                package_files = [
                    file for file in sorted(package_dir.glob("*.go")) if not file.name.endswith("_test.go")
                ]
                queue += [file for file in package_files if file not in result.sources]
                result.sources |= dict.fromkeys(package_files)
    if module_root in result.homes and (module_root / "vendor").is_dir():
        result.sources[module_root / "vendor"] = None


def _add_nodejs(
    result: ParentImports, folder: Path, sources: Sequence[Path], parents: Sequence[Path]
) -> None:
    """Add the files that the function imports, directly or indirectly."""
    queue, read = list(sources), functools.cache(lambda directory: _read_tsconfig(directory / _TSCONFIG))
    result.settings |= dict.fromkeys(read(folder).files)
    for path in queue:
        ancestors = [ancestor for ancestor in path.parents if ancestor.is_relative_to(parents[-1])]
        settings = read(_nearest(ancestors, _TSCONFIG) or folder)
        for name in sorted({match[3] for match in IMPORT.finditer(TYPE_IMPORT.sub("", _read_source(path)))}):
            targets = [path.parent / name] if name.startswith(".") else settings.targets(name)
            file = next((resolved for target in targets if (resolved := _resolve_import(target))), None)
            package_root = _nearest(ancestors, MANIFEST)
            if file is None:
                if package_root and package_root != folder and not (folder / "node_modules" / name).exists():
                    _add_package(result, package_root, name)
            elif file.is_relative_to(parents[-1]) and not file.is_relative_to(folder):
                result.settings |= {} if name.startswith(".") else dict.fromkeys(settings.files)
                queue += [file] if file not in result.sources else []
                result.sources[file] = None


def _add_package(result: ParentImports, package_root: Path, name: str) -> None:
    """Add the manifest's folder if it lists the package, or has it in its workspace."""
    if any(f"{name}/".startswith(f"{dependency}/") for dependency in dependencies_of(package_root)):
        result.homes[package_root] = PACKAGE_MANAGER_FILES
    for member in workspace_members(package_root):
        if f"{name}/".startswith(f"{read_package(member).get('name')}/"):
            result.homes[package_root] = PACKAGE_MANAGER_FILES
            result.sources[member] = None


def _resolve_import(path: Path) -> Path | None:
    """Return the file that an import loads. TypeScript imports use the compiled file's name."""
    stem = path.with_suffix(path.suffix.replace("js", "ts")) if path.suffix in _SCRIPTS else path
    candidates = [Path(f"{candidate}{suffix}") for candidate in (path, stem) for suffix in _IMPORT_SUFFIXES]
    return next((candidate.resolve() for candidate in candidates if candidate.is_file()), None)


@dataclass(frozen=True)
class _TsConfig:
    """The import resolution settings of a tsconfig.json."""

    files: Sequence[Path] = ()
    base: Path | None = None
    """The `baseUrl` folder."""
    paths: Mapping[str, Sequence[Path]] = field(default_factory=dict)
    """The `paths` mapping. Keys and values may contain a `*`."""

    def targets(self, name: str) -> list[Path]:
        """Return the paths that an import name may resolve to, without extensions."""
        candidates = []
        for pattern, locations in self.paths.items():
            start, star, end = pattern.partition("*")
            if name == pattern or (star and name.startswith(start) and name.endswith(end)):
                wildcard = name[len(start) : len(name) - len(end)]
                candidates += [Path(str(location).replace("*", wildcard)) for location in locations]
        return [*candidates, *([self.base / name] if self.base else [])]


def list_typescript_settings(package: Path) -> Sequence[Path]:
    """Return a package's tsconfig.json, and the files that it extends."""
    return _read_tsconfig(package / _TSCONFIG).files


def _read_tsconfig(path: Path, seen: Sequence[Path] = ()) -> _TsConfig:
    """Return the settings of a tsconfig.json and of the readable files that it extends."""
    try:
        document = json_comments.loads(textfiles.read(path))
    except (OSError, ValueError):
        document = None  # The compiler reports the error.
    if not isinstance(document, dict) or path in seen:
        return _TsConfig()
    inherited, files = _TsConfig(), [path]
    extended = document.get("extends", ())
    for name in [extended] if isinstance(extended, str) else extended:
        if str(name).startswith("."):  # Other names are packages.
            parent_path = (path.parent / name).resolve()
            inherited = _read_tsconfig(
                parent_path if parent_path.suffix == ".json" else Path(f"{parent_path}.json"), [*seen, path]
            )
            files += inherited.files
    options: dict[str, Any] = document.get("compilerOptions") or {}
    base = path.parent / options["baseUrl"] if isinstance(options.get("baseUrl"), str) else inherited.base
    mapping = options.get("paths")
    if not isinstance(mapping, dict):
        return _TsConfig(files, base, inherited.paths)
    start = base or path.parent
    paths = {
        name: [start / location for location in locations]
        for name, locations in mapping.items()
        if isinstance(locations, list)
    }
    return _TsConfig(files, base, paths)


def _add_python(
    result: ParentImports, folder: Path, sources: Sequence[Path], parents: Sequence[Path]
) -> None:
    """Add the modules that the function imports, directly or indirectly."""
    project_root, queue = _nearest([folder, *parents], *_PYTHON_MANIFESTS), list(sources)
    find = functools.cache(_find_module)
    lacks_manifests = project_root not in (None, folder)

    def may_matter(name: str) -> bool:
        return lacks_manifests or any(
            (module := find(parent, name)) and module not in result.sources for parent in parents
        )

    for position, path in enumerate(queue):
        text = _read_source(path)
        # Parsing takes most of a deployment's time, and few of the function's own files need it.
        words = set(_TOP_LEVEL_NAME.findall(" ".join(map(" ".join, _IMPORT_TEXT.findall(text)))))
        if position < len(sources) and not any(map(may_matter, words - sys.stdlib_module_names)):
            continue
        for name, is_required in _python_imports(text):
            search_path = dict.fromkeys((path.parent, folder, folder / "src", *parents))
            module = next(
                (resolved for directory in search_path if (resolved := find(directory, name))), None
            )
            if module is None and is_required and project_root and lacks_manifests:
                others = result.homes.get(project_root, ())  # Those of another language.
                result.homes[project_root] = (*others, *_PYTHON_MANIFESTS, *_PYTHON_SUPPORT_FILES)
                lacks_manifests = False
            elif module and not module.is_relative_to(folder) and module not in result.sources:
                result.sources[module] = None
                queue += sorted(module.rglob("*.py")) if module.is_dir() else [module]


def _find_module(directory: Path, name: str) -> Path | None:
    """Return the file or the folder of a module."""
    file, package = directory / f"{name}.py", directory / name
    if (package / "__init__.py").is_file() or not file.is_file():
        return package if any(package.glob("*.py")) else None
    return file


def _python_imports(text: str) -> Iterator[tuple[str, bool]]:
    """Yield each non-standard module that a file imports, and whether the import is required."""
    if (tree := python_syntax.try_parse(text)) is None:
        return  # The control plane or the function reports the error.
    try_blocks = [
        node
        for node in ast.walk(tree)
        if isinstance(node, ast.Try) and any(map(_catches_import_error, node.handlers))
    ]
    optional = {inner for node in try_blocks for statement in node.body for inner in ast.walk(statement)}
    for node in ast.walk(tree):
        names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
        if isinstance(node, ast.ImportFrom) and node.module and not node.level:
            names = [node.module]
        for name in sorted({module.partition(".")[0] for module in names} - sys.stdlib_module_names):
            yield name, node not in optional


def _catches_import_error(handler: ast.ExceptHandler) -> bool:
    return handler.type is None or _IMPORT_ERRORS.search(ast.unparse(handler.type)) is not None


def _read_source(path: Path) -> str:
    """Return a source file's content, or an empty string if it is missing or too large."""
    is_short = path.is_file() and path.stat().st_size <= _MAX_SOURCE_BYTES
    return path.read_text("utf-8", "replace") if is_short else ""


def _nearest(folders: Iterable[Path], *names: str) -> Path | None:
    """Return the first folder that has one of these files."""
    return next((folder for folder in folders if any((folder / name).is_file() for name in names)), None)
