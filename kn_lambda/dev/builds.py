"""Prepares a function's code and packages on this machine, as its image build would."""

import functools
import os
import re
import shutil
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from automation.events.configuration import (
    NEW_FUNCTION_CONFIGURATION,
    PAYLOAD_FORMAT_1,
    WITH_AWS_VARIABLES,
    Configuration,
)
from automation.events.field_readers import Fields, section
from automation.events.function_spec.scalars import read_scalars
from automation.events.function_spec.source import parse_runtime
from automation.source import (
    go,
    go_programs,
    handler_selection,
    language_versions,
    languages,
    monorepos,
    nodejs,
    python,
    web_builds,
)
from automation.source.aws_lambda_code import is_aws_lambda_code, reads_payload_format_1
from automation.source.code import Code
from automation.source.dockerfile_parts import Toolchain
from automation.source.go import GO_FOLDER, GO_MAIN
from automation.source.go_files import HandlerLocation, locate_handler
from automation.source.handler_files import TYPESCRIPT
from automation.source.manifest_files import InvalidManifest
from automation.source.protocols import LAMBDA, parse_setting
from automation.source.start_commands import apply_command, find_start_command
from automation.specs.variables import variables_of
from components.manifests.function import OWN_SERVER
from components.manifests.function_variables import RESERVED
from kn_common.uploads.gitignore import folders_up_to_root
from kn_lambda import child_processes, platform_code
from kn_lambda.dev.copies import copy_files, mirror_project, remove_code
from kn_lambda.dev.interpreters import Interpreter, select_interpreter, warn_about_version
from kn_lambda.dev.nodejs_builds import NodejsBuild
from kn_lambda.dev.packages import (
    find_own_packages,
    install_packages,
    prepend_to_path,
    reject_uninstalled_workspace,
)
from kn_lambda.dev.proxy import prepare_proxy
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.monorepo_files import find_dependencies, merge_contents
from kn_lambda.project.project_files import collect_contents, list_files, read_code

_WRAPPER_CONCURRENCY: Final = 100
"""The default of MAX_CONCURRENCY. A higher containerConcurrency does not raise it."""


