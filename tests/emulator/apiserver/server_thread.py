"""The local API server in a thread of its own."""

from contextlib import contextmanager
from types import SimpleNamespace

from local.emulator.apiserver.server import ApiServer
from local.emulator.apiserver.store import Store
from local.emulator.apiserver.tokens import Tokens
from tests.emulator.objectstore.conftest import serving


@contextmanager
def local_server():
    with serving(ApiServer(Store(), Tokens())) as server:
        yield SimpleNamespace(server=server, store=server.store)
