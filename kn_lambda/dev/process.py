"""Runs a folder's function as a local process, with the same runtime wrapper as its image."""

import contextlib
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

from automation.errors import InvalidEvent
from automation.events.field_readers import Fields
from automation.events.function_spec.settings import http_settings
from automation.logs.lines import parse_message
from automation.source import (
    handler_selection,
    languages,
    monorepos,
    protocols,
)
from automation.source.entry_points import AmbiguousEntryPoint
from components.manifests.function import COMMAND_PREFIX, WEB
from kn_common.loopback import exempt_from_proxy
from kn_common.ports import LOCALHOST
from kn_lambda import child_processes
from kn_lambda.dev.builds import prepare_command, resolve_variables
from kn_lambda.dev.client import Target
from kn_lambda.dev.copies import find_original
from kn_lambda.dev.debugging import Debugger, report_path_mapping
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_yaml import read_manifest
from kn_lambda.project.project_files import MODULES, list_files, read_code
from kn_lambda.terminal.output import Output

_STARTUP_TIMEOUT_SECONDS: Final = 20


class RunningFunction(NamedTuple):
    """A running function process."""

    process: "subprocess.Popen[bytes]"
    handler: str
    """The value of the wrapper's HANDLER variable."""


@contextlib.contextmanager
def serve(
    folder: Path,
    work_dir: Path,
    port: int,
    explicit_handler: str,
    output: Output,
    variables: Mapping[str, str],
    debugger: Debugger | None = None,
    stage: str = "",
    function_name: str = "",
    on_line: Callable[[str], None] = lambda line: None,
) -> Iterator[RunningFunction]:
    """Run the function and print its output. Raises CommandError if its code is invalid.

    `work_dir` holds generated files. `explicit_handler` is the handler, if specified. `variables` are added
    to those in the spec, and override them. `function_name` selects one of several in function.yaml.
    `on_line` receives each line of the output.
    """
    spec = read_spec(folder, stage, function_name)
    handler_setting = resolve_handler(spec, explicit_handler)
    name, folder = folder.name, folder if handler_setting else _find_web_member(folder, output.info)
    command, handler, defaults = prepare_command(folder, work_dir, handler_setting, output.info, spec)
    root = find_original(folder, work_dir / "code")
    if debugger:
        command = debugger.wrap(command, handler, output.info)
        report_path_mapping(command, root, work_dir / "code", output.info)
    if _is_http_function(spec):
        handler = WEB + handler.removeprefix(WEB)
    env = {
        "DRAIN_SECONDS": "1",  # A request in flight must not delay a restart.
        **resolve_variables(spec, defaults),
        "TIMEOUT_SECONDS": str(spec.get("timeoutSeconds") or ""),
        "FUNCTION_NAME": name,
        "FUNCTION_NAMESPACE": "dev",
        "FUNCTION_EXTRA_HOSTS": "*",  # Tunnels and local proxies send their own Host header.
        "HANDLER": handler,
        "HOST": LOCALHOST,
        "PORT": str(port),
        "PYTHONUNBUFFERED": "1",
        "PYTHONDONTWRITEBYTECODE": "1",
        **variables,
    }
    with child_processes.start(
        command, exempt_from_proxy({**os.environ, **env}), _working_directory(folder, root, work_dir)
    ) as process:
        forward_args = (process, output, str(work_dir / "code"), str(root), on_line)
        thread = threading.Thread(target=_forward_output, args=forward_args, daemon=True)
        thread.start()
        yield RunningFunction(process, handler)
    thread.join()


def _find_web_member(folder: Path, report: Callable[[str], None]) -> Path:
    """Return the folder, or if it has no entry point, its only subfolder with a web application."""
    code = read_code(list_files(folder))
    try:
        handler_selection.select(code)
    except AmbiguousEntryPoint:
        pass
    except languages.UnknownLanguage:
        try:
            member = monorepos.function_folder(monorepos.with_only_web_member(code, None))
        except InvalidEvent as error:
            raise CommandError(error.message, Exit.USAGE_ERROR) from error
        if member:
            report(f"serving {member}, the only folder with a web application")
        return folder / member
    return folder


def _is_http_function(spec: Mapping[str, Any]) -> bool:
    """Return whether the spec declares an HTTP handler. Raises CommandError."""
    fields = Fields(spec, [], "spec")
    enabled = http_settings(fields)
    if fields.problems:
        raise CommandError("\n".join(map(str, fields.problems)), Exit.USAGE_ERROR)
    return bool(enabled)


def _working_directory(folder: Path, root: Path, work_dir: Path) -> Path:
    """Return the working directory, against which variables such as NODE_OPTIONS resolve.

    It is the project folder, or the folder with the project's files and installed packages.
    """
    if (work_dir / MODULES).exists():
        return (work_dir / MODULES).resolve().parent
    return work_dir / "code" / folder.relative_to(root) if (work_dir / "code").exists() else folder


def read_spec(folder: Path, stage: str, function: str = "") -> dict[str, Any]:
    """Return the specification in function.yaml, with the overrides of a stage. Raises CommandError."""
    return read_manifest(folder, stage, function).get("spec") or {}


def resolve_handler(spec: Mapping[str, Any], explicit_handler: str) -> str:
    """Return the handler setting from the command line or the spec, or "" if neither has one."""
    runtime = spec.get("runtime") or {}
    if runtime.get("protocol") and not explicit_handler:
        return protocols.format_setting(runtime["protocol"], runtime.get("command") or "")
    command = runtime.get("command") and f"{COMMAND_PREFIX}{runtime['command']}"
    return explicit_handler or runtime.get("handler") or command or ""


def wait_until_ready(
    function: RunningFunction, target: Target, is_cancelled: Callable[[], bool] | None = None
) -> bool:
    """Wait until the function is listening. Return False if it exits first or the wait is cancelled.

    Without `is_cancelled`, the wait has a timeout.
    """
    deadline = time.monotonic() + _STARTUP_TIMEOUT_SECONDS
    while function.process.poll() is None:
        if target.is_healthy(function.handler):
            return True
        if is_cancelled() if is_cancelled else time.monotonic() > deadline:
            break
        time.sleep(0.05)
    return False


def _forward_output(
    process: "subprocess.Popen[bytes]", output: Output, link: str, folder: str, on_line: Callable[[str], None]
) -> None:
    """Print the function's output and the wrapper's log, rewriting paths to the user's folder."""
    assert process.stdout is not None
    with process.stdout as stdout:
        for raw in stdout:
            text = raw.decode(errors="replace").rstrip("\n").replace(link, folder)
            on_line(text)
            line = parse_message(text)
            if line.ends_invocation or not line.is_routine:
                output.info(output.format_log_message(line))
