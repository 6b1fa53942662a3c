"""Reads a JavaScript project: its packages, its build script, and whether Node.js can run it.

Package managers read their own files. This module reads them only to find the tool and version that wrote the
lock file, and to decide whether the installation can be a separate layer. It can if it depends only on
manifests. The module has no side effects.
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
from automation.source.code import Code, in_memory
from automation.source.handler_files import (
    DEFAULT_HANDLER,
    SCRIPTS,
    TYPESCRIPT,
    InvalidManifest,
    defines,
    package_main,
    read_json,
    read_package_json,
    resolve_script,
)

LOCKS: Final = {
    "npm-shrinkwrap.json": "npm",
    "package-lock.json": "npm",
    "yarn.lock": "yarn",
    "pnpm-lock.yaml": "pnpm",
    "bun.lock": "bun",
    "bun.lockb": "bun",
}
_PNPM_BY_LOCK_VERSION: Final = {"5": "7", "6": "8"}
_YARN_BY_LOCK_VERSION: Final = {"4": "2", "5": "~3.1", "6": "3", "8": "~4.12", "9": "~4.14"}
"""Yarn versions by lock file format.

Another version would have to rewrite the lock file, which is not allowed. The newest version reads formats
that are not listed.
"""

DEPENDENCY_GROUPS: Final = ("dependencies", "optionalDependencies", "peerDependencies", "devDependencies")
_INSTALL_SCRIPTS: Final = frozenset(("preinstall", "install", "postinstall"))
_PREPARE_SCRIPTS: Final = frozenset(("prepublish", "preprepare", "prepare", "postprepare"))
_FILE_REFERENCE_KEYS: Final = frozenset(
    ("workspaces", "overrides", "patchedDependencies", "packageExtensions")
)
"""Keys of package.json that may point to files of the folder."""
_YARN_PNPM_FILE_REFERENCE_KEYS: Final = frozenset(("resolutions", "pnpm"))
_YARN_PNPM_FILES: Final = (".yarn/", ".yarnrc", ".pnp", "pnpm-workspace.")
"""Files that Yarn and pnpm read and npm ignores."""

_REGISTRY_SPEC: Final = re.compile(
    r"(?:npm:@?[^:@]+@)?(?!\.)[\w^~<>=|*.+ -]*(?<!\.tgz)(?<!\.tar)(?<!\.tar\.gz)"
)
"""A version, a range or a tag of a package in a registry."""
_GIT: Final = re.compile(
    r"git[+:@].*|(?:github|gitlab|bitbucket|gist):.*|ssh:.*|https?:[^#]*\.git(?:#.*)?"
    r"|https?://(?:github\.com|gitlab\.com|bitbucket\.org)/[^/]+/[^/#]+(?:#.*)?|[\w-][\w.-]*/[\w.-]+(?:#.*)?"
)
_HOSTED_GIT_SPEC: Final = re.compile(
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
    """Version of the tool, as npm resolves it. npm itself comes with the image."""
    lock: str = ""
    manifests: tuple[str, ...] = ()
    """Files that the installation reads. Empty if it may read any file."""
    maybe_scripts: bool = True
    """Whether packages may have install scripts, which may read any file as well."""
    allow_scripts: bool = True
    """Whether all install scripts run, because the project has no rule for them."""
    strict: bool = False
    """Whether the tool is configured to reject packages that do not support its Node.js version."""
    foreign: tuple[str, ...] = ()
    """Uploaded folders of packages that were installed on another machine."""
    folders: tuple[str, ...] = ()
    """All folders that packages are installed in."""
    development: bool = False
    """Whether development dependencies are installed too."""
    unprepared: Mapping[str, bytes] = field(default_factory=dict)
    """Manifests that have a `prepare` script, without that script, by path."""
    place: str = ""
    """The project's folder in the code of a monorepo."""
    member: str = ""
    """The project's folder in a workspace. Other members may need packages that it does not."""
    linked: Mapping[str, str] = field(default_factory=dict)
    """Other packages in the monorepo that it may link to, by folder, with their npm lock files."""


