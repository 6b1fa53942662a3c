"""Determines whether Node.js can run TypeScript directly or it must be compiled.

Node.js only strips types, and imports files by their exact paths. Code that it can run is not compiled.
Sources are searched with patterns, so a comment can cause an unnecessary compilation.
"""

import posixpath
import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Final

from automation.source import language_versions
from automation.source.code import Code, in_memory
from automation.source.handler_files import TYPESCRIPT, resolve_script
from automation.source.manifest_files import read_package_json

COMPILER: Final = "esbuild@0.28.2"
TYPESCRIPT_COMPILER: Final = "typescript@5.9.3"
_MIN_TYPESCRIPT_NODE_VERSION: Final = (22, 18)
"""The first Node.js version that runs TypeScript."""
_MAX_SEARCH_BYTES: Final = 4 * 1024 * 1024

_NON_ERASABLE_SYNTAX: Final = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?:(?:const[ \t]+)?enum[ \t]+\w | (?:namespace|module)[ \t]+[\w.]+\s*\{
        | import[ \t]+\w+[ \t]*=)
    | ^[ \t]*export[ \t]*=
    | (?:^|[{;])[ \t]*@[A-Za-z_]
    | \bconstructor[ \t]*\([^{]{0,2000}?\b(?:private|public|protected|readonly)\s""",
    re.VERBOSE | re.MULTILINE,
)
"""Enums, namespaces, import and export assignments, decorators, and parameter properties."""

TYPE_IMPORT: Final = re.compile(
    r"\b(?:im|ex)port\s++type\s++(?:\w++\s*+,?\s*+)?(?:\{[^{}]*+\}|\*(?:\s*+as\s++\w++)?)?"
    r"""\s*+from\s*+(['"])[^'"\n]*+\1"""
)
"""Type-only imports, which are erased at run time."""
_RELATIVE_NAMED_IMPORT: Final = re.compile(
    r"""\b(?:im|ex)port\s*(?:\w+\s*,\s*)?\{([^{}]*+)\}\s*from\s*['"]\."""
)
_TYPE_NAMES: Final = re.compile(r"^[ \t]*export[ \t]+(?:interface|type)[ \t]+(\w+)", re.MULTILINE)
_VALUE_NAMES: Final = re.compile(
    r"^[ \t]*export[ \t]+(?:const|let|var|class|function)[ \t]+(\w+)", re.MULTILINE
)

IMPORT: Final = re.compile(
    r"""\b(from|import|import\s*\(|require\s*\()\s*(['"])([^'"\n]+)\2(\s*(?:,\s*\{\s*)?(?:with|assert)\b)?"""
)
_MODULE: Final = re.compile(r"^[ \t]*(?:import|export)\b", re.MULTILINE)
_COMMONJS: Final = re.compile(r"(?<![\w.$])(?:__dirname|__filename|require[ \t]*\()")
_MODULE_TYPES: Final = {".mts": "module", ".cts": "commonjs"}
"""Module types that a file's extension determines."""
_ESM_INTEROP: Final = re.compile(r"\bcreateRequire\b|\bimport\.meta\b|\btypeof[ \t]+(?:__|require)")
_TSCONFIG: Final = re.compile(r"(?:.*/)?tsconfig(?:\.[^/]*)?\.json")
_METADATA: Final = re.compile(rb'"emitDecoratorMetadata"\s*:\s*true')
_BASE: Final = re.compile(r'"baseUrl"\s*:\s*"([^"]+)"')
_PATHS: Final = re.compile(r'"([^"]+)"\s*:\s*\[\s*"')
"""Matches the keys of `paths` in tsconfig.json. Keys of other lists match no import."""


def runs_without_compiling(code: Mapping[str, bytes], entry: str, image: str = "") -> bool:
    """Return whether the Node.js version in the image's tag can run an entry file directly."""
    if not entry.endswith(TYPESCRIPT):
        return True
    version = language_versions.version_key(language_versions.tag_version(image) or "24")
    if version < _MIN_TYPESCRIPT_NODE_VERSION[: len(version)]:
        return False
    source = code if isinstance(code, Code) else in_memory(code)
    resolver, seen, pending, remaining_bytes = _ImportResolver(source), {entry}, {entry}, _MAX_SEARCH_BYTES
    while pending:
        remaining_bytes -= sum(source.members[path].size for path in pending)
        if remaining_bytes < 0:
            break
        texts, pending = source.subset({path: path for path in pending}), set()
        for path, chunks in zip(sorted(texts), texts.stream(), strict=True):
            imported = resolver.typescript_imports(path, b"".join(chunks).decode("utf-8", "replace"))
            if imported is None:
                return False
            pending |= imported - seen
        seen |= pending
    return not resolver.types & resolver.names


def needs_decorator_metadata(code: Mapping[str, bytes]) -> bool:
    """Return whether decorators need the type metadata that only the TypeScript compiler emits."""
    return any(_METADATA.search(code[path]) for path in _tsconfig_files(code))


class _ImportResolver:
    """Resolves the imports of a project's files."""

    def __init__(self, code: Mapping[str, bytes]) -> None:
        self.types: set[str] = set()
        """Names of types that files export."""
        self.names: set[str] = set()
        """Names that are imported from files as runtime values."""
        self._code = code
        self._types: dict[str, str] = {}
        package = read_package_json(code)
        groups = (package.get(f"{kind}ependencies") or {} for kind in ("d", "devD", "optionalD", "peerD"))
        self._packages = {name for group in groups if isinstance(group, dict) for name in group}
        self._bases, self._aliases = [], []
        for path in _tsconfig_files(code):
            text, folder = code[path].decode("utf-8", "replace"), posixpath.dirname(path)
            self._aliases += [key for key in _PATHS.findall(text) if key != "*"]
            self._bases += [
                posixpath.normpath(posixpath.join(folder, base_url)) for base_url in _BASE.findall(text)
            ]

    def typescript_imports(self, path: str, text: str) -> set[str] | None:
        """Return the TypeScript files that a file imports, or None if Node.js cannot run it directly."""
        text = TYPE_IMPORT.sub("", text)
        if _NON_ERASABLE_SYNTAX.search(text) or self._has_module_type_conflict(path, text):
            return None
        # A type may have the same name as a value, such as its schema.
        self.types.update({*_TYPE_NAMES.findall(text)} - {*_VALUE_NAMES.findall(text)})
        self.names.update(
            item.split()[0]
            for names in _RELATIVE_NAMED_IMPORT.findall(text)
            for item in names.split(",")
            if item.strip()
        )
        imports = IMPORT.finditer(text)
        targets = [self._resolve(path, item[1], item[3], typed=bool(item[4])) for item in imports]
        return None if None in targets else {item for item in targets if item and item.endswith(TYPESCRIPT)}

    def _has_module_type_conflict(self, path: str, text: str) -> bool:
        """Return whether a file uses `import` or `export` in a CommonJS context, or mixes both.

        TypeScript compiles them to CommonJS.
        """
        kind = _MODULE_TYPES.get(posixpath.splitext(path)[1]) or self._package_type(posixpath.dirname(path))
        if kind == "module" or not _MODULE.search(text):
            return False
        return kind == "commonjs" or bool(_COMMONJS.search(text) and not _ESM_INTEROP.search(text))

    def _package_type(self, folder: str) -> str:
        """Return `type` from the nearest package.json, or "" if it is not set."""
        if folder not in self._types:
            path = posixpath.join(folder, "package.json")
            has_manifest = path in self._code or not folder
            self._types[folder] = (
                str(read_package_json(self._code, path).get("type") or "")
                if has_manifest
                else self._package_type(posixpath.dirname(folder))
            )
        return self._types[folder]

    def _resolve(self, importer: str, keyword: str, name: str, *, typed: bool) -> str | None:
        """Return the file that an import loads, "" for a package, or None if only TypeScript finds it."""
        if not name.startswith("."):
            return None if self._is_alias(name) else ""
        path = posixpath.normpath(posixpath.join(posixpath.dirname(importer), name))
        if keyword.startswith("require"):
            ends = ("", ".js", ".json", ".node", "/index.js")
            return next((f"{path}{end}" for end in ends if f"{path}{end}" in self._code), None)
        return path if path in self._code and (typed or not path.endswith((".json", ".tsx"))) else None

    def _is_alias(self, name: str) -> bool:
        package = "/".join(name.split("/")[: 2 if name.startswith("@") else 1])
        if package in self._packages or name.startswith(("node:", "#")):
            return False
        return any(fnmatchcase(name, alias) for alias in self._aliases) or any(
            resolve_script(self._code, posixpath.normpath(f"{base}/{name}")) for base in self._bases
        )


def _tsconfig_files(code: Mapping[str, bytes]) -> list[str]:
    """Return the TypeScript compiler's settings files."""
    return [path for path in code if _TSCONFIG.fullmatch(path) and "node_modules/" not in path]
