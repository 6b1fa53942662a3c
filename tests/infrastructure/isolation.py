"""Runs the test cluster in a network namespace that has no link to any other."""

import ctypes
import os
from collections.abc import Iterator
from contextlib import contextmanager

from tests.infrastructure.commands import SetupError, run
from tests.infrastructure.layout import HOST_IP, SERVICE_CIDR

_CLONE_NEWNET = 0x40000000


@contextmanager
def isolate_network() -> Iterator[None]:
    """Move this thread, and the threads and processes that it starts, into a new network namespace."""
    libc = ctypes.CDLL(None, use_errno=True)  # `os` has these calls only since Python 3.12
    with open("/proc/thread-self/ns/net", "rb") as original:
        if libc.unshare(_CLONE_NEWNET):
            raise SetupError(f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
        try:
            for command in (
                "link set lo up",
                f"address add {HOST_IP}/32 dev lo",
                # A packet needs a route before kube-proxy's rules can rewrite its destination.
                "link add services up type bridge",
                f"route add {SERVICE_CIDR} dev services src {HOST_IP}",
            ):
                run("ip", *command.split())
            yield
        finally:
            libc.setns(original.fileno(), _CLONE_NEWNET)
