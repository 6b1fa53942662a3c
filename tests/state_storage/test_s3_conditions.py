"""Tests conditional writes on storage services that support them to different degrees."""

import logging
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from kn_common.state_storage import s3_contention
from kn_common.state_storage.errors import BackendError, Replaced
from kn_common.state_storage.s3 import S3Backend
from tests import s3server
from tests.servers import serve_in_thread
from tests.waiting import eventually

pytestmark = pytest.mark.usefixtures("s3_credentials")

KEY = "stack.json"


class Storage(ThreadingHTTPServer):
    """A mock object store. An ETag is the write's sequence number, as if objects were KMS-encrypted."""

    daemon_threads = True

    def __init__(self, kind: str) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.kind = kind
        self.objects: dict[str, tuple[str, bytes]] = {}
        self.asked: list[str] = []
        self.writes = 0
        self.meeting = threading.Barrier(s3_contention.WRITERS)
        self.lock = threading.Lock()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # otherwise each body is sent 40 ms after its headers
    server: Storage

    def do_GET(self) -> None:
        self.server.asked.append("GET")
        tag, body = self.server.objects.get(self.path, ("", b"<Error><Code>NoSuchKey</Code></Error>"))
        self._respond(200 if tag else 404, body, tag)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        with self.server.lock:
            self._put(body)

    def _put(self, body: bytes) -> None:
        storage = self.server
        storage.asked.append("PUT")
        if_match, if_none_match = self.headers["If-Match"], self.headers["If-None-Match"]
        kind = storage.kind if if_match or if_none_match else ""
        tag, _ = storage.objects.get(self.path, (if_match if kind == "forgets" else None, b""))
        if kind == "unquoted":  # like Ceph's gateway
            tag = tag and tag.strip('"')
        if kind == "rejects" or (kind == "rejects matches" and if_match):
            self._respond(412, b"<Error><Code>PreconditionFailed</Code></Error>")
        elif kind in ("400", "501"):
            self._respond(int(kind), b"<Error><Code>NotImplemented</Code></Error>")
        elif kind != "ignores" and (if_match not in (None, tag) or (if_none_match and tag)):
            self._respond(412, b"<Error><Code>PreconditionFailed</Code></Error>")
        elif kind == "busy" and storage.asked.count("PUT") % 3:
            self._respond(409, b"<Error><Code>ConditionalRequestConflict</Code></Error>")
        else:
            if kind == "compares first" and body.isdigit():  # only the concurrent writers send numbers
                storage.lock.release()
                storage.meeting.wait(30)
                storage.lock.acquire()
            storage.writes += 1
            storage.objects[self.path] = f'"{storage.writes}"', body
            self.close_connection = kind == "breaks off"
            if not self.close_connection:
                self._respond(200, b"", storage.objects[self.path][0])

    def do_DELETE(self) -> None:
        self.server.objects.pop(self.path, None)
        self._respond(204, b"")

    def _respond(self, status: int, text: bytes, tag: str = "") -> None:
        self.send_response(status)
        self.send_header("ETag", tag)
        self.send_header("Last-Modified", "Mon, 21 Dec 2026 00:00:00 GMT")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    ("kind", "heeds", "requests"),
    [
        pytest.param("heeds", True, ["PUT"], id="heeds them"),
        pytest.param("forgets", True, ["GET", "PUT"], id="heeds them for objects that are there"),
        pytest.param("busy", True, None, id="has them wait for each other"),
        pytest.param("breaks off", True, None, id="loses its answers"),
        pytest.param("unquoted", True, ["PUT"], id="needs ETags without quotes"),
        pytest.param("rejects", False, ["GET", "PUT"], id="rejects them all"),
        pytest.param("rejects matches", False, ["GET", "PUT"], id="rejects every If-Match"),
        pytest.param("ignores", False, ["GET", "PUT"], id="ignores them"),
        pytest.param("400", False, ["GET", "PUT"], id="does not know them: 400"),
        pytest.param("501", False, ["GET", "PUT"], id="does not know them: 501"),
    ],
)
def test_writes_state_with_any_conditional_write_support(
    caplog: pytest.LogCaptureFixture, kind: str, heeds: bool, requests: list[str] | None
) -> None:
    with (
        serve_in_thread(Storage(kind)) as storage,
        caplog.at_level(logging.WARNING, "kn_common.state_storage"),
    ):
        backend_url = s3server.url(f"http://127.0.0.1:{storage.server_port}", "states")
        ours, theirs = s3server.open_s3_backend(backend_url), s3server.open_s3_backend(backend_url)
        known = None
        for data in (b"1", b"2", b"3", b"4"):
            storage.asked.clear()
            ours.replace(KEY, data, known)
            assert ours.read(KEY) == data
            known = data
        assert requests is None or storage.asked == [*requests, "GET"]

        theirs.write(KEY, b"theirs")
        for remaining in (b"theirs", None):
            with pytest.raises(Replaced):
                ours.replace(KEY, b"5", known)

            assert theirs.read(KEY) == remaining
            theirs.delete(KEY)
    warnings = [record.getMessage() for record in caplog.records if "do not work" in record.getMessage()]
    assert len(warnings) == (not heeds)
    assert heeds or ours.is_ordered() is False


