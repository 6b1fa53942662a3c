"""Tests the shutdown of the local platform's HTTP servers."""

import asyncio
import contextlib
import socket

import pytest
import uvloop
from aiohttp import web

from local.emulator.http_server import HOST, HttpServer


async def respond(request):
    return web.Response()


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
