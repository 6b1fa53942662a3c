"""Tests when the Python wrapper sends the head of a WSGI stream."""

import time

import pytest

from runtimes.python.wrapper import wsgi
from runtimes.python.wrapper.exchanges import Exchange
from runtimes.python.wrapper.http11 import Request


def fail_after(seconds):
    time.sleep(seconds)
    raise LookupError


def iterator(seconds, start_response):
    start_response("200 OK", [])
    return map(fail_after, [seconds])


def generator(seconds, start_response):
    yield from iterator(seconds, start_response)


@pytest.mark.virtual_clock
@pytest.mark.parametrize("application", [iterator, generator])
@pytest.mark.parametrize(("seconds", "is_sent"), [(0.019, False), (0.021, True)])
def test_head_is_held_back_so_that_an_early_error_can_replace_it(application, seconds, is_sent):
    exchange = Exchange(Request("GET", "/", {}, b"", keep_alive=True))
    with pytest.raises(LookupError):
        wsgi.serve(lambda _, start_response: application(seconds, start_response), exchange)
    time.sleep(1)
    assert exchange.begun is is_sent
