"""A person at a terminal: their home, their folder, their service and their command line."""

import socket
from pathlib import Path

import pytest

from kn_lambda import client, file_changes, responses, restoration, rollout
from kn_lambda.commands import build, env_restore
from kn_lambda.settings import Settings
from tests.kn_lambda.world import Clock, at_home, entered, serving, written


@pytest.fixture
def home(tmp_path, monkeypatch):
    """A home without settings. Its person is in the empty folder `project/hello`."""
    home = tmp_path / "home"
    (home / "project" / "hello").mkdir(parents=True)
    at_home(monkeypatch, home, home / "project" / "hello")
    return home


@pytest.fixture
def here(home):
    return Path.cwd()


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    for module in (client, responses, rollout, restoration, build, env_restore, file_changes):
        monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture(scope="module")
def listening():
    with serving() as server:
        yield server


@pytest.fixture
def server(listening, home, clock, monkeypatch):
    """The service that the variables name, with the third party `shop`. Waiting for it takes no time."""
    listening.seen, listening.answers, listening.handler = [], [], lambda request: None
    monkeypatch.setenv("KN_LAMBDA_SERVER", listening.url)
    monkeypatch.setenv("KN_LAMBDA_THIRD_PARTY", "shop")
    return listening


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
def cli(server, capsys):
    """Run a command line, which has to take all these answers. With `typed` a person is at a terminal."""

    def run(line, *answers, piped=b"", typed=None):
        server.answers = list(answers)
        keys = piped if typed is None else f"{typed}\n".encode()
        ended = entered(line, capsys, keys, is_terminal=typed is not None)
        assert not server.answers, ended
        return ended

    return run


@pytest.fixture
def kubectl(tmp_path, monkeypatch):
    """Put a program with this text in the place of kubectl."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    return lambda text: (written(tmp_path, {"kubectl": text}) / "kubectl").chmod(0o755)
