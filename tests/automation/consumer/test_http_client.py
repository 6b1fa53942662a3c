"""Tests the consumer's HTTP client against servers that respond in unusual ways."""

import asyncio
import contextlib
import os
import socket
import sys
import time

import pytest
import pytest_asyncio
import uvloop

from automation.consumer import http_client
from automation.consumer.http_client import HttpClient
from tests.automation.tables import cases
from tests.support.waiting import eventually_async

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
CLOSE = b"close"


@pytest_asyncio.fixture
async def exchange():
    """Posts one request per script, and returns the responses and the number of connections."""
    client, scripts, connections = HttpClient(), [], []

    async def serve(reader, writer):
        connections.append(writer)
        try:
            while await reader.readuntil(b"\r\n\r\n"):
                for part in scripts.pop(0):
                    writer.close() if part is CLOSE else writer.write(part)
        except (OSError, asyncio.IncompleteReadError):
            writer.close()

    async def close_connections():
        for writer in connections:
            writer.transport.abort()
        await asyncio.gather(*(writer.wait_closed() for writer in connections), return_exceptions=True)

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"

        async def run(*parts_of_responses, tenant=""):
            scripts.extend(parts_of_responses)
            responses = [await client.request("POST", url, {}, b"", 20, tenant) for _ in parts_of_responses]
            return responses, len(connections)

        run.connections = connections
        yield run
        client.close()
        await close_connections()


