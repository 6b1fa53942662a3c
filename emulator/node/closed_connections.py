"""Says in a function's log which connection a cluster would close: here none is, and the code looks right."""

import asyncio
import json
import re
import socket
import struct
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import urlsplit

from emulator.objects import Json, timestamp

_FIRST_SECONDS, _LONGEST_SECONDS = 1.0, 60.0
"""Pauses between looks, which cost up to 30 ms each: most functions keep their connections."""
_OPEN = 443
_OWN = (
    "AWS_ENDPOINT_URL_LAMBDA",
    "BROKER_URL",
    "FUNCTIONS_URL",
    "OTEL_EXPORTER_OTLP_ENDPOINT",
    "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
)
"""Variables with addresses of the platform, which functions reach on a cluster, too."""
_CONNECTION = "connection.notifi.network/"
"""Prefix of the labels that stand for `connections`."""
_ROW = re.compile(r": \w+:(\w{4}) (\w+):(\w{4}) (\w\w) (?:\S+ +){5}(\d+) ")
"""Of Linux's list of sockets: the own port, the other address and port, the state and the inode."""
_ESTABLISHED, _LISTENS = "01", "0A"


def may_have(pod: Json) -> bool:
    """Return whether a pod is a function's that names no `connections`: their ports are not known here."""
    labels = pod["metadata"].get("labels", {})
    named = {label for label in labels if label.startswith(_CONNECTION)} - {f"{_CONNECTION}functions"}
    return "serving.knative.dev/revision" in labels and not named


async def warn(pid: int, env: Mapping[str, str], log: Path) -> None:
    """Write a line for the first such connection of a process."""
    known = {_OPEN, *(urlsplit(env.get(name, "")).port for name in _OWN)}
    pause = _FIRST_SECONDS
    while True:
        await asyncio.sleep(pause)
        pause = min(2 * pause, _LONGEST_SECONDS)
        for address, port in await asyncio.to_thread(_outgoing, pid):
            if port not in known:
                text = (
                    f"a cluster would block the connection to {address}:{port}: functions can reach only "
                    "port 443 and their `connections`"
                )
                line = {"timestamp": timestamp(), "level": "warning", "message": text, "logger": "local"}
                with log.open("a") as file:
                    file.write(json.dumps(line) + "\n")
                return


def _outgoing(pid: int) -> list[tuple[str, int]]:
    """Return the addresses and ports that a process is connected to by IPv4; none where there is no /proc."""
    try:
        rows = _ROW.findall(Path(f"/proc/{pid}/net/tcp").read_text())
        own = {str(file.readlink()) for file in Path(f"/proc/{pid}/fd").iterdir()}
    except OSError:  # the process has ended, or closed a file meanwhile
        return []
    listening = {port for port, _, _, state, _ in rows if state == _LISTENS}
    return [
        (socket.inet_ntoa(struct.pack("=I", int(address, 16))), int(other, 16))
        for port, address, other, state, inode in rows
        if state == _ESTABLISHED and port not in listening and f"socket:[{inode}]" in own
    ]
