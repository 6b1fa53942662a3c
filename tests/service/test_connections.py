"""Tests the limits on connections from unauthenticated clients."""

import asyncio
import contextlib
import socket
import struct
import time

import pytest
import uvicorn
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from uvicorn.server import ServerState

from service.servers import connections
from tests.automation.tables import cases
from tests.support.waiting import eventually_async

GET = b"GET / HTTP/1.1\r\nhost: s\r\n"
CHUNKED = b"POST / HTTP/1.1\r\nhost: s\r\ntransfer-encoding: chunked\r\n\r\n1\r\n \r\n0\r\n"


class Server:
    """Echoes a request's header names and body length. `/wait` blocks until `resume` is set."""

    def __init__(self):
        self.config = uvicorn.Config(self.respond, interface="asgi3", log_config=None, timeout_keep_alive=60)
        self.state, self.resume, self.waiting, self.closing = ServerState(), asyncio.Event(), False, []
        self.open = self.state.connections

    async def respond(self, scope, receive, send):
        request = Request(scope, receive)
        body = await request.body()
        if scope["path"] == "/wait":
            self.waiting = True
            await self.resume.wait()
        names, more = ",".join(request.headers.keys()[1:]), "." * int(request.headers.get("more", 0))
        await PlainTextResponse(f"{names} {len(body)}{more}")(scope, receive, send)

    async def listen(self):
        """Return a new port."""
        options = {"config": self.config, "server_state": self.state, "app_state": {}}
        loop = asyncio.get_running_loop()
        listener = await loop.create_server(lambda: connections.Connection(**options), "127.0.0.1", 0)
        self.closing.append(listener)
        return listener.sockets[0].getsockname()[1]

    async def client(self, *parts, port=None):
        """Return reader and writer of a client that has sent these parts, each in a packet of its own."""
        reader, writer = await asyncio.open_connection("127.0.0.1", port or self.port)
        self.closing.append(writer)
        for part in parts:
            writer.write(part)
            await writer.drain()
            await asyncio.sleep(0)
        return reader, writer


@pytest.fixture
async def server():
    server = Server()
    server.port = await server.listen()
    yield server
    for resource in server.closing:
        resource.close()
    for resource in list(server.open):
        resource.transport.abort()
    await eventually_async(lambda: not server.open)
    await asyncio.sleep(0)


async def read_response(reader):
    """Return a response's status and body."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
    length = int(head.partition("content-length: ")[2].partition("\r\n")[0])
    return int(head.split()[1]), (await reader.readexactly(length)).decode()


@pytest.mark.virtual_clock
@cases(
    long_cookie=([GET + b"cookie: " + b"c" * 16_000 + b"\r\n\r\n"], 200, "cookie 0"),
    in_packets=([GET, b"a: 1\r\n", b"b: 2\r", b"\n\r\n"], 200, "a,b 0"),
    many_headers=([GET + b"x: y\r\n" * 255 + b"\r\n"], 200, "x,x"),
    too_many=([GET + b"x: y\r\n" * 256 + b"\r\n"], 431, "256 headers"),
    too_many_not_ended=([GET + b"x: y\r\n" * 257], 431, "256 headers"),
    too_long=([GET + b"x: " + b"y" * 65536 + b"\r\n\r\n"], 431, "65536 bytes"),
    a_header_without_an_end=([GET + b"x: ", *[b"y" * 9000] * 8], 431, "65536 bytes"),
    a_path_without_an_end=([b"GET /", *[b"y" * 9000] * 8], 431, "65536 bytes"),
    all_sent_then_read=([GET, *[b"x: " + b"y" * 2**20 + b"\r\n"] * 20], 431, "large"),
    no_trailers=([CHUNKED + b"\r\n"], 200, "transfer-encoding 1"),
    trailers=([CHUNKED + b"ce-type: t\r\n\r\n"], 200, "transfer-encoding 1"),
    no_HTTP=([b"\x16\x03\x01\r\n\r\n"], 400, "Invalid HTTP request"),
)
async def test_limits_request_head(parts, status, text, server):
    actual_status, body = await read_response((await server.client(*parts))[0])

    assert (actual_status, text in body) == (status, True), body


async def test_endless_trailers_close_connection(server):
    _, writer = await server.client(CHUNKED + b"x: ")
    await eventually_async(lambda: server.state.tasks)

    writer.write(b"y" * 70_000)

    await eventually_async(lambda: not server.open)


@pytest.mark.virtual_clock
@cases(first_request=b"", second_request=GET + b"\r\n")
async def test_slow_head_times_out(before, server):
    reader, writer = await server.client(before)
    if before:
        await read_response(reader)

    writer.write(b"\r\nGET /")
    started_at = time.monotonic()
    pending = asyncio.create_task(read_response(reader))
    while not (await asyncio.wait([pending], timeout=0.75))[0]:
        writer.write(b"a")

    assert pending.result()[0] == 408
    assert time.monotonic() - started_at == pytest.approx(connections.HEAD_SECONDS, abs=1)


@pytest.mark.virtual_clock
async def test_closes_idle_and_non_reading_clients(server):
    for sent in (b"", GET + b"connection: close\r\nmore: 20000000\r\n\r\n", GET + b"more: 20000000\r\n\r\n"):
        await server.client(sent)
        await eventually_async(lambda: server.open)

    await asyncio.sleep(server.config.timeout_keep_alive - 1)
    assert len(server.open) == 3
    await eventually_async(lambda: not server.open, 2 * server.config.timeout_keep_alive)


async def test_reset_connection_is_released(server):
    _, writer = await server.client()
    await eventually_async(lambda: server.open)
    (connection,) = server.open

    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()

    await eventually_async(lambda: not server.open)
    assert connection.timeout_keep_alive_task is None


async def test_connection_limit_evicts_longest_idle(server, monkeypatch):
    monkeypatch.setattr(connections, "MAX_CONNECTIONS", 3)
    elsewhere, _ = await server.client(port=await server.listen())
    busy, _ = await server.client(b"GET /wait HTTP/1.1\r\nhost: s\r\n\r\n")
    await eventually_async(lambda: server.waiting)

    idle = [(await server.client())[0] for _ in range(8)]

    for reader in idle[:6]:
        with contextlib.suppress(ConnectionError):
            assert await reader.read() == b""
    server.resume.set()
    assert (await read_response(busy), len(server.open)) == ((200, " 0"), 4)
    assert not any(reader.at_eof() for reader in (elsewhere, *idle[6:]))
