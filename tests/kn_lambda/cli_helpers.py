"""Helpers for CLI tests: a scripted control plane, a fake clock, files and Git."""

import contextlib
import http.server
import io
import json
import os
import re
import shlex
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import NamedTuple

import pytest

from automation.functions.status import status_of
from kn_lambda.config import local_platforms
from kn_lambda.errors import CommandError
from kn_lambda.main import _resolve_command, main
from kn_lambda.terminal.flags import build_parser
from tests.automation import tables
from tests.support.servers import serve_in_thread

ROOT = Path(__file__).parents[2]
PYTHON = "def handler(event): ...\n"
NODEJS = "exports.handler = () => 1\n"
GO = "package parser\nfunc Handle() {}\n"
CALL = "io.knative.lambda.invoke.sync"


class Request(NamedTuple):
    method: str
    target: str
    headers: dict
    body: bytes

    def __str__(self):
        return f"{self.method} {self.target}"

    def json(self):
        return json.loads(self.body or "{}")


class _ScriptedHandler(http.server.BaseHTTPRequestHandler):
    def _respond(self):
        content = self.rfile.read(int(self.headers.get("content-length") or 0))
        self.server.seen.append(request := Request(self.command, self.path, dict(self.headers), content))
        if response := self.server.answers.pop(0) if self.server.answers else self.server.handler(request):
            status, headers, body = response
            self.send_response(status)
            for name, value in {**headers, "content-length": len(body)}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    do_DELETE = do_GET = do_POST = do_PUT = do_HEAD = do_CONNECT = _respond

    def log_message(self, *args):
        pass


@contextlib.contextmanager
def serving(port=0):
    """Serve `answers`, then use `handler`. A response is (status, headers, body), or None to disconnect."""
    with serve_in_thread(http.server.ThreadingHTTPServer(("127.0.0.1", port), _ScriptedHandler)) as server:
        server.seen, server.answers, server.handler = [], [], lambda request: None
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.asked = lambda method: [request for request in server.seen if request.method == method]
        yield server


def json_response(code=200, headers=None, /, **body):
    return code, headers or {}, json.dumps(body).encode()


def with_status(description):
    """Return a function's description as the API does, with the status that follows from it."""
    return description | {"status": status_of(description).as_json()}


def page(kind, items, after=None):
    return json_response(**{kind: items, "continue": after})


def stream(**events):
    """Return a server-sent event stream. A list gives several events of a name. Ids start at 1."""
    pairs = [
        (name, item) for name, data in events.items() for item in (data if type(data) is list else [data])
    ]
    texts = [(name, item if type(item) is str else json.dumps(item)) for name, item in pairs]
    parts = (f"id: {id}\nevent: {name}\ndata: {text}\n\n" for id, (name, text) in enumerate(texts, 1))
    return 200, {}, "".join(parts).encode()


def archive(*files):
    """Return a response with a code archive, as the control plane stores it."""
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w:gz") as tar:
        for name, text in tree(*files).items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            tar.addfile(member, io.BytesIO(text.encode()))
    return 200, {"content-type": "application/gzip"}, raw.getvalue()


class Clock:
    """A clock that advances only on sleep. `events` maps a second to a callback.

    Unlike the virtual clock, it runs callbacks in the sleeping thread, where they can raise Ctrl-C, and it
    works for commands that wait for child processes.
    """

    def __init__(self):
        self.now, self.events = 0.0, {}

    def monotonic(self):
        return self.now

    time = monotonic

    def sleep(self, seconds):
        self.now += seconds
        for at in [at for at in self.events if at <= self.now]:
            self.events.pop(at)()


def ctrl_c():
    raise KeyboardInterrupt


class Like(str):
    """A string pattern in which … matches anything."""

    def __eq__(self, text):
        return bool(re.fullmatch(".*".join(map(re.escape, self.split("…"))), text, re.DOTALL))

    def __ne__(self, text):
        return not self == text


def containing(text):
    """Match any string that contains this pattern. An empty pattern matches only the empty string."""
    return Like(text and f"…{text}…")


def raises_command_error(text):
    return tables.expect_error(text, CommandError)


def tree(*parts):
    """Merge mappings of paths to contents, and space-separated paths of empty files."""
    mappings = (dict.fromkeys(part.split(), "") if type(part) is str else part for part in parts)
    return {name: text for part in mappings for name, text in part.items()}


def handlers(names):
    """Return files that have a handler each, in the language of their names."""
    return {name: {"py": PYTHON, "js": NODEJS, "go": GO}[name[-2:]] for name in names.split()}


def write_files(folder, *files):
    """Write the `tree` of these files into a folder, and return the folder."""
    for name, text in tree(*files).items():
        Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
        Path(folder, name).write_bytes(text.encode() if type(text) is str else text)
    return Path(folder)


def git(folder, *words):
    identity = ("-c", "user.name=Ada Ö", "-c", "user.email=ada@shop.example")
    subprocess.run(["git", "-C", folder, *identity, *words], check=True, capture_output=True)


def commit(folder, message, *files):
    git(write_files(folder, *files), "add", "-A")
    git(folder, "commit", "--allow-empty-message", "-m", message)


def write_platform_files(data, service, api):
    """Write the files in a platform's data folder, which a cloned repository could also contain."""
    addresses = json.dumps({"service": service, "api": api})
    access = {"api-token": "local-token\n", "kubeconfig": '{"users": [{"user": {"token": "own"}}]}'}
    return write_files(data, {"addresses.json": addresses}, access)


class CliResult(NamedTuple):
    status: int
    out: str
    err: str


def parse_command_line(line):
    """Return the arguments of a command line, without `kn-lambda`, as the real parser takes them."""
    command, rest = _resolve_command(shlex.split(line, comments=True))
    return command == "env" or "--help" in rest or build_parser(command).parse_intermixed_args(rest)


def run_command_line(line, capsys, keys=b"", *, is_terminal=False):
    """Run a command line in this process, with `keys` on standard input."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(keys)))
        patch.setenv("NO_COLOR", "1")
        for stream in (sys.stdin, sys.stdout, sys.stderr) if is_terminal else ():
            patch.setattr(stream, "isatty", lambda: True)
        try:
            status = main(shlex.split(line))
        except SystemExit as end:
            status = end.code
    return CliResult(status, *capsys.readouterr())


def isolate_home(monkeypatch, home, folder):
    """Use this home and working folder, without the test runner's variables and platforms."""
    for name in [name for name in os.environ if name.startswith(("KN_LAMBDA", "XDG_", "GIT_", "CI"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("GIT_CONFIG_SYSTEM", os.devnull)
    monkeypatch.setattr(local_platforms, "_CHECKOUT", home / "checkout")
    monkeypatch.chdir(folder)
