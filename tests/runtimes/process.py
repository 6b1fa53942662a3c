"""Runs a function of any runtime as a process, and observes its HTTP responses and output."""

import contextlib
import functools
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, Self

import psutil

from tests.support.waiting import eventually

PATIENCE_SECONDS = 60.0
EVENT = {
    "ce-specversion": "1.0",
    "ce-id": "e-1",
    "ce-source": "network.notifi.acme",
    "ce-type": "t.parser.start",
}
TRACE, SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
TRACEPARENT, UNSAMPLED = f"00-{TRACE}-{SPAN}-01", f"00-{TRACE}-{SPAN}-00"
JSON = {"content-type": "application/json"}
_LABELS = 'function="lambda-acme-p1",namespace="knative-lambda-local"'
_SAMPLE = re.compile(rf"knative_lambda_function_(\w+)\{{{_LABELS},?(.*)}} (\S+)")

INVALID, PERMANENT = (422, "VALIDATION_ERROR", False), (422, "RUNTIME_ERROR", False)
TRANSIENT, EXHAUSTED = (500, "TRANSIENT_ERROR", True), (500, "SYSTEM_ERROR", True)
"""Failures of handlers, as `Reply.failure` has them."""


@dataclass(frozen=True)
class Reply:
    """An HTTP response. Header names are lowercase."""

    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def data(self) -> Any:
        """The JSON body."""
        return json.loads(self.body)

    @property
    def result(self) -> Any:
        """What the handler has returned."""
        assert self.status == 200, self.body
        return self.data["result"]["body"]

    @property
    def failure(self) -> tuple[int, str, bool]:
        """The status, the error code, and whether the error is retryable."""
        return self.status, self.data["error"]["code"], self.data["error"]["retryable"]

    @property
    def message(self) -> str:
        """The error message."""
        return self.data["error"]["message"]


