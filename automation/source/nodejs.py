"""Builds JavaScript and TypeScript functions: the handler's name and the Dockerfile.

The tool that wrote the lock file installs the packages (nodejs_project.py), with the whole project in place.
If only manifests can affect the installation, it is a separate layer before the code. Packages with install
scripts are then installed again with the project in place, as on the developer's machine. npm's hidden lock
file lists these packages. For other tools, the build searches the installed packages.

A project that cannot run as it is gets an earlier stage. That stage runs the project's `build` script with
development dependencies, or else compiles its TypeScript (runtimes/nodejs/wrapper/compile_typescript.js). The
function's image has that stage's output instead of the uploaded files.

Without a `build` script, the build uses the script that names `main` as its output, or one such as `compile`
or `prepare` that runs a compiler. The project's own `prepare` script runs last. If it fails, its changes are
reverted.

The module has no side effects.
"""

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath
from types import MappingProxyType
from typing import Final, NamedTuple

from automation.source import monorepos
from automation.source.code import Code, as_code
from automation.source.dockerfile_parts import (
    IMAGE,
    START_SCRIPT,
    Toolchain,
    final_instructions,
    require_match,
)
from automation.source.entry_points import Application
from automation.source.handler_files import TYPESCRIPT
from automation.source.manifest_files import InvalidManifest, read_package_json
from automation.source.nodejs_build_scripts import (
    build_script_name,
    imports_build_output,
    lacks_compiler,
    lacks_sources,
    list_unbuilt_packages,
    server_build_script,
    uses_development_packages,
)
from automation.source.nodejs_project import (
    DEPENDENCY_GROUPS,
    FOLDER,
    Packages,
    read_linked_packages,
    read_packages,
)
from automation.source.script_encodings import reject_misencoded_scripts
from automation.source.start_commands import find_start_command
from automation.source.typescript import (
    COMPILER,
    TYPESCRIPT_COMPILER,
    Compilation,
    choose_compilation,
    needs_decorator_metadata,
)
from components.manifests.function import OWN_SERVER
from components.settings.builds import INDEX_URL

HANDLER: Final = re.compile(r"[A-Za-z0-9_@(\[][A-Za-z0-9_@+=,()\[\]./-]{0,300}")
_SCRIPT: Final = re.compile(r"[\w:.-]+", re.ASCII)
_MANIFEST: Final = "package.json"
_INHERITED_SETTINGS: Final = (".npmrc", ".yarnrc", ".yarnrc.yml", "pnpm-workspace.yaml")
"""Files that Yarn or pnpm also read in the folders above a project."""
_EXTENSIONS: Final = (".js", ".mjs", ".cjs", ".ts", ".mts", ".cts")
"""Extensions of modules, in the order in which the wrapper tries them."""
_WITHOUT_GIT: Final = re.compile(r"slim|alpine")

_COPY_WRAPPER: Final = "COPY wrapper ../wrapper\n"
_COPY_CODE: Final = "COPY code ./\n"
_COPY_BUILD_OUTPUT: Final = "COPY --from=build /app/code ./\n"

# npm 12 installs packages from git and URLs, and runs scripts, only with options that older versions ignore.
_NPM_FLAGS: Final = "--no-audit --no-fund --no-update-notifier --fetch-retries=5"
_ALLOW_REMOTE_FLAGS: Final = " --allow-git=all --allow-remote=all"
_ALLOW_SCRIPTS_FLAG: Final = " --dangerously-allow-all-scripts=true"
_YARN_NO_SCRIPTS: Final = "export YARN_ENABLE_SCRIPTS=false && "
_YARN_CREDENTIALS: Final = 'ln -s "${NPM_CONFIG_USERCONFIG%/*}/.yarnrc.yml" ../.yarnrc.yml'
"""Yarn 2 and newer has no variable for the path of a settings file, but reads those of all parent folders."""
_FIND_INSTALL_SCRIPTS: Final = (
    "find node_modules -name binding.gyp; "
    """find node_modules -name package.json -exec grep -lE '"(pre|post)?install"' {} +"""
)
"""Lists packages that may have install scripts."""


