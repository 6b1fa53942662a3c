"""A folder's function as a process on this machine: compiled if need be, served by its image's wrapper."""

import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

from automation.events.configuration import (
    MIXED_EVENT_CONFIGURATION,
    NEW_FUNCTION_CONFIGURATION,
    Configuration,
)
from automation.events.field_readers import Fields
from automation.events.function_spec import http_settings
from automation.logs.lines import parse_message
from automation.source import go, language_versions, languages, monorepos, nodejs, python
from automation.source.code import in_memory
from automation.source.go import GO_FOLDER, GO_MAIN, HandlerLocation
from automation.source.handler_code import reads_envelope
from automation.source.handler_files import InvalidManifest
from automation.source.language_versions import Toolchain
from components.manifests.function import WEB, health_path
from components.manifests.function_variables import RESERVED
from kn_lambda import child_processes, platform_code
from kn_lambda.dev_packages import installed, own_python, refuse_uninstalled
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_yaml import manifest_of, variables_of
from kn_lambda.gitignore import MODULES, up_to_top
from kn_lambda.monorepo_files import beside, joined
from kn_lambda.output import Output
from kn_lambda.project_files import contents_of, files_of, outdated

LOCAL: Final = "127.0.0.1"
_START_SECONDS: Final = 20
_MADE: Final = re.compile(r"(?s)(FROM \S+ AS build\n.*\n)RUN ([^\n]+)\n(FROM .+)")
"""A Dockerfile with a stage that makes the code: what it installs, its last command, and the other stage."""
_COMPILER: Final = "compiler"

Installer = Callable[[str], Path | None]
"""Carries out a stage's installations; returns the folder that stands for `/app`, if there were any."""


class Served(NamedTuple):
    """A function that was started."""

    process: "subprocess.Popen[bytes]"
    handler: str
    """As its wrapper is told."""


@contextlib.contextmanager
def serving(
    folder: Path, place: Path, port: int, named: str, output: Output, variables: Mapping[str, str]
) -> Iterator[Served]:
    """Run the function, and print what it says. Raises CommandError if its code is invalid.

    `place` is a folder for what is made; `named` is the handler if it is known. `variables` are added to
    those of the specification.
    """
    spec = spec_of(folder)
    command, handler, new = _program(folder, place, handler_of(spec, named), output.say)

    if _says_http(spec):
        handler = WEB + handler.removeprefix(WEB)
    told = {
        **_variables(spec, new),
        "TIMEOUT_SECONDS": str(spec.get("timeoutSeconds") or ""),
        "FUNCTION_NAME": folder.name,
        "FUNCTION_NAMESPACE": "dev",
        "FUNCTION_EXTRA_HOSTS": "*",  # tunnels and local proxies send hosts of their own
        "HANDLER": handler,
        "HOST": LOCAL,
        "PORT": str(port),
        "PYTHONUNBUFFERED": "1",
        "PYTHONDONTWRITEBYTECODE": "1",
        **variables,
    }
    with child_processes.started(command, {**os.environ, **told}, _start(folder, place)) as process:
        telling = (process, output, str(place / "code"), str(folder))
        thread = threading.Thread(target=_tell, args=telling, daemon=True)
        thread.start()
        yield Served(process, handler)
    thread.join()


def _says_http(spec: Mapping[str, Any]) -> bool:
    """Return whether a specification has its handler answer requests. Raises CommandError."""
    fields = Fields(spec, [], "spec")
    said = http_settings(fields)
    if fields.problems:
        raise CommandError("\n".join(map(str, fields.problems)), Exit.MISUSED)
    return bool(said)


def _start(folder: Path, place: Path) -> Path:
    """Return the folder to start in, from which variables such as NODE_OPTIONS name files and packages.

    It is the project's, or the one with its files and the packages that were installed for it.
    """
    if (place / MODULES).exists():
        return (place / MODULES).resolve().parent
    return place / "code" if (place / "code").exists() else folder


def spec_of(folder: Path) -> dict[str, Any]:
    """Return the specification in function.yaml. Raises CommandError."""
    return manifest_of(folder).get("spec") or {}


def handler_of(spec: Mapping[str, Any], named: str) -> str:
    """Return the handler that is named, in the command or in the specification, if any."""
    return named or (spec.get("runtime") or {}).get("handler") or ""


def is_ready(served: Served, port: int) -> bool:
    """Wait until the function listens. Return False if it ended before."""
    deadline = time.monotonic() + _START_SECONDS
    while served.process.poll() is None and time.monotonic() < deadline:
        try:
            with urllib.request.urlopen(f"http://{LOCAL}:{port}{health_path(served.handler)}", timeout=1):
                return True
        except OSError:
            time.sleep(0.05)
    return False