def prepare_command(
    folder: Path,
    work_dir: Path,
    explicit_handler: str,
    report: Callable[[str], None],
    spec: Mapping[str, Any],
) -> tuple[list[str], str, Configuration]:
    """Prepare the function, and return its command, handler and default configuration.

    `work_dir` holds generated files. `explicit_handler` is the handler, if specified. `report` receives
    progress messages for slow steps. Raises CommandError.
    """
    files = list_files(folder, explicit_handler)
    code, _ = apply_command(read_code(files), explicit_handler)
    dependencies = find_dependencies(folder, files.values())
    # A monorepo's package manager installs the packages, possibly in a parent folder.
    search_folders = folders_up_to_root(folder) if dependencies.installed else [folder]
    try:
        selection = handler_selection.select(code, None, explicit_handler)
        detected = selection.handler
        for note in selection.notes:
            report(note)
        handler_name = detected.name_for_wrapper(code)
        language = detected.language.name
        if detected.language is languages.DOCKERFILE:
            limit = 1 if parse_setting(explicit_handler)[0] == LAMBDA else None
            defaults = replace(NEW_FUNCTION_CONFIGURATION, default_concurrency=limit)
            return *prepare_proxy(folder, work_dir, explicit_handler, report), defaults
        generators: dict[str, Callable[..., tuple[str, Mapping[str, bytes]]]]
        generators = {
            languages.GO.name: go.generate_files,
            languages.NODEJS.name: functools.partial(nodejs.generate_files, web=detected.web),
        }
        # Unlike a slim image, this machine may have the tools needed to install packages from repositories.
        image = language_versions.IMAGES[language].removesuffix("-slim")
        entry, function_code, runtime = detected.entry, code, _read_runtime(spec, detected.language)
        all_files, all_code, located_entry = files, code, entry
        if dependencies.is_needed:
            all_files = merge_contents(
                folder, collect_contents(folder, explicit_handler), dependencies, work_dir
            ).files
            all_code, _ = apply_command(read_code(all_files), explicit_handler)
            located_entry = f"{monorepos.function_folder(all_code)}/{entry}"
        if detected.language is not languages.GO:
            packages = find_own_packages(detected.language, search_folders)
            installed = select_interpreter(
                detected.language, all_code, located_entry, runtime, folder, packages, report
            )
            image = f"node:{installed.release}" if detected.language is languages.NODEJS else image
        elif dependencies.is_needed:
            files, code, entry = all_files, all_code, located_entry
        # Add a default go.mod, as image builds do.
        elif languages.GO.manifest not in code:
            (work_dir / "go.mod").write_bytes(go.GO_MOD)
            files, code = {**files, "go.mod": work_dir / "go.mod"}, code.with_file("go.mod", go.GO_MOD)
        tools = Toolchain(base_image=image, run_image=language_versions.IMAGES["alpine"])
        handler, build = generators.get(language, python.generate_files)(code, tools, entry, handler_name)
        uploaded_build = build
        if dependencies.is_needed and entry.endswith(TYPESCRIPT):
            # Shared code and inherited settings also decide whether TypeScript is compiled.
            location = all_code, monorepos.function_folder(all_code)
            handler, uploaded_build = generators[language](code, tools, entry, handler_name, *location)
    except (languages.UnknownLanguage, InvalidManifest) as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error
    handler = detected.with_web_prefix(handler)
    defaults = NEW_FUNCTION_CONFIGURATION
    if reads_payload_format_1(function_code, detected.entry, handler):
        defaults = replace(defaults, env=(*defaults.env, PAYLOAD_FORMAT_1))
    if is_aws_lambda_code(function_code, detected.entry, handler):
        defaults = replace(defaults, env=(*defaults.env, WITH_AWS_VARIABLES), default_concurrency=1)
    defaults = replace(defaults, env=(*defaults.env, *web_builds.start_variables(detected.web).items()))
    wrapper = platform_code.ROOT / "runtimes" / language / "wrapper"
    if language == languages.GO.name:
        report(f"compiling {folder.name}")
        start = go_programs.plan_start(code, entry, handler_name, monorepos.function_folder(code))
        layout = locate_handler(code, entry)
        command = _compile_go(files, work_dir, wrapper, layout, build, start)
        _compare_go_version(work_dir / "build" / layout.module, build, runtime, report)
        return command, handler, defaults
    if not (work_dir / "wrapper").exists():  # The wrapper loads the code from its own folder.
        shutil.copytree(wrapper, work_dir / "wrapper")
    remove_code(work_dir)
    is_own_server = detected.application == OWN_SERVER
    if language == languages.NODEJS.name:
        if packages is None:
            reject_uninstalled_workspace(folder, dependencies, "npm install")
        node = _link_node(installed, work_dir)
        steps = NodejsBuild(folder, work_dir, files, build, packages, node, report)
        command = steps.compile(all_files, uploaded_build) or steps.prepare(is_own_server=is_own_server)
        return command, handler, replace(defaults, env=(*defaults.env, ("PATH", prepend_to_path(node))))
    if packages is None:
        reject_uninstalled_workspace(
            folder, dependencies, "uv sync, or with pip into a virtual environment named .venv"
        )
    app = None if packages else install_packages(folder, files, build, wrapper, Path(installed.path), report)
    venv = (app or work_dir / installed.release) / "venv"
    if not (packages or venv.exists()):
        # An empty environment hides the packages on this machine, which the image will not have.
        child_processes.run([installed.path, "-I", "-m", "venv", "--without-pip", str(venv)], work_dir)
    interpreter = str(packages or venv / "bin" / "python")
    if is_own_server:
        _warn_about_foreign_program(code, Path(interpreter).parent, report)
    root = dependencies.common_root(folder)
    shared_folders = os.pathsep.join(str(parent) for parent in folder.parents if parent.is_relative_to(root))
    defaults = replace(defaults, env=(*defaults.env, ("KNATIVE_LAMBDA_SHARED_FOLDERS", shared_folders)))
    if step := web_builds.collectstatic_step(code, detected.web, ""):
        # The step writes next to the settings, and must not modify the project.
        mirror_project(folder, files, work_dir / "code")
        report(f"collecting the static files of {folder.name}")
        variables = {**os.environ, **resolve_variables(spec, defaults)}
        printed = child_processes.run([interpreter, *step], work_dir, variables)
        report(printed.strip().rpartition("\n")[2])
    else:
        (work_dir / "code").symlink_to(folder)
    return [interpreter, str(work_dir / "wrapper")], handler, defaults


