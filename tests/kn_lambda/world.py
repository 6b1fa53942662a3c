"""What is around `kn-lambda`: a service that answers as a test says, a clock, files and Git."""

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

from kn_lambda import local_platforms
from kn_lambda.errors import CommandError
from kn_lambda.flags import build_parser
from kn_lambda.main import _resolve_command, main
from tests.automation import tables
from tests.servers import answering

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


class _Scripted(http.server.BaseHTTPRequestHandler):
    def _answer(self):
        content = self.rfile.read(int(self.headers.get("content-length") or 0))
        self.server.seen.append(request := Request(self.command, self.path, dict(self.headers), content))
        if found := self.server.answers.pop(0) if self.server.answers else self.server.handler(request):
            status, headers, body = found
            self.send_response(status)
            for name, value in {**headers, "content-length": len(body)}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_HEAD = do_CONNECT = _answer

    def log_message(self, *args):
        pass


@contextlib.contextmanager
def serving(port=0):
    """Serve `answers`, then by `handler`: status, headers and body, or None to break the connection off."""
    with answering(http.server.ThreadingHTTPServer(("127.0.0.1", port), _Scripted)) as server:
        server.seen, server.answers, server.handler = [], [], lambda request: None
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.asked = lambda method: [one for one in server.seen if one.method == method]
        yield server


def answer(code=200, headers=None, /, **body):
    return code, headers or {}, json.dumps(body).encode()


def page(kind, items, after=None):
    return answer(**{kind: items, "continue": after})


def stream(**events):
    """Answer with these events by their names; a list is several of a name, and the first has the id 1."""
    each = [(name, one) for name, data in events.items() for one in (data if type(data) is list else [data])]
    texts = [(name, one if type(one) is str else json.dumps(one)) for name, one in each]
    parts = (f"id: {id}\nevent: {name}\ndata: {text}\n\n" for id, (name, text) in enumerate(texts, 1))
    return 200, {}, "".join(parts).encode()


def archive(*files):
    """Answer with code as the service keeps it."""
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w:gz") as packed:
        for name, text in tree(*files).items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            packed.addfile(member, io.BytesIO(text.encode()))
    return 200, {"content-type": "application/gzip"}, raw.getvalue()


class Clock:
    """Time that passes in pauses only. `events` happen at the second that is their key."""

    def __init__(self):
        self.now, self.events = 0.0, {}

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds
        for at in [at for at in self.events if at <= self.now]:
            self.events.pop(at)()


def ctrl_c():
    raise KeyboardInterrupt


class Like(str):
    """A text in which … stands for anything."""

    def __eq__(self, text):
        return bool(re.fullmatch(".*".join(map(re.escape, self.split("…"))), text, re.DOTALL))

    def __ne__(self, text):
        return not self == text


def saying(text):
    """Stand for any text that has this in it, where … is anything; for an empty one if this is empty."""
    return Like(text and f"…{text}…")


def refused(text):
    return tables.refused(text, CommandError)


def tree(*parts):
    """Return files' texts by their names, from such tables and from names of empty files."""
    each = (dict.fromkeys(part.split(), "") if type(part) is str else part for part in parts)
    return {name: text for part in each for name, text in part.items()}


def handlers(names):
    """Return files that have a handler each, in the language of their names."""
    return {name: {"py": PYTHON, "js": NODEJS, "go": GO}[name[-2:]] for name in names.split()}


def written(folder, *files):
    """Write the `tree` of these files into a folder, and return the folder."""
    for name, text in tree(*files).items():
        Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
        Path(folder, name).write_bytes(text.encode() if type(text) is str else text)
    return Path(folder)


def git(folder, *words):
    who = ("-c", "user.name=Ada Ö", "-c", "user.email=ada@shop.example")
    subprocess.run(["git", "-C", folder, *who, *words], check=True, capture_output=True)


def commit(folder, message, *files):
    git(written(folder, *files), "add", "-A")
    git(folder, "commit", "--allow-empty-message", "-m", message)


def left_by_a_platform(data, service, api):
    """Write the files that a platform leaves in its data folder, and that a clone may have."""
    addresses = json.dumps({"service": service, "api": api})
    access = {"api-token": "local-token\n", "kubeconfig": '{"users": [{"user": {"token": "own"}}]}'}
    return written(data, {"addresses.json": addresses}, access)


class Ended(NamedTuple):
    status: int
    out: str
    err: str


def parsed(line):
    """Return the arguments of a command line, without `kn-lambda`, as the real parser takes them."""
    command, rest = _resolve_command(shlex.split(line, comments=True))
    return command == "env" or "--help" in rest or build_parser(command).parse_intermixed_args(rest)


def entered(line, capsys, keys=b"", *, is_terminal=False):
    """Run a command line in this process, with these keys on its standard input."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(keys)))
        patch.setenv("NO_COLOR", "1")
        for stream in (sys.stdin, sys.stdout, sys.stderr) if is_terminal else ():
            patch.setattr(stream, "isatty", lambda: True)
        try:
            status = main(shlex.split(line))
        except SystemExit as end:
            status = end.code
    return Ended(status, *capsys.readouterr())


def at_home(monkeypatch, home, folder):
    """Be a person with this home, in this folder, without the variables and platforms of who runs this."""
    for name in [name for name in os.environ if name.startswith(("KN_LAMBDA", "XDG_", "GIT_", "CI"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("GIT_CONFIG_SYSTEM", os.devnull)
    monkeypatch.setattr(local_platforms, "_CHECKOUT", home / "checkout")
    monkeypatch.chdir(folder)