def generate_files(
    code: Mapping[str, bytes],
    tools: Toolchain,
    entry: str,
    named: str = "",
    repository: Mapping[str, bytes] = MappingProxyType({}),
    folder: str = "",
    web: Application | None = None,
) -> tuple[str, dict[str, bytes]]:
    """Return the handler's name and the generated files for an entry file.

    `named` is the handler in the event, if any. `repository` is the code of a monorepo, and `folder` is the
    function's folder in it. `web` is the application, if the function is one. Raises InvalidManifest.
    """
    reject_misencoded_scripts(as_code(repository or code))
    is_generated = entry not in code
    is_server = named == OWN_SERVER
    is_declared = web is not None and web.runs_build
    script = server_build_script(code) if is_declared else build_script_name(code)
    needs_build = (
        bool(script) if is_server or is_declared else is_generated or imports_build_output(code, entry)
    )
    command = find_start_command(code) if is_server and is_declared and isinstance(code, Code) else None
    # Packages outside the function's folder are imported by name, which a source search cannot follow.
    has_shared_typescript = any(
        path.endswith(TYPESCRIPT) and not path.startswith(f"{folder}/") for path in repository if folder
    )
    if needs_build or is_server or not entry.endswith(TYPESCRIPT):
        compilation = Compilation.NONE
    elif has_shared_typescript:
        compilation = Compilation.FULL
    else:
        compilation = choose_compilation(code, entry, tools.base_image, repository)
    is_renamed = is_generated or compilation is Compilation.FULL
    handler = named or f"{_stem(entry) if is_renamed else _module(code, entry)}.handler"
    if not HANDLER.fullmatch(handler):
        raise InvalidManifest(f"the path of the handler file {entry} must not contain spaces; rename it")
    has_git = not _WITHOUT_GIT.search(tools.base_image)
    root = _find_project_root(code, repository, folder)

    def project_packages_for(*, development: bool = False) -> Packages | None:
        project_packages = read_packages(root.project, git=has_git, development=development)
        if project_packages is None:
            return None
        return _check_parent_folders(
            replace(project_packages, place=root.place, member=root.member), repository
        )

    packages = project_packages_for(
        development=bool(command and uses_development_packages(code, command.text))
    )
    manifests = {}
    if packages:
        manifests = {f"manifests/unprepared/{path}": data for path, data in packages.unprepared.items()}
        manifests |= {f"manifests/own/{path}": root.project[path] for path in packages.unprepared}
    build_stage = ""
    if compilation is not Compilation.NONE:
        build_stage = _typescript_stage(
            tools,
            posixpath.join(folder, entry),
            compilation,
            metadata=needs_decorator_metadata(repository or code),
        )
    # The compiler finds the sources of shared packages by itself.
    shared = list_unbuilt_packages(repository, folder) if folder and compilation is Compilation.NONE else []
    if needs_build or shared:
        dev_packages = project_packages_for(development=True)
        if needs_build and lacks_compiler(code, locked=bool(dev_packages and dev_packages.lock)):
            raise InvalidManifest(
                f"the {build_script_name(code)} script in package.json runs tsc, but no dependency provides "
                "it; run `npm install --save-dev typescript`"
            )
        if needs_build and lacks_sources(code, repository):
            raise InvalidManifest(
                f"the {build_script_name(code)} script in package.json runs tsc, but the upload has no "
                "tsconfig.json and no TypeScript files; if .funcignore lists them, remove those lines"
            )
        linked = [replace(each, development=each.place in dict(shared)) for each in root.linked]
        dev_packages = replace(dev_packages, member="") if dev_packages and shared else dev_packages
        build_stage = _build_script_stage(
            tools, entry, dev_packages, linked, folder, script if needs_build else "", shared
        )
    text = dockerfile(tools, handler, packages, build_stage, folder, root.linked)
    return handler, {**manifests, "Dockerfile": text.encode()}


def _stem(entry: str) -> str:
    return entry.removesuffix(PurePosixPath(entry).suffix)


def _module(code: Mapping[str, bytes], entry: str) -> str:
    """Return the entry file without its extension, unless the wrapper would then load another file."""
    stem = _stem(entry)
    return (
        stem if next((end for end in _EXTENSIONS if stem + end in code), "") == entry[len(stem) :] else entry
    )


