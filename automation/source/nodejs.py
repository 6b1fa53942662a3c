"""Builds functions in JavaScript and TypeScript: the handler's name and the Dockerfile. Pure.

Packages are installed by the tool that wrote the lock (nodejs_project.py), with the whole project in place.
If only manifests can affect the installation, it is a layer of its own before the code. Packages with install
scripts are then installed again with the project in place, as on its author's machine. npm's hidden lock
lists these packages; for other tools the build searches the installed packages.

A project that cannot run as it is gets a stage before that. It runs the project's own `build` script with
developers' dependencies, or else compiles its TypeScript (runtimes/nodejs/wrapper/compile_typescript.js). The
function's image has the files that this stage leaves, in place of those that were sent.

Without a script `build` it is the one that names `main` as its output, or one such as `compile` or `prepare`
that runs a compiler. The project's own `prepare` runs last and may fail: then the files are as before it.
"""

import posixpath
import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import PurePosixPath
from types import MappingProxyType
from typing import Final, NamedTuple

from automation.source import monorepos
from automation.source.code import Code
from automation.source.handler_files import TYPESCRIPT, InvalidManifest, package_of
from automation.source.language_versions import IMAGE, Toolchain, checked, end
from automation.source.nodejs_project import (
    COMPILER,
    GROUPS,
    TYPESCRIPT_COMPILER,
    Packages,
    has_build,
    has_metadata,
    is_plain,
    is_used,
    lacks_compiler,
    name_of,
    read,
)
from components.manifests.function import OWN_SERVER
from components.settings.builds import INDEX_URL

HANDLER: Final = re.compile(r"[A-Za-z0-9_@(\[][A-Za-z0-9_@+=,()\[\]./-]{0,300}")
_SCRIPT: Final = re.compile(r"[\w:.-]+", re.ASCII)
_MANIFEST: Final = "package.json"
_LOCK: Final = "package-lock.json"
_PLACE: Final = re.compile(r"[\w@.+-]+(?:/[\w@.+-]+)*", re.ASCII)
_ENDINGS: Final = (".js", ".mjs", ".cjs", ".ts", ".mts", ".cts")
"""Extensions of modules, in the order in which the wrapper tries them."""
_WITHOUT_GIT: Final = re.compile(r"slim|alpine")

_COPY_WRAPPER: Final = "COPY wrapper ../wrapper\n"
_COPY_CODE: Final = "COPY code ./\n"
_COPY_MADE: Final = "COPY --from=build /app/code ./\n"

# npm 12 installs packages from git and URLs, and runs scripts, only with options that older versions ignore.
_NPM: Final = "--no-audit --no-fund --no-update-notifier --fetch-retries=5"
_ALLOWED: Final = " --allow-git=all --allow-remote=all"
_ALL_SCRIPTS: Final = " --dangerously-allow-all-scripts=true"
_QUIET_YARN: Final = "export YARN_ENABLE_SCRIPTS=false && "
_YARN_CREDENTIALS: Final = 'ln -s "${NPM_CONFIG_USERCONFIG%/*}/.yarnrc.yml" ../.yarnrc.yml'
"""Yarn 2 and newer has no variable for the path of a settings file, but reads those of all parent folders."""
_SCRIPTED: Final = (
    "find node_modules -name binding.gyp; "
    """find node_modules -name package.json -exec grep -lE '"(pre|post)?install"' {} +"""
)
"""Lists packages that may have install scripts."""


