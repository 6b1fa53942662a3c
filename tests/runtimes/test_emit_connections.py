"""`emit` on a network that loses packets."""

import re
import socketserver
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from components.manifests import invocation_records
from tests.runtimes.process import TRANSIENT
from tests.runtimes.record_server import record_server
from tests.support.waiting import eventually

# In each of these functions, the first lookup never ends, and the others return the loopback address.
PYTHON = """
import itertools, socket, threading

def handler(event, context):
    resolve, lookups = socket.getaddrinfo, itertools.count()
    socket.getaddrinfo = lambda host, *args: (
        resolve("127.0.0.1", *args) if next(lookups) else threading.Event().wait()
    )
    context.emit("order.paid", {})
"""
NODEJS = """
const dns = require('node:dns');
const { lookup } = dns;
let lookups = 0;
dns.lookup = (host, ...args) => (host !== 'control-plane.test.' || lookups++) && lookup('127.0.0.1', ...args);
exports.handler = (event, { emit }) => emit('order.paid', {});
"""
GO = """package parser

import ("context"; "net"; "os"; "sync/atomic")

func Handler(ctx context.Context, _ any) (any, error) {
    var queries atomic.Int32
    dial := func(context.Context, string, string) (net.Conn, error) {
        if queries.Add(1) == 1 {
            select {}
        }
        return net.Dial("udp", os.Getenv("NAME_SERVER"))
    }
    net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: dial}
    return nil, ctx.Value("emit").(func(string, any, ...string) error)("order.paid", nil)
}
"""
FILES = {
    "python": {"parser.py": PYTHON},
    "nodejs": {"parser.js": NODEJS},
    "go": {"parser.go": GO, "go.mod": "module parser\n\ngo 1.24\n"},
}
WITHOUT_DNS = """
let lookups = 0;
exports.handler = (event, { emit }) => {
  require('node:dns').lookup = () => lookups++;
  return emit('order.paid', {}).catch(() => lookups);
};
"""
WITHOUT_THREADS = """
from unittest.mock import patch

def handler(event, context):
    with patch("threading.Thread.start", side_effect=RuntimeError("can't start new thread")):
        context.emit("order.paid", {})
"""


class LoopbackResolver(socketserver.DatagramRequestHandler):
    """Answers every DNS query with an A record for 127.0.0.1 (RFC 1035, 4.1)."""

    def handle(self):
        header = self.packet[:2] + bytes.fromhex("8180 0001 0001 0000 0000")
        question = self.packet[12 : self.packet.index(0, 12) + 5]
        self.wfile.write(header + question + bytes.fromhex("c00c 0001 0001 00000000 0004 7f000001"))


@pytest.fixture
def name_server():
    with socketserver.UDPServer(("127.0.0.1", 0), LoopbackResolver) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_address[1]}"
        server.shutdown()


def test_unanswered_dns_query_does_not_fail_emit(run, language, name_server):
    with record_server() as server:
        urls = {
            name: url.replace("127.0.0.1", "control-plane.test.") for name, url in server.variables.items()
        }
        reply = run(FILES[language], NAME_SERVER=name_server, **urls).send({})
    assert (reply.status, len(server.events)) == (200, 1)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lists connection attempts in /proc")
def test_concurrent_connection_attempts_publish_once(run):
    def count_attempts():
        syn_sent = rf"(\w+:\w+) \w+:{server.server_port:04X} 02 "
        return len(set(re.findall(syn_sent, Path("/proc/net/tcp").read_text())))

    with record_server(is_listening=False) as server, ThreadPoolExecutor() as pool:
        server.ignore_connections()
        function = run("emits", **server.variables)
        reply = pool.submit(function.send, {"type": "order.paid"})
        eventually(lambda: count_attempts() >= 3 or reply.done())
        server.listen()
        assert reply.result().status == 200
        eventually(lambda: count_attempts() == 0)
        function.stop()
    assert len(server.events) == 1


@pytest.mark.long
def test_emit_times_out_if_no_connection_opens(run):
    with record_server(is_listening=False) as server:
        server.ignore_connections()
        reply = run("emits", **server.variables).send({"type": "order.paid"})
    assert reply.failure == TRANSIENT
    assert "cannot publish order.paid: the control plane is unavailable: " in reply.message


@pytest.mark.long
def test_nodejs_queues_no_lookups_during_dns_outage(functions):
    url = {invocation_records.VARIABLE: "http://control-plane.test./"}
    assert functions.run("nodejs", {"parser.js": WITHOUT_DNS}, **url).send({}).result == 2


def test_python_emits_when_no_thread_can_start(functions):
    with record_server() as server:
        reply = functions.run("python", {"parser.py": WITHOUT_THREADS}, **server.variables).send({})
    assert (reply.status, len(server.events)) == (200, 1)