class _ProjectRoot(NamedTuple):
    """The project that provides a function's packages: its own, or the nearest one above it."""

    project: Mapping[str, bytes]
    place: str = ""
    """Its folder in the code of a monorepo."""
    member: str = ""
    """Its folder if it is a workspace member. The workspace is then the project."""
    linked: Sequence[Packages] = ()
    """The dependencies of other packages whose files may be imported."""


def _find_project_root(
    code: Mapping[str, bytes], repository: Mapping[str, bytes], folder: str
) -> _ProjectRoot:
    if not isinstance(repository, Code) or not folder:
        return _ProjectRoot(code)
    root = monorepos.find_project_root(repository, folder, _MANIFEST)
    if _MANIFEST in repository and (
        read_package_json(repository).get("workspaces") or "pnpm-workspace.yaml" in repository
    ):
        return _ProjectRoot(repository, member=root or "")
    with_dependencies = {
        path.removesuffix(_MANIFEST).rstrip("/")
        for path in repository
        if posixpath.basename(path) == _MANIFEST
        and "node_modules" not in path.split("/")
        and any(map(read_package_json(repository, path).get, DEPENDENCY_GROUPS[:3]))
    }
    other_folders = sorted(
        candidate
        for candidate in with_dependencies
        if candidate != root and (not candidate or FOLDER.fullmatch(candidate))
    )
    if root is None:
        if not other_folders:
            return _ProjectRoot(code)
        root = other_folders.pop(0)
    linked = [
        _check_parent_folders(
            read_linked_packages(monorepos.files_under(repository, place), place), repository
        )
        for place in other_folders
    ]
    return _ProjectRoot(monorepos.files_under(repository, root), root, linked=linked)


def _check_parent_folders(packages: Packages, repository: Mapping[str, bytes]) -> Packages:
    """Return the packages without `manifests` if files above their folder affect the installation."""
    settings = monorepos.list_inherited_paths(packages.place, *_INHERITED_SETTINGS)
    manifests = monorepos.list_inherited_paths(packages.place, _MANIFEST)
    has_settings = packages.tool != "npm" and any(path in repository for path in settings)
    is_member = any(read_package_json(repository, path).get("workspaces") for path in manifests)
    return replace(packages, manifests=()) if has_settings or is_member else packages


def dockerfile(
    tools: Toolchain,
    handler: str,
    packages: Packages | None,
    build_stage: str = "",
    folder: str = "",
    linked: Sequence[Packages] = (),
) -> str:
    """Return the Dockerfile of a Node.js function. Raises ValueError.

    Packages are installed in the code's folder. `build_stage` is the stage that generates the code, if any.
    `folder` is the function's folder in a monorepo, and `linked` has the packages of its shared code.
    """
    steps = _install_steps(packages, linked, tools, _COPY_BUILD_OUTPUT if build_stage else _COPY_CODE)
    options = ["--enable-source-maps"] if build_stage else []
    command = [*START_SCRIPT, "node", *options, "/app/wrapper/main.js"]
    return (
        f"{build_stage}FROM {require_match('base_image', tools.base_image, IMAGE)}\n{tools.arguments}"
        "ENV NODE_ENV=production PORT=8080\n"
        f"WORKDIR /app/code\n{''.join(steps)}{'' if build_stage or not packages else _prepare_step(packages)}"
        f'ENV HANDLER="{require_match("handler", handler, HANDLER)}"\n'
        f"{final_instructions(command, posixpath.join('/app/code', folder).rstrip('/'))}"
    )