def read_packages(code: Mapping[str, bytes], *, git: bool, development: bool = False) -> Packages | None:
    """Return how to install the packages in package.json, or None. Raises InvalidManifest.

    `git` says whether the build image has git. `development` includes development dependencies.
    """
    reject_plaintext_secrets(code)
    locks = [name for name in LOCKS if name in code]
    if "package.json" not in code:
        if locks:
            raise InvalidManifest(f"found {locks[0]} without a package.json; add package.json")
        return None
    package = _manifest(code, "package.json")
    members = list(_workspace_manifests(code, package))
    scripts = package.get("scripts") or {}
    groups = DEPENDENCY_GROUPS if development else DEPENDENCY_GROUPS[:3]
    specs = {name: str(spec) for group in groups for name, spec in (package.get(group) or {}).items()}
    if not specs and not members and not scripts.keys() & (_INSTALL_SCRIPTS | _PREPARE_SCRIPTS):
        return None
    tool, version, lock = _detect_tool(code, package, locks)
    if not git:
        dev_specs = {} if lock else package.get("devDependencies") or {}
        _reject_git_dependencies({**dev_specs, **specs}, locked=bool(lock))
    locked = _decode_config_file(code, lock) if lock else ""
    needs_all_files = (
        bool(members)
        or _reads_other_files(code, package)
        or (tool != "npm" and _yarn_or_pnpm_reads_other_files(code, package))
        or any(marker in locked for marker in ("hasInstallScript", "requiresBuild: true"))
    )
    manifests = ["package.json", *(name for name in locks if LOCKS[name] == tool), ".npmrc"]
    if tool == "yarn":
        manifests.append(".yarnrc.yml")
    folders = {str(PurePosixPath(path).parent / "node_modules") for path in ("package.json", *members)}
    return Packages(
        tool=tool,
        version=version,
        lock=lock,
        manifests=() if needs_all_files else tuple(name for name in manifests if name in code),
        maybe_scripts='"packages"' not in locked,
        allow_scripts=not re.search(
            r"allow-?scripts|BuiltDependencies|allowBuilds",
            "".join(
                [
                    json.dumps(package),
                    _decode_config_file(code, ".npmrc"),
                    _decode_config_file(code, "pnpm-workspace.yaml"),
                ]
            ),
            re.IGNORECASE,
        ),
        strict="engine-strict" in _decode_config_file(code, ".npmrc"),
        foreign=tuple(
            sorted(folder for folder in folders if any(path.startswith(f"{folder}/") for path in code))
        ),
        folders=tuple(sorted(folders)),
        development=development,
        unprepared=dict(_manifests_without_prepare(code, [*members, "package.json"])),
    )


def _manifest(code: Mapping[str, bytes], path: str) -> dict[str, Any]:
    package = read_json(code, path)
    objects = (
        [package.get(key) or {} for key in (*DEPENDENCY_GROUPS, "scripts")]
        if isinstance(package, dict)
        else [0]
    )
    if not all(isinstance(section, dict) for section in objects):
        raise InvalidManifest(
            f"{path} is not a valid npm manifest: the file and its dependency sections must be objects"
        )
    return dict(package)


def _workspace_manifests(code: Mapping[str, bytes], package: Mapping[str, Any]) -> Iterator[str]:
    """Return all package.json files below the top folder if the project has workspaces."""
    if package.get("workspaces") or "pnpm-workspace.yaml" in code:
        for path in sorted(code):
            if path.endswith("/package.json") and "node_modules" not in path.split("/"):
                yield path


def _detect_tool(
    code: Mapping[str, bytes], package: Mapping[str, Any], locks: list[str]
) -> tuple[str, str, str]:
    """Return the project's package manager, its version, and its lock file."""
    tool_name, _, version = str(package.get("packageManager") or "").partition("@")
    tools = list(dict.fromkeys(LOCKS[name] for name in locks))
    if len(tools) > 1 and tool_name not in tools:
        raise InvalidManifest(
            f"{' and '.join(locks)} belong to different package managers and may pin different versions; "
            "keep only one, or set packageManager in package.json"
        )
    if tools and tool_name not in tools:
        tool_name, version = tools[0], ""
    elif not tool_name:
        tool_name = _guess_tool(code, package)
    lock = next((name for name in locks if LOCKS[name] == tool_name), "")
    if tool_name not in {"npm", "yarn", "pnpm"}:
        raise InvalidManifest(
            f"{lock or 'package.json'} requires {tool_name}, which builds do not support; run `npm "
            f"install` "
            "and upload package-lock.json instead"
        )
    exact = re.match(r"\d+\.\d+\.\d+[\w.-]*", version)
    return (
        tool_name,
        exact[0] if exact else _tool_version(tool_name, _decode_config_file(code, lock), code),
        lock,
    )


