"""Every client of a cluster's servers accepts an authority without a key usage, as kubectl does."""

import contextlib
import functools
import json
import socket
import ssl
import subprocess

import pytest
import urllib3

from automation.dead_letters import rabbitmq_connections
from installer import port_forward
from kn_common.kubernetes_client import kubeconfig
from kn_common.kubernetes_client.rest import Client, Unreachable
from monitor import kubernetes as monitor
from tests.support.certificates import Certificate
from tests.support.tinyserver import Response, TinyServer


@pytest.fixture(autouse=True)
def strict_defaults(monkeypatch):
    """Verify as Python 3.13 does, the version of the control plane's image."""

    def create_strict(create, *arguments, **options):
        context = create(*arguments, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    for module, name in ((ssl, "create_default_context"), (urllib3.connection, "create_urllib3_context")):
        monkeypatch.setattr(module, name, functools.partial(create_strict, getattr(module, name)))


@pytest.fixture
def server(tmp_path):
    """A server whose certificate has no key identifier, and whose authority `ca.crt` has no key usage."""
    Certificate(tmp_path, "authority").file.rename(tmp_path / "ca.crt")
    (tmp_path / "names").write_text("subjectAltName=IP:127.0.0.1\n")
    for arguments in (
        "req -newkey rsa:2048 -nodes -subj /CN=server -keyout tls.key -out tls.csr",
        "x509 -req -in tls.csr -CA ca.crt -CAkey authority.key -set_serial 1 -extfile names -out tls.crt",
    ):
        subprocess.run(["openssl", *arguments.split()], cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "tls.crt", tmp_path / "tls.key")
    with TinyServer(tls) as server:
        server.handler = lambda request: Response(200, {})
        yield server


def write_kubeconfig(server, folder):
    cluster = {"server": server.url, "certificate-authority": str(folder / "ca.crt")}
    config = {
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": "test"}}],
    }
    (folder / "kubeconfig").write_text(json.dumps(config))
    return str(folder / "kubeconfig")


def use_kubeconfig(server, folder, monkeypatch):
    source = kubeconfig.Source(write_kubeconfig(server, folder))
    with contextlib.closing(Client(functools.partial(kubeconfig.connect, source))) as client:
        client.get("/version")


def use_service_account(server, folder, monkeypatch):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(server.port))
    for name in ("namespace", "token"):
        (folder / name).write_text("test")
    with contextlib.closing(Client(functools.partial(kubeconfig._in_cluster, folder))) as client:
        client.get("/version")


def use_monitor(server, folder, monkeypatch):
    with contextlib.closing(monitor._connection(server.url, str(folder / "ca.crt"))) as connection:
        connection.connect()


def use_port_forward(server, folder, monkeypatch):
    path = write_kubeconfig(server, folder)
    monkeypatch.setattr("kubernetes.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION", path)
    api = port_forward.connect_api(None)
    with api.api_client:
        api.read_namespaced_service("test", "test")


def use_rabbitmq(server, folder, monkeypatch):
    files = {"username_file": folder / "username", "password_file": folder / "password"}
    tls = rabbitmq_connections.ssl_context(
        rabbitmq_connections.Server(url="amqps://127.0.0.1", ca_file=folder / "ca.crt", **files)
    )
    with tls.wrap_socket(socket.socket(), server_hostname="127.0.0.1") as connection:
        connection.connect(("127.0.0.1", server.port))


@pytest.mark.parametrize(
    "connect", [use_kubeconfig, use_service_account, use_monitor, use_port_forward, use_rabbitmq]
)
def test_accepts_only_the_configured_authority(server, tmp_path, monkeypatch, connect):
    connect(server, tmp_path, monkeypatch)

    Certificate(tmp_path, "another").file.replace(tmp_path / "ca.crt")
    with pytest.raises((OSError, Unreachable, urllib3.exceptions.HTTPError), match="CERTIFICATE_VERIFY"):
        connect(server, tmp_path, monkeypatch)
