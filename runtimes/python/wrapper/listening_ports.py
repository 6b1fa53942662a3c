"""Finds the ports of a server, which may ignore $PORT."""

import contextlib
import glob
import os
import re
import socket
from collections.abc import Callable

_READS_PORT = re.compile(rb"""['"]PORT['"]|\$\{?PORT\b|\benv\.PORT\b""")
_DEFAULTS_TO_PORT = re.compile(r"\b(?:gunicorn|uvicorn|flask)\b")
_FIXED_PORT = re.compile(r"(?::|\bPORT=|--port[= ]|-p ?)\d{2,5}\b")
_SKIPPED_FOLDERS = ("node_modules", "test", "tests", "site-packages")
_MAX_FILES = 2000
_LISTEN_STATE = "0A"


def expects_assigned_port(command: str) -> bool:
    """Return whether the command or the project reads $PORT. No other port is then the application's."""
    if _READS_PORT.search(command.encode()):
        return True
    if _FIXED_PORT.search(command):
        return False
    if _DEFAULTS_TO_PORT.search(command):
        return True
    remaining = _MAX_FILES
    for folder, folders, names in os.walk("."):
        folders[:] = [name for name in folders if name[0] != "." and name not in _SKIPPED_FOLDERS]
        for name in (name for name in names if name.endswith((".py", ".sh"))):
            remaining -= 1
            with contextlib.suppress(OSError), open(os.path.join(folder, name), "rb") as file:
                if remaining < 0 or _READS_PORT.search(file.read()):
                    return True
    return False


def ports_of_session(session: int) -> list[int]:
    """Return the TCP ports on which the processes of a session listen. Empty without Linux's /proc."""
    return _ports_of_processes(lambda pid: os.getsid(pid) == session)


def is_served_by_session(port: int, session: int) -> bool:
    """Return whether a server listens on a port, and is not known to belong to an unrelated process.

    The port in $PORT is not reserved. Outside of a pod, any process on the machine can take it.
    """
    return (
        _accepts_connections(port)
        and port
        not in _ports_of_processes(lambda pid: pid != os.getpid() and not _descends_from(pid, session))
        and _accepts_connections(port)  # An unrelated listener may have closed during the search.
    )


def _accepts_connections(port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection(("localhost", port), timeout=1):
        return True
    return False


def _descends_from(pid: int, session: int) -> bool:
    """Return whether a process or one of its ancestors is in a session. Process managers start new ones."""
    while pid:
        with open(f"/proc/{pid}/stat", "rb") as file:
            _, parent, _, process_session, *_ = file.read().rpartition(b")")[2].split()
        if int(process_session) == session:
            return True
        pid = int(parent)
    return False


def _ports_of_processes(is_selected: Callable[[int], bool]) -> list[int]:
    sockets = set()
    for process in glob.glob("/proc/[0-9]*"):
        with contextlib.suppress(OSError):
            for link in glob.glob(f"{process}/fd/*") if is_selected(int(os.path.basename(process))) else ():
                with contextlib.suppress(OSError):  # The file has just been closed.
                    sockets.add(os.readlink(link))
    ports = set()
    for table in ("/proc/net/tcp", "/proc/net/tcp6") if sockets else ():
        with contextlib.suppress(OSError), open(table, encoding="ascii") as file:
            for row in map(str.split, file):
                if row[3] == _LISTEN_STATE and f"socket:[{row[9]}]" in sockets:
                    ports.add(int(row[1].rpartition(":")[2], 16))
    return sorted(ports)