def _guess_tool(code: Mapping[str, bytes], package: Mapping[str, Any]) -> str:
    """Return the tool for a project without a lock file: npm, unless it has pnpm or Yarn settings."""
    if "pnpm" in package or "pnpm-workspace.yaml" in code:
        return "pnpm"
    return "yarn" if "resolutions" in package or ".yarnrc.yml" in code else "npm"


def _tool_version(tool: str, lock: str, code: Mapping[str, bytes]) -> str:
    """Return the tool version that reads a lock file without changing it."""
    if tool == "pnpm":
        match = re.search(r"^lockfileVersion: *'?(\d+)", lock, re.MULTILINE)
        return _PNPM_BY_LOCK_VERSION.get(match[1] if match else "", "10")
    if match := re.search(r"^__metadata:\s+version: *(\d+)", lock, re.MULTILINE):
        is_older = match[1] == "8" and re.search(r"^ +checksum: [0-9a-f]{64}", lock, re.MULTILINE)
        return "~4.0" if is_older else _YARN_BY_LOCK_VERSION.get(match[1], "4")
    return "4" if not lock and ".yarnrc.yml" in code else "1"


def _reads_other_files(code: Mapping[str, bytes], package: Mapping[str, Any]) -> bool:
    """Return whether any tool may read files other than manifests."""
    specs = [str(spec) for group in DEPENDENCY_GROUPS for spec in (package.get(group) or {}).values()]
    return (
        not all(map(_REGISTRY_SPEC.fullmatch, specs))
        or bool(package.keys() & _FILE_REFERENCE_KEYS)
        or bool((package.get("scripts") or {}).keys() & _INSTALL_SCRIPTS)
        or not all(map(_PLAIN_SETTING.fullmatch, _decode_config_file(code, ".npmrc").splitlines()))
        or any(path.startswith(("node_modules/", "binding.gyp", ".npm-extension")) for path in code)
    )


def _yarn_or_pnpm_reads_other_files(code: Mapping[str, bytes], package: Mapping[str, Any]) -> bool:
    """Return whether Yarn and pnpm may read other files where npm does not."""
    settings = _decode_config_file(code, ".yarnrc.yml").splitlines()
    return (
        bool(package.keys() & _YARN_PNPM_FILE_REFERENCE_KEYS)
        or any(path.startswith(_YARN_PNPM_FILES) and path != ".yarnrc.yml" for path in code)
        or not all(map(_PLAIN_YARN_SETTING.fullmatch, settings))
    )


def _manifests_without_prepare(code: Mapping[str, bytes], paths: list[str]) -> Iterator[tuple[str, bytes]]:
    for path in paths:
        package = _manifest(code, path)
        scripts = package.get("scripts") or {}
        if "prepare" in scripts:
            remaining = {name: text for name, text in scripts.items() if name not in _PREPARE_SCRIPTS}
            yield path, json.dumps({**package, "scripts": remaining}, indent=2).encode()


def _reject_git_dependencies(specs: Mapping[str, Any], *, locked: bool) -> None:
    for name, spec in specs.items():
        commit = locked or re.search(r"#[0-9a-f]{40}$", str(spec))
        if _GIT.fullmatch(str(spec)) and not (commit and _HOSTED_GIT_SPEC.fullmatch(str(spec))):
            raise InvalidManifest(
                f"package.json installs {name} from Git, but the build image has no git; use an archive "
                "URL (`https://github.com/OWNER/NAME/archive/COMMIT.tar.gz`) or a published version"
            )


