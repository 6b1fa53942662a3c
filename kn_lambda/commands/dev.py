"""`dev`: runs a folder's function on this machine with its image's wrapper, and restarts it after changes."""

import json
import shlex
import socket
import tempfile
from argparse import Namespace
from pathlib import Path
from typing import Any

from components.manifests.function import WEB
from kn_lambda import child_processes
from kn_lambda.dev_process import LOCAL, Served, call, handler_of, is_ready, serving, spec_of
from kn_lambda.durable_functions import is_durable
from kn_lambda.errors import CommandError, Exit
from kn_lambda.event_data import data_of
from kn_lambda.file_changes import Watched
from kn_lambda.output import Output
from kn_lambda.project_files import contents_of, files_of


def dev(given: Namespace, output: Output) -> int:
    """Run the function until Ctrl-C."""
    folder = Path(given.folder).resolve()
    if not folder.is_dir():
        raise CommandError(f"{given.folder} is not a folder", Exit.MISUSED, "init hello")
    event = data_of(given.event) if given.event else None
    _refuse_taken(given.port)
    _refuse_durable(folder, given)  # Raises CommandError where no change is to be waited for.
    watched = Watched(folder, lambda: files_of(folder, handler_of(spec_of(folder), given.handler)).values())
    child_processes.end_on_signals()
    with tempfile.TemporaryDirectory(prefix="kn-lambda-") as place:
        while True:
            try:
                with serving(folder, Path(place).resolve(), given.port, given.handler, output, {}) as served:
                    if is_ready(served, given.port):
                        _greet(folder.name, served, given, event, output)
                    watched.wait()
            except CommandError as error:
                output.error(error)
                watched.wait()
            output.say("a file changed; restarting")


def _greet(name: str, served: Served, given: Namespace, event: Any, output: Output) -> None:
    """Say where the function answers, and call it if an event is given."""
    url, is_web = f"http://{LOCAL}:{given.port}", served.handler.startswith(WEB)
    output.say(f"{name} is available at {url}; press Ctrl-C to stop")
    if is_web:
        output.say(f"  it serves HTTP requests; in another terminal, run: curl -i {url}/")
    if given.event:
        answer = call(given.port, event, as_event=is_web)
        told = answer.get("error") or answer["result"].get("body")
        output.line(answer, json.dumps(told, ensure_ascii=False))


def _refuse_durable(folder: Path, given: Namespace) -> None:
    """Raise CommandError for a durable function, whose runs only a platform keeps."""
    spec = spec_of(folder)
    if is_durable(spec, contents_of(folder, handler_of(spec, given.handler)).durable):
        raise CommandError(
            f"{folder.name} is a durable function and needs a platform to store its runs; start one with "
            f"`kn-lambda run` in another terminal, then deploy {folder.name} after each change",
            Exit.MISUSED,
            f"deploy {shlex.quote(given.folder)}",
        )


def _refuse_taken(port: int) -> None:
    """Raise CommandError if another process uses the port. Calls would go there."""
    try:
        socket.create_server((LOCAL, port)).close()
    except (OSError, OverflowError) as error:
        raise CommandError(
            f"port {port} is not available: {error}", Exit.MISUSED, "choose another port with --port"
        ) from error
