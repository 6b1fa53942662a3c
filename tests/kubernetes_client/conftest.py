"""A client of a small API server, and a server that does not answer."""

import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from kubernetes_client.kubeconfig import Connection
from kubernetes_client.rest import Client
from tests.certificates import Certificate
from tests.tinyserver import Answer, TinyServer


@pytest.fixture
def server() -> Iterator[TinyServer]:
    with TinyServer() as server:
        yield server


@pytest.fixture
def localhost(tmp_path: Path) -> Certificate:
    """A certificate for 127.0.0.1 that is its own authority."""
    return Certificate(tmp_path, "localhost")


@pytest.fixture
def client(server):
    client = Client(lambda: Connection(url=server.url, namespace="default"))
    yield client
    client.close()


def hanging(server, monkeypatch, seconds=0.4, doubtful=0.1):
    """Let the server answer nothing until the returned event is set."""
    monkeypatch.setattr("kubernetes_client.transport.READ_TIMEOUT_SECONDS", seconds)
    monkeypatch.setattr("kubernetes_client.transport.REDUCED_TIMEOUT_SECONDS", doubtful)
    going = threading.Event()

    def answer(request):
        going.wait(10)
        return Answer(200, {"ok": True})

    server.handler = answer
    return going


CONFIG = {
    "apiVersion": "v1",
    "kind": "Config",
    "current-context": "one",
    "clusters": [
        {"name": "one", "cluster": {"server": "http://127.0.0.1:1001"}},
        {"name": "two", "cluster": {"server": "https://127.0.0.1:1002", "insecure-skip-tls-verify": True}},
    ],
    "users": [
        {"name": "admin", "user": {"token": "t-admin"}},
        {"name": "basic", "user": {"username": "u", "password": "p"}},
    ],
    "contexts": [
        {"name": "one", "context": {"cluster": "one", "user": "admin", "namespace": "space"}},
        {"name": "two", "context": {"cluster": "two", "user": "basic"}},
    ],
}