def files(
    code: Mapping[str, bytes],
    tools: Toolchain,
    entry: str,
    named: str = "",
    whole: Mapping[str, bytes] = MappingProxyType({}),
    folder: str = "",
) -> tuple[str, dict[str, bytes]]:
    """Return the handler's name and the generated files for an entry file.

    `named` is the handler in the event, if there is one. `whole` is the code of a monorepo, and `folder` the
    function's there. Raises InvalidManifest.
    """
    made = entry not in code
    is_server = named == OWN_SERVER
    built = has_build(code) if is_server else made or is_used(code, entry)
    # Packages beside the function are imported by name, which a search in their sources could not follow.
    beside = any(path.endswith(TYPESCRIPT) and not path.startswith(f"{folder}/") for path in whole if folder)
    compiled = not (built or is_server) and (
        not is_plain(code, entry, tools.base_image) or (beside and entry.endswith(TYPESCRIPT))
    )
    handler = named or f"{_stem(entry) if made or compiled else _module(code, entry)}.handler"
    if not HANDLER.fullmatch(handler):
        raise InvalidManifest(f"the path of the handler file {entry} must not contain spaces; rename it")
    git = not _WITHOUT_GIT.search(tools.base_image)
    home = _home(code, whole, folder)

    def packages_of(*, development: bool = False) -> Packages | None:
        found = read(home.project, git=git, development=development)
        if home.linked or (found and home.place):
            return replace(found or Packages(), manifests=(), place=home.place, linked=home.linked)
        return replace(found, member=home.member) if found else None

    packages = packages_of()
    own = {}
    if packages:
        own = {f"manifests/unprepared/{path}": data for path, data in packages.unprepared.items()}
        own |= {f"manifests/own/{path}": home.project[path] for path in packages.unprepared}
    before = ""
    if compiled:
        before = _compiling(tools, posixpath.join(folder, entry), metadata=has_metadata(whole or code))
    if built:
        needed = packages_of(development=True)
        if lacks_compiler(code, locked=bool(needed and needed.lock)):
            raise InvalidManifest(
                f"the {name_of(code)} script in package.json runs tsc, but no dependency provides it; run "
                "`npm install --save-dev typescript`"
            )
        before = _building(tools, entry, needed, folder, name_of(code))
    text = dockerfile(tools, handler, packages, before, folder)
    return handler, {**own, "Dockerfile": text.encode()}


def _stem(entry: str) -> str:
    return entry.removesuffix(PurePosixPath(entry).suffix)


def _module(code: Mapping[str, bytes], entry: str) -> str:
    """Return the entry file without its extension, unless the wrapper would then load another file."""
    stem = _stem(entry)
    return stem if next((end for end in _ENDINGS if stem + end in code), "") == entry[len(stem) :] else entry


class _Home(NamedTuple):
    """The project whose packages a function has: its own, or that of the nearest folder above."""

    project: Mapping[str, bytes]
    place: str = ""
    """Its folder in the code of a monorepo."""
    member: str = ""
    """The folder if it is a member of a workspace, which is then the project."""
    linked: Mapping[str, str] = MappingProxyType({})
    """Folders of other packages, whose files may be imported, each with its lock for npm."""


def _home(code: Mapping[str, bytes], whole: Mapping[str, bytes], folder: str) -> _Home:
    if not isinstance(whole, Code) or not folder:
        return _Home(code)
    place = monorepos.home(whole, folder, _MANIFEST)
    if _MANIFEST in whole and (package_of(whole).get("workspaces") or "pnpm-workspace.yaml" in whole):
        return _Home(whole, member=place or "")
    needy = {
        path.removesuffix(_MANIFEST).rstrip("/")
        for path in whole
        if posixpath.basename(path) == _MANIFEST
        and "node_modules" not in path.split("/")
        and any(map(package_of(whole, path).get, GROUPS[:3]))
    }
    others = sorted(each for each in needy if each != place and (not each or _PLACE.fullmatch(each)))
    if place is None:
        if not others:
            return _Home(code)
        place = others.pop(0)
    linked = {each or ".": _LOCK if posixpath.join(each, _LOCK) in whole else "" for each in others}
    return _Home(monorepos.inside(whole, place), place, linked=linked)


def dockerfile(
    tools: Toolchain, handler: str, packages: Packages | None, before: str = "", folder: str = ""
) -> str:
    """Return the Dockerfile of a Node.js function; packages are in the code's folder. Raises ValueError.

    `before` is the stage that makes the code, if there is one; `folder` is the function's in a monorepo.
    """
    steps = _steps(packages, tools, _COPY_MADE if before else _COPY_CODE)
    command = ["node", *(["--enable-source-maps"] if before else []), "/app/wrapper/main.js"]
    return (
        f"{before}FROM {checked('base_image', tools.base_image, IMAGE)}\n{tools.arguments}"
        "ENV NODE_ENV=production PORT=8080\n"
        f"WORKDIR /app/code\n{''.join(steps)}{'' if before or not packages else _prepare(packages)}"
        f'ENV HANDLER="{checked("handler", handler, HANDLER)}"\n'
        f"{end(command, posixpath.join('/app/code', folder).rstrip('/'))}"
    )


