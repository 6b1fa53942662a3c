"""Mock servers for adapter tests, and botocore without retry delays."""

import contextlib

import pytest

from tests.automation.failing_proxy import proxy
from tests.tinyserver import TinyServer


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    """Disables botocore's random retry delays, which can last seconds."""
    monkeypatch.setattr("botocore.retryhandler.delay_exponential", lambda **_: 0.0)
    monkeypatch.setattr("botocore.retries.standard.ExponentialBackoff.delay_amount", lambda *_: 0.0)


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