def open_probed_backend(storage: Storage) -> S3Backend:
    """Return a backend that has finished probing the storage."""
    backend = s3server.open_s3_backend(s3server.url(f"http://127.0.0.1:{storage.server_port}", "states"))
    eventually(lambda: backend.is_ordered() is not None)
    return backend


@pytest.mark.parametrize(
    ("kind", "trusted"), [("unquoted", True), ("rejects matches", False), ("rejects", False)]
)
def test_trusts_storage_only_if_one_writer_wins(kind: str, trusted: bool) -> None:
    with serve_in_thread(Storage(kind)) as storage:
        assert open_probed_backend(storage).is_ordered() is trusted


@pytest.mark.virtual_clock
def test_lockless_write_fails_if_conditions_stop_working() -> None:
    with serve_in_thread(Storage("heeds")) as storage:
        backend = open_probed_backend(storage)
        backend.replace(KEY, b"1", None)
        storage.kind = "rejects matches"

        with pytest.raises(BackendError, match="conditional writes have stopped working"):
            backend.replace(KEY, b"2", b"1")

        assert (backend.read(KEY), backend.is_ordered()) == (b"1", False)
        backend.replace(KEY, b"2", b"1")
        assert backend.read(KEY) == b"2"


@pytest.mark.virtual_clock
@pytest.mark.parametrize(("before", "after"), [("heeds", "unquoted"), ("unquoted", "heeds")])
def test_storage_stays_trusted_after_etag_format_change(before: str, after: str) -> None:
    with serve_in_thread(Storage(before)) as storage:
        backend = open_probed_backend(storage)
        backend.replace(KEY, b"1", None)
        backend.replace(KEY, b"2", b"1")
        storage.kind = after

        backend.replace(KEY, b"3", b"2")

        assert (backend.read(KEY), backend.is_ordered()) == (b"3", True)


@pytest.mark.parametrize(
    ("kind", "unheeded"),
    [
        ("heeds", set()),
        ("forgets", set()),
        ("unquoted", set()),
        ("busy", set()),
        ("rejects matches", {"If-Match"}),
        ("rejects", {"If-Match", "If-None-Match"}),
        ("compares first", {"If-Match", "If-None-Match"}),
        ("ignores", {"If-Match", "If-None-Match"}),
        ("501", {"If-Match", "If-None-Match"}),
    ],
)
def test_concurrent_writers_detect_unenforced_conditions(kind: str, unheeded: set[str]) -> None:
    with serve_in_thread(Storage(kind)) as storage:
        s3 = s3server.open_s3_backend(s3server.url(f"http://127.0.0.1:{storage.server_port}", "any"))._s3

        assert s3_contention.find_broken_conditions(s3, "states", "tried/") == unheeded

        assert not storage.objects


def test_minio_enforces_conditional_writes(minio_server: str) -> None:
    s3 = s3server.open_s3_backend(s3server.url(minio_server, "any"))._s3

    assert s3_contention.find_broken_conditions(s3, "states", "tried/") == set()
