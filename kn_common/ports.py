"""Reserves TCP ports on loopback for child processes whose address must be known before they start.

A server that can report its port should bind port 0 instead.
"""

import contextlib
import random
import socket
import struct
import sys
from collections.abc import Iterator
from typing import Final

LOCALHOST: Final = "127.0.0.1"
_IS_LINUX: Final = sys.platform == "linux"
_UNASSIGNED_PORTS: Final = range(20_000, 30_000)
"""Below Kubernetes' node ports, and below the range from which the kernel assigns ports."""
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
            # macOS rejects such a connection, so a lock excludes others who ask for the same port.
            if port:
                sockets.enter_context(_lock(port))
            peer = sockets.enter_context(socket.create_server((LOCALHOST, 0))).getsockname()
        holder = sockets.enter_context(_bind(LOCALHOST, port))
        holder.connect(peer)
        yield holder.getsockname()[1]


@contextlib.contextmanager
def reserve_unbound_port() -> Iterator[int]:
    """Yield a port for a user's server, which may bind all addresses and may not set SO_REUSEADDR.

    Any socket on the port would make such a server fail. Instead, the port is one that the kernel never
    assigns, and a lock keeps other local platforms from choosing it. Raises OSError if none is free.
    """
    for port in random.sample(_UNASSIGNED_PORTS, 200):
        with contextlib.ExitStack() as lock:
            try:
                lock.enter_context(_lock(port))
                with socket.socket() as probe:
                    probe.bind(("", port))
            except OSError:
                continue
            yield port
            return
    raise OSError(f"no free TCP port after trying 200 ports in {_UNASSIGNED_PORTS}")


@contextlib.contextmanager
def _lock(port: int) -> Iterator[None]:
    """Bind the UDP port with this number. Unlike a lock file, that excludes the processes of all users."""
    with socket.socket(type=socket.SOCK_DGRAM) as lock:
        lock.bind((LOCALHOST, port))
        yield


@contextlib.contextmanager
def _bind(host: str, port: int) -> Iterator[socket.socket]:
    with socket.socket() as bound:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        bound.bind((host, port))
        yield bound
