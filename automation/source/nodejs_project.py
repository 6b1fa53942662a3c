"""What a JavaScript project's files say: its packages, its build script, whether Node.js can run it. Pure.

The tools read their own files. Here the files are read only to find the tool that wrote the lock, with its
version, and to decide whether the installation can be a layer of its own: only if it depends on manifests
alone.
"""

import json
import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import PurePosixPath
from typing import Any, Final

from automation.source import language_versions
from automation.source.code import Code, held
from automation.source.handler_files import (
    SCRIPTS,
    TYPESCRIPT,
    USUAL,
    InvalidManifest,
    defines,
    json_of,
    main,
    package_of,
    script,
)

LOCKS: Final = {
    "npm-shrinkwrap.json": "npm",
    "package-lock.json": "npm",
    "yarn.lock": "yarn",
    "pnpm-lock.yaml": "pnpm",
    "bun.lock": "bun",
    "bun.lockb": "bun",
}
_PNPM_OF_LOCK: Final = {"5": "7", "6": "8"}
_YARN_OF_LOCK: Final = {"4": "2", "5": "~3.1", "6": "3", "8": "~4.12", "9": "~4.14"}
"""Versions of Yarn by lock format; another version would have to rewrite the lock, which is not allowed.
Formats that are not listed are read by the newest version."""

GROUPS: Final = ("dependencies", "optionalDependencies", "peerDependencies", "devDependencies")
_SCRIPTS: Final = frozenset(("preinstall", "install", "postinstall"))
_FOR_DEVELOPERS: Final = frozenset(("prepublish", "preprepare", "prepare", "postprepare"))
_WIDER: Final = frozenset(("workspaces", "overrides", "patchedDependencies", "packageExtensions"))
"""Keys of package.json that may point to files of the folder."""
_WIDER_OF_OTHERS: Final = frozenset(("resolutions", "pnpm"))
_FILES_OF_OTHERS: Final = (".yarn/", ".yarnrc", ".pnp", "pnpm-workspace.")
"""Files that Yarn and pnpm read and npm ignores."""

_PUBLISHED: Final = re.compile(r"(?:npm:@?[^:@]+@)?(?!\.)[\w^~<>=|*.+ -]*(?<!\.tgz)(?<!\.tar)(?<!\.tar\.gz)")
"""A version, a range or a tag of a package in a registry."""
_GIT: Final = re.compile(
    r"git[+:@].*|(?:github|gitlab|bitbucket|gist):.*|ssh:.*|https?:[^#]*\.git(?:#.*)?"
    r"|https?://(?:github\.com|gitlab\.com|bitbucket\.org)/[^/]+/[^/#]+(?:#.*)?|[\w-][\w.-]*/[\w.-]+(?:#.*)?"
)
_ARCHIVED: Final = re.compile(
    r"(?:(?:github|gitlab|bitbucket):|[\w-][\w.-]*/|.*[/@](?:github\.com|gitlab\.com|bitbucket\.org)[/:]).*"
)
"""Commits on these hosts are downloaded as archives, without git."""

_PLAIN_SETTING: Final = re.compile(
    r"\s*(?:[#;].*|(?:(?:@[\w.-]+:)?registry|(?:legacy|strict)-peer-deps|save-(?:exact|prefix)|engine-strict"
    r"|audit|fund|progress|loglevel|update-notifier)\s*=.*)?"
)
"""Lines of .npmrc that name no file."""
_PLAIN_YARN_SETTING: Final = re.compile(
    r"\s*(?:#.*|(?:nodeLinker|npmRegistryServer|compressionLevel|enable\w+|nmMode): *[^{\[]+)?"
)
"""Lines of .yarnrc.yml that name no file."""
_SECRET: Final = re.compile(
    r"^[^#;\n]*(?:_authToken|_auth|_password|npmAuthToken|npmAuthIdent)[\"']?\s*[=: ]\s*[\"']?(?!\$)[^\s\"']",
    re.MULTILINE,
)