def _build_script_stage(
    tools: Toolchain,
    entry: str,
    packages: Packages | None,
    linked: Sequence[Packages],
    folder: str,
    script: str,
    shared: Sequence[tuple[str, str]],
) -> str:
    """Return the stage that runs the build scripts of shared packages, and then the project's, if any.

    Development packages stay in it.
    """
    effective = packages or Packages(folders=())
    steps = "".join(_install_steps(packages, linked, tools, _COPY_CODE))
    # In a workspace, packages are also installed in the top folder.
    installed = [
        posixpath.relpath(posixpath.join(project.place, path), folder or ".")
        for project in (*linked, effective)
        for path in project.folders
    ]
    remove = "".join(f' && rm -rf "{path}"' for path in installed)
    run = f"{_tool_command(effective, _mirror(tools))} run"
    shared_steps = "".join(
        f"RUN cd code/{require_match('folder', place, FOLDER)} && {run} "
        f"{require_match('script', name, _SCRIPT)}\n"
        for place, name in shared
    )
    own = f"{run} {require_match('script', script, _SCRIPT)} && " if script else ""
    return (
        f"{_stage_header(tools)}{steps}{_prepare_step(effective)}{shared_steps}"
        f"RUN cd {posixpath.normpath(f'code/{folder}')} && {own}"
        f"(ls -d {require_match('entry', _stem(entry), HANDLER)}* > /dev/null || "
        f"(echo 'error: the script {script} has not written {entry}' && exit 1)){remove}\n"
    )


def _typescript_stage(tools: Toolchain, entry: str, compilation: Compilation, *, metadata: bool) -> str:
    """Return the stage that compiles TypeScript. Its first layers are the same for all functions."""
    registry = f"--registry={mirror} " if (mirror := _mirror(tools)) else ""
    packages = f"{COMPILER} {TYPESCRIPT_COMPILER}" if metadata else COMPILER
    argument = "--in-place" if compilation is Compilation.IN_PLACE else require_match("entry", entry, HANDLER)
    return (
        f"{_stage_header(tools)}WORKDIR /app/compiler\n"
        f"RUN npm install --no-package-lock --ignore-scripts {_NPM_FLAGS} {registry}{packages}\n"
        f"WORKDIR /app/code\n{_COPY_WRAPPER}{_COPY_CODE}WORKDIR /app\n"
        f"RUN cd code && node ../wrapper/compile_typescript.js {argument}\n"
    )


def _stage_header(tools: Toolchain) -> str:
    image = require_match("base_image", tools.base_image, IMAGE)
    return f"FROM {image} AS build\n{tools.arguments}WORKDIR /app/code\n"


def _mirror(tools: Toolchain) -> str:
    return require_match("mirror", tools.mirror, INDEX_URL) if tools.mirror else ""


def _install_steps(
    packages: Packages | None, linked: Sequence[Packages], tools: Toolchain, copy_code: str
) -> list[str]:
    """Return the instructions in the order that makes best use of the layer cache.

    They start in /app/code, and end in /app.
    """
    before_code, after_code = [], []
    for project in (*linked, *([packages] if packages else [])):
        install = _install_command(project, _mirror(tools))
        if tools.private and _is_yarn_berry(project):
            install = f"{_YARN_CREDENTIALS} && {install} && rm ../.yarnrc.yml"
        before_code += _run_in(project.place, _install_before_code(project, install))
        after_code += _run_in(project.place, _install_after_code(project, install))
    return [*before_code, _COPY_WRAPPER, copy_code, *after_code, "WORKDIR /app\n"]


def _run_in(place: str, steps: list[str]) -> list[str]:
    """Return steps that run in a folder of the code, and then leave it."""
    return [f"WORKDIR /app/code/{place}\n", *steps, "WORKDIR /app/code\n"] if place and steps else steps


def _install_before_code(packages: Packages, install: str) -> list[str]:
    """Return the steps that install packages from their manifests alone, without install scripts."""
    if not packages.manifests:
        return []
    sources: dict[str, list[str]] = {}
    for name in packages.manifests:
        target = posixpath.join(".", posixpath.dirname(name), "")
        sources.setdefault(target, []).append(posixpath.join("code", packages.place, name))
    command = f"{_YARN_NO_SCRIPTS}{install}" if _is_yarn_berry(packages) else f"{install} --ignore-scripts"
    return [*(f"COPY {' '.join(paths)} {target}\n" for target, paths in sources.items()), f"RUN {command}\n"]


def _install_after_code(packages: Packages, install: str) -> list[str]:
    """Return the steps that install packages with the project in place, if they need it."""
    if not packages.manifests:
        remove = "".join(f'rm -rf "{folder}" && ' for folder in packages.foreign)
        return _install_without_prepare(packages, f"RUN {remove}{install}\n")
    if not packages.maybe_scripts:
        return []
    no_scripts_check = "! grep -q hasInstallScript node_modules/.package-lock.json"
    if packages.tool != "npm":
        no_scripts_check = f"! ({_FIND_INSTALL_SCRIPTS}) | grep -q ."
    installed = " ".join(packages.folders)
    return _install_without_prepare(
        packages, f"RUN {no_scripts_check} || (rm -rf {installed} && {install})\n"
    )


