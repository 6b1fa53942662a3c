"""Addresses for other projects' servers, which can neither report their port nor inherit a socket."""

import contextlib
import os
from collections.abc import Iterator

from kn_common.loopback import exempt_from_proxy
from local.emulator.node.pod_addresses import Addresses


@contextlib.contextmanager
def own_address(*ports: int) -> Iterator[tuple[str, list[int]]]:
    """Yield a random loopback address, and the ports to use on it, as a pod of the local platform gets them.

    A port is replaced by a reserved one if another program listens on it on all addresses, or if the system
    has only 127.0.0.1. A server that also binds other addresses needs `reserve_port` instead.
    """
    addresses = Addresses()
    address = addresses.allocate(ports)
    os.environ.update(exempt_from_proxy(os.environ, address.ip))  # urllib ignores networks in NO_PROXY.
    try:
        yield address.ip, [address.port(port) for port in ports]
    finally:
        addresses.release(address)