@dataclass(frozen=True, kw_only=True)
class Packages:
    """How the packages of one project are installed."""

    tool: str = "npm"
    version: str = ""
    """Version of the tool, as npm resolves it; npm itself comes with the image."""
    lock: str = ""
    manifests: tuple[str, ...] = ()
    """Files that the installation reads; empty: it may read any."""
    maybe_scripts: bool = True
    """Whether packages may have install scripts, which may read any file as well."""
    allow_scripts: bool = True
    """Whether all install scripts run: the project has no rule of its own for them."""
    strict: bool = False
    """Whether the tool is to refuse packages that are not for its version of Node.js."""
    foreign: tuple[str, ...] = ()
    """Folders of installed packages that came with the project, from another machine."""
    folders: tuple[str, ...] = ()
    """All folders that packages are installed in."""
    development: bool = False
    """Whether developers' packages are installed, too."""
    unprepared: Mapping[str, bytes] = field(default_factory=dict)
    """Manifests that have a `prepare` script, without that script, by path."""
    place: str = ""
    """The project's folder in the code of a monorepo."""
    member: str = ""
    """The project's folder in a workspace, whose other members may need packages that it does not."""
    linked: Mapping[str, str] = field(default_factory=dict)
    """Other packages there, which it may link to, by folder, each with its lock for npm."""


def read(code: Mapping[str, bytes], *, git: bool, development: bool = False) -> Packages | None:
    """Return how to install the packages in package.json; None without any. Raises InvalidManifest.

    `git` says whether the build's image has git, `development` whether developers' packages are needed.
    """
    refuse_secrets(code)
    locks = [name for name in LOCKS if name in code]
    if "package.json" not in code:
        if locks:
            raise InvalidManifest(f"found {locks[0]} without a package.json; add package.json")
        return None
    package = _manifest(code, "package.json")
    members = list(_members(code, package))
    scripts = package.get("scripts") or {}
    needed = GROUPS if development else GROUPS[:3]
    wanted = {name: str(spec) for group in needed for name, spec in (package.get(group) or {}).items()}
    if not wanted and not members and not scripts.keys() & (_SCRIPTS | _FOR_DEVELOPERS):
        return None
    tool, version, lock = _tool(code, package, locks)
    if not git:
        beside = {} if lock else package.get("devDependencies") or {}
        _refuse_git({**beside, **wanted}, locked=bool(lock))
    locked = _text(code, lock) if lock else ""
    whole = (
        bool(members)
        or _reads_more(code, package)
        or (tool != "npm" and _others_read_more(code, package))
        or any(mark in locked for mark in ("hasInstallScript", "requiresBuild: true"))
    )
    manifests = ["package.json", *(name for name in locks if LOCKS[name] == tool), ".npmrc"]
    if tool == "yarn":
        manifests.append(".yarnrc.yml")
    folders = {str(PurePosixPath(path).parent / "node_modules") for path in ("package.json", *members)}
    return Packages(
        tool=tool,
        version=version,
        lock=lock,
        manifests=() if whole else tuple(name for name in manifests if name in code),
        maybe_scripts='"packages"' not in locked,
        allow_scripts=not re.search(
            r"allow-?scripts|BuiltDependencies|allowBuilds",
            "".join([json.dumps(package), _text(code, ".npmrc"), _text(code, "pnpm-workspace.yaml")]),
            re.IGNORECASE,
        ),
        strict="engine-strict" in _text(code, ".npmrc"),
        foreign=tuple(sorted(each for each in folders if any(path.startswith(f"{each}/") for path in code))),
        folders=tuple(sorted(folders)),
        development=development,
        unprepared=dict(_unprepared(code, [*members, "package.json"])),
    )


def _manifest(code: Mapping[str, bytes], path: str) -> dict[str, Any]:
    package = json_of(code, path)
    objects = [package.get(key) or {} for key in (*GROUPS, "scripts")] if isinstance(package, dict) else [0]
    if not all(isinstance(each, dict) for each in objects):
        raise InvalidManifest(
            f"{path} is not a valid npm manifest: the file and its dependency sections must be objects"
        )
    return dict(package)


