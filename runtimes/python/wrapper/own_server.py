"""Runs the `web` command of a Procfile, and proxies requests to it.

The server gets a different PORT than the wrapper, so its requests are handled like any other invocation. A
server that ignores $PORT gets the requests if it listens on only one port.
"""

import codecs
import contextlib
import http.client
import json
import logging
import os
import re
import select
import shlex
import socket
import sys
import threading
import time
from collections.abc import Mapping
from typing import cast
from urllib.parse import unquote

from . import listening_ports, logs
from .applications import Application
from .context import current
from .exchanges import Exchange, StreamingExchange
from .handlers import HandlerError
from .process_groups import ProcessGroup
from .server import bind
from .settings import Settings

NAME = "Procfile"
_LISTEN_SECONDS = 60
_SETTLE_SECONDS = 1
"""How long a server that ignores $PORT may take to open a second port."""
_RESTART_PROBES = 12
"""A port may refuse this many probes, which take 3 s. Some commands restart their server themselves."""
_WATCH_SECONDS = 1
_POLL_SECONDS = 0.25
_CHUNK_BYTES = 64 * 1024
_PORT_OPTION = r"((?:\bPORT=|--port[= ]|-p ?|(?:[\s=]|0\.0\.0\.0):))"
"""Precedes a port in a command. The wrapper's own port is replaced there."""
_PORT_VARIABLES = ("PORT", "UVICORN_PORT", "FLASK_RUN_PORT")
_HOP_BY_HOP_HEADERS = frozenset({"connection", "content-length", "expect", "transfer-encoding", "upgrade"})
_SERVER_SETTING_HEADERS = frozenset({"script_name", "path_info", "x-forwarded-protocol", "x-forwarded-ssl"})
"""gunicorn takes the path and the scheme from these if a trusted proxy sends them."""
_ATTRIBUTES_HEADER = "knative-lambda-attributes"
"""Gives `emit` in the server the invocation's attributes; see `preload/sitecustomize.py`."""
_PROXY_ADDRESS = "127.0.0.2"
"""The source of forwarded requests, so that no server mistakes their clients for localhost."""
_PRELOAD = os.path.join(os.path.dirname(os.path.abspath(__file__)), "preload")
_WEB_LINE = r"(?im)^[ \t]*web[ \t]*:[ \t]*(\S.*)"
"""As in automation/source/procfiles.py."""
_log = logging.getLogger("wrapper")


def start_server(settings: Settings, variables: Mapping[str, str]) -> Application:
    """Start the server with additional variables, and return it once it is listening. Raises HandlerError."""
    command = _read_command()
    port = assign_port(os.environ)
    command = re.sub(rf"{_PORT_OPTION}{settings.port}\b", rf"\g<1>{port}", command)
    command = re.sub(r"\bPYTHONPATH=", lambda match: f"{match[0]}{shlex.quote(_PRELOAD)}:", command)
    defaults = {
        # gunicorn prefers this variable to the address in its configuration file.
        "GUNICORN_CMD_ARGS": f"--bind=127.0.0.1:{port}",
        "FORWARDED_ALLOW_IPS": f"127.0.0.1,::1,{_PROXY_ADDRESS}",
    }
    python_path = os.pathsep.join(filter(None, (_PRELOAD, os.environ.get("PYTHONPATH"))))
    path = os.pathsep.join((os.path.dirname(sys.executable), os.environ.get("PATH", os.defpath)))
    with bind(settings.host, settings.port) as reserved:
        # Reserve the wrapper's port. A server that bound it would be reachable without authentication.
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)
        group = ProcessGroup(
            command,
            {
                **defaults,
                **os.environ,
                **variables,
                "PATH": path,
                "PYTHONPATH": python_path,
                "HOST": "127.0.0.1",
                **dict.fromkeys(_PORT_VARIABLES, str(port)),
            },
        )
        try:
            port = _wait_until_listening(group, port, command)
        except ChildProcessError as error:  # The cause marks the failure as temporary.
            raise HandlerError(f"`{command}` {error}; it must listen on the port in $PORT") from error
    server = _SupervisedServer(group, port)
    application = Application(NAME, server.forward, True)
    application.supports_websockets, application.stop = True, server.stop
    return application


class _SupervisedServer:
    """Ends the wrapper, so that the instance is replaced, when the command or its server has ended."""

    def __init__(self, group: ProcessGroup, port: int) -> None:
        self._group, self._port = group, port
        self._is_stopping = False
        self._was_refused = threading.Event()
        for watch in (self._watch_command, self._watch_port):
            threading.Thread(target=watch, daemon=True).start()

    def forward(self, exchange: Exchange) -> None:
        try:
            _proxy(self._port, exchange)
        except ConnectionRefusedError:
            self._was_refused.set()
            raise

    def stop(self, seconds: float) -> None:
        self._is_stopping = True
        self._group.terminate(seconds)

    def _watch_command(self) -> None:
        self._fail(f"exited with status {_exit_status(self._group.shell.wait())}")

    def _watch_port(self) -> None:
        """Probe the port only if a process has ended or a request was refused, because servers log probes."""
        while True:
            for _ in range(_RESTART_PROBES):
                members = self._group.members()
                time.sleep(_POLL_SECONDS)  # A process that has just left the group may still hold the port.
                self._was_refused.clear()
                if not listening_ports.refuses_connections(self._port):
                    break
            else:
                self._fail(f"no longer accepts connections on port {self._port}")
                return
            while all(map(self._group.contains, members)) and not self._was_refused.wait(_WATCH_SECONDS):
                pass

    def _fail(self, reason: str) -> None:
        if not self._is_stopping:
            logs.flush()
            _log.critical(f"the function's server {reason}")
            os._exit(1)


