"""The client's persistent connections, over HTTP and HTTPS."""

import copy
import http.server
import json
import socket
import ssl
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest

from kn_lambda import Client, Unavailable
from kn_lambda.api import connection_pool
from tests.kn_lambda.cli_helpers import ROOT
from tests.support import certificate_authority
from tests.support.servers import serve_in_thread

NAME, TOKEN = "acme/parser", "backend-0123456789abcdef"
FORKING_BACKEND = f"""
import os, sys
from kn_lambda import Client

client = Client(sys.argv[1], {TOKEN!r})
client.invoke({NAME!r}, "parent")
if os.fork():
    os.wait()
    client.invoke({NAME!r}, "parent")
else:
    client.invoke({NAME!r}, "child")
"""


class EchoHandler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def do_POST(self):
        payload = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.payloads.append(payload)
        self.server.connections.append(self.connection)
        self.close_connection = payload == "disconnect"
        if not self.close_connection:
            body = json.dumps({"result": {"body": payload}}).encode()
            self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b" % (len(body), body))


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    certificate_authority.issue(folder := tmp_path_factory.mktemp("tls"))
    return folder


@pytest.fixture(params=["http", "https"])
def server(request, certificates, monkeypatch):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), EchoHandler)
    server.url, server.payloads, server.connections = (
        f"{request.param}://127.0.0.1:{server.server_port}",
        [],
        [],
    )
    if request.param == "https":
        monkeypatch.setenv("SSL_CERT_FILE", str(certificates / "ca.crt"))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificates / "tls.crt", certificates / "tls.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
    with serve_in_thread(server):
        yield server


@pytest.fixture
def client(server):
    (client := Client(server.url, TOKEN)).invoke(NAME, "first")
    return client


def test_threads_share_connections_and_certificates(server, client, monkeypatch):
    monkeypatch.setattr(ssl.SSLContext, "load_default_certs", load := Mock())

    with ThreadPoolExecutor(4) as threads:
        assert [*threads.map(lambda number: client.invoke(NAME, number), range(40))] == [*range(40)]

    assert len(set(server.connections)) <= 4
    load.assert_not_called()


def test_connection_that_was_closed_while_idle_is_replaced(server, client):
    server.connections[0].shutdown(socket.SHUT_RDWR)

    client.invoke(NAME, "second")

    assert server.payloads == ["first", "second"]


def test_invocation_is_not_repeated_if_its_connection_closes(server, client):
    with pytest.raises(Unavailable):
        client.invoke(NAME, "disconnect")
    client.invoke(NAME, "third")

    assert server.payloads == ["first", "disconnect", "third"]
    assert server.connections[0] is server.connections[1]


def test_copy_of_a_client_and_a_late_request_get_new_connections(server, client, monkeypatch):
    copy.deepcopy(client).invoke(NAME, "copy")
    later = time.monotonic() + connection_pool.MAX_IDLE_SECONDS
    monkeypatch.setattr(connection_pool, "time", Mock(monotonic=lambda: later))
    client.invoke(NAME, "late")

    assert len(set(server.connections)) == 3


def test_child_process_neither_uses_nor_breaks_the_connection_of_its_parent(server):
    subprocess.run([sys.executable, "-c", FORKING_BACKEND, server.url], cwd=ROOT, check=True)

    before, child, after = server.connections
    assert before is after is not child