def _members(code: Mapping[str, bytes], package: Mapping[str, Any]) -> Iterator[str]:
    """Return all package.json files below the top folder if the project has workspaces."""
    if package.get("workspaces") or "pnpm-workspace.yaml" in code:
        for path in sorted(code):
            if path.endswith("/package.json") and "node_modules" not in path.split("/"):
                yield path


def _tool(code: Mapping[str, bytes], package: Mapping[str, Any], locks: list[str]) -> tuple[str, str, str]:
    """Return the tool that the project is installed with, its version, and its lock."""
    named, _, version = str(package.get("packageManager") or "").partition("@")
    tools = list(dict.fromkeys(LOCKS[name] for name in locks))
    if len(tools) > 1 and named not in tools:
        raise InvalidManifest(
            f"{' and '.join(locks)} belong to different package managers and may pin different versions; "
            "keep only one, or set packageManager in package.json"
        )
    if tools and named not in tools:
        named, version = tools[0], ""
    elif not named:
        named = _hinted(code, package)
    lock = next((name for name in locks if LOCKS[name] == named), "")
    if named not in {"npm", "yarn", "pnpm"}:
        raise InvalidManifest(
            f"{lock or 'package.json'} requires {named}, which builds do not support; run `npm install` "
            "and upload package-lock.json instead"
        )
    exact = re.match(r"\d+\.\d+\.\d+[\w.-]*", version)
    return named, exact[0] if exact else _version_of(named, _text(code, lock), code), lock


def _hinted(code: Mapping[str, bytes], package: Mapping[str, Any]) -> str:
    """Return the tool of a project without a lock: npm, unless there are settings of pnpm or Yarn."""
    if "pnpm" in package or "pnpm-workspace.yaml" in code:
        return "pnpm"
    return "yarn" if "resolutions" in package or ".yarnrc.yml" in code else "npm"


def _version_of(tool: str, lock: str, code: Mapping[str, bytes]) -> str:
    """Return the version of a tool that reads a lock without changing it."""
    if tool == "pnpm":
        found = re.search(r"^lockfileVersion: *'?(\d+)", lock, re.MULTILINE)
        return _PNPM_OF_LOCK.get(found[1] if found else "", "10")
    if found := re.search(r"^__metadata:\s+version: *(\d+)", lock, re.MULTILINE):
        older = found[1] == "8" and re.search(r"^ +checksum: [0-9a-f]{64}", lock, re.MULTILINE)
        return "~4.0" if older else _YARN_OF_LOCK.get(found[1], "4")
    return "4" if not lock and ".yarnrc.yml" in code else "1"


def _reads_more(code: Mapping[str, bytes], package: Mapping[str, Any]) -> bool:
    """Return whether any tool may read other files than manifests."""
    specs = [str(spec) for group in GROUPS for spec in (package.get(group) or {}).values()]
    return (
        not all(map(_PUBLISHED.fullmatch, specs))
        or bool(package.keys() & _WIDER)
        or bool((package.get("scripts") or {}).keys() & _SCRIPTS)
        or not all(map(_PLAIN_SETTING.fullmatch, _text(code, ".npmrc").splitlines()))
        or any(path.startswith(("node_modules/", "binding.gyp", ".npm-extension")) for path in code)
    )


def _others_read_more(code: Mapping[str, bytes], package: Mapping[str, Any]) -> bool:
    """Return whether Yarn and pnpm may read other files where npm does not."""
    settings = _text(code, ".yarnrc.yml").splitlines()
    return (
        bool(package.keys() & _WIDER_OF_OTHERS)
        or any(path.startswith(_FILES_OF_OTHERS) and path != ".yarnrc.yml" for path in code)
        or not all(map(_PLAIN_YARN_SETTING.fullmatch, settings))
    )


