"""`dev`: runs a function or a folder of functions locally, and restarts each one after changes."""

import contextlib
import functools
import json
import os
import queue
import shlex
import threading
import time
from argparse import Namespace
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from components.manifests.function import WEB
from kn_common.interruptible_waits import wait_for_item
from kn_common.ports import LOCALHOST
from kn_lambda import child_processes
from kn_lambda.config.settings import LOCAL_TENANT, TENANT_VARIABLE, resolve_context, resolve_stage
from kn_lambda.dev.client import Target, build_invocation
from kn_lambda.dev.debugging import Debugger, Terminal
from kn_lambda.dev.ports import Ports
from kn_lambda.dev.process import RunningFunction, read_spec
from kn_lambda.dev.proxy import format_local_setting
from kn_lambda.dev.router import Router
from kn_lambda.dev.runner import FunctionRunner
from kn_lambda.dev.server import DevServer
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.applications import find_application
from kn_lambda.project.function_names import name_from_folder
from kn_lambda.project.function_yaml import list_declared_functions, read_manifest
from kn_lambda.project.unused_declarations import describe_unused_manifests
from kn_lambda.terminal.event_data import read_data
from kn_lambda.terminal.output import Output
from kn_lambda.variables import reject_misnamed_variables

_DEFAULT_PORT: Final = 8080
_STOP_SECONDS: Final = 7
"""How long Ctrl-C waits for the functions. One that is still being built ends with this process."""


@dataclass
class _PrefixedOutput(Output):
    """Starts each message with a function's name."""

    prefix: str = ""

    def info(self, text: str) -> None:
        super().info("\n".join(f"{self.prefix} | {line}" for line in text.split("\n")))

    def error(self, error: CommandError, about: str = "") -> None:
        super().error(error, about or self.prefix.rstrip())


def dev(args: Namespace, output: Output) -> int:
    """Run the function, or all functions in the folder, until Ctrl-C."""
    root = Path(args.folder).resolve()
    if not root.is_dir():
        raise CommandError(f"{args.folder} is not a folder", Exit.USAGE_ERROR, "init hello")
    args.stage = _select_stage(args)
    folders = [] if args.handler else find_application(root, [])
    for warning in describe_unused_manifests(root, folders or [root]):
        output.warn(warning)
    child_processes.exit_on_signals()
    with contextlib.closing(Ports()) as ports:
        if folders:
            _run_application(root, _name_functions(folders), ports, args, output)
        else:
            _run_function(root, ports, args, output)
    return Exit.DONE


def _select_stage(args: Namespace) -> str:
    """Return the stage from the flag, its variable or the context. Raises CommandError."""
    reject_misnamed_variables(os.environ)
    flags = {"context": args.context, "stage": args.stage}
    try:
        name, context = resolve_context(flags, os.environ)
    except CommandError:  # `dev` needs no control plane, so it also runs without a valid context.
        name, context = "", {}
    return resolve_stage(flags, os.environ, name, context)


def _list_tenants(folders: Iterable[Path], args: Namespace) -> set[str]:
    """Return the tenants that `deploy` could select for these folders."""
    tenants = {os.environ.get(TENANT_VARIABLE), LOCAL_TENANT}
    with contextlib.suppress(CommandError):
        tenants.add(resolve_context({"context": args.context}, os.environ)[1].get("third_party"))
    for folder in folders:
        with contextlib.suppress(CommandError):  # Its runner reports the error.
            tenants.add(str((read_manifest(folder).get("metadata") or {}).get("namespace") or ""))
    return {tenant for tenant in tenants if tenant}


def _run_function(folder: Path, ports: Ports, args: Namespace, output: Output) -> None:
    name = _function_name(folder)
    local_settings = _assign_local_command({name: folder}, args)
    event = read_data(args.event or "")
    port = ports.take(_DEFAULT_PORT if args.port is None else args.port, is_required=args.port is not None)
    debugger = _create_debuggers([name], args, ports).get(name)
    server = DevServer(
        0, Router({name: Target(port)}, output, _list_tenants([folder], args)), Terminal(output)
    )

    def announce(function: RunningFunction, has_crashed: bool) -> None:
        url = f"http://{LOCALHOST}:{port}"
        output.info(f"{folder.name} is available at {url}; press Ctrl-C to stop")
        if function.handler.startswith(WEB):
            output.info(f"  it serves HTTP requests; in another terminal, run: curl -i {url}/")
        if args.event and not has_crashed:  # The event may have caused the crash.
            _invoke(server.router, name, event, output)

    runner = FunctionRunner(
        name=name,
        folder=folder,
        root=folder,
        server=server,
        output=output,
        announce=announce,
        handler=local_settings.get(name, args.handler),
        stage=args.stage,
        debugger=debugger,
        enforces_auth=args.enforce_auth,
    )
    with server.running():
        runner.register()  # A folder that is no valid function ends the command.
        runner.run()


