"""Finds and reserves free TCP ports on loopback, for servers that start later."""

import contextlib
import os
import random
import socket

_FREE_RANGE = range(20_000, 30_000)
"""Below Kubernetes' node ports, which are redirected without a listening socket, and below the ephemeral
range, where an outgoing connection could take a port before the server."""


_reservations: dict[int, int] = {}
"""The file descriptor of each port that this process has reserved."""


def preferred_or_any(preferred: int) -> int:
    """Return the preferred port if it is free on loopback, or else 0, which selects any port."""
    return preferred if preferred and is_free(preferred) and try_reserve(preferred) else 0


def free_port(preferred: int) -> int:
    """Return the preferred port or another free one on loopback, for a server that starts later.

    When it chooses a port, it skips those that this process has reserved. Their servers may not listen yet.
    """
    if port := preferred_or_any(preferred):
        return port
    candidates = random.sample(_FREE_RANGE, 200)
    try:
        return next(port for port in candidates if is_free(port) and _try_reserve_new(port))
    except StopIteration:
        raise OSError(f"no free TCP port on 127.0.0.1 after trying 200 ports in {_FREE_RANGE}") from None


def is_free(port: int) -> bool:
    """Return whether a server can listen on a port."""
    with socket.socket() as probe, contextlib.suppress(OSError, OverflowError):
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.bind(("127.0.0.1", port))
        return True
    return False


def try_reserve(port: int) -> bool:
    """Reserve a port, and return whether no other process has reserved it.

    Otherwise, two programs that start concurrently could take the same port. The reservation is the UDP port
    with the same number. Unlike a lock file, it applies to all users and temporary folders, as the TCP port
    does. The kernel releases it when the process exits.
    """
    return port in _reservations or _try_reserve_new(port)


def release(port: int) -> None:
    """Release this process's reservation of a port, if it has one."""
    if (descriptor := _reservations.pop(port, None)) is not None:
        os.close(descriptor)


def _try_reserve_new(port: int) -> bool:
    """Reserve a port. Return False if any process has reserved it, including this one."""
    reservation = socket.socket(type=socket.SOCK_DGRAM)
    try:
        reservation.bind(("127.0.0.1", port))
    except OSError:
        reservation.close()
        return False
    _reservations[port] = reservation.detach()
    return True
