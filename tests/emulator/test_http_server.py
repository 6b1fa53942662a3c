"""Tests the startup and shutdown of the local platform's HTTP servers."""

import asyncio
import contextlib
import socket

import pytest
import uvloop
from aiohttp import web

from kn_common.ports import reserve_port
from local.emulator.http_server import HOST, HttpServer


async def respond(request):
    return web.Response()


@pytest.mark.parametrize("is_taken", [False, True])
async def test_uses_requested_port_unless_it_is_taken(is_taken):
    with reserve_port() as port, socket.create_server((HOST, port)) if is_taken else contextlib.nullcontext():
        server = HttpServer(respond, port)
        await server.start()
        await server.stop()

    assert (server.port != port) == is_taken


async def connect_and_stop(iterations):
    server = HttpServer(respond)
    await server.start()
    with socket.create_connection((HOST, server.port), timeout=20) as client:
        for _ in range(iterations):
            await asyncio.sleep(0)

        await server.stop()

        with contextlib.suppress(ConnectionResetError):
            assert await asyncio.to_thread(client.recv, 1) == b""


@pytest.mark.parametrize("iterations", range(6))
@pytest.mark.parametrize("loop", [asyncio.SelectorEventLoop, uvloop.Loop], ids=["asyncio", "uvloop"])
def test_stop_closes_a_connection_that_is_being_accepted(loop, iterations):
    """Accepting a connection takes several iterations of the event loop."""
    with asyncio.Runner(loop_factory=loop) as runner:
        runner.run(connect_and_stop(iterations))
