"""WebSockets of a Go handler, of a Go program behind the proxy, and of an image's entrypoint."""

import contextlib
import functools
import socket
import subprocess

import pytest
import websocket

from tests.runtimes.conftest import go_module, npm
from tests.runtimes.go.entrypoints import CUSTOMER, PUBLIC, VISITOR, launch_server
from tests.support.waiting import eventually
from tests.support.websocket_client import Rejected, open_websocket

pytestmark = [pytest.mark.long, pytest.mark.downloads]

LIBRARIES = ("github.com/gorilla/websocket v1.5.3", "github.com/coder/websocket v1.8.14")
HANDLER = """package main

import (
    "io"; "net/http"
    coder "github.com/coder/websocket"
    gorilla "github.com/gorilla/websocket"
)

func Handler(w http.ResponseWriter, r *http.Request) {
    cookies := []string{"own=1", "shared=1; Domain=fn.test"}
    switch r.URL.Path {
    case "/refused":
        connection, _, _ := w.(http.Hijacker).Hijack()
        io.WriteString(connection, "HTTP/1.1 403 Forbidden\\nset-cookie: " + cookies[1])
        io.WriteString(connection, "\\nContent-Length: 2\\n\\nno")
        connection.Close()
    case "/coder": // sets the status, and then hijacks the connection
        w.Header()["Set-Cookie"] = cookies
        client, _ := coder.Accept(w, r, nil)
        defer client.CloseNow()
        for {
            kind, message, err := client.Read(r.Context())
            if err != nil || client.Write(r.Context(), kind, message) != nil {
                return
            }
        }
    default: // writes the handshake itself, and returns while the connection is open
        client, err := new(gorilla.Upgrader).Upgrade(w, r, http.Header{"Set-Cookie": cookies})
        if err != nil {
            return
        }
        go func() {
            defer client.Close()
            for {
                kind, message, err := client.ReadMessage()
                if err != nil || client.WriteMessage(kind, message) != nil {
                    return
                }
            }
        }()
    }
}
"""
PROGRAM = HANDLER + '\nfunc main() { http.ListenAndServe(":8080", http.HandlerFunc(Handler)) }\n'
NODE_SERVER = """
const server = new (require('ws').WebSocketServer)({ host: process.env.HOST, port: process.env.PORT });
server.on('headers', (lines) => lines.push('Set-Cookie: own=1', 'Set-Cookie: shared=1; Domain=fn.test'));
server.on('connection', (client) => client.on('message', (data, binary) => client.send(data, { binary })));
"""
METRICS = "/_knative-lambda/metrics"


@pytest.fixture(scope="module")
def module_of(tmp_path_factory):
    return functools.cache(lambda source: go_module(tmp_path_factory.mktemp("code"), source, *LIBRARIES))


@pytest.fixture(params=["handler", "program", "entrypoint"])
def run_server(request, functions, module_of):
    def run(**env):
        if request.param != "entrypoint":
            source = HANDLER if request.param == "handler" else PROGRAM
            return functions.run("go", module_of(source), **PUBLIC, **env)
        modules = str(npm("ws@8.18.3") / "node_modules")
        command = [functions.runtime("nodejs").command[0], "-e", NODE_SERVER]
        return launch_server(functions, command, NODE_PATH=modules, **PUBLIC, **env).started()

    return run


def connect(function, path="/", headers=CUSTOMER):
    extra = {name: value for name, value in headers.items() if name != "host"}
    return open_websocket(function.connect(), path, headers["host"], extra)


def echo(client, message):
    client.send(message)
    return client.recv()


def is_refusing(function):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", function.port)) != 0


def test_connection_is_one_authenticated_invocation(run_server):
    function = run_server()
    with pytest.raises(Rejected, match="401"), connect(function, "/", VISITOR):
        pass
    for path in ("/gorilla", "/coder"):
        with connect(function, path) as client:
            assert client.getheaders()["set-cookie"] == "own=1"
            assert [echo(client, message) for message in ("tea", "x" * 20_000)] == ["tea", "x" * 20_000]
            assert function.samples(METRICS)["in_flight"] == 1
        record = function.wait_for_record(http={"method": "GET", "path": path, "status": 101})
        assert record["level"] == "info"
    samples = function.final_samples(METRICS)
    assert sum(value for name, value in samples.items() if name.startswith("invocations_total")) == 2


def test_connection_holds_a_slot(run_server):
    function = run_server(MAX_CONCURRENCY="1")
    with contextlib.ExitStack() as stack:
        with connect(function) as client:
            waiting = stack.enter_context(function.http())
            waiting.request("GET", "/queued")
            eventually(lambda: function.samples(METRICS)["in_flight"] == 2)
            assert echo(client, "tea") == "tea"
            assert not [record for record in function.records() if "http" in record]
        assert waiting.getresponse().status in (400, 426)


@pytest.mark.real_time
def test_timeout_closes_the_connection(run_server):
    function = run_server(TIMEOUT_SECONDS="1")
    for path in ("/gorilla", "/coder"):
        with connect(function, path) as client:
            assert echo(client, "tea") == "tea"
            with pytest.raises(websocket.WebSocketConnectionClosedException):
                client.recv()
        record = function.wait_for_record(http={"method": "GET", "path": path, "status": 101})
        assert record["level"] == "info"
    assert function.stop() == 0


def test_shutdown_waits_for_the_connection(run_server):
    function = run_server()
    with connect(function) as client:
        function.terminate()
        eventually(lambda: is_refusing(function))
        with pytest.raises(subprocess.TimeoutExpired):
            function.process.wait(0.3)
        assert echo(client, "tea") == "tea"
    assert function.exit_status() == 0


def test_refusal_on_a_hijacked_connection_is_filtered(functions, module_of):
    function = functions.run("go", module_of(HANDLER), **PUBLIC)
    reply = function.request("GET", "/refused", None, CUSTOMER | {"upgrade": "websocket"})
    assert (reply.status, reply.body) == (403, b"no")
    assert reply.headers == {"connection": "close", "content-length": "2"}
