"""`dev`: runs a function locally with its runtime wrapper, and restarts it after changes."""

import json
import shlex
import socket
import tempfile
from argparse import Namespace
from pathlib import Path
from typing import Any

from components.manifests.function import WEB
from kn_lambda import child_processes
from kn_lambda.dev_process import (
    LOCALHOST,
    RunningFunction,
    invoke_local,
    read_spec,
    resolve_handler,
    serve,
    wait_until_ready,
)
from kn_lambda.durable_functions import is_durable
from kn_lambda.errors import CommandError, Exit
from kn_lambda.event_data import read_data
from kn_lambda.file_changes import FolderWatcher
from kn_lambda.output import Output
from kn_lambda.project_files import collect_contents, list_files


def dev(args: Namespace, output: Output) -> int:
    """Run the function until Ctrl-C."""
    folder = Path(args.folder).resolve()
    if not folder.is_dir():
        raise CommandError(f"{args.folder} is not a folder", Exit.USAGE_ERROR, "init hello")
    event = read_data(args.event) if args.event else None
    _require_free_port(args.port)
    _reject_durable(folder, args)  # Fail now, because no file change can fix this.
    watcher = FolderWatcher(
        folder, lambda: list_files(folder, resolve_handler(read_spec(folder), args.handler)).values()
    )
    child_processes.exit_on_signals()
    with tempfile.TemporaryDirectory(prefix="kn-lambda-") as work_dir:
        while True:
            try:
                with serve(folder, Path(work_dir).resolve(), args.port, args.handler, output, {}) as process:
                    if wait_until_ready(process, args.port):
                        _announce(folder.name, process, args, event, output)
                    watcher.wait()
            except CommandError as error:
                output.error(error)
                watcher.wait()
            output.info("a file changed; restarting")


def _announce(name: str, process: RunningFunction, args: Namespace, event: Any, output: Output) -> None:
    """Print the function's URL, and invoke it if an event was given."""
    url, is_web = f"http://{LOCALHOST}:{args.port}", process.handler.startswith(WEB)
    output.info(f"{name} is available at {url}; press Ctrl-C to stop")
    if is_web:
        output.info(f"  it serves HTTP requests; in another terminal, run: curl -i {url}/")
    if args.event:
        response = invoke_local(args.port, event, as_event=is_web)
        result = response.get("error") or response["result"].get("body")
        output.line(response, json.dumps(result, ensure_ascii=False))


def _reject_durable(folder: Path, args: Namespace) -> None:
    """Raise CommandError for a durable function, because only a platform can store its runs."""
    spec = read_spec(folder)
    if is_durable(spec, collect_contents(folder, resolve_handler(spec, args.handler)).durable):
        raise CommandError(
            f"{folder.name} is a durable function and needs a platform to store its runs; start one with "
            f"`kn-lambda run` in another terminal, then deploy {folder.name} after each change",
            Exit.USAGE_ERROR,
            f"deploy {shlex.quote(args.folder)}",
        )


def _require_free_port(port: int) -> None:
    """Raise CommandError if another process uses the port and would receive the invocations."""
    try:
        socket.create_server((LOCALHOST, port)).close()
    except (OSError, OverflowError) as error:
        raise CommandError(
            f"port {port} is not available: {error}", Exit.USAGE_ERROR, "choose another port with --port"
        ) from error