def reject_plaintext_secrets(code: Mapping[str, bytes]) -> None:
    """Raise InvalidManifest for a token in the configuration of a package manager."""
    for path in code:
        if path.rpartition("/")[2] in {".npmrc", ".yarnrc", ".yarnrc.yml"} and _SECRET.search(
            _decode_config_file(code, path)
        ):
            raise InvalidManifest(
                f"{path} contains a plaintext token or password, which would be copied into the image; "
                "remove and revoke it; provide build credentials with the platform setting "
                "buildPackagesSecret"
            )


def _decode_config_file(code: Mapping[str, bytes], path: str) -> str:
    """Decode a tool's file as UTF-8, UTF-16 or UTF-32, replacing invalid characters."""
    data = code.get(path, b"")
    return data.decode(json.detect_encoding(data), "replace")


# Finds the handler file that a JavaScript project's build script generates.

_BUILD: Final = "build"
_BUILD_SCRIPT_NAME: Final = re.compile(r"build|compile|transpile|bundle|tsc|dist|prepack|prepare|prepublish")
"""Name prefixes of scripts that generate a project's files."""
_COMPILER_COMMAND: Final = re.compile(
    r"(?:^|[&;|]|\bnpx)\s*(?:tsc|tsup|tsdown|esbuild|swc|babel|rollup|webpack|ncc|unbuild|vite build)\b"
)
_NO_OUTPUT_FLAGS: Final = re.compile(r"\s(?:-w|--watch|--noEmit)\b")
"""Compiler options that never exit or write no output."""
_RUN_SCRIPT_NAME: Final = re.compile(r"(?:pre|post)?(?:start|dev|serve|test|watch)")
_PLAIN_TSC: Final = re.compile(r"(?:(?:rm|rimraf)\s[^&;|]*&&\s*)?tsc\s*")
_OUTPUT: Final = re.compile(r'"outDir"\s*:\s*"([^"]+)"')


def generated_entry(code: Mapping[str, bytes], handler: str = "") -> str:
    """Return the handler file that the project's build script generates, or "" if there is none.

    That is `main` of package.json, or a configured handler's module in a folder that does not exist yet.
    """
    if not has_build(code):
        return ""
    module = handler.rpartition(".")[0]
    path = (module if "/" in module else module.replace(".", "/")) or package_main(code)
    top, _, inner = path.partition("/")
    # If the configured handler's folder exists, the handler name is wrong.
    is_wrong = module and (not inner or any(file.startswith(f"{top}/") for file in code))
    if (
        not path
        or is_wrong
        or path.startswith("../")
        or resolve_script(code, path)
        or _tsc_writes_elsewhere(code, path)
    ):
        return ""
    return path if path.endswith(SCRIPTS) else f"{path}.js"


def is_library(code: Code, path: str, entry: str) -> bool:
    """Return whether the generated main file has no handler, according to its source.

    It neither defines one nor re-exports the entry file's.
    """
    stem = posixpath.splitext(path.partition("/")[2])[0]
    sources = [
        path for candidate in (stem, f"src/{stem}") if stem and (path := resolve_script(code, candidate))
    ]
    reexport = re.compile(
        rf"""/{re.escape(posixpath.splitext(posixpath.basename(entry))[0])}(?:\.\w+)?['"]"""
    )
    return bool(sources) and not any(
        defines(code, candidate, DEFAULT_HANDLER) or reexport.search(code.text(candidate))
        for candidate in sources
    )


def imports_build_output(code: Mapping[str, bytes], entry: str) -> bool:
    """Return whether a JavaScript entry file imports the output of the build script.

    That is the project's main file, or a file in a folder that does not exist yet.
    """
    if entry.endswith(TYPESCRIPT) or not has_build(code):
        return False
    text, folder = code[entry].decode("utf-8", "replace"), posixpath.dirname(entry)
    names = (match[3] for match in IMPORT.finditer(text) if match[3].startswith("."))
    paths = {posixpath.normpath(posixpath.join(folder, name)) for name in names}
    top_level = {"..", *(path.partition("/")[0] for path in code)}
    generated = generated_entry(code)

    def is_generated(path: str) -> bool:
        top, inner, _ = path.partition("/")
        if path == ".":
            return bool(generated)
        return top not in top_level and bool(inner or top == generated.partition("/")[0])

    return any(is_generated(path) for path in paths if not resolve_script(code, path))