def assign_port(environ: Mapping[str, str]) -> int:
    """Return a free port for a server that cannot inherit a socket.

    Outside of a cluster, other processes share the ports. A connection that is closed from the port's side
    stays in TIME_WAIT for up to a minute. Meanwhile, the kernel does not choose the port for any other
    socket, but a server with SO_REUSEADDR can bind it. On a cluster, a server does not need that option.
    """
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address: tuple[str, int] = listener.getsockname()
        if _is_local(environ):
            with socket.create_connection(address):
                listener.accept()[0].close()
    return address[1]


def _is_local(environ: Mapping[str, str]) -> bool:
    """Return whether this is `kn-lambda dev` or the local platform, whose API server is on loopback."""
    return environ.get("KUBERNETES_SERVICE_HOST", "") in ("", "127.0.0.1")


def _read_command() -> str:
    if command := os.environ.get("KNATIVE_LAMBDA_START"):  # Set if the build has already run some steps.
        return unquote(command)
    with contextlib.suppress(FileNotFoundError), open(NAME, "rb") as file:
        content = file.read()  # Windows PowerShell writes UTF-16.
        text = content.decode("utf-16" if content.startswith(codecs.BOM_UTF16_LE) else "utf-8-sig", "replace")
        if match := re.search(_WEB_LINE, text.replace("\r", "\n")):
            return match[1]
    raise HandlerError("no start command found; add a Procfile with the line `web: COMMAND`")


def _wait_until_listening(group: ProcessGroup, port: int, command: str) -> int:
    """Wait until the server listens, and return its port. Raises ChildProcessError with the reason."""
    deadline, is_searching = time.monotonic() + _LISTEN_SECONDS, True
    next_search = time.monotonic() + _POLL_SECONDS
    while group.shell.poll() is None and time.monotonic() < deadline:
        if listening_ports.accepts_connections(port):
            return port
        if is_searching and time.monotonic() > next_search:
            next_search = time.monotonic() + _POLL_SECONDS
            ports = listening_ports.ports_of_session(group.id)
            is_searching = not ports or port in ports
            if not is_searching and listening_ports.expects_assigned_port(command, ports):
                _log.warning(
                    f"the command listens on port {ports[0]}, but seems to use $PORT; waiting up to "
                    f"{_LISTEN_SECONDS} s for a server on $PORT"
                )
            elif not is_searching:
                deadline = time.monotonic() + _SETTLE_SECONDS
        time.sleep(0.02)
    if group.shell.returncode is not None:
        raise ChildProcessError(f"exited with status {_exit_status(group.shell.returncode)}")
    ports = listening_ports.ports_of_session(group.id)
    if port in ports or len(ports) == 1:
        return port if port in ports else ports[0]
    listed = ", ".join(map(str, ports))
    raise ChildProcessError(
        f"listens on several ports ({listed})" if ports else f"is not responding after {_LISTEN_SECONDS} s"
    )


def _exit_status(return_code: int) -> int:
    """Return a status as a shell reports it. The shell may have replaced itself with the server."""
    return 128 - return_code if return_code < 0 else return_code


def _proxy(port: int, exchange: Exchange) -> None:
    request, context = exchange.request, current.get()
    assert context is not None
    headers = http.client.HTTPMessage()  # Unlike a dict, it keeps repeated headers.
    for name, text in request.split_headers():
        # WSGI gives a name with underscores the same key as one with hyphens.
        is_replaced = name.replace("_", "-") in ("cookie", _ATTRIBUTES_HEADER)
        if name not in _HOP_BY_HOP_HEADERS and name not in _SERVER_SETTING_HEADERS and not is_replaced:
            headers[name] = text
    if "cookie" in request.headers:  # WSGI servers would join several with a comma.
        headers["cookie"] = request.headers["cookie"]
    headers[_ATTRIBUTES_HEADER] = json.dumps(context.inherited_attributes())
    if request.is_websocket:
        headers["connection"], headers["upgrade"] = "Upgrade", "websocket"
    target = f"{request.path}?{request.query}" if request.query else request.path
    connection = http.client.HTTPConnection("localhost", port, timeout=context.remaining_seconds() + 0.1)
    with contextlib.closing(connection):
        if exchange.peer[0] != "127.0.0.1":
            with contextlib.suppress(OSError):  # The server listens only on ::1, or this is macOS.
                source = (_PROXY_ADDRESS, 0)
                connection.sock = socket.create_connection(("127.0.0.1", port), connection.timeout, source)
        connection.request(request.method, target, request.body or None, cast("Mapping[str, str]", headers))
        sock = connection.sock
        while not select.select([sock], [], [], _POLL_SECONDS)[0]:
            if exchange.is_gone():  # Closing the connection lets the server cancel its work.
                return
            if context.remaining_seconds() <= 0:
                raise TimeoutError("the server did not respond in time")
        with connection.getresponse() as response:
            if response.status == 101 and request.is_websocket and isinstance(exchange, StreamingExchange):
                from .tunnels import tunnel  # Imported lazily.

                tunnel(exchange, response, sock, context.remaining_seconds() + 0.1)
                return
            exchange.start(response.status, response.getheaders())
            if response.length != 0:  # The head must not wait for the first chunk.
                exchange.write(b"")
            while not response.isclosed() and not exchange.broken:
                sock.settimeout(context.remaining_seconds() + 0.1)
                if not (chunk := response.read1(_CHUNK_BYTES)):
                    break
                exchange.write(chunk)
            if not exchange.broken:
                exchange.write(b"", last=True)
