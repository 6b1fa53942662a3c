"""Warns in a function's log about connections that a cluster's network policies would block."""

import asyncio
import json
import re
import socket
import struct
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import urlsplit

from local.emulator.node.resource_limits import list_processes
from local.emulator.objects import Json, timestamp

_INITIAL_POLL_SECONDS, _MAX_POLL_SECONDS = 1.0, 60.0
"""Intervals between checks, which cost up to 30 ms each. Most functions keep their connections open."""
_OPEN_PORT = 443
_PLATFORM_URL_VARIABLES = (
    "AWS_ENDPOINT_URL_LAMBDA",
    "BROKER_URL",
    "FUNCTIONS_URL",
    "KNATIVE_LAMBDA_RECORDS",
    "OTEL_EXPORTER_OTLP_ENDPOINT",
    "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
)
"""Variables with platform addresses, which functions can also reach on a cluster."""
_CONNECTION_LABEL_PREFIX = "connection.notifi.network/"
"""The prefix of the labels that represent `connections`."""
_ROW = re.compile(r": \w+:(\w{4}) (\w+):(\w{4}) (\w\w) (?:\S+ +){5}(\d+) ")
"""A row of /proc/net/tcp: local port, remote address and port, state and inode."""
_ESTABLISHED, _LISTENING = "01", "0A"


def should_check(pod: Json) -> bool:
    """Return whether a pod is a function without `connections`, whose ports are unknown here."""
    labels = pod["metadata"].get("labels", {})
    connections = {label for label in labels if label.startswith(_CONNECTION_LABEL_PREFIX)} - {
        f"{_CONNECTION_LABEL_PREFIX}functions"
    }
    return "serving.knative.dev/revision" in labels and not connections


async def warn(pid: int, env: Mapping[str, str], log: Path) -> None:
    """Log a warning for a process's first connection that a cluster would block."""
    allowed_ports = {_OPEN_PORT, *(urlsplit(env.get(name, "")).port for name in _PLATFORM_URL_VARIABLES)}
    delay = _INITIAL_POLL_SECONDS
    while True:
        await asyncio.sleep(delay)
        delay = min(2 * delay, _MAX_POLL_SECONDS)
        for address, port in await asyncio.to_thread(_read_outgoing_connections, pid):
            if port not in allowed_ports:
                text = (
                    f"a cluster would block the connection to {address}:{port}: functions can reach only "
                    "port 443 and their `connections`"
                )
                line = {"timestamp": timestamp(), "level": "warning", "message": text, "logger": "local"}
                with log.open("a") as file:
                    file.write(json.dumps(line) + "\n")
                return


def _read_outgoing_connections(pid: int) -> list[tuple[str, int]]:
    """Return the remote IPv4 addresses and ports of a container's processes. It is empty without /proc."""
    try:
        rows = _ROW.findall(Path(f"/proc/{pid}/net/tcp").read_text())
        open_files = {
            str(file.readlink()) for each in list_processes(pid) for file in (each / "fd").iterdir()
        }
    except OSError:  # the process has exited or closed a file
        return []
    listening = {port for port, _, _, state, _ in rows if state == _LISTENING}
    return [
        (socket.inet_ntoa(struct.pack("=I", int(address, 16))), int(remote_port, 16))
        for port, address, remote_port, state, inode in rows
        if state == _ESTABLISHED and port not in listening and f"socket:[{inode}]" in open_files
    ]
