"""Debuggers for `kn-lambda dev`: debugpy and the Node.js inspector, and the terminal for `breakpoint()`."""

import contextlib
import fcntl
import hashlib
import importlib.util
import json
import os
import select
import shlex
import shutil
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from components.manifests.function import OWN_SERVER, WEB
from kn_common.ports import LOCALHOST
from kn_lambda import child_processes
from kn_lambda.config.settings import cache_folder
from kn_lambda.dev.ports import Ports
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.output import Output

_DEBUGPY_PORT, _INSPECTOR_PORT = 5678, 9229
_POLL_SECONDS: Final = 0.2


class Debugger:
    """Makes one function wait for a debugger, on the same port after each restart."""

    def __init__(self, ports: Ports) -> None:
        self._ports = ports
        self._port = 0

    def wrap(self, command: list[str], handler: str, report: Callable[[str], None]) -> list[str]:
        """Return the command that runs the wrapper under a debugger. Raises CommandError."""
        program, *arguments = command
        is_nodejs = Path(program).name == "node"
        if not is_nodejs and not Path(program).name.startswith("python"):
            raise CommandError(
                "--debug supports only Python and Node.js; attach Delve to the process instead",
                Exit.USAGE_ERROR,
            )
        if handler.removeprefix(WEB) == OWN_SERVER:
            remedy = "add --inspect to that command" if is_nodejs else "use breakpoint()"
            raise CommandError(
                f"--debug cannot reach a start command that runs as written; {remedy}", Exit.USAGE_ERROR
            )
        self._port = self._port or self._ports.take(_INSPECTOR_PORT if is_nodejs else _DEBUGPY_PORT)
        address = f"{LOCALHOST}:{self._port}"
        options = (
            [f"--inspect-wait={address}"]
            if is_nodejs
            else ["-Xfrozen_modules=off", *_find_debugpy(program), "--listen", address, "--wait-for-client"]
        )
        report(
            f"waiting for {'a Node.js debugger' if is_nodejs else 'a debugpy client'} to attach to {address}"
        )
        return [program, *options, *arguments]


@contextlib.contextmanager
def stable_work_dir(folder: Path, name: str) -> Iterator[str]:
    """Yield an empty folder for a function's generated files, with the same path in each session.

    An editor's launch.json can then map that path. A second concurrent session gets a temporary folder.
    """
    digest = hashlib.sha256(os.fsencode(folder / name)).hexdigest()[:8]
    path = cache_folder(os.environ) / "debug" / f"{folder.name}-{digest}"
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{path}.lock", "w") as lock, contextlib.ExitStack() as stack:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            path = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kn-lambda-")))
        else:
            shutil.rmtree(path, ignore_errors=True)
            path.mkdir()
            stack.callback(shutil.rmtree, path, ignore_errors=True)
        yield str(path)


def report_path_mapping(command: list[str], folder: Path, code: Path, report: Callable[[str], None]) -> None:
    """Tell the user if Node.js loads the project's files from another path, `code`."""
    if Path(command[0]).name == "node" and ("--preserve-symlinks" in command or not code.is_symlink()):
        mapping = json.dumps({"localRoot": str(folder), "remoteRoot": str(code)})
        report(f"  for breakpoints to bind, add to launch.json: {mapping[1:-1]}")


def _find_debugpy(interpreter: str) -> list[str]:
    """Return the arguments that run the CLI's debugpy, or else the function's. Raises CommandError."""
    if (spec := importlib.util.find_spec("debugpy")) and spec.origin:
        return [str(Path(spec.origin).parent)]
    try:
        child_processes.run([interpreter, "-c", "import debugpy"], Path.cwd())
    except CommandError:
        raise CommandError(
            f"--debug needs debugpy; install it with: {shlex.quote(sys.executable)} -m pip install debugpy",
            Exit.USAGE_ERROR,
        ) from None
    return ["-m", "debugpy"]


class Terminal:
    """Lets the pdb sessions of all functions use the terminal, one prompt at a time.

    Functions run in their own process groups, so they cannot read the terminal themselves.
    """

    def __init__(self, output: Output) -> None:
        self._output = output
        self._lock = threading.Lock()

    def ask(self, prompt: str, is_abandoned: Callable[[], bool]) -> str:
        """Print pdb's output, and return the user's next line. At the end of the input, pdb continues."""
        with self._lock:
            self._output.err.write(prompt)
            self._output.err.flush()
            line = b""
            while not line.endswith(b"\n"):
                if is_abandoned() or (character := _read_byte()) == b"":
                    self._output.err.write("\n")
                    return "continue\n"
                line += character or b""
            return line.decode(errors="replace")


def _read_byte() -> bytes | None:
    """Return a byte of the standard input, b"" at its end, or None if there is none yet."""
    try:
        return os.read(0, 1) if select.select([0], [], [], _POLL_SECONDS)[0] else None
    except OSError:
        return b""
