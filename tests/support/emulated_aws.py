"""An emulated AWS for tests: moto's server, which serves all services at one address."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def running() -> Iterator[str]:
    """Start a server on a free port, and return its address."""
    from moto import backends
    from moto.s3.models import FakeDeleteMarker
    from moto.server import ThreadedMotoServer

    # For each request moto lists its own folder twice, a fifth of the time that the request takes.
    services = tuple(backends.list_of_moto_modules())
    backends.list_of_moto_modules = lambda: services
    # Without this method, moto cannot delete a key with a marker once the bucket's versioning is suspended.
    FakeDeleteMarker.dispose = lambda _: None
    logging.getLogger("werkzeug").setLevel(logging.WARNING)  # A line per request would bury a failure.
    server = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    server.start()
    try:
        yield f"http://127.0.0.1:{server.get_host_and_port()[1]}"
    finally:
        server.stop()
