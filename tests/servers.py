"""Runs standard library servers for the duration of a test."""

import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TypeVar

_Server = TypeVar("_Server", bound=socketserver.BaseServer)


@contextmanager
def serve_in_thread(server: _Server) -> Iterator[_Server]:
    """Run a server in a background thread within this context."""
    # The default poll interval of half a second would delay the end of each test.
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield server
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
