"""Detects connection attempts that hang, as those blocked by a NetworkPolicy do.

They are scanned for while an invocation is slow, because the socket is already closed when its timeout error
is raised. A scan takes up to 30 ms on a large node, as Linux walks its whole connection table.
"""

import os
import re
import socket
import struct
import threading
import time
from collections.abc import Callable

_MIN_INTERVAL_SECONDS, _MAX_INTERVAL_SECONDS = 0.25, 4.0
"""Scan intervals. They grow, because a long invocation is likely to take longer still."""
_SYN_SENT = re.compile(r" (\w+):(\w{4}) 02 (?:\S+ +){5}(\d+) ")
"""A row of Linux's socket table in the SYN_SENT state: remote address, port and inode."""

_last = ("", float("-inf"))
"""The last address seen, and its expiry time. It is valid at least until the next scan ends."""


def watch(is_slow: Callable[[], bool]) -> None:
    """Scan in a background thread. `is_slow` reports an invocation that outlasted an interval."""
    threading.Thread(target=_watch, args=(is_slow,), name="connections", daemon=True).start()


def pending_address() -> str:
    """Return the address of a connection that is or just was pending; otherwise an empty string."""
    address, until = _last
    return address if time.monotonic() < until else ""


def _watch(is_slow: Callable[[], bool]) -> None:
    global _last
    pause = _MIN_INTERVAL_SECONDS
    while True:
        time.sleep(pause)
        slow = is_slow()
        pause = min(2 * pause, _MAX_INTERVAL_SECONDS) if slow else _MIN_INTERVAL_SECONDS
        if slow and (address := _scan()):
            _last = (address, float("inf"))
        else:
            _last = (_last[0], min(_last[1], time.monotonic() + _MIN_INTERVAL_SECONDS))


def _scan() -> str:
    for name, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6)):
        try:
            with open(f"/proc/self/net/{name}", encoding="ascii") as file:
                text = file.read()
        except OSError:  # not on Linux
            continue
        for address, port, inode in _SYN_SENT.findall(text) if " 02 " in text else ():
            if f"socket:[{inode}]" in _open_files():
                words = (int(address[offset : offset + 8], 16) for offset in range(0, len(address), 8))
                host = socket.inet_ntop(family, b"".join(struct.pack("=I", word) for word in words))
                host = host.removeprefix("::ffff:")
                return f"[{host}]:{int(port, 16)}" if ":" in host else f"{host}:{int(port, 16)}"
    return ""


def _open_files() -> set[str]:
    """Return this process's open files. Other processes may share its network namespace."""
    targets = set()
    for descriptor in os.listdir("/proc/self/fd"):
        try:
            targets.add(os.readlink(f"/proc/self/fd/{descriptor}"))
        except OSError:  # Closed in the meantime.
            continue
    return targets
