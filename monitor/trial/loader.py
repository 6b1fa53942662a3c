"""`python -m monitor.trial.loader CALLS FOLDER PORT`: receives the stored data of the replayed events.

That data is too large for a ConfigMap. The pod cannot fetch it, because the tested code would share that
permission. So the control plane connects to this init container, before any of the function's code runs.

For each invocation with the member `stored`, in order, the connection has a line with the data's size, and
then the data. Nothing is sent back, so the control plane reads nothing from the pod.
"""

import contextlib
import gzip
import json
import os
import socket
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

_CONNECT_SECONDS = 2.0
_SEND_SECONDS = 20.0
_RECEIVE_SECONDS = 60.0
"""The sender reads the bucket between two events."""
_INTERRUPTIONS = (ConnectionError, TimeoutError, EOFError, ValueError)


def send(host: str, port: int, bodies: Iterable[bytes]) -> None:
    """Send the data to a loader. It is read only once the loader listens. Raises OSError."""
    with socket.create_connection((host, port), _CONNECT_SECONDS) as connection:
        connection.settimeout(_SEND_SECONDS)
        for body in bodies:
            connection.sendall(b"%d\n" % len(body))
            connection.sendall(body)


def receive(server: socket.socket, files: Sequence[Path]) -> None:
    """Accept connections until one has filled all files. A replica may stop while it sends."""
    while True:
        connection, _ = server.accept()
        connection.settimeout(_RECEIVE_SECONDS)
        with connection, connection.makefile("rb") as stream, contextlib.suppress(*_INTERRUPTIONS):
            for file in files:
                size_bytes = int(stream.readline(20))
                if file.write_bytes(stream.read(size_bytes)) != size_bytes:
                    raise EOFError
            return


def main(path: str, folder: str, port: str) -> None:
    """Write the stored data of each invocation in a file to the folder, under the invocation's number."""
    with gzip.open(path) as file:
        invocations = json.load(file)
    files = [Path(folder, str(number)) for number, each in enumerate(invocations) if "stored" in each]
    if files:
        host = os.environ["HOST"]
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        with socket.create_server((host, int(port)), family=family) as server:
            receive(server, files)


if __name__ == "__main__":
    main(*sys.argv[1:])
