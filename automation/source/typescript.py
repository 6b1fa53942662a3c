"""Determines from a project's files how its TypeScript is compiled.

Node.js only strips types: it ignores tsconfig.json, keeps every import, and loads files by their exact paths.
Code is compiled unless that is certain to give the same result. The rules are precise rather than cautious,
because the compiler needs a registry and rules out code-only builds.
"""

import contextlib
import enum
import posixpath
import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any, Final

from automation.source import language_versions
from automation.source.code import as_code
from automation.source.handler_files import TYPESCRIPT, resolve_script
from automation.source.limits import MAX_PARSED_BYTES
from automation.source.manifest_files import parse_once, read_package_json
from automation.source.typescript_syntax import Constructs
from kn_common import textfiles
from kn_common.textfiles import json_comments

COMPILER: Final = "esbuild@0.28.2"
TYPESCRIPT_COMPILER: Final = "typescript@5.9.3"
_MIN_TYPESCRIPT_NODE_VERSION: Final = (22, 18)
"""The first Node.js version that runs TypeScript."""
_MIN_USING_NODE_VERSION: Final = (24,)
_MAX_SEARCH_BYTES: Final = 4 * 1024 * 1024
_MAX_PARSED_BYTES: Final = 256 * 1024

_MAX_ALIASES: Final = 100
"""With more path aliases and base folders, any unlisted package counts as an alias."""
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
_OLD_TARGETS: Final = ("es3", "es5", "es6", *(f"es{year}" for year in range(2015, 2022)))
_NEEDS_REQUIRE: Final = re.compile(
    r"""(?m)^import (?:\w++, ?)?(?:\{(?!\s*type\s)[^{}]*+\}|\* as \w++) from ['"](?:lodash|aws-sdk)['"]"""
)
"""Imports that work only as CommonJS, because Node.js cannot detect the exports of these packages.

Other packages may work only with `import`, and a project's files do not show which kind a package is.
"""
_MODULE_STATEMENT: Final = re.compile(r"(?m)^(?:import|export) (?!type\b|interface\b|declare\b)")
_COMMONJS_STATEMENT: Final = re.compile(r"(?m)^(?:module\.exports|exports\.|if ?\(require\.main)")
_NEEDS_PARSING: Final = re.compile(
    r"[<@]|\b(?:class|import|enum|namespace|module|using|export\s*(?:[{=]|default))"
)
_CLASS: Final = re.compile(r"\bclass\s+[A-Z{]|\bclass extends\b")
_CAST: Final = re.compile(r"(?:[=(,:]|=>|\breturn) ?<[\w.\[\]]++> ?[\w{\[]")
_IMPORTED_MODULE: Final = re.compile(r"""(?m)^(?:import|\})[^'"\n]* from ['"]([^'"\n]+)""")
_MEMBER: Final = re.compile(r"\.([A-Z]\w*)")
_SETTER: Final = re.compile(r"\bset\s+[\w$]+\s*\(|\bdefinePropert|\bProxy\b")
_UNTRACED_IMPORT: Final = re.compile(r"""\bfrom\s*['"]#|\bimport\((?!\s*['"][^'"]*['"]\s*[,)])|\bWorker\(""")
_BUILT_IN: Final = re.compile(
    r"node:.*|(?:assert|buffer|child_process|crypto|dns|events|fs|http[s2]?|net|os|path|perf_hooks|process"
    r"|querystring|readline|stream|timers|tls|url|util|vm|worker_threads|zlib)(?:/.*)?"
)
_BUILT_IN_CLASS: Final = re.compile(
    r"Agent|Buffer|ChildProcess|ClientRequest|Dirent|Duplex|EventEmitter|Hash|Hmac|IncomingMessage|KeyObject"
    r"|Readable|(?:Read|Write)Stream|Server(?:Response)?|Socket|Stats|Transform|URL(?:SearchParams)?|Writable"
)
"""Classes of Node.js that often serve only as types. Importing them is harmless."""


class Compilation(enum.Enum):
    """What the build does with a project's TypeScript."""

    NONE = enum.auto()
    IN_PLACE = enum.auto()
    """Each file keeps its name and module format. Code that also runs uncompiled depends on both."""
    FULL = enum.auto()
    """The files become JavaScript files, with resolved imports, and CommonJS if possible."""


def choose_compilation(
    code: Mapping[str, bytes], entry: str, image: str, repository: Mapping[str, bytes]
) -> Compilation:
    """Return how a TypeScript entry file is compiled. `repository` may have further tsconfig files."""
    texts = _read_loadable_sources(code, entry, image)
    if texts is None:
        return Compilation.FULL
    files, unparsed = _parse_sources(texts)
    settings, text = _read_options(repository or code).values(), "\n".join(texts)
    values = {*_VALUE_NAMES.findall(text), *_MEMBER.findall(text), *re.findall(r"\b[A-Z]\w*", unparsed)}
    values.update(*(file.values for file in files))

    def may_be_type(name: str) -> bool:  # By convention, the name of a type is capitalized.
        return name[:1].isupper() and name not in values and not _BUILT_IN_CLASS.fullmatch(name)

    imports = [(module, names, names - file.values) for file in files for module, names in file.imports]
    packages = [each for each in imports if _is_package(each[0])]
    if (
        any(not file.is_erasable or any(map(may_be_type, file.exports)) for file in files)
        or any(_MODULE_STATEMENT.search(each) and _COMMONJS_STATEMENT.search(each) for each in texts)
        or _NEEDS_REQUIRE.search(text)
    ):
        return Compilation.FULL
    imports_types = any(unused or not names for _, names, unused in packages) or any(
        may_be_type(name) for _, _, unused in imports for name in unused
    )
    may_have_setters = bool(packages or _SETTER.search(text))  # An assignment calls them, a field does not.
    fields_differ = (
        _UNTRACED_IMPORT.search(text)
        or _CLASS.search(unparsed)
        or any(file.has_unassigned_fields or (file.has_fields and may_have_setters) for file in files)
    )
    has_using = any(file.has_using for file in files) or "using " in unparsed
    is_doubtful = (
        imports_types
        or (_node_version(image) < _MIN_USING_NODE_VERSION and has_using)
        or (fields_differ and any(map(_assigns_fields, settings)))
        or _CAST.search(unparsed)
        or any(map(_is_package, _IMPORTED_MODULE.findall(unparsed)))
    )
    return Compilation.IN_PLACE if is_doubtful else Compilation.NONE