def _unprepared(code: Mapping[str, bytes], paths: list[str]) -> Iterator[tuple[str, bytes]]:
    for path in paths:
        package = _manifest(code, path)
        scripts = package.get("scripts") or {}
        if "prepare" in scripts:
            kept = {name: text for name, text in scripts.items() if name not in _FOR_DEVELOPERS}
            yield path, json.dumps({**package, "scripts": kept}, indent=2).encode()


def _refuse_git(wanted: Mapping[str, Any], *, locked: bool) -> None:
    for name, spec in wanted.items():
        commit = locked or re.search(r"#[0-9a-f]{40}$", str(spec))
        if _GIT.fullmatch(str(spec)) and not (commit and _ARCHIVED.fullmatch(str(spec))):
            raise InvalidManifest(
                f"package.json installs {name} from Git, but the build image has no git; use an archive "
                "URL (`https://github.com/OWNER/NAME/archive/COMMIT.tar.gz`) or a published version"
            )


def refuse_secrets(code: Mapping[str, bytes]) -> None:
    """Raise InvalidManifest for a token in the configuration of a package manager."""
    for path in code:
        if path.rpartition("/")[2] in {".npmrc", ".yarnrc", ".yarnrc.yml"} and _SECRET.search(
            _text(code, path)
        ):
            raise InvalidManifest(
                f"{path} contains a plaintext token or password, which would be copied into the image; "
                "remove and revoke it; provide build credentials with the platform setting "
                "buildPackagesSecret"
            )


def _text(code: Mapping[str, bytes], path: str) -> str:
    """Return the text of a tool's file, in UTF-8, UTF-16 or UTF-32; invalid characters are replaced."""
    data = code.get(path, b"")
    return data.decode(json.detect_encoding(data), "replace")


# Finds the file with the handler that a JavaScript project's own build script is to write.

_BUILD: Final = "build"
_BUILDS: Final = re.compile(r"build|compile|transpile|bundle|tsc|dist|prepack|prepare|prepublish")
"""Beginnings of the names that scripts have which write a project's files."""
_COMPILES: Final = re.compile(
    r"(?:^|[&;|]|\bnpx)\s*(?:tsc|tsup|tsdown|esbuild|swc|babel|rollup|webpack|ncc|unbuild|vite build)\b"
)
_STAYS: Final = re.compile(r"\s(?:-w|--watch|--noEmit)\b")
"""Options of compilers that do not end, or write nothing."""
_RUNS: Final = re.compile(r"(?:pre|post)?(?:start|dev|serve|test|watch)")
_PLAIN_TSC: Final = re.compile(r"(?:(?:rm|rimraf)\s[^&;|]*&&\s*)?tsc\s*")
_OUTPUT: Final = re.compile(r'"outDir"\s*:\s*"([^"]+)"')


def written(code: Mapping[str, bytes], named: str = "") -> str:
    """Return the file with the handler that the project's build script is to write; empty if there is none.

    That is `main` of package.json, or a named handler's module in a folder that is not there yet.
    """
    if not has_build(code):
        return ""
    module = named.rpartition(".")[0]
    path = (module if "/" in module else module.replace(".", "/")) or main(code)
    top, _, inner = path.partition("/")
    # Where the folder of a named handler is there, its name is wrong.
    is_wrong = module and (not inner or any(each.startswith(f"{top}/") for each in code))
    if not path or is_wrong or path.startswith("../") or script(code, path) or _goes_elsewhere(code, path):
        return ""
    return path if path.endswith(SCRIPTS) else f"{path}.js"


def is_library(code: Code, path: str, entry: str) -> bool:
    """Return whether the main file that the build is to write has no handler, by its source.

    It has neither one of its own nor that of the entry file.
    """
    stem = posixpath.splitext(path.partition("/")[2])[0]
    sources = [path for each in (stem, f"src/{stem}") if stem and (path := script(code, each))]
    passed_on = re.compile(
        rf"""/{re.escape(posixpath.splitext(posixpath.basename(entry))[0])}(?:\.\w+)?['"]"""
    )
    return bool(sources) and not any(
        defines(code, each, USUAL) or passed_on.search(code.text(each)) for each in sources
    )


