"""Python's own HTTP server: its reader, and slow peers. compared.py has what all languages refuse alike."""

import contextlib
import select
import socket
import threading
import time
from email.utils import parsedate_to_datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from runtimes.python.wrapper.http11 import BadRequest, Request, RequestReader, Response, encode
from runtimes.python.wrapper.server import Limits, Server
from tests.runtimes.compared import chunked
from tests.runtimes.process import PATIENCE_SECONDS
from tests.waiting import wait_for

HEAD, GET = b"POST / HTTP/1.1\r\nHost: f\r\n", b"GET / HTTP/1.1\r\nHost: f\r\n\r\n"
CHUNKED = HEAD + b"Transfer-Encoding: chunked\r\n\r\n"


def read(*pieces):
    """Return the requests in these pieces, or the status that refuses them."""
    reader, requests = RequestReader(max_body_bytes=1000), []
    try:
        for piece in pieces:
            reader.receive(piece)
            requests += iter(reader.next_request, None)
    except BadRequest as error:
        return error.status
    return requests


def test_a_request_is_method_path_headers_and_body_without_trailers():
    sent = b"PUT /a/b?c=d HTTP/1.1\r\nHost: f\r\nX-A:  b c \t\r\nX-A: d\r\nContent-Length: 2\r\n\r\nhi"
    headers = {"host": "f", "x-a": "b c, d", "content-length": "2"}
    (in_chunks,) = read(CHUNKED + b"3\r\nabc\r\nA\r\n0123456789\r\n0\r\nX-T: 1\r\n\r\n")
    assert read(sent) == [Request("PUT", "/a/b", headers, b"hi", keep_alive=True, query="c=d")]
    assert in_chunks.body == b"abc0123456789"
    assert "x-t" not in in_chunks.headers


@pytest.mark.parametrize(
    "line",
    [b"1\r\nConnection: Close", b"1\r\nConnection: upgrade, close", b"0", b"0\r\nConnection: keep-alive"],
)
def test_a_connection_is_not_kept_if_its_version_or_header_say_so(line):
    assert [one.keep_alive for one in read(b"GET / HTTP/1.%b\r\nHost: f\r\n\r\n" % line)] == [False]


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
        (CHUNKED + b"0\r\n" + b"a: b\r\n" * 6000, 431),
        (HEAD + b"Content-Length: 5\r\nContent-Length: 5\r\n\r\n", 400),
        (HEAD + b"Content-Length: \r\n\r\n", 400),
        (HEAD + b"Content-Length: \xb2\r\n\r\n", 400),
        (HEAD + b"Content-Length: 1001\r\n\r\n", 413),
        (HEAD + b"Content-Length: 99999999999999999999999\r\n\r\n", 400),
        (HEAD + b"Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n", 400),
        (HEAD + b"Transfer-Encoding: xchunked\r\n\r\n", 501),
        (HEAD + b"Transfer-Encoding:\x0bchunked\r\n\r\n", 400),
        (HEAD + b"A: b\r\n c\r\n\r\n", 400),
        (HEAD + b"A: b\nC: d\r\n\r\n", 400),
        (HEAD + b": b\r\n\r\n", 400),
        (HEAD + b"A: " + b"b" * 33000, 431),
        (HEAD + b"A: " + b"b" * 33000 + b"\r\n\r\n", 431),
        (b"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", 400),
        (b"GET  / HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"GET / HTTP/1.1 \r\nHost: f\r\n\r\n", 400),
        (b"GET /\xff HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"GET ftp://f/ HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"CONNECT f:80 HTTP/1.1\r\nHost: f\r\n\r\n", 400),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505),
        (b"GET / HTTP/2.0\r\nHost: f\r\n\r\n", 505),
        (b"GET /\r\n\r\n", 400),
    ],
    ids=lambda value: str(value)[-50:],
)
def test_a_part_of_a_request_is_waited_for_and_a_malformed_one_is_refused(sent, outcome):
    assert read(sent) == outcome