def call(port: int, data: Any, *, as_event: bool = False) -> dict[str, Any]:
    """Call the function, and return its response, with a `result` or an `error`.

    A web function needs the call `as_event`: it would take any other for a request.
    """
    is_json = not isinstance(data, bytes)
    event = {"ce-specversion": "1.0", "ce-id": str(uuid.uuid4()), "ce-source": "kn-lambda", "ce-type": "call"}
    request = urllib.request.Request(
        f"http://{LOCAL}:{port}/",
        json.dumps(data).encode() if is_json else data,
        {
            "Content-Type": "application/json" if is_json else "application/octet-stream",
            **(event if as_event else {}),
        },
    )
    try:
        with urllib.request.urlopen(request) as response:  # noqa: S310
            answer: dict[str, Any] = json.load(response)
    except urllib.error.HTTPError as error:
        answer = json.load(error)
    return answer


def _program(
    folder: Path, place: Path, named: str, report: Callable[[str], None]
) -> tuple[list[str], str, Configuration]:
    """Return the command that serves the folder, the handler's name and how a new function begins.

    Raises CommandError.

    `place` is a folder for what is made; `named` is the handler, if it is known. `report` is told what takes
    long.
    """
    files = files_of(folder, named)

    code = in_memory({name: path.read_bytes() for name, path in files.items()})
    around = beside(folder, files.values())
    try:
        detected = languages.detect(code, None, named)
        called = detected.name_for_wrapper(code)
        language = detected.language.name
        if detected.language is languages.DOCKERFILE:
            raise CommandError(
                f"{folder.name} has its own Dockerfile, which this command cannot build; use a container "
                f"engine: docker build {shlex.quote(str(folder))}",
                Exit.MISUSED,
            )
        makers: dict[str, Callable[..., tuple[str, Mapping[str, bytes]]]]
        makers = {languages.GO.name: go.generate_files, languages.NODEJS.name: nodejs.generate_files}
        # Other than slim images, this machine may have what packages from repositories need.
        image = language_versions.IMAGES[language].removesuffix("-slim")
        if detected.language is languages.NODEJS:
            image = f"node:{child_processes.run(['node', '--version'], folder).removeprefix('v')}"
        tools = Toolchain(base_image=image, run_image=language_versions.IMAGES["alpine"])
        entry, own = detected.entry, code
        if around.is_needed and detected.language is languages.GO:
            files = joined(folder, contents_of(folder, named), around, place).files
            code = in_memory({name: path.read_bytes() for name, path in files.items()})
            entry = f"{monorepos.function_folder(code)}/{entry}"
        elif detected.language is languages.GO and languages.GO.manifest not in code:  # as builds do
            (place / "go.mod").write_bytes(go.GO_MOD)
            files, code = {**files, "go.mod": place / "go.mod"}, code.with_file("go.mod", go.GO_MOD)
        handler, build = makers.get(language, python.generate_files)(code, tools, entry, called)
    except (languages.UnknownLanguage, InvalidManifest) as error:
        raise CommandError(str(error), Exit.MISUSED) from error
    handler = detected.with_web_prefix(handler)
    new = (
        MIXED_EVENT_CONFIGURATION
        if reads_envelope(own, detected.entry, handler)
        else NEW_FUNCTION_CONFIGURATION
    )
    wrapper = platform_code.ROOT / "runtimes" / language / "wrapper"
    if language == languages.GO.name:
        report(f"compiling {folder.name}")
        return [_compiled(files, place, wrapper, go.locate_handler(code, entry), build)], handler, new
    if not (place / "wrapper").exists():  # The wrapper loads the code from its own folder.
        shutil.copytree(wrapper, place / "wrapper")
        (place / "code").symlink_to(folder)
    # Packages of a monorepo are installed by its own tool, which may do that in a folder above.
    homes = up_to_top(folder) if around.installed else [folder]
    if language == languages.NODEJS.name:
        home = next((each for each in homes if (each / MODULES).exists()), folder)
        if not (home / MODULES).exists():
            refuse_uninstalled(folder, around, "npm install")
        return _nodejs_command(folder, place, files, build, report, home), handler, new
    environment = own_python(homes)
    if environment is None:
        refuse_uninstalled(folder, around, "uv sync, or with pip into a virtual environment named .venv")
    python3 = shutil.which("python3") or sys.executable
    app = None if environment else installed(folder, files, build, wrapper, python3, report)
    interpreter = str(environment or (app / "venv" / "bin" / "python" if app else python3))
    return [interpreter, str(place / "wrapper")], handler, new