def _building(tools: Toolchain, entry: str, packages: Packages | None, folder: str, script: str) -> str:
    """Return the stage that runs the project's own build. Developers' packages stay in it."""
    known = packages or Packages()
    steps = "".join(_steps(packages, tools, _COPY_CODE))
    # In a workspace they are in its top folder, too.
    installed = [
        posixpath.relpath(posixpath.join(known.place, each), folder or ".") for each in known.folders
    ]
    remove = "".join(f' && rm -rf "{each}"' for each in installed)
    checked("script", script, _SCRIPT)
    return (
        f"{_stage(tools)}{steps}{_prepare(known)}"
        f"RUN cd {posixpath.normpath(f'code/{folder}')} && {_tool(known, _mirror(tools))} run {script} && "
        f"(ls -d {checked('entry', _stem(entry), HANDLER)}* > /dev/null || "
        f"(echo 'error: the script {script} has not written {entry}' && exit 1)){remove}\n"
    )


def _compiling(tools: Toolchain, entry: str, *, metadata: bool) -> str:
    """Return the stage that compiles TypeScript. Its first layers are the same for all functions."""
    registry = f"--registry={mirror} " if (mirror := _mirror(tools)) else ""
    packages = f"{COMPILER} {TYPESCRIPT_COMPILER}" if metadata else COMPILER
    return (
        f"{_stage(tools)}WORKDIR /app/compiler\n"
        f"RUN npm install --no-package-lock --ignore-scripts {_NPM} {registry}{packages}\n"
        f"WORKDIR /app/code\n{_COPY_WRAPPER}{_COPY_CODE}WORKDIR /app\n"
        f"RUN cd code && node ../wrapper/compile_typescript.js {checked('entry', entry, HANDLER)}\n"
    )


def _stage(tools: Toolchain) -> str:
    image = checked("base_image", tools.base_image, IMAGE)
    return f"FROM {image} AS build\n{tools.arguments}WORKDIR /app/code\n"


def _mirror(tools: Toolchain) -> str:
    return checked("mirror", tools.mirror, INDEX_URL) if tools.mirror else ""


def _steps(packages: Packages | None, tools: Toolchain, copy_code: str) -> list[str]:
    """Return the instructions in the order that makes best use of the layer cache."""
    copy_code = f"{_COPY_WRAPPER}{copy_code}"
    if packages is None:
        return [copy_code, "WORKDIR /app\n"]
    install = _command(packages, _mirror(tools))
    if tools.private and _is_new_yarn(packages):
        install = f"{_YARN_CREDENTIALS} && {install} && rm ../.yarnrc.yml"
    if not packages.manifests:
        remove = "".join(f'rm -rf "{folder}" && ' for folder in packages.foreign)
        steps = [
            copy_code,
            *_around(packages, _mirror(tools)),
            *_unprepared(packages, f"RUN {remove}{install}\n"),
        ]
    else:
        names = " ".join(f"code/{name}" for name in packages.manifests)
        quiet = f"{_QUIET_YARN}{install}" if _is_new_yarn(packages) else f"{install} --ignore-scripts"
        steps = [f"COPY {names} ./\n", f"RUN {quiet}\n", copy_code]
        if packages.maybe_scripts:
            whole = "! grep -q hasInstallScript node_modules/.package-lock.json"
            if packages.tool != "npm":
                whole = f"! ({_SCRIPTED}) | grep -q ."
            steps += _unprepared(packages, f"RUN {whole} || (rm -rf node_modules && {install})\n")
    return [*steps, "WORKDIR /app\n"]