def _parse_sources(texts: list[str]) -> tuple[list[Constructs], str]:
    """Return the constructs of the smallest files, and the text of those that cannot be parsed."""
    files, unparsed, total_bytes = [], [], 0
    for text in sorted((TYPE_IMPORT.sub("", each) for each in texts if _NEEDS_PARSING.search(each)), key=len):
        total_bytes += len(text)
        if total_bytes > _MAX_PARSED_BYTES or (file := Constructs(text.encode())).has_errors:
            unparsed.append(text)
        else:
            files.append(file)
    return files, "\n".join(unparsed)


def _node_version(image: str) -> tuple[int, ...]:
    return language_versions.version_key(language_versions.tag_version(image) or "24")


def _is_package(module: str) -> bool:
    return not (module.startswith(".") or _BUILT_IN.fullmatch(module))


def _read_options(code: Mapping[str, bytes]) -> dict[str, dict[str, Any]]:
    """Return the compiler options of the tsconfig files and of the project's files that they extend.

    Only the compiler needs a valid file, and it reports an invalid one.
    """
    paths = [path for path in code if _TSCONFIG.fullmatch(path) and "node_modules/" not in path]
    options, seen = {}, set(paths)
    for path in paths:
        document = parse_once(code, path, _parse_tsconfig, MAX_PARSED_BYTES)
        own, extended = document.get("compilerOptions"), document.get("extends")
        options[path] = own if isinstance(own, dict) else {}
        for name in extended if isinstance(extended, list) else [extended]:
            base = posixpath.normpath(posixpath.join(posixpath.dirname(path), str(name)))
            base = f"{base.removesuffix('.json')}.json"
            paths += [base] if str(name).startswith(".") and base in code and base not in seen else []
            seen.add(base)
    return options


def _parse_tsconfig(content: bytes) -> dict[str, Any]:
    with contextlib.suppress(ValueError, textfiles.UnreadableText):
        if isinstance(document := json_comments.loads(textfiles.decode(content, "")), dict):
            return document
    return {}


def _assigns_fields(options: Mapping[str, Any]) -> bool:
    """Return whether compiler options turn class fields into assignments, unlike JavaScript's fields."""
    return not options.get("useDefineForClassFields", str(options.get("target")).lower() not in _OLD_TARGETS)


def is_loadable(code: Mapping[str, bytes], entry: str, image: str = "") -> bool:
    """Return whether the image's Node.js can load an entry file, at most compiled in place."""
    return not entry.endswith(TYPESCRIPT) or _read_loadable_sources(code, entry, image) is not None


def _read_loadable_sources(code: Mapping[str, bytes], entry: str, image: str) -> list[str] | None:
    """Return the TypeScript that an entry file loads, or None if patterns show that Node.js cannot."""
    version = _node_version(image)
    if version < _MIN_TYPESCRIPT_NODE_VERSION[: len(version)]:
        return None
    source = as_code(code)
    resolver, seen, pending, remaining_bytes = _ImportResolver(source), {entry}, {entry}, _MAX_SEARCH_BYTES
    sources = []
    while pending:
        remaining_bytes -= sum(source.members[path].size for path in pending)
        if remaining_bytes < 0:
            break
        texts, pending = source.subset({path: path for path in pending}), set()
        for path, chunks in zip(sorted(texts), texts.stream(), strict=True):
            sources.append(b"".join(chunks).decode("utf-8", "replace"))
            imported = resolver.typescript_imports(path, sources[-1])
            if imported is None:
                return None
            pending |= imported - seen
        seen |= pending
    return None if resolver.types & resolver.names else sources


def needs_decorator_metadata(code: Mapping[str, bytes]) -> bool:
    """Return whether decorators need the type metadata that only the TypeScript compiler emits."""
    return any(options.get("emitDecoratorMetadata") is True for options in _read_options(code).values())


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
        self._bases, self._aliases = set[str](), set[str]()
        for path, options in _read_options(code).items():
            if isinstance(aliases := options.get("paths"), dict):
                self._aliases |= aliases.keys() - {"*"}
            if isinstance(base := options.get("baseUrl"), str):
                self._bases.add(posixpath.normpath(posixpath.join(posixpath.dirname(path), base)))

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
        if len(self._aliases) + len(self._bases) > _MAX_ALIASES:
            return True
        return any(fnmatchcase(name, alias) for alias in self._aliases) or any(
            resolve_script(self._code, posixpath.normpath(f"{base}/{name}")) for base in self._bases
        )
