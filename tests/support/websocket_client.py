"""A WebSocket client for tests. It connects as told, so the host need not resolve and no proxy applies."""

import contextlib
import socket
from collections.abc import Iterator, Mapping

import websocket

Rejected = websocket.WebSocketBadStatusException
"""The response was not 101. It has `status_code` and `resp_body`."""

_PATIENCE_SECONDS = 60


@contextlib.contextmanager
def open_websocket(
    to: tuple[str, int] | socket.socket,
    path: str = "/",
    host: str = "localhost",
    headers: Mapping[str, str] | None = None,
) -> Iterator[websocket.WebSocket]:
    """Open a WebSocket to an address, or over a connected socket, which may use TLS. Raises Rejected.

    The result has `send`, `recv`, and the response's `headers` with lowercase names.
    """
    with to if isinstance(to, socket.socket) else socket.create_connection(to) as connection:
        connection.settimeout(_PATIENCE_SECONDS)
        client = websocket.WebSocket(skip_utf8_validation=True)
        client.connect(f"ws://{host}{path}", socket=connection, header=dict(headers or {}))
        yield client
        client.close()


def wait_until_closed(client: websocket.WebSocket) -> None:
    """Discard messages until the other side closes the connection."""
    with contextlib.suppress(websocket.WebSocketConnectionClosedException, ConnectionError):
        while True:
            client.recv()
