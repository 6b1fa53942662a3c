"""Connections that nobody answers: what a cluster's policies close stays silent.

They are looked for while a call takes long: an error that came for lack of an answer has closed its own. A
look costs up to 30 ms on a large node, as Linux goes through a table of all connections that there may be.
"""

import os
import re
import socket
import struct
import threading
import time
from collections.abc import Callable

_FIRST_SECONDS, _LONGEST_SECONDS = 0.25, 4.0
"""Pauses between looks: the longer a call has taken, the longer it will."""
_SYN_SENT = re.compile(r" (\w+):(\w{4}) 02 (?:\S+ +){5}(\d+) ")
"""A row of Linux's list of sockets in this state: remote address and port, and the inode."""

_last = ("", float("-inf"))
"""The one that was seen last, and until when it counts: at least until the next look has ended."""


def watch(is_slow: Callable[[], bool]) -> None:
    """Look for them in a thread of its own; `is_slow` says whether a call runs since it was asked before."""
    threading.Thread(target=_watch, args=(is_slow,), name="connections", daemon=True).start()


def unanswered() -> str:
    """Return the address and port of a connection that waits for an answer, or did just now; else nothing."""
    address, until = _last
    return address if time.monotonic() < until else ""


def _watch(is_slow: Callable[[], bool]) -> None:
    global _last
    pause = _FIRST_SECONDS
    while True:
        time.sleep(pause)
        slow = is_slow()
        pause = min(2 * pause, _LONGEST_SECONDS) if slow else _FIRST_SECONDS
        if slow and (address := _pending()):
            _last = (address, float("inf"))
        else:
            _last = (_last[0], min(_last[1], time.monotonic() + _FIRST_SECONDS))


def _pending() -> str:
    for name, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6)):
        try:
            with open(f"/proc/self/net/{name}", encoding="ascii") as file:
                text = file.read()
        except OSError:  # not on Linux
            continue
        for address, port, inode in _SYN_SENT.findall(text) if " 02 " in text else ():
            if f"socket:[{inode}]" in _own_files():
                words = (int(address[at : at + 8], 16) for at in range(0, len(address), 8))
                host = socket.inet_ntop(family, b"".join(struct.pack("=I", word) for word in words))
                host = host.removeprefix("::ffff:")
                return f"[{host}]:{int(port, 16)}" if ":" in host else f"{host}:{int(port, 16)}"
    return ""


def _own_files() -> set[str]:
    """Return what this process has open: others may share its network."""
    found = set()
    for number in os.listdir("/proc/self/fd"):
        try:
            found.add(os.readlink(f"/proc/self/fd/{number}"))
        except OSError:  # closed meanwhile
            continue
    return found
