"""Passes each connection on PORT to the next of REPLICA_PORTS that listens, as a Kubernetes Service does.

It is a process of its own, so that its CPU time counts towards no other program.
"""

import asyncio
import contextlib
import os
from collections import deque
from functools import partial
from typing import Final

import uvloop

_HOST: Final = "127.0.0.1"
_CHUNK_BYTES: Final = 2**20


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    with contextlib.closing(target), contextlib.suppress(OSError):
        while (chunk := await source.read(_CHUNK_BYTES)) and not target.is_closing():
            target.write(chunk)
            await target.drain()


async def _forward(ports: deque[int], reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    ports.rotate()
    for port in list(ports):
        try:
            replica_reader, replica_writer = await asyncio.open_connection(_HOST, port, limit=_CHUNK_BYTES)
        except OSError:
            continue
        await asyncio.gather(_copy(reader, replica_writer), _copy(replica_reader, writer))
        return
    writer.close()


async def _serve() -> None:
    forward = partial(_forward, deque(map(int, os.environ["REPLICA_PORTS"].split(","))))
    server = await asyncio.start_server(forward, _HOST, int(os.environ["PORT"]), limit=_CHUNK_BYTES)
    await server.serve_forever()


if __name__ == "__main__":
    uvloop.run(_serve())