def _install_command(packages: Packages, mirror: str) -> str:
    """Return the install command. It fails if package.json and the lock file disagree.

    Engine checks are off, because functions get a newer Node.js if the version that they name is no longer
    supported.
    """
    registry = f" --registry={mirror}" if mirror else ""
    tool = _tool_command(packages, mirror)
    if packages.tool == "npm":
        command = "ci" if packages.lock else "install --no-package-lock"
        groups = "--include=dev" if packages.development else "--omit=dev"
        scripts = _ALLOW_SCRIPTS_FLAG if packages.allow_scripts else ""
        member = f" --workspace={packages.member} --include-workspace-root" if packages.member else ""
        engines = " --engine-strict=false" if packages.strict else ""
        return (
            f"{tool} {command} {groups} {_NPM_FLAGS}{_ALLOW_REMOTE_FLAGS}{scripts}{engines}{member}{registry}"
        )
    production_value = "=false" if packages.development else ""
    if packages.tool == "pnpm":
        frozen = "--frozen-lockfile" if packages.lock else "--no-frozen-lockfile"
        scripts = " --config.dangerouslyAllowAllBuilds=true" if packages.allow_scripts else ""
        engines = " --config.engine-strict=false" if packages.strict else ""
        return f"{tool} install --prod{production_value} {frozen}{scripts}{engines}{registry}"
    if not _is_yarn_berry(packages):
        frozen = " --frozen-lockfile" if packages.lock else ""
        return (
            f"{tool} install --production{production_value} --non-interactive{frozen} "
            f"--ignore-engines{registry}"
        )
    # Plug'n'Play would need a cache that is not in the image.
    frozen = "--immutable" if packages.lock else "--no-immutable"
    return f"rm -f .pnp.cjs .pnp.js .pnp.loader.mjs && {tool} install {frozen}"


def _tool_command(packages: Packages, mirror: str) -> str:
    """Return the command that runs the project's package manager."""
    if packages.tool == "npm":
        return "npm"
    # Runs in the parent folder, because npm refuses to run where devEngines names another tool.
    registry = f" --registry={mirror}" if mirror else ""
    tool = f"npm exec --prefix=.. --yes{registry} --package"
    if not _is_yarn_berry(packages):
        return f"{tool}={packages.tool}@{packages.version} -- {packages.tool}"
    # Not every patch version of Yarn is published.
    version = re.sub(r"^(\d+\.\d+\.\d+)", r"~\1", packages.version)
    server = f" YARN_NPM_REGISTRY_SERVER={mirror} YARN_UNSAFE_HTTP_WHITELIST=*" if mirror else ""
    return f'env YARN_NODE_LINKER=node-modules{server} {tool}="@yarnpkg/cli-dist@{version}" -- yarn'


def _is_yarn_berry(packages: Packages) -> bool:
    """Return whether the tool is Yarn 2 or newer, which is a different program from Yarn 1."""
    return packages.tool == "yarn" and not packages.version.startswith("1")


def _install_without_prepare(packages: Packages, install: str) -> list[str]:
    """Return installation steps that skip the project's own `prepare` script."""
    if not packages.unprepared:
        return [install]
    return ["COPY manifests/unprepared ./\n", install, "COPY manifests/own ./\n"]


def _prepare_step(packages: Packages) -> str:
    """Return the step that runs `prepare`. It may fail without devDependencies, and is then reverted."""
    folders = [PurePosixPath(packages.place, path).parent for path in packages.unprepared]
    if not folders:
        return ""
    force = "" if packages.tool == "npm" else " --force"
    scripts = " && ".join(f'(cd "code/{folder}" && npm run{force} prepare)' for folder in folders)
    revert = (
        "rm -rf code && mv before code && echo The prepare script failed: the function is built without it"
    )
    return f"RUN cp -Rl code before && ({{ {scripts}; }} || ({revert})) && rm -rf before\n"
