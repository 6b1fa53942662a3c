"""Detects hanging connection attempts, such as those blocked by a NetworkPolicy.

The scan runs while an invocation is slow, because the socket is already closed by the time its timeout error
is raised. A scan takes up to 30 ms on a large node, because Linux walks its whole connection table.
"""

import os
import re
import socket
import struct
import threading
import time
from collections.abc import Callable

_MIN_INTERVAL_SECONDS, _MAX_INTERVAL_SECONDS = 0.25, 4.0
"""Bounds of the scan interval. It grows, because a long invocation is likely to run even longer."""
_SYN_SENT = re.compile(r" (\w+):(\w{4}) 02 (?:\S+ +){5}(\d+) ")
"""A row of Linux's socket table in the SYN_SENT state: remote address, port and inode."""

own_port = 0
"""The port to which the wrapper sends invocation records. Those connections are not the handler's."""
_last = ("", float("-inf"))
"""The last pending address and its expiry time. It is valid at least until the next scan finishes."""


def watch(wait: Callable[[], None], is_slow: Callable[[], bool]) -> None:
    """Scan in a background thread.

    `wait` blocks while the process is idle. `is_slow` returns whether an invocation outlasted an interval.
    """
    threading.Thread(target=_watch, args=(wait, is_slow), name="connections", daemon=True).start()


def pending_address() -> str:
    """Return the address of a current or very recent pending connection, or an empty string."""
    address, until = _last
    return address if time.monotonic() < until else ""


def _watch(wait: Callable[[], None], is_slow: Callable[[], bool]) -> None:
    global _last
    interval, has_slow_invocation = _MIN_INTERVAL_SECONDS, False
    while True:
        if not has_slow_invocation:  # Otherwise the next check must let the last address expire.
            wait()
        time.sleep(interval)
        has_slow_invocation = is_slow()
        interval = min(2 * interval, _MAX_INTERVAL_SECONDS) if has_slow_invocation else _MIN_INTERVAL_SECONDS
        if has_slow_invocation and (address := _scan()):
            _last = (address, float("inf"))
        else:
            _last = (_last[0], min(_last[1], time.monotonic() + _MIN_INTERVAL_SECONDS))


def _scan() -> str:
    for name, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6)):
        try:
            with open(f"/proc/self/net/{name}", encoding="ascii") as file:
                text = file.read()
        except OSError:  # The file exists only on Linux.
            continue
        for address, port, inode in _SYN_SENT.findall(text) if " 02 " in text else ():
            if int(port, 16) != own_port and f"socket:[{inode}]" in _open_files():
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