def _tsc_writes_elsewhere(code: Mapping[str, bytes], path: str) -> bool:
    """Return whether the build is plain `tsc`, and it writes to another folder.

    That folder is `outDir` of tsconfig.json, or else the folder of each source.
    """
    settings = code.get("tsconfig.json", b"").decode("utf-8", "replace")
    if not _PLAIN_TSC.fullmatch(_build_script(code)) or '"extends"' in settings:
        return False
    out_dir = _OUTPUT.search(settings)
    folder = posixpath.normpath(out_dir[1]) if out_dir else "."
    if folder == ".":
        return "/" not in path and not any(
            f"{posixpath.splitext(path)[0]}{end}" in code for end in TYPESCRIPT
        )
    return not path.startswith(f"{folder}/")


def has_build(code: Mapping[str, bytes]) -> bool:
    """Return whether the project has a build script."""
    return bool(_build_script(code))


def lacks_compiler(code: Mapping[str, bytes], *, locked: bool) -> bool:
    """Return whether the build script runs tsc and certainly no package provides it."""
    package = read_package_json(code)
    if not re.search(r"(?:^|[&;|])\s*tsc\b", _build_script(code)) or not (
        locked or not any(map(package.get, DEPENDENCY_GROUPS))
    ):
        return False
    names = ("package.json", *LOCKS)
    manifests = [path for path in code if path.endswith(names) and "node_modules/" not in path]
    return not any(b"typescript" in code[path] for path in manifests)


def is_build_tool(code: Mapping[str, bytes], path: str) -> bool:
    """Return whether the build script runs this file, as in `node build.js`."""
    return re.search(rf"\bnode\b[^&|;]*[ /]{re.escape(path)}(?![\w.])", _build_script(code)) is not None


def build_script_name(code: Mapping[str, bytes]) -> str:
    """Return the name of the script that generates the project's main file, or "".

    That is `build`, or else a script that names the file as its output, or one with a build-like name that
    runs a compiler.
    """
    scripts = read_package_json(code).get("scripts")
    if not isinstance(scripts, dict):
        return ""
    if scripts.get(_BUILD):
        return _BUILD
    texts = {name: str(text or "") for name, text in scripts.items()}
    terminating = {
        name: text
        for name, text in texts.items()
        if not _RUN_SCRIPT_NAME.match(name) and not _NO_OUTPUT_FLAGS.search(text)
    }
    output = re.compile(
        rf"(?:>|\s-o|\s--out[\w-]*)[ =]*(?:\./)?{re.escape(package_main(code) or '/')}(?![\w./-])"
    )
    by_output = (name for name, text in terminating.items() if output.search(text))
    by_name = (
        name
        for name, text in terminating.items()
        if _BUILD_SCRIPT_NAME.match(name) and _COMPILER_COMMAND.search(text)
    )
    return next(by_output, "") or next(by_name, "")


def server_build_script(code: Mapping[str, bytes]) -> str:
    """Return the name of the script that builds a web application, as buildpacks choose it, or ""."""
    scripts = read_package_json(code).get("scripts")
    names = ("heroku-postbuild", "gcp-build") if isinstance(scripts, dict) else ()
    return next((name for name in names if scripts and scripts.get(name)), "") or build_script_name(code)


def uses_development_packages(code: Mapping[str, bytes], command: str) -> bool:
    """Return whether a command names a package that is only a development dependency."""
    package = read_package_json(code)
    production, development = (package.get(group) or {} for group in ("dependencies", "devDependencies"))
    if not (isinstance(production, dict) and isinstance(development, dict)):
        return False
    words = {word.partition("/")[0] for word in command.split()}
    return bool(words & (development.keys() - production.keys()))


def _build_script(code: Mapping[str, bytes]) -> str:
    """Return the project's build script, or "" if it has none."""
    name = build_script_name(code)
    return str(read_package_json(code)["scripts"][name]) if name else ""


# Determines whether Node.js can run TypeScript directly or it must be compiled.
#
# Node.js only strips types, and imports files by their exact paths. Code that it can run is not compiled.
# Sources are searched with patterns, so a comment can cause an unnecessary compilation.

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
