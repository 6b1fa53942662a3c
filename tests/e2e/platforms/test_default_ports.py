"""Tests how local platforms share the ports of one machine."""

import asyncio
import contextlib
import os
import signal
import socket
from dataclasses import fields
from urllib.parse import urlsplit

import aiohttp
import pytest

from kn_common.ports import LOCALHOST, reserve_port
from local.api_tokens import tokens_file
from local.emulator.ports import FIXED_PORTS, Ports
from local.processes import SERVICE, Session

pytestmark = pytest.mark.long


def list_ports(addresses):
    return [urlsplit(getattr(addresses, field.name)).port for field in fields(Ports)]


async def accepts_own_token(session):
    token = tokens_file(session.addresses).read_text().strip()
    url, headers = f"{session.addresses.service}/functions", {"Authorization": f"Bearer {token}"}
    async with aiohttp.request("GET", url, headers=headers) as response:
        return response.ok


async def test_concurrent_platforms_get_own_ports_and_keep_them_over_a_restart(tmp_path):
    first, second = (
        Session(data=tmp_path / name, cache=tmp_path / "cache", ports=FIXED_PORTS, dead_letter_api=True)
        for name in ("first", "second")
    )
    async with contextlib.AsyncExitStack() as running:
        running.push_async_callback(first.stop)
        running.push_async_callback(second.stop)
        await asyncio.gather(first.start(), second.start())

        assert set(list_ports(first.addresses)).isdisjoint(list_ports(second.addresses))
        assert await accepts_own_token(first)
        assert await accepts_own_token(second)

        port = urlsplit(first.addresses.service).port
        os.kill(first.pids[SERVICE], signal.SIGKILL)
        await first.ended(SERVICE)
        with pytest.raises(OSError, match="ddress"), reserve_port(port):
            pass
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((LOCALHOST, port))

        await first.restart(SERVICE)
        assert await accepts_own_token(first)
