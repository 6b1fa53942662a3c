"""A project's own server as an application: its Procfile's `web` is started, and requests are passed on.

It gets another PORT than the wrapper's, so that its requests are calls like any other.
"""

import contextlib
import functools
import http.client
import logging
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time

from . import logs
from .applications import Application
from .context import current
from .exchanges import Exchange
from .handlers import HandlerError
from .server import bind
from .settings import Settings

NAME = "Procfile"
_LISTEN_SECONDS = 60
_PIECE_BYTES = 64 * 1024
_OF_CONNECTION = frozenset({"connection", "content-length", "expect", "transfer-encoding", "upgrade"})
_SHELL = 'exec 3<&0 </dev/null; (trap "" TERM; read -r _ <&3; kill -KILL 0) & trap : TERM; '
"""Comes before the command. The shell waits for its end, and kills it when the wrapper's pipe closes."""
_log = logging.getLogger("wrapper")


def started(settings: Settings) -> Application:
    """Start the server, and return it once it listens. Raises HandlerError."""
    command = _command()
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    path = os.pathsep.join((os.path.dirname(sys.executable), os.environ.get("PATH", os.defpath)))
    with bind(settings.host, settings.port) as own:
        # Held meanwhile: a server that took the wrapper's port would be reached without any guard.
        own.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)
        process = subprocess.Popen(
            ["/bin/sh", "-c", _SHELL + command],
            stdin=subprocess.PIPE,
            env={**os.environ, "PATH": path, "HOST": "127.0.0.1", "PORT": str(port)},
            start_new_session=True,
        )
        if why := _silence(process, port):
            cause = ChildProcessError(why)  # with a cause, the next start may work
            raise HandlerError(f"`{command}` {why}; it must listen on the port in $PORT") from cause
    ending = threading.Event()
    threading.Thread(target=_watch, args=(process, ending), daemon=True).start()
    application = Application(NAME, functools.partial(_pass_on, port), True)
    application.stop = functools.partial(_stop, process, ending)
    return application


def _command() -> str:
    with contextlib.suppress(FileNotFoundError), open(NAME, encoding="utf-8-sig") as file:
        if found := re.search(r"(?m)^web:[ \t]*(\S.*)", file.read()):
            return found[1]
    raise HandlerError("no start command found; add a Procfile with the line `web: COMMAND`")


def _silence(process: "subprocess.Popen[bytes]", port: int) -> str:
    """Wait until the server listens; return why it does not."""
    latest = time.monotonic() + _LISTEN_SECONDS
    while process.poll() is None and time.monotonic() < latest:
        with contextlib.suppress(OSError), socket.create_connection(("localhost", port), timeout=1):
            return ""
        time.sleep(0.02)
    if process.returncode is None:
        return f"is not responding after {_LISTEN_SECONDS} s"
    return f"exited with status {process.returncode}"


def _watch(process: "subprocess.Popen[bytes]", ending: threading.Event) -> None:
    status = process.wait()
    if not ending.is_set():
        _log.critical(f"the function's server exited with status {status}")
        logs.flush()
        os._exit(1)


def _stop(process: "subprocess.Popen[bytes]", ending: threading.Event, seconds: float) -> None:
    ending.set()
    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGTERM)
        process.wait(seconds)


def _pass_on(port: int, exchange: Exchange) -> None:
    request, context = exchange.request, current.get()
    assert context is not None
    headers = {name: text for name, text in request.headers.items() if name not in _OF_CONNECTION}
    target = f"{request.path}?{request.query}" if request.query else request.path
    connection = http.client.HTTPConnection("localhost", port, timeout=context.remaining_seconds() + 0.1)
    with contextlib.closing(connection):
        connection.request(request.method, target, request.body or None, headers)
        reached = connection.sock
        with connection.getresponse() as answer:
            exchange.start(answer.status, answer.getheaders())
            while not answer.isclosed() and not exchange.broken:
                reached.settimeout(context.remaining_seconds() + 0.1)
                if not (piece := answer.read1(_PIECE_BYTES)):
                    break
                exchange.write(piece)
            if not exchange.broken:
                exchange.write(b"", last=True)
