"""Dockerfiles behind the proxy: the starters in Rust and Java, and a server with WebSockets."""

import base64
import json
import re
import secrets
import socket

import pytest

from tests.knative import gateway
from tests.knative.functions import DOMAIN, SECONDS, TENANT
from tests.support.waiting import eventually
from tests.support.websocket_client import Rejected, open_websocket

TOKEN = secrets.token_hex(16)
AUTHORIZED = {"Authorization": f"Bearer {TOKEN}"}
SERVER = """
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from base64 import b64encode
from hashlib import sha1

class Echo(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        key = self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        self.send_response(101)
        self.send_header("Upgrade", "websocket")
        self.send_header("Connection", "Upgrade")
        self.send_header("Sec-WebSocket-Accept", b64encode(sha1(key.encode()).digest()).decode())
        self.end_headers()
        self.close_connection = True
        while (head := self.rfile.read(6))[:1] == b"\\x81":
            mask, masked = head[2:], self.rfile.read(head[1] & 127)
            text = bytes(byte ^ mask[index % 4] for index, byte in enumerate(masked))
            reply = os.environ["PORT"].encode() if text == b"port" else text
            self.wfile.write(bytes([0x81, len(reply)]) + reply)

ThreadingHTTPServer(("", int(os.environ["PORT"])), Echo).serve_forever()
"""
NEIGHBOR = """
import socket

def handler(event):
    try:
        socket.create_connection((event["address"], event["port"]), timeout=5).close()
    except OSError as error:
        return type(error).__name__
    return "connected"
"""


@pytest.fixture
def kn(environment, tmp_path):
    def run(*words, status=0):
        actual, output = environment.kn(tmp_path, *words)
        assert actual == status, output
        return output

    return run


def create_starter(kn, folder, language, base_image):
    """Write a starter whose official base images are replaced."""
    kn("init", folder.name, "--language", language)
    dockerfile = folder / "Dockerfile"
    dockerfile.write_text(re.sub(r"(?m)^FROM \S+/\S+", f"FROM {base_image}", dockerfile.read_text()))


def publish(kn, folder, function):
    """Deploy a function with a public address and a token, and return its host and CA certificate."""
    with (folder / "function.yaml").open("a") as file:
        file.write("  http: {public: true, tokenFrom: TOKEN}\n")
    kn("deploy", folder.name, "--env", f"TOKEN={TOKEN}")
    eventually(
        lambda: (status := function.describe())["public_url"] and not status["address_problem"], SECONDS
    )
    host = f"{TENANT}-{function.name}.{DOMAIN}"
    certificate = function.environment.get(f"/api/v1/namespaces/{{}}/secrets/{host}")
    return host, base64.b64decode(certificate["data"]["ca.crt"]).decode()


def assert_requires_token(server, host, ca):
    status, body = gateway.get_from_outside(server, host, AUTHORIZED, ca)
    assert (status, json.loads(body)) == (200, {"greeting": "Hello, world!"})
    assert gateway.get_from_outside(server, host, {}, ca)[0] == 401
    assert gateway.get_from_outside(server, host, {**AUTHORIZED, "Ce-Type": "order.paid"}, ca)[0] == 403


def test_rust_on_scratch_is_public_with_a_token(kn, create_function, languages, server, tmp_path):
    function, folder = create_function("rust"), tmp_path / "rust"
    create_starter(kn, folder, "rust", languages.rust)

    assert_requires_token(server, *publish(kn, folder, function))
    assert function.invoke(name="Ada") == {"greeting": "Hello, Ada!"}
    eventually(function.list_runs, SECONDS)


def test_java_is_replay_tested_and_public_with_a_token(kn, create_function, languages, server, tmp_path):
    function, folder = create_function("java"), tmp_path / "java"
    create_starter(kn, folder, "java", languages.maven)
    kn("deploy", "java")
    assert function.invoke(name="Ada") == {"greeting": "Hello, Ada!"}
    eventually(function.list_runs, SECONDS)

    source = folder / "src/main/java/example/Handler.java"
    source.write_text((original := source.read_text()).replace("Hello", "Goodbye"))
    _, output = function.environment.kn(tmp_path, "deploy", "java", "--replay-test")
    assert "Goodbye, Ada!" in output + kn("replay-test", "java")
    assert (function.describe()["revision"], function.invoke()) == (1, {"greeting": "Hello, world!"})

    source.write_text(original)
    assert_requires_token(server, *publish(kn, folder, function))


def test_server_has_websockets_and_only_the_proxy_reaches_it(kn, create_function, images, server, tmp_path):
    function, neighbor = create_function("echo"), create_function("neighbor", "other")
    neighbor.submit(NEIGHBOR)
    (folder := tmp_path / "echo").mkdir()
    (folder / "server.py").write_text(SERVER)
    (folder / ".dockerignore").write_text("*\n!server.py\n")
    (folder / "Dockerfile").write_text(f'FROM {images.base}\nCOPY . /\nCMD ["python", "/server.py"]\n')
    (folder / "function.yaml").write_text("spec:\n  runtime: {protocol: http}\n")
    host, ca = publish(kn, folder, function)
    neighbor.wait_for_revision(1)
    (routing,) = function.list_objects("/apis/networking.internal.knative.dev/v1alpha1", "serverlessservices")
    assert routing["spec"]["mode"] == "Proxy"  # which means through the activator

    with pytest.raises(Rejected, match="401"), open_websocket(gateway.connect(server, host, ca), host=host):
        pass
    with open_websocket(gateway.connect(server, host, ca), host=host, headers=AUTHORIZED) as client:
        client.send("hello")
        assert client.recv() == "hello"
        client.send("port")
        (pod,) = function.environment.pods("function", "echo")
        address, port = pod["status"]["podIP"], int(client.recv())

        socket.create_connection((address, port), timeout=5).close()  # No policy applies to the node.
        assert neighbor.invoke(address=address, port=port) == "TimeoutError"
