"""An S3 server that supports conditional writes to different degrees, and can fail."""

import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from kn_common.state_storage import s3_conditions

Failure = tuple[int, str]
"""A status and an error code."""


class FakeS3(ThreadingHTTPServer):
    """An ETag is the write's sequence number, as if objects were KMS-encrypted."""

    daemon_threads = True

    def __init__(self, kind: str = "heeds") -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.kind = kind
        self.objects: dict[str, tuple[str, bytes]] = {}
        self.asked: list[str] = []
        self.fail: Callable[[str], Failure | None] = lambda method: None
        self.writes = 0
        self.meeting = threading.Barrier(s3_conditions.WRITERS)
        self.lock = threading.Lock()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # otherwise each body is sent 40 ms after its headers
    server: FakeS3

    def _serve(self) -> None:
        storage, body = self.server, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with storage.lock:
            storage.asked.append(self.command)
            if failure := storage.fail(self.command):
                self._reject(*failure)
            elif self.command == "PUT":
                self._put(body)
            elif self.command == "GET" and self.path in storage.objects:
                self._respond(200, *reversed(storage.objects[self.path]))
            elif self.command == "GET":
                self._reject(404, "NoSuchKey")
            else:
                storage.objects.pop(self.path, None)
                self._respond(204, b"")

    do_GET = do_HEAD = do_PUT = do_DELETE = _serve

    def _put(self, body: bytes) -> None:
        storage = self.server
        if_match, if_none_match = self.headers["If-Match"], self.headers["If-None-Match"]
        kind = storage.kind if if_match or if_none_match else ""
        tag, _ = storage.objects.get(self.path, (if_match if kind == "forgets" else None, b""))
        if kind == "unquoted":  # like Ceph's gateway
            tag = tag and tag.strip('"')
        header = "matches" if if_match else "creates"
        is_false = if_match not in (None, tag) or (if_none_match and tag)
        if kind in ("400", "501"):
            self._reject(int(kind), "NotImplemented")
        elif kind in ("rejects", f"rejects {header}") or (
            is_false and kind not in ("ignores", f"ignores {header}")
        ):
            self._reject(412, "PreconditionFailed")
        elif kind == "busy" and storage.asked.count("PUT") % 3:
            self._reject(409, "ConditionalRequestConflict")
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

    def _reject(self, status: int, code: str) -> None:
        self._respond(status, f"<Error><Code>{code}</Code></Error>".encode())

    def _respond(self, status: int, text: bytes, tag: str = "") -> None:
        self.send_response(status)
        self.send_header("ETag", tag)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else text)

    def log_message(self, format: str, *args: object) -> None:
        pass
