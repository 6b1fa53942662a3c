"""Reserves TCP ports on loopback for child processes whose address must be known before they start.

A server that can report its port should bind port 0 instead.
"""

import contextlib
import socket
import struct
import sys
from collections.abc import Iterator
from typing import Final

LOCALHOST: Final = "127.0.0.1"
_IS_LINUX: Final = sys.platform == "linux"
_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)
"""The SO_LINGER value that skips TIME_WAIT, which would block the next reservation of the port."""


@contextlib.contextmanager
def reserve_port(port: int = 0) -> Iterator[int]:
    """Hold a port, and yield it. For 0, the kernel selects one. Raises OSError if the port is not free.

    The reservation is a connected socket on that port, so the kernel assigns the port to no other socket. A
    server that sets SO_REUSEADDR can still listen on it, any number of times. While none does, clients are
    refused.
    """
    with contextlib.ExitStack() as sockets:
        if _IS_LINUX:
            # The server may bind all addresses, so a selected port must stay free on all of them.
            port = port or sockets.enter_context(_bind("", 0)).getsockname()[1]
            # Several sockets can bind one port, but only one can connect from that port to itself.
            peer = (LOCALHOST, port)
        else:
            # macOS rejects such a connection. There, two processes that ask for the same port both get it,
            # unless a server already listens on it.
            peer = sockets.enter_context(socket.create_server((LOCALHOST, 0))).getsockname()
        holder = sockets.enter_context(_bind(LOCALHOST, port))
        holder.connect(peer)
        yield holder.getsockname()[1]


@contextlib.contextmanager
def _bind(host: str, port: int) -> Iterator[socket.socket]:
    with socket.socket() as bound:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        bound.bind((host, port))
        yield bound