class FunctionProcess:
    """One function that runs; `command` starts it in `folder`."""

    def __init__(self, command: Sequence[str], folder: Path, env: Mapping[str, str]) -> None:
        self.folder = folder
        self.lines: list[str] = []
        self._output_changed = threading.Condition()
        self._tmp = tempfile.TemporaryDirectory(prefix="function-")
        self.tmp = Path(self._tmp.name)
        self.process = subprocess.Popen(
            command,
            cwd=folder,
            env=environment() | {"TMPDIR": self._tmp.name} | dict(env),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            with self._output_changed:
                self.lines.append(line.rstrip("\n"))
                self._output_changed.notify_all()

    def started(self) -> Self:
        """Wait until it serves."""
        self.port = self.wait_for_record(message="ready")["port"]
        return self

    def records(self) -> list[dict[str, Any]]:
        """The JSON lines so far."""
        with self._output_changed:
            return [json.loads(line) for line in self.lines if line.startswith("{")]

    def wait_for_record(self, **fields: Any) -> dict[str, Any]:
        """Wait for a log record with these fields."""
        deadline, seen = time.monotonic() + PATIENCE_SECONDS, 0
        with self._output_changed:  # so that no line arrives between the check and the wait
            while True:
                for line in self.lines[seen:]:
                    if line.startswith("{") and fields.items() <= (record := json.loads(line)).items():
                        return record
                seen = len(self.lines)
                assert self._output_changed.wait(deadline - time.monotonic()), f"no {fields} in {self.lines}"

    def wait_for_line(self, text: str, times: int = 1) -> None:
        """Wait until so many lines of output are just this text."""
        with self._output_changed:
            assert self._output_changed.wait_for(lambda: self.lines.count(text) >= times, PATIENCE_SECONDS), (
                self.lines
            )

    def printed(self) -> list[str]:
        """Return the output lines so far that are not JSON records."""
        return [line for line in self.lines if not line.startswith("{")]

    def fatal_error(self) -> tuple[int, str]:
        """Wait for the function to exit with a critical error, and return the status and message."""
        status, last = self.exit_status(), self.records()[-1]
        assert last["level"] == "critical", self.lines
        return status, last["message"]

    def http(self) -> contextlib.closing[HTTPConnection]:
        """A connection for requests."""
        return contextlib.closing(HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS))

    def request(
        self, method: str, path: str, body: bytes | None = None, headers: dict[str, str] | None = None
    ) -> Reply:
        """Send one request over a connection of its own."""
        with self.http() as connection:
            connection.request(method, path, body, headers or {})
            return _read_reply(connection)

    def send(self, data: Any, **headers: str) -> Reply:
        """Post a binary-mode event with this data; headers by their names with `_` for `-`."""
        return self.request("POST", "/", json.dumps(data).encode(), _head(headers))

    def send_structured(self, **members: Any) -> Reply:
        """Post an event in structured mode."""
        event = {name.removeprefix("ce-"): value for name, value in EVENT.items()} | members
        kind = {"content-type": "application/cloudevents+json; charset=utf-8"}
        return self.request("POST", "/", json.dumps(event).encode(), kind)

    def send_later(self, data: Any, **headers: str) -> Future[Reply]:
        """Post an event from a thread of its own."""
        pool = ThreadPoolExecutor(1)
        reply = pool.submit(self.send, data, **headers)
        pool.shutdown(wait=False)
        return reply

    def connect(self) -> socket.socket:
        """Open a connection."""
        return socket.create_connection(("127.0.0.1", self.port), timeout=PATIENCE_SECONDS)

    def begin(self, data: Any, **headers: str) -> HTTPConnection:
        """Post an event without waiting for the response."""
        connection = HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS)
        connection.request("POST", "/", json.dumps(data).encode(), _head(headers))
        return connection

    @functools.cached_property
    def wrapper(self) -> psutil.Process:
        """The process that listens on the port. Its parent may only reap orphans, or redact output."""
        first = psutil.Process(self.process.pid)
        return next(
            process
            for process in (first, *first.children(recursive=True))
            if any(connection.laddr.port == self.port for connection in process.net_connections("tcp"))
        )

    def suspend(self) -> None:
        """Send SIGSTOP, and wait until it takes effect. On a busy machine, some threads stop later."""
        self.wrapper.suspend()
        threads = (psutil.Process(thread.id) for thread in self.wrapper.threads() if sys.platform == "linux")
        for thread in (self.wrapper, *threads):
            eventually(lambda thread=thread: thread.status() == psutil.STATUS_STOPPED)

    def send_together(self, events: Mapping[str, Any]) -> dict[str, Reply]:
        """Post events by ID so that they arrive at once. Return the replies of those that get one."""
        replies = {}
        with contextlib.ExitStack() as stack:
            # The kernel queues the requests meanwhile, so a stall of this process cannot separate them.
            self.suspend()
            try:
                connections = {
                    event_id: stack.enter_context(contextlib.closing(self.begin(data, ce_id=event_id)))
                    for event_id, data in events.items()
                }
            finally:
                self.wrapper.resume()
            for event_id, connection in connections.items():
                with contextlib.suppress(ConnectionError, HTTPException):
                    replies[event_id] = _read_reply(connection)
        return replies

    def samples(self, path: str = "/metrics") -> dict[str, float]:
        """Return metric values by series, without the common prefix and labels."""
        lines = self.request("GET", path).body.decode().splitlines()
        matches = [_SAMPLE.fullmatch(line) for line in lines if line[0] != "#"]
        return {f"{match[1]} {match[2]}".replace('"', "").strip(): float(match[3]) for match in matches}

    def final_samples(self, path: str = "/metrics") -> dict[str, float]:
        """Return the samples once no invocation is in flight. A web response can precede the end of one."""
        eventually(lambda: self.samples(path)["in_flight"] == 0)
        return self.samples(path)

    def raw(self, data: bytes, *, ends: bool = True) -> bytes:
        """Send bytes, end this side of the connection if `ends`, and return all that comes until its end."""
        with self.connect() as sock:
            sock.sendall(data)
            if ends:
                sock.shutdown(socket.SHUT_WR)
            chunks = []
            while chunk := sock.recv(65536):
                chunks.append(chunk)
            return b"".join(chunks)

    def terminate(self) -> None:
        """Send SIGTERM."""
        self.process.send_signal(signal.SIGTERM)

    def stop(self) -> int:
        """Send SIGTERM, and return the exit status."""
        self.terminate()
        return self.exit_status()

    def exit_status(self) -> int:
        """Wait for the end of the process and of its output."""
        status = self.process.wait(PATIENCE_SECONDS)
        self._reader.join(PATIENCE_SECONDS)
        return status

    def close(self) -> None:
        """Kill the process and its children, as a container engine does, and release its resources."""
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self._reader.join(PATIENCE_SECONDS)
        assert self.process.stdout is not None
        self.process.stdout.close()
        self._tmp.cleanup()


def _read_reply(connection: HTTPConnection) -> Reply:
    response = connection.getresponse()
    headers = {name.lower(): value for name, value in response.getheaders()}
    return Reply(response.status, headers, response.read())


def _head(extra: Mapping[str, str]) -> dict[str, str]:
    named = {name.replace("_", "-"): value for name, value in extra.items()}
    return JSON | EVENT | named


def environment() -> dict[str, str]:
    """Return the environment that the platform gives to a new function, on a free port."""
    return {
        "PATH": os.environ["PATH"],
        "PYTHONUNBUFFERED": "1",
        "HOST": "127.0.0.1",
        "PORT": "0",
        "FUNCTION_NAME": "lambda-acme-p1",
        "FUNCTION_NAMESPACE": "knative-lambda-local",
        "THIRD_PARTY_ID": "acme",
        "PARSER_ID": "p1",
        "HANDLER_EVENT": "data",
    }