def _read_runtime(spec: Mapping[str, Any], language: languages.Language) -> str | None:
    """Return the runtime that a spec sets, unless it is invalid, which `validate_locally` reports."""
    _, runtime = parse_runtime(section(Fields(spec, [], "spec"), "runtime"), required=False)
    return runtime if runtime in language.runtimes else None


def _warn_about_foreign_program(code: Code, scripts: Path, report: Callable[[str], None]) -> None:
    """Warn if the start command's program is neither one of the function's scripts nor a system tool."""
    command = find_start_command(code)
    for name in command.last_words[:1] if command else ():
        is_in_image = "/" in name or shutil.which(name, path=f"{scripts}{os.pathsep}{os.defpath}")
        if not is_in_image and (path := shutil.which(name)):
            report(f"warning: the image will not have {path}; add {name} to the function's dependencies")


def _compare_go_version(
    module: Path, build: Mapping[str, bytes], runtime: str | None, report: Callable[[str], None]
) -> None:
    """Warn if the `go` command selects another version for a module than its image build does."""
    image = build["Dockerfile"].decode().split()[1]
    wanted = languages.GO.resolve_version(runtime) or language_versions.tag_version(image)
    used = re.search(r"go(\d+\.\d+)", child_processes.run(["go", "env", "GOVERSION"], module))
    if used and used[1] != wanted:
        warn_about_version(languages.GO, used[1], wanted, "select it with GOTOOLCHAIN", report)


def _link_node(installed: Interpreter, work_dir: Path) -> Path:
    """Return a link to Node.js in an otherwise empty folder, which hides no other tool on the PATH."""
    node = work_dir / installed.release / "node"
    if not node.is_symlink():
        node.parent.mkdir()
        node.symlink_to(installed.path)
    return node


def _compile_go(
    files: Mapping[str, Path],
    work_dir: Path,
    wrapper: Path,
    layout: HandlerLocation,
    generated: Mapping[str, bytes],
    start: go_programs.Start | None,
) -> list[str]:
    """Compile a Go function the same way as its image build, and return its command."""
    build = work_dir / "build"
    shutil.rmtree(build, ignore_errors=True)
    copy_files(files, build)
    module, target = build / layout.module, str(work_dir / "program")
    if start:
        compile_to = ["sh", str(wrapper / go.PATCHED_GO), "build", "-o"]
        child_processes.run([*compile_to, target, f"./{go.GO_PROXY_PACKAGE}"], wrapper)
        for name, package in start.packages.items():
            child_processes.run([*compile_to, str(work_dir / "bin" / name), "."], build / package)
        return [target, *start.arguments]
    shutil.copytree(wrapper, module / GO_FOLDER, ignore=shutil.ignore_patterns("go.mod"))
    main = generated[f"generated/{GO_MAIN}"]
    package = layout.package if b"\tparser " not in main else f"{GO_FOLDER}/function"
    (module / package).mkdir(exist_ok=True)
    (module / package / GO_MAIN).write_bytes(main)
    child_processes.run(["go", "build", "-o", target, f"./{package}"], module)
    return [target]


def resolve_variables(spec: Mapping[str, Any], defaults: Configuration) -> dict[str, str]:
    """Return the default and spec variables, without the reserved ones.

    Variables that reference Secrets are inherited from the shell instead.
    """
    scaling = read_scalars(section(Fields(spec, [], "spec"), "scaling"), "scaling")
    # No queue-proxy enforces the limit here, so the wrapper does.
    limit = replace(defaults, **scaling).concurrency_limit
    concurrency = {"MAX_CONCURRENCY": str(limit)} if limit and limit < _WRAPPER_CONCURRENCY else {}
    variables = {**dict(defaults.env), **concurrency, **variables_of(spec.get("env"))}
    return {
        name: text or ""
        for name, text in variables.items()
        if name not in RESERVED and (text is None or isinstance(text, str))
    }