def _copy(files: Mapping[str, Path], target: Path) -> None:
    for name, path in files.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, target / name)


def _compiled(
    files: Mapping[str, Path], place: Path, wrapper: Path, at: HandlerLocation, generated: Mapping[str, bytes]
) -> str:
    """Compile a Go function as its image's build does, and return the program."""
    build = place / "build"
    shutil.rmtree(build, ignore_errors=True)
    _copy(files, build)
    module = build / at.module
    shutil.copytree(wrapper, module / GO_FOLDER, ignore=shutil.ignore_patterns("go.mod"))
    main = generated[f"generated/{GO_MAIN}"]
    package = at.package if b"\tparser " not in main else f"{GO_FOLDER}/function"
    (module / package).mkdir(exist_ok=True)
    for name, data in generated.items():
        if name.startswith("generated/"):
            (module / package / name.removeprefix("generated/")).write_bytes(data)
    target = place / "program"
    child_processes.run(["go", "build", "-o", str(target), f"./{package}"], module)
    return str(target)


def _variables(spec: Mapping[str, Any], new: Configuration) -> dict[str, str]:
    """Return those of a new function with a specification, without the platform's own.

    Variables from Secrets are taken from the terminal.
    """
    said = {**dict(new.env), **variables_of(spec.get("env"))}
    return {
        name: text or ""
        for name, text in said.items()
        if name not in RESERVED and (text is None or isinstance(text, str))
    }


def _tell(process: "subprocess.Popen[bytes]", output: Output, link: str, folder: str) -> None:
    """Print the function's output, and the messages of the wrapper's log, with the user's own paths."""
    assert process.stdout is not None
    with process.stdout as said:
        for raw in said:
            line = parse_message(raw.decode(errors="replace").rstrip("\n").replace(link, folder))
            if not line.is_routine:
                output.say(output.logged(line))


def _nodejs_command(
    folder: Path,
    place: Path,
    files: Mapping[str, Path],
    build: Mapping[str, bytes],
    report: Callable[[str], None],
    home: Path,
) -> list[str]:
    """Return the command that serves the function; `place` has the wrapper. Raises CommandError.

    `home` is the folder whose packages it uses if there are some: its own, or one above in a monorepo.
    """

    def install(stage: str) -> Path | None:
        text = {"Dockerfile": stage.encode()}
        return installed(folder, files, {**build, **text}, place / "wrapper", "node", report)

    main, code, modules = str(place / "wrapper" / "main.js"), place / "code", place / MODULES
    modules.unlink(missing_ok=True)
    code.unlink() if code.is_symlink() else shutil.rmtree(code, ignore_errors=True)
    text = build["Dockerfile"].decode()
    if made := _MADE.fullmatch(text):
        _make(folder, home, place, files, made, install, report)
        return ["node", "--enable-source-maps", main]
    if old := outdated(files):
        report(old)
    code.symlink_to(folder)
    app = None if (home / MODULES).exists() else install(text)
    if app is None:
        return ["node", main]
    # Node.js looks for packages in the folders above the code: here those above the link to it.
    modules.symlink_to(app / "code" / MODULES)
    return ["node", "--preserve-symlinks", main]


def _make(
    folder: Path,
    home: Path,
    place: Path,
    files: Mapping[str, Path],
    made: re.Match[str],
    install: Installer,
    report: Callable[[str], None],
) -> None:
    """Make the code in a copy of the project, with the packages that are in its folder if there are some."""
    preparation, last, function = made.groups()
    code, compiler = place / "code", place / _COMPILER
    _copy(files, code)
    own = home / MODULES
    compiles = f"/{_COMPILER}\n" in preparation
    tools = install(preparation) if compiles or not own.exists() else None
    if compiles and tools:
        compiler.unlink(missing_ok=True)
        compiler.symlink_to(tools / _COMPILER)
    elif tools:
        own = tools / "code" / MODULES
    if own.exists():
        (code / MODULES).symlink_to(own)
    report(f"building {folder.name}")
    child_processes.run(["sh", "-c", last], place)
    if compiles and not own.exists() and (app := install(function.replace("--from=build /app/code", "code"))):
        own = app / "code" / MODULES
    if own.exists() and not (code / MODULES).exists():  # The project's own build removes it.
        (code / MODULES).symlink_to(own)