def _around(packages: Packages, mirror: str) -> list[str]:
    """Return what the packages that a project links to need, and the change to the project's folder."""
    linked = {folder: _command(Packages(lock=lock), mirror) for folder, lock in packages.linked.items()}
    return [
        *(f"RUN cd {folder} && {install}\n" for folder, install in linked.items()),
        *([f"WORKDIR /app/code/{packages.place}\n"] if packages.place else []),
    ]


def _command(packages: Packages, mirror: str) -> str:
    """Return the command that installs the packages; it fails if package.json and the lock disagree.

    Functions get a newer Node.js where the one that they name is not supported any more, so none is refused.
    """
    registry = f" --registry={mirror}" if mirror else ""
    tool = _tool(packages, mirror)
    if packages.tool == "npm":
        command = "ci" if packages.lock else "install --no-package-lock"
        groups = "--include=dev" if packages.development else "--omit=dev"
        scripts = _ALL_SCRIPTS if packages.allow_scripts else ""
        member = f" --workspace={packages.member} --include-workspace-root" if packages.member else ""
        engines = " --engine-strict=false" if packages.strict else ""
        return f"{tool} {command} {groups} {_NPM}{_ALLOWED}{scripts}{engines}{member}{registry}"
    wanted = "=false" if packages.development else ""
    if packages.tool == "pnpm":
        frozen = "--frozen-lockfile" if packages.lock else "--no-frozen-lockfile"
        scripts = " --config.dangerouslyAllowAllBuilds=true" if packages.allow_scripts else ""
        engines = " --config.engine-strict=false" if packages.strict else ""
        return f"{tool} install --prod{wanted} {frozen}{scripts}{engines}{registry}"
    if not _is_new_yarn(packages):
        frozen = " --frozen-lockfile" if packages.lock else ""
        return f"{tool} install --production{wanted} --non-interactive{frozen} --ignore-engines{registry}"
    # Plug'n'Play would need a cache that is not in the image.
    frozen = "--immutable" if packages.lock else "--no-immutable"
    return f"rm -f .pnp.cjs .pnp.js .pnp.loader.mjs && {tool} install {frozen}"


def _tool(packages: Packages, mirror: str) -> str:
    """Return how the project's package manager is called."""
    if packages.tool == "npm":
        return "npm"
    # Runs in the parent folder, because npm refuses to run where devEngines names another tool.
    registry = f" --registry={mirror}" if mirror else ""
    tool = f"npm exec --prefix=.. --yes{registry} --package"
    if not _is_new_yarn(packages):
        return f"{tool}={packages.tool}@{packages.version} -- {packages.tool}"
    # Not every patch version of Yarn is published.
    version = re.sub(r"^(\d+\.\d+\.\d+)", r"~\1", packages.version)
    server = f" YARN_NPM_REGISTRY_SERVER={mirror} YARN_UNSAFE_HTTP_WHITELIST=*" if mirror else ""
    return f'env YARN_NODE_LINKER=node-modules{server} {tool}="@yarnpkg/cli-dist@{version}" -- yarn'


def _is_new_yarn(packages: Packages) -> bool:
    """Return whether the tool is Yarn 2 or newer, which is another program than Yarn 1."""
    return packages.tool == "yarn" and not packages.version.startswith("1")


def _unprepared(packages: Packages, install: str) -> list[str]:
    """Return an installation that does not run the project's own `prepare`."""
    if not packages.unprepared:
        return [install]
    return ["COPY manifests/unprepared ./\n", install, "COPY manifests/own ./\n"]


def _prepare(packages: Packages) -> str:
    """Return the step that runs `prepare`. It may fail without devDependencies, and is undone then."""
    folders = [PurePosixPath(packages.place, path).parent for path in packages.unprepared]
    if not folders:
        return ""
    force = "" if packages.tool == "npm" else " --force"
    scripts = " && ".join(f'(cd "code/{folder}" && npm run{force} prepare)' for folder in folders)
    back = "rm -rf code && mv before code && echo The prepare script failed: the function is built without it"
    return f"RUN cp -Rl code before && ({{ {scripts}; }} || ({back})) && rm -rf before\n"