def _invoke(router: Router, name: str, event: Any, output: Output) -> None:
    try:
        reply = router.invoke(name, build_invocation(event), timeout=0)
    except OSError as error:
        output.error(CommandError(f"{name} did not respond: {error}"))
        return
    if not router.targets[name].durable:  # A durable run prints its result when it ends.
        result = reply.body.get("error") or reply.body["result"].get("body")
        output.line(reply.body, json.dumps(result, ensure_ascii=False))


def _run_application(
    root: Path, folders: Mapping[str, Path], ports: Ports, args: Namespace, output: Output
) -> None:
    if args.event:
        first_folder = os.path.relpath(next(iter(folders.values())))
        raise CommandError(
            f"--event needs a single function, but {args.folder} contains {', '.join(folders)}",
            Exit.USAGE_ERROR,
            f"dev {shlex.quote(first_folder)} --event {shlex.quote(args.event)}",
        )
    local_settings = _assign_local_command(folders, args)
    first_port = _DEFAULT_PORT if args.port is None else args.port
    debuggers = _create_debuggers(list(folders), args, ports)
    router = Router(
        {name: Target(ports.take(first_port)) for name in folders},
        output,
        _list_tenants(folders.values(), args),
    )
    server = DevServer(ports.take(first_port), router, Terminal(output))
    runners, width = [], max(map(len, folders))
    for name, folder in folders.items():
        prefixed = _PrefixedOutput(**vars(output), prefix=name.ljust(width))
        runners.append(
            FunctionRunner(
                name=name,
                folder=folder,
                root=root,
                server=server,
                output=prefixed,
                announce=functools.partial(_announce_url, router.targets[name].port, prefixed),
                handler=local_settings.get(name, ""),
                stage=args.stage,
                debugger=debuggers.get(name),
                enforces_auth=args.enforce_auth,
            )
        )
    output.info(f"starting {', '.join(folders)}; press Ctrl-C to stop")
    output.info(f"  to publish an event: kn-lambda send TYPE DATA --server {server.url}")
    for runner in runners:  # An event would otherwise miss the subscribers that are not registered yet.
        with contextlib.suppress(CommandError):  # Its runner reports the error.
            runner.register()
    with server.running():
        _run_all(runners)


def _assign_local_command(folders: Mapping[str, Path], args: Namespace) -> dict[str, str]:
    """Return the handler setting for `--run`, by the name of the function that it starts."""
    if not args.local_command:
        return {}
    specs = {name: read_spec(folder, args.stage, name) for name, folder in folders.items()}
    return format_local_setting(specs, args.local_command)


def _announce_url(port: int, output: Output, _function: RunningFunction, _has_crashed: bool) -> None:
    output.info(f"available at http://{LOCALHOST}:{port}")


def _run_all(runners: Sequence[FunctionRunner]) -> None:
    """Run each function in a thread until this thread is interrupted, or one of them fails."""
    defects: queue.SimpleQueue[Exception] = queue.SimpleQueue()

    def run(runner: FunctionRunner) -> None:
        try:
            runner.run()
        except Exception as error:
            defects.put(error)

    threads = [threading.Thread(target=run, args=(runner,), daemon=True) for runner in runners]
    try:
        for thread in threads:
            thread.start()
        raise wait_for_item(defects)
    finally:
        for runner in runners:
            runner.is_stopping.set()
        deadline = time.monotonic() + _STOP_SECONDS
        for thread in filter(threading.Thread.is_alive, threads):
            thread.join(max(0, deadline - time.monotonic()))


def _name_functions(folders: Sequence[Path]) -> dict[str, Path]:
    """Return the folders by function name. Raises CommandError."""
    by_name: dict[str, Path] = {}
    named = ((name, path) for path in folders for name in _declared_names(path) or [_function_name(path)])
    for name, folder in named:
        if name in by_name:
            raise CommandError(
                f"{by_name[name]} and {folder} both define the function {name}",
                Exit.USAGE_ERROR,
                "set a different `metadata.name` in the function.yaml of one of them",
            )
        by_name[name] = folder
    return by_name


def _function_name(folder: Path) -> str:
    with contextlib.suppress(CommandError):  # A folder that cannot be deployed yet can still run here.
        return str((read_manifest(folder).get("metadata") or {}).get("name") or name_from_folder(folder))
    return folder.name


def _declared_names(folder: Path) -> list[str]:
    with contextlib.suppress(CommandError):  # Its runner reports the error, and waits for a fix.
        return list_declared_functions(folder)
    return []


def _create_debuggers(names: Sequence[str], args: Namespace, ports: Ports) -> dict[str, Debugger]:
    """Return a debugger for each function that the flags select. Raises CommandError."""
    if unknown := [name for name in args.debug_function if name not in names]:
        raise CommandError(
            f"--debug-function: unknown function {unknown[0]!r}; allowed: {', '.join(names)}",
            Exit.USAGE_ERROR,
        )
    if args.debug and not args.debug_function and len(names) > 1:
        raise CommandError(
            f"--debug needs a single function, but {args.folder} contains {', '.join(names)}",
            Exit.USAGE_ERROR,
            f"dev {shlex.quote(args.folder)} --debug-function {names[0]}",
        )
    return {name: Debugger(ports) for name in args.debug_function or (names if args.debug else ())}