def is_used(code: Mapping[str, bytes], entry: str) -> bool:
    """Return whether an entry file in JavaScript imports what the build script is to write.

    That is the project's main file, or one in a folder that is not there yet.
    """
    if entry.endswith(TYPESCRIPT) or not has_build(code):
        return False
    text, folder = code[entry].decode("utf-8", "replace"), posixpath.dirname(entry)
    names = (each[3] for each in IMPORT.finditer(text) if each[3].startswith("."))
    paths = {posixpath.normpath(posixpath.join(folder, name)) for name in names}
    there = {"..", *(path.partition("/")[0] for path in code)}
    made = written(code)

    def is_made(path: str) -> bool:
        top, inner, _ = path.partition("/")
        if path == ".":
            return bool(made)
        return top not in there and bool(inner or top == made.partition("/")[0])

    return any(is_made(path) for path in paths if not script(code, path))


def _goes_elsewhere(code: Mapping[str, bytes], path: str) -> bool:
    """Return whether the build is that of `tsc` alone, which writes into another folder.

    That is `outDir` of tsconfig.json, or else each source's own.
    """
    settings = code.get("tsconfig.json", b"").decode("utf-8", "replace")
    if not _PLAIN_TSC.fullmatch(_script(code)) or '"extends"' in settings:
        return False
    said = _OUTPUT.search(settings)
    folder = posixpath.normpath(said[1]) if said else "."
    if folder == ".":
        return "/" not in path and not any(
            f"{posixpath.splitext(path)[0]}{end}" in code for end in TYPESCRIPT
        )
    return not path.startswith(f"{folder}/")


def has_build(code: Mapping[str, bytes]) -> bool:
    """Return whether the project has a build script."""
    return bool(_script(code))


def lacks_compiler(code: Mapping[str, bytes], *, locked: bool) -> bool:
    """Return whether the build script runs TypeScript's compiler, and certainly no package brings it."""
    package = package_of(code)
    if not re.search(r"(?:^|[&;|])\s*tsc\b", _script(code)) or not (
        locked or not any(map(package.get, GROUPS))
    ):
        return False
    names = ("package.json", *LOCKS)
    lists = [path for path in code if path.endswith(names) and "node_modules/" not in path]
    return not any(b"typescript" in code[path] for path in lists)


def is_tool(code: Mapping[str, bytes], path: str) -> bool:
    """Return whether the build script runs this file, as in `node build.js`."""
    return re.search(rf"\bnode\b[^&|;]*[ /]{re.escape(path)}(?![\w.])", _script(code)) is not None


def name_of(code: Mapping[str, bytes]) -> str:
    """Return the name of the script that writes the project's main file; empty if it has none.

    That is `build`, else one that names the file as its output, or runs a compiler and is called so.
    """
    scripts = package_of(code).get("scripts")
    if not isinstance(scripts, dict):
        return ""
    if scripts.get(_BUILD):
        return _BUILD
    texts = {name: str(text or "") for name, text in scripts.items()}
    ends = {name: text for name, text in texts.items() if not _RUNS.match(name) and not _STAYS.search(text)}
    output = re.compile(rf"(?:>|\s-o|\s--out[\w-]*)[ =]*(?:\./)?{re.escape(main(code) or '/')}(?![\w./-])")
    named = (name for name, text in ends.items() if output.search(text))
    called = (name for name, text in ends.items() if _BUILDS.match(name) and _COMPILES.search(text))
    return next(named, "") or next(called, "")


def _script(code: Mapping[str, bytes]) -> str:
    """Return the project's build script; empty if it has none."""
    name = name_of(code)
    return str(package_of(code)["scripts"][name]) if name else ""


# Says whether Node.js can run TypeScript as it is, or it has to be compiled.
#
# Node.js only removes types, and imports files by their exact paths. What it can run is left to it, since
# that needs no compiler. Sources are searched by patterns, so a comment may have a file compiled that would
# run without.

