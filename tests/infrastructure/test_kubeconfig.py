"""Which cluster the tests and benchmarks use."""

import json
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.infrastructure.commands import SetupError
from tests.infrastructure.kubeconfig import find_kubeconfig


@pytest.fixture(autouse=True)
def isolate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBE_TESTCLUSTER_HOME", str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)


@pytest.fixture
def reachable() -> Iterator[str]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"https://127.0.0.1:{server.getsockname()[1]}"


@pytest.fixture
def unreachable() -> Iterator[str]:
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"https://127.0.0.1:{reserved.getsockname()[1]}"


def write_kubeconfig(file: Path, current: str, **servers: str) -> str:
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": current,
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}} for name in servers],
        "clusters": [{"name": name, "cluster": {"server": url}} for name, url in servers.items()],
        "users": [{"name": name, "user": {"token": name}} for name in servers],
    }
    file.write_text(json.dumps(config))
    return str(file)


def test_uses_the_test_cluster_only_while_it_runs(tmp_path, reachable, unreachable):
    assert find_kubeconfig() is None
    write_kubeconfig(tmp_path / "kubeconfig", "test", test=unreachable)
    assert find_kubeconfig() is None
    path = write_kubeconfig(tmp_path / "kubeconfig", "test", test=reachable)
    assert find_kubeconfig() == path


def test_kubeconfig_takes_precedence(tmp_path, monkeypatch, reachable):
    write_kubeconfig(tmp_path / "kubeconfig", "test", test=reachable)
    monkeypatch.setenv("KUBECONFIG", write_kubeconfig(tmp_path / "kind", "kind", kind=reachable))

    assert find_kubeconfig() == str(tmp_path / "kind")


def test_selects_the_current_context_of_several_files(tmp_path, monkeypatch, reachable, unreachable):
    first = write_kubeconfig(tmp_path / "first", "kind", production=unreachable)
    second = write_kubeconfig(tmp_path / "second", "staging", staging=unreachable, kind=reachable)
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path / 'missing'}:{first}:{second}")

    selected = Path(find_kubeconfig())

    expected = Path(write_kubeconfig(tmp_path / "expected", "kind", kind=reachable))
    assert json.loads(selected.read_text()) == json.loads(expected.read_text())
    assert selected.stat().st_mode & 0o077 == 0
    assert find_kubeconfig() == str(selected)


@pytest.mark.parametrize(
    ("current", "message"),
    [("kind", "is not reachable"), ("", "no current-context"), ("other", "no context named 'other'")],
)
def test_an_unusable_kubeconfig_is_an_error(tmp_path, monkeypatch, unreachable, current, message):
    monkeypatch.setenv("KUBECONFIG", write_kubeconfig(tmp_path / "kind", current, kind=unreachable))

    with pytest.raises(SetupError, match=message):
        find_kubeconfig()


def test_a_missing_kubeconfig_is_an_error(tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "missing"))

    with pytest.raises(SetupError, match="no such file"):
        find_kubeconfig()
