"""Mock servers for adapter tests."""

import contextlib

import pytest

from tests.automation.failing_proxy import proxy
from tests.support.tinyserver import TinyServer


@pytest.fixture
def server():
    """A mock JSON server."""
    with TinyServer() as server:
        yield server


@pytest.fixture
def faults(nobody):
    """A proxy without a backend that can return any bytes, drop the connection or stall."""
    with proxy(nobody) as (failing, url):
        failing.url, failing.address = url, url.removeprefix("http://")
        yield failing


@pytest.fixture
def closed():
    """Returns the adapter that it is given, and closes it at the end of the test."""
    with contextlib.ExitStack() as adapters:
        yield lambda adapter: adapters.enter_context(contextlib.closing(adapter))
