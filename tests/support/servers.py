"""Runs standard library servers for the duration of a test, and reserves an address without a server."""

import selectors
import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TypeVar

import pytest

_Server = TypeVar("_Server", bound=socketserver.BaseServer)


@pytest.fixture
def nobody() -> Iterator[str]:
    """A URL that refuses connections. Its port stays bound, so the kernel gives it to no other process."""
    with socket.socket() as bound:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # lets the test start a server there
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}"


@contextmanager
def serve_in_thread(server: _Server) -> Iterator[_Server]:
    """Run a server in a background thread within this context."""
    stop_sender, stop_receiver = socket.socketpair()
    with server, stop_sender, stop_receiver, selectors.DefaultSelector() as selector:
        selector.register(server, selectors.EVENT_READ)
        selector.register(stop_receiver, selectors.EVENT_READ)

        def serve() -> None:
            """`serve_forever` polls for its end, which would delay each test."""
            while all(key.fileobj is server for key, _ in selector.select()):
                server.handle_request()

        server.timeout = 0
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield server
        finally:
            stop_sender.send(b"!")
            thread.join()
