"""Reads a JavaScript project's packages, and finds its package manager.

Package managers read their own files. This module reads them only to find the tool and version that wrote the
lock file, and to decide whether the installation can be a separate layer. It can if it depends only on
manifests. The module has no side effects.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import Any, Final

from automation.source.limits import parent_folders
from automation.source.manifest_files import InvalidManifest, read_json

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
_FILE_REFERENCE_KEYS: Final = frozenset(("overrides", "patchedDependencies", "packageExtensions"))
"""Keys of package.json that may point to files of the folder."""
_YARN_PNPM_FILE_REFERENCE_KEYS: Final = frozenset(("resolutions", "pnpm"))
_YARN_PNPM_FILES: Final = (".yarn/", ".yarnrc", ".pnp", "pnpm-workspace.")
"""Files that Yarn and pnpm read and npm ignores."""

FOLDER: Final = re.compile(r"[\w@.+-]+(?:/[\w@.+-]+)*", re.ASCII)
"""A folder that a Dockerfile can name without quotes."""
_MAX_COPIED_MEMBERS: Final = 20
"""Each member's manifest is a layer, and container runtimes limit the number of layers."""

_REGISTRY_SPEC: Final = re.compile(
    r"(?:npm:@?[^:@]+@)?(?!\.)[\w^~<>=|*.+ -]*(?<!\.tgz)(?<!\.tar)(?<!\.tar\.gz)"
)
"""A version, a range or a tag of a package in a registry."""
_GIT: Final = re.compile(
    r"git[+:@].*|(?:github|gitlab|bitbucket|gist):.*|ssh:.*|https?:[^#]*\.git(?:#.*)?"
    r"|https?://(?:github\.com|gitlab\.com|bitbucket\.org)/[^/]+/[^/#]+(?:#.*)?|[\w-][\w.-]*/[\w.-]+(?:#.*)?"
)
_HOSTED_GIT_SPEC: Final = re.compile(
    r"(?:(?:github|gitlab|bitbucket):|[\w-][\w.-]*/|.*[/@](?:github\.com|gitlab\.com|bitbucket\.org)[/:]).*",
    re.DOTALL,
)
"""Commits on these hosts are downloaded as archives, without git."""

_PLAIN_SETTING: Final = re.compile(
    r"\s*(?:[#;].*|(?:(?:@[\w.-]+:)?registry|(?:legacy|strict)-peer-deps|save-(?:exact|prefix)|engine-strict"
    r"|audit|fund|progress|loglevel|update-notifier)\s*=.*)?"
)
"""Lines of .npmrc that name no file."""
_PLAIN_YARN_SETTING: Final = re.compile(
    r"\s*(?:#.*|(?:nodeLinker|npmRegistryServer|compressionLevel|enable\w+|nmMode):[^{\[]+)?"
)
"""Lines of .yarnrc.yml that name no file."""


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
    folders: tuple[str, ...] = ("node_modules",)
    """All folders that packages are installed in."""
    development: bool = False
    """Whether development dependencies are installed too."""
    unprepared: Mapping[str, bytes] = field(default_factory=dict)
    """Manifests that have a `prepare` script, without that script, by path."""
    place: str = ""
    """The project's folder in the code of a monorepo."""
    member: str = ""
    """The project's folder in a workspace. Other members may need packages that it does not."""


def read_packages(code: Mapping[str, bytes], *, git: bool, development: bool = False) -> Packages | None:
    """Return how to install the packages in package.json, or None. Raises InvalidManifest.

    `git` says whether the build image has git. `development` includes development dependencies.
    """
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
        (bool(members or package.get("workspaces")) and not (tool == "npm" and _are_plain(code, members)))
        or _reads_other_files(code, package)
        or (tool != "npm" and _yarn_or_pnpm_reads_other_files(code, package))
        or any(marker in locked for marker in ("hasInstallScript", "requiresBuild: true"))
    )
    manifests = ["package.json", *(name for name in locks if LOCKS[name] == tool), ".npmrc", *members]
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
        foreign=tuple(sorted(folders & parent_folders(code))),
        folders=tuple(sorted(folders)),
        development=development,
        unprepared=dict(_manifests_without_prepare(code, [*members, "package.json"])),
    )


def read_linked_packages(code: Mapping[str, bytes], place: str) -> Packages:
    """Return how npm installs the dependencies of shared code, whose files are `code`."""
    lock = "package-lock.json" if "package-lock.json" in code else ""
    package, locked = _manifest(code, "package.json"), _decode_config_file(code, lock)
    is_plain = _is_plain(code, package) and "hasInstallScript" not in locked
    names = ("package.json", "package-lock.json", "npm-shrinkwrap.json", ".npmrc")
    return Packages(
        lock=lock,
        manifests=tuple(name for name in names if name in code) if is_plain else (),
        maybe_scripts='"packages"' not in locked,
        place=place,
    )


def _are_plain(code: Mapping[str, bytes], members: Sequence[str]) -> bool:
    """Return whether npm can install a workspace's members from their manifests alone."""
    folders = [path.removesuffix("package.json") for path in members]
    packages = [_manifest(code, path) for path in members]
    other_files = tuple(f"{folder}{name}" for folder in folders for name in ("node_modules/", "binding.gyp"))
    return (
        len(members) <= _MAX_COPIED_MEMBERS
        and all(map(FOLDER.fullmatch, members))
        and not any(path.startswith(other_files) for path in code)
        # npm links a member's commands only if their files exist.
        and all(
            _is_plain({}, package) and not package.keys() & {"bin", "directories"} for package in packages
        )
    )


def _is_plain(code: Mapping[str, bytes], package: Mapping[str, Any]) -> bool:
    """Return whether npm reads only manifests for a package whose `prepare` script it would also run."""
    scripts = package.get("scripts") or {}
    return not (
        _reads_other_files(code, package) or "workspaces" in package or scripts.keys() & _PREPARE_SCRIPTS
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


def _decode_config_file(code: Mapping[str, bytes], path: str) -> str:
    """Decode a tool's file as UTF-8, UTF-16 or UTF-32, replacing invalid characters."""
    data = code.get(path, b"")
    return data.decode(json.detect_encoding(data), "replace")
