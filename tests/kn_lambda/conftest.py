"""A person at a terminal: their home, their folder, their service and their command line."""

import io
import os
import shlex
import socket
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from kn_lambda import client, local_platforms, responses, restoration, rollout
from kn_lambda.commands import build, env_restore
from kn_lambda.main import main
from kn_lambda.settings import Settings
from tests.kn_lambda.world import Clock, serving, written


class Ended(NamedTuple):
    status: int
    out: str
    err: str


@pytest.fixture
def home(tmp_path, monkeypatch):
    """A home without settings. Its person is in the empty folder `project/hello`."""
    home = tmp_path / "home"
    (home / "project" / "hello").mkdir(parents=True)
    for name in [name for name in os.environ if name.startswith(("KN_LAMBDA", "XDG_", "GIT_", "CI"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("GIT_CONFIG_SYSTEM", os.devnull)
    monkeypatch.setattr(local_platforms, "_CHECKOUT", home / "checkout")
    monkeypatch.chdir(home / "project" / "hello")
    return home


@pytest.fixture
def here(home):
    return Path.cwd()


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    for module in (client, responses, rollout, restoration, build, env_restore):
        monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture
def server(home, clock, monkeypatch):
    """The service that the variables name, with the third party `shop`. Waiting for it takes no time."""
    with serving() as server:
        monkeypatch.setenv("KN_LAMBDA_SERVER", server.url)
        monkeypatch.setenv("KN_LAMBDA_THIRD_PARTY", "shop")
        yield server


@pytest.fixture
def service(server):
    """A client of the server. `said` has its messages."""
    said = []
    service = client.Service(Settings(server=server.url, token="secret"), said.append)
    service.said = said
    return service


@pytest.fixture
def nobody():
    """An address at which nobody listens."""
    with socket.socket() as kept:
        kept.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{kept.getsockname()[1]}"


@pytest.fixture
def cli(server, monkeypatch, capsys):
    """Run a command line, which has to take all these answers. With `typed` a person is at a terminal."""

    def run(line, *answers, piped=b"", typed=None):
        server.answers = list(answers)
        keys = piped if typed is None else f"{typed}\n".encode()
        with monkeypatch.context() as patch:
            patch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(keys)))
            for stream in () if typed is None else (sys.stdin, sys.stdout, sys.stderr):
                patch.setattr(stream, "isatty", lambda: True)
                patch.setenv("NO_COLOR", "1")
            try:
                status = main(shlex.split(line))
            except SystemExit as end:
                status = end.code
        ended = Ended(status, *capsys.readouterr())
        assert not server.answers, ended
        return ended

    return run


@pytest.fixture
def kubectl(tmp_path, monkeypatch):
    """Put a program with this text in the place of kubectl."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    return lambda text: (written(tmp_path, {"kubectl": text}) / "kubectl").chmod(0o755)
