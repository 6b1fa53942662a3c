"""Fixtures for CLI tests: a home, a working folder, a scripted control plane and a runner."""

import contextlib
import socket
from pathlib import Path

import pytest

from kn_lambda.api import client, responses, targets, transport
from kn_lambda.commands import build, env_restore
from kn_lambda.config.settings import Settings
from kn_lambda.deployments import progress, restoration, rollout
from kn_lambda.dev import file_changes
from tests.kn_lambda.cli_helpers import Clock, isolate_home, run_command_line, serving, write_files
from tests.kn_lambda.dev_helpers import Dev


@pytest.fixture
def home(tmp_path, monkeypatch):
    """A home without settings. The working folder is the empty `project/hello`."""
    home = tmp_path / "home"
    (home / "project" / "hello").mkdir(parents=True)
    isolate_home(monkeypatch, home, home / "project" / "hello")
    return home


@pytest.fixture
def here(home):
    return Path.cwd()


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    for module in (transport, progress, responses, rollout, restoration, build, env_restore, file_changes):
        monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture(scope="module")
def listening():
    with serving() as server:
        yield server


@pytest.fixture
def server(listening, home, clock, monkeypatch):
    """The control plane that the environment names, with tenant `shop`. Waits take no time."""
    listening.seen, listening.answers, listening.handler = [], [], lambda request: None
    # Scripts hold only a command's own requests. test_targets.py covers the lookups that precede them.
    monkeypatch.setattr(targets, "_look_up", lambda *arguments, **query: {})
    monkeypatch.setattr(client.Service, "has_revision", lambda service, name: False)
    monkeypatch.setenv("KN_LAMBDA_SERVER", listening.url)
    monkeypatch.setenv("KN_LAMBDA_TENANT", "shop")
    return listening


@pytest.fixture
def service(server):
    """A client of the server. `said` has its messages."""
    messages = []
    service = client.Service(Settings(server=server.url, token="secret"), messages.append)
    service.reported = messages
    return service


@pytest.fixture
def nobody():
    """An address that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def cli(server, capsys):
    """Runs a command, which must consume all scripted responses. `typed` simulates a terminal."""

    def run(line, *responses, piped=b"", typed=None):
        server.answers = list(responses)
        keys = piped if typed is None else f"{typed}\n".encode()
        result = run_command_line(line, capsys, keys, is_terminal=typed is not None)
        assert not server.answers, result
        return result

    return run


@pytest.fixture
def kubectl(tmp_path, monkeypatch):
    """Installs a script with the given text as kubectl."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    return lambda text: (write_files(tmp_path, {"kubectl": text}) / "kubectl").chmod(0o755)


@pytest.fixture
def start_dev(tmp_path, home):
    """Runs `dev` as a process, on these files in the folder `shop`."""
    with contextlib.ExitStack() as stack:
        yield lambda files, *arguments: stack.enter_context(
            contextlib.closing(Dev(write_files(tmp_path / "shop", files), *arguments))
        )
