"""Tests the connections of the asynchronous clients while DNS is slow, down or changing."""

import asyncio
import contextlib
import socket
import ssl
import threading

import pytest

from automation.consumer.http_client import HttpClient
from automation.dead_letters import rabbitmq_connections
from automation.dead_letters.amqp_connection import AmqpConnection
from automation.dead_letters.causes import describe_failure
from components.manifests.amqp_variables import Server
from kn_common import dns
from kn_common.tls import create_client_context
from tests.support.certificates import Certificate
from tests.support.waiting import eventually, eventually_async


class FakeResolver:
    """Replaces `socket.getaddrinfo`. Names that start with `slow` get no answer until `recovered` is set."""

    def __init__(self):
        self.addresses = {}
        self.names = []
        self.recovered = threading.Event()

    def __call__(self, host, port, *_, **__):
        self.names.append(host)
        if host.startswith("slow"):
            self.recovered.wait()
        if host not in self.addresses:
            raise socket.gaierror(socket.EAI_NONAME, "unknown name")
        return [(0, socket.SOCK_STREAM, 0, "", (address, port)) for address in self.addresses[host]]


def count_threads():
    return sum(thread.name == "dns" for thread in threading.enumerate())


@pytest.fixture
def resolver(monkeypatch):
    monkeypatch.setattr(socket, "getaddrinfo", resolver := FakeResolver())
    yield resolver
    resolver.recovered.set()
    eventually(lambda: not count_threads())


async def connect(host, refusing=()):
    """Return the address that a connection to a host would use."""

    async def open_connection(address, port):
        if address in refusing:
            raise ConnectionRefusedError(address)
        return address

    return await dns.connect_to_host(open_connection, host, 80, None)


@contextlib.asynccontextmanager
async def serve(tls=None):
    """Yield the port of a server that responds to one request on each connection."""

    async def respond(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")

    async with await asyncio.start_server(respond, "127.0.0.1", 0, ssl=tls) as server:
        yield server.sockets[0].getsockname()[1]


async def post(url):
    return await HttpClient().request("POST", url, {}, b"", 60)


async def test_unanswered_names_do_not_delay_another(resolver):
    resolver.addresses["healthy.test"] = ["127.0.0.1"]
    waiting = [asyncio.create_task(post(f"http://slow{number}.test")) for number in range(500)]
    await eventually_async(lambda: len(resolver.names) == len(waiting))

    async with serve() as port:
        assert (await post(f"http://healthy.test:{port}")).is_success

    assert not any(task.done() for task in waiting)
    resolver.recovered.set()
    assert {response.status for response in await asyncio.gather(*waiting)} == {0}


@pytest.mark.virtual_clock
async def test_retries_share_a_lookup_that_outlasts_their_timeouts(resolver, caplog):
    resolver.addresses["slow.test"] = ["192.0.2.1"]
    patient = asyncio.create_task(connect("slow.test"))

    for _ in range(3):
        reason = (await post("http://slow.test")).body.decode()
        assert describe_failure("500", reason) == "the last attempt failed: cannot connect to the function"

    resolver.recovered.set()
    assert (await patient, resolver.names) == ("192.0.2.1", ["slow.test"])
    await eventually_async(lambda: "the DNS lookup of slow.test took 30.0 seconds" in caplog.text)


@pytest.mark.virtual_clock
async def test_names_beyond_the_limit_wait_without_a_thread(resolver, monkeypatch):
    monkeypatch.setattr(dns, "MAX_LOOKUPS", 3)
    resolver.addresses["late.test"] = ["192.0.2.1"]
    await asyncio.gather(*(post(f"http://slow{number}.test") for number in range(10)))
    late = asyncio.create_task(connect("late.test"))
    await asyncio.sleep(1)
    assert count_threads() == 3

    resolver.recovered.set()

    assert await late == "192.0.2.1"
    assert len(resolver.names) == 4, "the names of callers that have timed out are dropped"


async def test_each_connection_uses_the_current_address(resolver):
    resolver.addresses["function.test"] = ["192.0.2.1"]
    assert await connect("function.test") == "192.0.2.1"
    del resolver.addresses["function.test"]
    with pytest.raises(socket.gaierror):
        await connect("function.test")
    resolver.addresses["function.test"] = ["192.0.2.2"]
    assert await connect("function.test") == "192.0.2.2"


async def test_addresses_are_tried_in_order(resolver):
    addresses = resolver.addresses["function.test"] = ["2001:db8::1", "192.0.2.1", "192.0.2.2"]
    for count, address in enumerate(addresses):
        assert await connect("function.test", refusing=addresses[:count]) == address
    with pytest.raises(ConnectionRefusedError):
        await connect("function.test", refusing=addresses)


@pytest.mark.virtual_clock
async def test_address_that_drops_packets_leaves_time_for_the_next(resolver):
    async def open_connection(address, port):
        return await asyncio.Future() if address == "192.0.2.1" else address

    resolver.addresses["backend.test"] = ["192.0.2.1", "192.0.2.2"]
    assert await dns.connect_to_host(open_connection, "backend.test", 80, None) == "192.0.2.2"


@pytest.mark.parametrize("address", ["192.0.2.1", "2001:db8::1"])
async def test_ip_address_needs_no_lookup(resolver, address):
    assert (await connect(address), resolver.names) == (address, [])


async def test_lookup_is_repeated_after_its_thread_could_not_start(resolver, monkeypatch):
    def refuse(thread):
        raise RuntimeError("can't start new thread")

    resolver.addresses["function.test"] = ["192.0.2.1"]
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        with pytest.raises(OSError, match="cannot start a DNS lookup"):
            await connect("function.test")
    assert await connect("function.test") == "192.0.2.1"


async def test_tls_verifies_the_name_instead_of_the_address(resolver, tmp_path):
    resolver.addresses = {"backend.test": ["127.0.0.1"], "other.test": ["127.0.0.1"]}
    certificate = Certificate(tmp_path, "backend.test")
    tls = create_client_context(certificate.file)
    async with serve(certificate.server()) as port:
        _, writer = await dns.connect_to_host(asyncio.open_connection, "backend.test", port, tls)
        writer.close()
        await writer.wait_closed()
        with pytest.raises(ssl.SSLCertVerificationError, match=r"other\.test"):
            await dns.connect_to_host(asyncio.open_connection, "other.test", port, tls)


@pytest.mark.virtual_clock
@pytest.mark.parametrize("open_connection", [AmqpConnection.open, rabbitmq_connections.connect])
async def test_reconnections_to_rabbitmq_share_a_lookup(resolver, tmp_path, open_connection):
    (secret := tmp_path / "secret").write_text("guest")
    server = Server(url="amqp://slow.test", username_file=secret, password_file=secret)
    for _ in range(3):
        with pytest.raises(TimeoutError):
            await open_connection(server)
    assert resolver.names == ["slow.test"]
