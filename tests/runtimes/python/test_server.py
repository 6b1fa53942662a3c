"""Tests the Python wrapper's HTTP server: request parsing and slow clients.

parity_cases.py has the requests that all languages reject.
"""

import contextlib
import functools
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from hypothesis import given
from hypothesis import strategies as st

from runtimes.python.wrapper.http11 import BadRequest, RequestReader, Response, encode
from runtimes.python.wrapper.server import Limits, Server
from tests.runtimes.parity_cases import chunked
from tests.runtimes.process import PATIENCE_SECONDS

HEAD, GET = b"POST / HTTP/1.1\r\nHost: f\r\n", b"GET / HTTP/1.1\r\nHost: f\r\n\r\n"
CHUNKED = HEAD + b"Transfer-Encoding: chunked\r\n\r\n"


def read(*pieces):
    """Return the requests parsed from these pieces, or the error status."""
    reader, requests = RequestReader(max_body_bytes=1000), []
    try:
        for piece in pieces:
            reader.receive(piece)
            requests += iter(reader.next_request, None)
    except BadRequest as error:
        return error.status
    return requests


@pytest.mark.parametrize(
    ("sent", "outcome"),
    [
        (b"POST", []),
        (HEAD, []),
        (HEAD + b"Content-Length: 2\r\n\r\nh", []),
        (CHUNKED + b"5\r\nhe", []),
        (CHUNKED + b"3E8\r\n", []),
        (CHUNKED + b"0\r\nX-T: 1", []),
        (CHUNKED + b"3E9\r\n", 413),
        (CHUNKED + b"FFFFFFFFFFFFFFFF\r\n", 413),
        (CHUNKED + b"+5\r\nhello\r\n", 400),
        (CHUNKED + b"0x5\r\nhello\r\n", 400),
        (CHUNKED + b"5;a\nb\r\nhello\r\n", 400),
        (CHUNKED + b"5 \r\nhello\r\n", 400),
        (CHUNKED + b"4\r\nhello\r\n", 400),
        (CHUNKED + b"5\nhello\r\n" + b"0" * 20, 400),
        (CHUNKED + b"0" * 256, 400),
        (CHUNKED + b"0\r\nbad\r\n\r\n", 400),
        (CHUNKED + b"0\r\n" + b"a: b\r\n" * 44_000, 431),
        (HEAD + b"Content-Length: 5\r\nContent-Length: 5\r\n\r\n", 400),
        (HEAD + b"Content-Length: \r\n\r\n", 400),
        (HEAD + b"Content-Length: \xb2\r\n\r\n", 400),
        (HEAD + b"Content-Length: 1001\r\n\r\n", 413),
        (HEAD + b"Content-Length: 99999999999999999999999\r\n\r\n", 400),
        (HEAD + b"Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n", 400),
        (HEAD + b"Transfer-Encoding:\x0bchunked\r\n\r\n", 400),
        (HEAD + b"A: b\r\n c\r\n\r\n", 400),
        (HEAD + b"A: b\nC: d\r\n\r\n", 400),
        (HEAD + b": b\r\n\r\n", 400),
        (HEAD + b"A: " + b"b" * 263_000, 431),
        (b"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", 400),
        (b"GET  / HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"GET / HTTP/1.1 \r\nHost: f\r\n\r\n", 400),
        (b"GET /\xff HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"GET ftp://f/ HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"CONNECT f:80 HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"GET / HTTP/2.0\r\nHost: f\r\n\r\n", 505),
        (b"GET /\r\n\r\n", 400),
    ],
    ids=lambda value: str(value)[-50:],
)
def test_awaits_partial_and_rejects_malformed_request(sent, outcome):
    assert read(sent) == outcome
    assert read(sent[:-3], sent[-3:-1], sent[-1:]) == outcome, "however it is cut"


VALUES = st.text(st.characters(min_codepoint=0x20, max_codepoint=0x7E), max_size=22).map(str.strip)
REQUESTS = st.tuples(VALUES, st.lists(st.binary(min_size=1, max_size=60), max_size=5), st.booleans())


@given(st.lists(REQUESTS, min_size=1, max_size=4), st.integers(1, 2000))
def test_requests_round_trip_in_any_chunking(requests, size):
    stream, sent = b"", []
    for value, parts, in_chunks in requests:
        with_length = b"Content-Length: %d\r\n\r\n%b" % (sum(map(len, parts)), b"".join(parts))
        stream += HEAD + f"X-A: {value}\r\n".encode() + (chunked(*parts) if in_chunks else with_length)
        sent.append((value, b"".join(parts)))
    parsed = read(*(stream[at : at + size] for at in range(0, len(stream), size)))
    assert [(request.headers["x-a"], request.body) for request in parsed] == sent


def test_rejects_line_break_in_response_header():
    with pytest.raises(ValueError, match="line break"):
        encode(Response(200, ("A: b\r\nC: d",)), keep_alive=True)


@contextlib.contextmanager
def serving(**limits):
    """Run a server in this process; yield what connects to it and sends bytes."""

    def send(sent):
        peer = socket.create_connection(("127.0.0.1", server.port), timeout=PATIENCE_SECONDS)
        peers.enter_context(peer).sendall(sent)
        return peer

    server = Server(lambda *_: Response(200, ()), host="127.0.0.1", port=0, limits=Limits(**limits))
    with contextlib.closing(server), ThreadPoolExecutor(1) as thread, contextlib.ExitStack() as peers:
        peers.callback(server.stop)
        thread.submit(server.serve)
        yield send


@pytest.mark.parametrize(
    ("sent", "begins", "told"),
    [
        (b"", b"", b""),
        (b"GET / HT", b"HTTP/1.1 408", b"head"),
        (HEAD + b"Content-Length: 9\r\n\r\na", b"HTTP/1.1 408", b"body"),
        (HEAD + b"Content-Length: 1\r\n" * 2 + b"\r\n" + GET, b"HTTP/1.1 400", b"length is duplicated"),
    ],
)
def test_closes_idle_slow_and_invalid_connections(sent, begins, told):
    """The kernel measures these timeouts, so they are shortened. test_timeouts.py simulates the defaults."""
    with serving(idle_seconds=20 if sent else 0.1, head_seconds=0.1, body_seconds=0.1) as send:
        response = b"".join(iter(functools.partial(send(sent).recv, 1000), b""))
    assert response[:12] == begins
    assert told in response
    assert b"200 OK" not in response


def test_connection_limit_returns_503():
    with serving(max_connections=1) as send:
        assert send(GET).recv(1000).startswith(b"HTTP/1.1 200")
        response = send(b"").recv(1000)
    assert response[:12] == b"HTTP/1.1 503"
    assert b"Retry-After: 1" in response