def test_the_peer_is_told_once_to_go_on_when_it_asks():
    reader = RequestReader(max_body_bytes=1000)
    reader.receive(HEAD + b"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
    assert (reader.next_request(), reader.take_continue(), reader.take_continue()) == (None, True, False)


VALUES = st.text(st.characters(min_codepoint=0x20, max_codepoint=0x7E), max_size=22).map(str.strip)
REQUESTS = st.tuples(VALUES, st.lists(st.binary(min_size=1, max_size=60), max_size=5), st.booleans())


@given(st.lists(REQUESTS, min_size=1, max_size=4), st.integers(1, 2000))
def test_any_requests_in_any_pieces_come_out_as_they_went_in(requests, size):
    stream, sent = b"", []
    for value, parts, in_chunks in requests:
        whole = b"Content-Length: %d\r\n\r\n%b" % (sum(map(len, parts)), b"".join(parts))
        stream += HEAD + f"X-A: {value}\r\n".encode() + (chunked(*parts) if in_chunks else whole)
        sent.append((value, b"".join(parts)))
    found = read(*(stream[at : at + size] for at in range(0, len(stream), size)))
    assert [(one.headers["x-a"], one.body) for one in found] == sent


WORDS = [*CHUNKED.splitlines(keepends=True), b"Content-Length: 3\r\n", b"Expect: 100-continue\r\n"]
WORDS += [b"3\r\nabc\r\n", b"0\r\n\r\n", b"0", b"abc", b"\n", b"\r", b": ", b"\x00", b"\xff"]


@given(st.lists(st.sampled_from(WORDS) | st.binary(max_size=5), max_size=30).map(b"".join))
def test_any_bytes_are_requests_or_refused_for_a_known_reason_however_they_are_cut(stream):
    found = read(stream)
    assert found in (400, 413, 417, 431, 501, 505) or sum(len(one.body) for one in found) <= len(stream)
    assert read(*(bytes([one]) for one in stream)) == found


def test_a_response_is_framed_by_its_length_also_without_its_body_and_has_no_line_break_in_a_header():
    response = Response(200, ("A: b",), b"hi")
    whole, head = encode(response, keep_alive=True), encode(response, keep_alive=False, head_only=True)
    date, rest = whole.removeprefix(b"HTTP/1.1 200 OK\r\nDate: ").split(b"\r\n", 1)
    assert abs(parsedate_to_datetime(date.decode()).timestamp() - time.time()) < 60
    assert rest == b"A: b\r\nContent-Length: 2\r\n\r\nhi"
    assert head.endswith(b"Length: 2\r\nConnection: close\r\n\r\n")
    with pytest.raises(ValueError, match="line break"):
        encode(Response(200, ("A: b\r\nC: d",)), keep_alive=True)


class Served:
    """A server in this process. Its answers wait for `go_on`, and the one to /big is big."""

    def __init__(self, **limits):
        self.entered, self.go_on, self.peers = threading.Event(), threading.Event(), contextlib.ExitStack()
        self.server = Server(self.answer, host="127.0.0.1", port=0, limits=Limits(**limits))
        self.thread = threading.Thread(target=self.server.serve)

    def answer(self, request, connection):
        self.entered.set()
        self.go_on.wait(PATIENCE_SECONDS)
        return Response(200, (), b"x" * 10_000_000 if request.path == "/big" else b"ok")

    def send(self, sent):
        peer = socket.create_connection(("127.0.0.1", self.server.port), timeout=PATIENCE_SECONDS)
        self.peers.enter_context(peer).sendall(sent)
        return peer

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.go_on.set()
        self.peers.close()
        self.server.stop()
        self.thread.join(PATIENCE_SECONDS)
        assert self.server.drain(PATIENCE_SECONDS)
        self.server.close()


@pytest.mark.parametrize(
    ("sent", "begins", "told"),
    [
        (b"", b"", b""),
        (b"GET / HT", b"HTTP/1.1 408", b"head"),
        (HEAD + b"Content-Length: 9\r\n\r\na", b"HTTP/1.1 408", b"body"),
        (HEAD + b"Content-Length: 1\r\n" * 2 + b"\r\n" + GET, b"HTTP/1.1 400", b"length is given twice"),
    ],
)
def test_a_silent_a_slow_and_a_refused_peer_are_let_go(sent, begins, told):
    with (
        Served(idle_seconds=0.1 if not sent else 20, head_seconds=0.1, body_seconds=0.1) as served,
        served.send(sent).makefile("rb") as peer,
    ):
        answer = peer.read()
    assert answer[:12] == begins
    assert told in answer
    assert b"200 OK" not in answer


def test_a_trickle_of_bytes_wins_no_time():
    with Served(head_seconds=0.3) as served:
        peer = served.send(b"G")
        wait_for(lambda: bool(select.select([peer], [], [], 0)[0] or peer.sendall(b"G")))
        assert peer.recv(1000).startswith(b"HTTP/1.1 408")


def test_a_full_house_is_said_at_once():
    with Served(max_connections=1) as served:
        served.send(GET)
        assert served.entered.wait(PATIENCE_SECONDS)
        answer = served.send(b"").recv(1000)
    assert answer[:12] == b"HTTP/1.1 503"
    assert b"Retry-After: 1" in answer


def test_a_peer_that_leaves_disturbs_nobody():
    with Served() as served:
        with served.send(GET.replace(b"/ ", b"/big ")):
            assert served.entered.wait(PATIENCE_SECONDS)
        served.go_on.set()
        assert served.send(GET).recv(1000).endswith(b"ok")