COMPILER: Final = "esbuild@0.28.2"
TYPESCRIPT_COMPILER: Final = "typescript@5.9.3"
_SINCE: Final = (22, 18)
"""Version of Node.js that runs TypeScript."""
_READ_BYTES: Final = 4 * 1024 * 1024

_SYNTAX: Final = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?:(?:const[ \t]+)?enum[ \t]+\w | (?:namespace|module)[ \t]+[\w.]+\s*\{
        | import[ \t]+\w+[ \t]*=)
    | ^[ \t]*export[ \t]*=
    | (?:^|[{;])[ \t]*@[A-Za-z_]
    | \bconstructor[ \t]*\([^{]{0,2000}?\b(?:private|public|protected|readonly)\s""",
    re.VERBOSE | re.MULTILINE,
)
"""Enumerations, namespaces, assigned imports and exports, decorators, and properties among arguments."""

TYPES: Final = re.compile(
    r"\b(?:im|ex)port\s++type\s++(?:\w++\s*+,?\s*+)?(?:\{[^{}]*+\}|\*(?:\s*+as\s++\w++)?)?"
    r"""\s*+from\s*+(['"])[^'"\n]*+\1"""
)
"""Imports of TypeScript that are gone when the code runs."""
_NAMES: Final = re.compile(r"""\b(?:im|ex)port\s*(?:\w+\s*,\s*)?\{([^{}]*+)\}\s*from\s*['"]\.""")
_TYPE_NAMES: Final = re.compile(r"^[ \t]*export[ \t]+(?:interface|type)[ \t]+(\w+)", re.MULTILINE)
_VALUE_NAMES: Final = re.compile(
    r"^[ \t]*export[ \t]+(?:const|let|var|class|function)[ \t]+(\w+)", re.MULTILINE
)

IMPORT: Final = re.compile(
    r"""\b(from|import|import\s*\(|require\s*\()\s*(['"])([^'"\n]+)\2(\s*(?:,\s*\{\s*)?(?:with|assert)\b)?"""
)
_MODULE: Final = re.compile(r"^[ \t]*(?:import|export)\b", re.MULTILINE)
_COMMONJS: Final = re.compile(r"(?<![\w.$])(?:__dirname|__filename|require[ \t]*\()")
_KINDS: Final = {".mts": "module", ".cts": "commonjs"}
"""Types of modules that a file's name decides on."""
_EITHER: Final = re.compile(r"\bcreateRequire\b|\bimport\.meta\b|\btypeof[ \t]+(?:__|require)")
_SETTINGS: Final = re.compile(r"(?:.*/)?tsconfig(?:\.[^/]*)?\.json")
_METADATA: Final = re.compile(rb'"emitDecoratorMetadata"\s*:\s*true')
_BASE: Final = re.compile(r'"baseUrl"\s*:\s*"([^"]+)"')
_PATHS: Final = re.compile(r'"([^"]+)"\s*:\s*\[\s*"')
"""Keys of `paths` in tsconfig.json; other lists have names that no import has."""


def is_plain(code: Mapping[str, bytes], entry: str, image: str = "") -> bool:
    """Return whether Node.js can run an entry file as it is, by the version in the tag of its image."""
    if not entry.endswith(TYPESCRIPT):
        return True
    version = language_versions.order(language_versions.tag_version(image) or "24")
    if version < _SINCE[: len(version)]:
        return False
    source = code if isinstance(code, Code) else held(code)
    project, seen, new, left = _Project(source), {entry}, {entry}, _READ_BYTES
    while new:
        left -= sum(source.members[path].size for path in new)
        if left < 0:
            break
        texts, new = source.chosen({path: path for path in new}), set()
        for path, pieces in zip(sorted(texts), texts.stream(), strict=True):
            imported = project.imported(path, b"".join(pieces).decode("utf-8", "replace"))
            if imported is None:
                return False
            new |= imported - seen
        seen |= new
    return not project.types & project.names


def has_metadata(code: Mapping[str, bytes]) -> bool:
    """Return whether decorators need the types that only TypeScript's own compiler writes."""
    return any(_METADATA.search(code[path]) for path in _settings(code))


class _Project:
    """What decides how the imports of a project's files are read."""

    def __init__(self, code: Mapping[str, bytes]) -> None:
        self.types: set[str] = set()
        """Names of types that files export."""
        self.names: set[str] = set()
        """Names that are imported from files as if they were there when the code runs."""
        self._code = code
        self._types: dict[str, str] = {}
        package = package_of(code)
        groups = (package.get(f"{kind}ependencies") or {} for kind in ("d", "devD", "optionalD", "peerD"))
        self._packages = {name for group in groups if isinstance(group, dict) for name in group}
        self._bases, self._aliases = [], []
        for path in _settings(code):
            text, folder = code[path].decode("utf-8", "replace"), posixpath.dirname(path)
            self._aliases += [key for key in _PATHS.findall(text) if key != "*"]
            self._bases += [posixpath.normpath(posixpath.join(folder, each)) for each in _BASE.findall(text)]

    def imported(self, path: str, text: str) -> set[str] | None:
        """Return the TypeScript that a file imports; None if Node.js cannot run the file as it is."""
        text = TYPES.sub("", text)
        if _SYNTAX.search(text) or self._is_misread(path, text):
            return None
        # A type may have the name of a value, such as that of its schema.
        self.types.update({*_TYPE_NAMES.findall(text)} - {*_VALUE_NAMES.findall(text)})
        self.names.update(
            each.split()[0] for names in _NAMES.findall(text) for each in names.split(",") if each.strip()
        )
        imports = IMPORT.finditer(text)
        targets = [self._file_of(path, each[1], each[3], typed=bool(each[4])) for each in imports]
        return None if None in targets else {each for each in targets if each and each.endswith(TYPESCRIPT)}

    def _is_misread(self, path: str, text: str) -> bool:
        """Return whether a file has `import` or `export` where Node.js knows only `require`, or both.

        TypeScript makes CommonJS of them.
        """
        kind = _KINDS.get(posixpath.splitext(path)[1]) or self._type_of(posixpath.dirname(path))
        if kind == "module" or not _MODULE.search(text):
            return False
        return kind == "commonjs" or bool(_COMMONJS.search(text) and not _EITHER.search(text))

    def _type_of(self, folder: str) -> str:
        """Return `type` of the nearest package.json; empty if it has none."""
        if folder not in self._types:
            path = posixpath.join(folder, "package.json")
            own = path in self._code or not folder
            self._types[folder] = (
                str(package_of(self._code, path).get("type") or "")
                if own
                else self._type_of(posixpath.dirname(folder))
            )
        return self._types[folder]

    def _file_of(self, importer: str, how: str, name: str, *, typed: bool) -> str | None:
        """Return the file that an import loads; empty for a package, None if only TypeScript finds it."""
        if not name.startswith("."):
            return None if self._is_alias(name) else ""
        path = posixpath.normpath(posixpath.join(posixpath.dirname(importer), name))
        if how.startswith("require"):
            ends = ("", ".js", ".json", ".node", "/index.js")
            return next((f"{path}{end}" for end in ends if f"{path}{end}" in self._code), None)
        return path if path in self._code and (typed or not path.endswith((".json", ".tsx"))) else None

    def _is_alias(self, name: str) -> bool:
        package = "/".join(name.split("/")[: 2 if name.startswith("@") else 1])
        if package in self._packages or name.startswith(("node:", "#")):
            return False
        return any(fnmatchcase(name, alias) for alias in self._aliases) or any(
            script(self._code, posixpath.normpath(f"{base}/{name}")) for base in self._bases
        )


def _settings(code: Mapping[str, bytes]) -> list[str]:
    """Return the TypeScript compiler's settings files."""
    return [path for path in code if _SETTINGS.fullmatch(path) and "node_modules/" not in path]
