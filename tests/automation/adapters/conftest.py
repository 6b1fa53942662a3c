"""What adapters talk to: servers whose answers a test gives, and AWS's client without its pauses."""

import contextlib

import pytest

from tests.automation.failing_proxy import proxy
from tests.tinyserver import TinyServer


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    """Spare the tests botocore's pauses, which are random and up to some seconds long."""
    monkeypatch.setattr("botocore.retryhandler.delay_exponential", lambda **_: 0.0)
    monkeypatch.setattr("botocore.retries.standard.ExponentialBackoff.delay_amount", lambda *_: 0.0)


@pytest.fixture
def server():
    """Answers with JSON."""
    with TinyServer() as server:
        yield server


@pytest.fixture
def faults(nobody):
    """A proxy without a server behind it: it answers with any bytes, breaks off or stalls."""
    with proxy(nobody) as (made, url):
        made.url, made.address = url, url.removeprefix("http://")
        yield made


@pytest.fixture
def closed():
    """Returns the adapter that it is given, and closes it at the end of the test."""
    with contextlib.ExitStack() as adapters:
        yield lambda adapter: adapters.enter_context(contextlib.closing(adapter))
