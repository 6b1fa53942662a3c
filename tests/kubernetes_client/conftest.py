"""Fixtures for a small API server and its client, and a helper that makes it hang."""

import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from kn_common.kubernetes_client import transport
from kn_common.kubernetes_client.kubeconfig import Connection
from kn_common.kubernetes_client.rest import Client
from tests.support.certificates import Certificate
from tests.support.tinyserver import Response, TinyServer


@pytest.fixture
def server() -> Iterator[TinyServer]:
    with TinyServer() as server:
        yield server


@pytest.fixture
def localhost(tmp_path: Path) -> Certificate:
    """A self-signed certificate for 127.0.0.1."""
    return Certificate(tmp_path, "localhost")


@pytest.fixture
def client(server):
    client = Client(lambda: Connection(url=server.url, namespace="default"))
    yield client
    client.close()


def make_hang(server, monkeypatch, seconds=0.4, doubtful=0.1):
    """Make the server block until the returned event is set, and shorten the client's timeouts."""
    monkeypatch.setattr(transport, "READ_TIMEOUT_SECONDS", seconds)  # real time: a socket timeout
    monkeypatch.setattr(transport, "REDUCED_TIMEOUT_SECONDS", doubtful)  # real time: a socket timeout
    released = threading.Event()

    def respond(request):
        released.wait()
        return Response(200, {"ok": True})

    server.handler = respond
    return released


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