@cases(
    length=([OK], 1),
    chunked=([b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n"], 1),
    interim=([b"HTTP/1.1 103 Early Hints\r\nlink: x\r\n\r\n", OK], 1),
    until_close=([b"HTTP/1.0 200 OK\r\n\r\nok", CLOSE], 2),
    connection_close=([b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\nok"], 2),
    two_responses=([OK + b"HTTP/1.1 500 Extra\r\ncontent-length: 9\r\n\r\n"], 2),
)
async def test_reads_response_and_reuses_only_clean_connections(parts, connections, exchange):
    responses, opened = await exchange(parts, [OK])

    assert [(response.status, response.body) for response in responses] == [(200, b"ok")] * 2
    assert ("link" in responses[0].headers, opened) == (False, connections)


@cases(
    nothing=([CLOSE], b"closed before"),
    truncated=([OK[:-1], CLOSE], b"closed before"),
    not_http=([b"hello\r\n\r\n"], b"invalid response"),
    endless_head=([b"HTTP/1.1 200 OK\r\nx: " + b"y" * 400_000], b"headers are larger"),
)
async def test_broken_response_has_status_zero(parts, reason, exchange):
    (broken, following), _ = await exchange(parts, [OK])

    assert (broken.status, reason in broken.body, following.status) == (0, True, 200)


@pytest.mark.virtual_clock
async def test_times_out(exchange):
    started_at = time.monotonic()

    (response,), _ = await exchange([])

    assert (response.status, response.body) == (0, b"no response within 20 seconds")
    assert time.monotonic() - started_at == pytest.approx(20, abs=0.1)


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    ("tenant", "idle_seconds", "connections"), [("", 1.9, 1), ("", 4, 2), ("acme", 47, 1), ("acme", 50, 2)]
)
async def test_idle_connection_is_not_reused_when_its_server_may_close_it(
    tenant, idle_seconds, connections, exchange
):
    await exchange([OK], tenant=tenant)
    await asyncio.sleep(idle_seconds)

    _, opened = await exchange([OK], tenant=tenant)

    assert opened == connections


@pytest.mark.virtual_clock
async def test_only_one_connection_to_a_function_outlasts_a_burst(exchange):
    await asyncio.gather(*(exchange([OK], tenant="acme") for _ in range(3)))

    await asyncio.sleep(10)

    assert sorted(writer.is_closing() for writer in exchange.connections) == [False, True, True]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells what a peer has acknowledged")
@pytest.mark.parametrize(
    "new_loop", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"]
)
@pytest.mark.parametrize("kind", ["small", "large", "streamed"])
def test_request_that_crosses_the_closing_of_an_idle_connection_arrives_once(kind, new_loop):
    data, received, writers = bytes(10 if kind == "small" else 3_000_000), [], []

    async def read(offset):
        return data[offset : offset + 100_000]

    async def serve(reader, writer):
        writers.append(writer)
        await reader.readuntil(b"\r\n\r\n")
        received.append(await reader.readexactly(len(data)))
        writer.write(OK)

    async def post_twice():
        body = http_client.StreamedBody(len(data), read) if kind == "streamed" else data
        async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            with contextlib.closing(HttpClient()) as client:
                await client.request("POST", url, {}, body, 20, "acme")
                # The event loop does not run before the next request, so the client has not noticed this.
                with socket.socket(fileno=os.dup(writers[0].get_extra_info("socket").fileno())) as peer:
                    peer.shutdown(socket.SHUT_RDWR)
                response = await client.request("POST", url, {}, body, 20, "acme")
            for writer in writers:
                writer.transport.abort()
            return response

    with asyncio.Runner(loop_factory=new_loop) as runner:
        response = runner.run(post_twice())

    assert (response.status, received == [data, data], len(writers)) == (200, True, 2)


async def test_request_that_has_arrived_on_a_reused_connection_is_not_sent_again(exchange):
    (_, unanswered), opened = await exchange([OK], [CLOSE], tenant="acme")

    assert (unanswered.status, opened) == (0, 1)


@pytest.mark.parametrize("excess", [1, 2**20], ids=["in the last read", "earlier"])
async def test_large_response_keeps_only_its_status(exchange, excess):
    size = http_client.MAX_BODY_BYTES + excess
    head = f"HTTP/1.1 200 OK\r\nce-type: t\r\ncontent-length: {size}\r\n\r\n"

    (response,), _ = await exchange([head.encode() + bytes(size)])

    assert response == (200, {}, http_client.TOO_LARGE)


async def test_rejects_invalid_header_name(nobody):
    with pytest.raises(ValueError, match="not a valid header name"):
        await HttpClient().request("POST", nobody, {"a\r\nb": "c"}, b"", 1)


async def test_large_responses_of_one_tenant_are_read_in_turns():
    size = http_client.MAX_BODY_BYTES * 4 // 5
    head, client, may_finish = (
        f"HTTP/1.1 200 OK\r\ncontent-length: {size}\r\n\r\n",
        HttpClient(),
        asyncio.Event(),
    )

    async def serve(reader, writer):
        request = await reader.readuntil(b"\r\n\r\n")
        writer.write(head.encode() + bytes(size - 1))
        if b"/slow" in request:
            await may_finish.wait()
        writer.write(b"!")
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server, asyncio.timeout(20):
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"

        def post(path, tenant):
            return asyncio.create_task(client.request("POST", url + path, {}, b"", 20, tenant))

        slow = post("/slow", "acme")
        await eventually_async(lambda: client._memory._large.slots_in_use("acme"))
        waiting = post("/", "acme")
        for _ in range(3):
            assert len((await post("/", "globex")).body) == size
        assert not waiting.done()
        may_finish.set()
        assert {len(response.body) for response in await asyncio.gather(slow, waiting)} == {size}
    client.close()


@pytest.mark.virtual_clock
@pytest.mark.parametrize(("size", "share"), [(200_000, 2**20), (4_000_000, http_client.MAX_BODY_BYTES)])
@pytest.mark.parametrize("is_chunked", [False, True])
async def test_responses_are_not_read_while_earlier_ones_wait_to_be_stored(
    size, share, is_chunked, monkeypatch
):
    monkeypatch.setattr("automation.consumer.response_memory.MAX_MESSAGE_BYTES", share)
    client, is_stored, held, paused = HttpClient(), asyncio.Event(), [], set()
    reserve = client._memory.reserve

    def watch(tenant, *arguments):
        is_reserved = reserve(tenant, *arguments)
        (paused.discard if is_reserved else paused.add)(tenant)
        return is_reserved

    client._memory.reserve = watch
    framing = f"transfer-encoding: chunked\r\n\r\n{size:x}" if is_chunked else f"content-length: {size}\r\n"
    response = f"HTTP/1.1 200 OK\r\n{framing}\r\n".encode() + bytes(size)
    count = 2 * share // size + 2

    async def serve(reader, writer):
        request = await reader.readuntil(b"\r\n\r\n")
        writer.write(OK if b"/small" in request else response + b"\r\n0\r\n\r\n" * is_chunked)
        writer.close()

    async def deliver(path, tenant):
        body = (await client.request("POST", url + path, {}, b"", 60, tenant)).body
        held.append(len(body))
        await is_stored.wait()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        deliveries = [asyncio.create_task(deliver("/", f"tenant-{number}")) for number in range(count)]
        await eventually_async(lambda: len(held) + len(paused) == count)
        assert (await client.request("POST", url + "/small", {}, b"", 20, "tenant-0")).body == b"ok"
        assert sum(held) <= 2 * share
        is_stored.set()
        await asyncio.gather(*deliveries)
    client.close()
    assert held == [size] * count


async def test_connect_timeout_is_shorter_than_that_of_the_delivery(monkeypatch):
    loop = asyncio.get_running_loop()
    monkeypatch.setattr(loop, "create_connection", lambda *arguments, **options: loop.create_future())
    started_at = time.monotonic()

    response = await HttpClient().request("POST", "http://127.0.0.1:1", {}, b"", 3600)

    assert response.body == b"cannot connect to 127.0.0.1:1: TimeoutError()"
    assert round(time.monotonic() - started_at) == 10


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has TCP_USER_TIMEOUT")
@cases(small=(1000, 10_000), large=(0, 0))
async def test_kernel_detects_a_dead_peer(buffered_bytes, user_timeout, exchange, monkeypatch):
    connections = []
    monkeypatch.setattr(http_client, "_BUFFERED_BYTES", buffered_bytes)
    monkeypatch.setattr(HttpClient, "_put_idle", lambda _, origin, connection: connections.append(connection))

    await exchange([OK])

    with contextlib.closing(connections[0].transport) as transport:
        read_option = transport.get_extra_info("socket").getsockopt
        assert read_option(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        assert read_option(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) == 5
        assert read_option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == user_timeout


STREAMED = bytes(range(256)) * 80_000
PIECE_BYTES = 100_000


@contextlib.asynccontextmanager
async def stream_to(serve, fails_at=None):
    """Yields a function that posts STREAMED, and the offsets that the client has read."""
    client, offsets, writers = HttpClient(), [], []

    async def read(offset):
        if offset == fails_at:
            raise LookupError
        offsets.append(offset)
        return STREAMED[offset : offset + PIECE_BYTES]

    async def accept(reader, writer):
        writers.append(writer)
        with contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while await reader.readuntil(b"\r\n\r\n"):
                await serve(reader, writer)

    async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        body = http_client.StreamedBody(len(STREAMED), read)
        yield (lambda: client.request("POST", url, {}, body, 60)), offsets, writers
        client.close()
        for writer in writers:
            writer.transport.abort()
        await asyncio.gather(*(writer.wait_closed() for writer in writers), return_exceptions=True)


async def test_streamed_body_is_read_only_as_fast_as_the_peer_takes_it():
    may_read = asyncio.Event()

    async def serve(reader, writer):
        await may_read.wait()
        assert await reader.readexactly(len(STREAMED)) == STREAMED
        writer.write(OK)

    async with stream_to(serve) as (post, offsets, connections):
        first = asyncio.create_task(post())
        await eventually_async(lambda: offsets and connections)
        assert max(offsets) < len(STREAMED) / 2
        may_read.set()

        assert [(await first).body, (await post()).body, len(connections)] == [b"ok", b"ok", 1]


async def test_early_response_ends_a_streamed_body_and_its_connection():
    may_read = asyncio.Event()

    async def serve(_, writer):
        writer.write(b"HTTP/1.1 503 Restarting\r\ncontent-length: 0\r\n\r\n")
        await may_read.wait()
        raise ConnectionError

    async with stream_to(serve) as (post, offsets, connections):
        assert [(await post()).status, (await post()).status, len(connections)] == [503, 503, 2]
        assert max(offsets) < len(STREAMED) / 2
        may_read.set()


async def test_peer_never_gets_a_whole_request_whose_body_has_failed():
    received = asyncio.get_running_loop().create_future()

    async def serve(reader, _):
        with contextlib.suppress(OSError):
            await reader.read()
        received.set_result("the end of the connection")

    async with stream_to(serve, fails_at=3 * PIECE_BYTES) as (post, _, _):
        with pytest.raises(LookupError):
            await post()
        assert await received
