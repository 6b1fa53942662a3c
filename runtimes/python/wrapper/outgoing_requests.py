"""The HTTP requests that calls send by `http.client`, as urllib, urllib3, requests and boto3 do.

`keep` notes them with their answers, but without their headers, which may hold a key. In a trial `Replayed`
sends none: each gets the answer of its time, and the reply to the call says what was asked.
"""

import base64
import gzip
import http.client
import io
import json
import socket
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .context import current
from .http11 import Request, Response
from .kept_calls import MAX_BYTES, content_of
from .server import Connection

MAX_REQUESTS = 20
"""Requests that are kept of one call."""
_KEPT_HEADERS = ("content-type", "location")
_READS = ("read", "read1", "readline", "readinto")


@dataclass
class Outgoing:
    """A request and its answer as they went over the connection, up to a little more than MAX_BYTES."""

    method: str
    url: str
    sent: bytes = b""
    received: bytes = b""

    def asked(self) -> dict[str, Any]:
        """Return the request as it is kept."""
        body = self.sent.partition(b"\r\n\r\n")[2][:MAX_BYTES].decode("utf-8", "replace")
        return {"method": self.method, "url": self.url, "body": body}

    def told(self) -> dict[str, Any]:
        """Return it with its answer, unless that is too long, or was not read to its end."""
        answer = http.client.HTTPResponse(_Socket(self.received), method=self.method)  # type: ignore[arg-type]
        try:
            answer.begin()
            body = answer.read()
            if answer.getheader("content-encoding"):
                body = zlib.decompressobj(wbits=47).decompress(body, MAX_BYTES + 1)
        except (http.client.HTTPException, zlib.error, OSError, ValueError):
            return self.asked()
        headers = {name: text for name in _KEPT_HEADERS if (text := answer.getheader(name))}
        whole = {"status": answer.status, "headers": headers, "answer": content_of(body)}
        return self.asked() | (whole if len(body) <= MAX_BYTES else {})


def keep() -> None:
    """Have each call note its requests from now on."""

    def reader(request: Outgoing, sock: Any, **named: Any) -> http.client.HTTPResponse:
        answer, context = http.client.HTTPResponse(sock, **named), current.get()
        if context and len(context.requests) < MAX_REQUESTS:
            context.requests += (request,)
            answer.fp = _Tee(answer.fp, request)  # type: ignore[assignment]
        return answer

    _intercept(reader, sends=True)


class Replayed:
    """Answers the requests of a trial's calls, which come one at a time; `path` has those that were kept."""

    def __init__(self, path: str) -> None:
        with gzip.open(path) as file:
            self._calls = json.load(file)
        self._kept: list[dict[str, Any]] = []
        self._asked: list[dict[str, Any]] = []
        _intercept(self._reader, sends=False)
        begin = http.client.HTTPConnection.__init__

        def unconnected(connection: Any, *given: Any, **named: Any) -> None:
            def connect() -> None:
                connection.sock, connection.other_end = socket.socketpair()
                connection.is_verified = True  # urllib3 warns otherwise

            begin(connection, *given, **named)
            connection.connect = connect  # before that of any subclass

        http.client.HTTPConnection.__init__ = unconnected  # type: ignore[method-assign, assignment]

    def around(self, app: Callable[[Request, Connection], Response | None]) -> Any:
        """Return routes that know which call they answer, and add its `requests` to the reply."""

        def answer(request: Request, connection: Connection) -> Response | None:
            if "x-trial-call" not in request.headers:
                return app(request, connection)
            self._kept, self._asked = (
                [*self._calls[int(request.headers["x-trial-call"])].get("requests", ())],
                [],
            )
            reply = app(request, connection)
            asked = f',"requests":{json.dumps(self._asked)}}}'.encode()
            return reply and reply._replace(body=reply.body[:-1] + asked)

        return answer

    def _reader(self, request: Outgoing, _sock: Any, **named: Any) -> http.client.HTTPResponse:
        asked, place = request.asked(), request.url.partition("?")[0]
        # What else a request says is compared by the trial.
        alike = [
            one
            for one in self._kept
            if "answer" in one and (one["method"], one["url"].partition("?")[0]) == (request.method, place)
        ]
        kept = max(
            alike, key=lambda one: (one["url"] == request.url, one["body"] == asked["body"]), default=None
        )
        self._asked.append({**asked, "answered": kept is not None})
        if kept is None:
            raise ConnectionRefusedError(
                f"the replay test has no recorded response for {request.method} {place}"
            )
        self._kept.sort(key=lambda one: one is kept)  # who asks again gets the next answer
        said = kept["answer"]
        body = said.encode("utf-8", "replace") if isinstance(said, str) else base64.b64decode(said["base64"])
        headers = {**kept["headers"], "content-length": len(body), "connection": "close"}
        head = "".join(f"{name}: {text}\r\n" for name, text in headers.items())
        data = f"HTTP/1.1 {kept['status']} \r\n{head}\r\n".encode("latin-1", "replace") + body
        return http.client.HTTPResponse(_Socket(data), **named)  # type: ignore[arg-type]


def _intercept(reader: Callable[..., http.client.HTTPResponse], *, sends: bool) -> None:
    """Have every connection know its request, and `reader` make what reads the answer."""
    own: Any = http.client.HTTPConnection
    begin, send, get = own.putrequest, own.send, own.getresponse

    def putrequest(connection: Any, method: str, target: str, *given: Any, **named: Any) -> None:
        scheme = "https" if connection.default_port == http.client.HTTPS_PORT else "http"
        port = "" if connection.port == connection.default_port else f":{connection.port}"
        url = f"{scheme}://{connection.host}{port}{target}" if target.startswith("/") else target
        connection.outgoing = Outgoing(method, url)
        begin(connection, method, target, *given, **named)

    def sending(connection: Any, data: Any) -> None:
        request = getattr(connection, "outgoing", None)
        if request and isinstance(data, bytes | bytearray):
            request.sent += data[: max(0, 2 * MAX_BYTES - len(request.sent))]
        send(connection, data if sends else b"")

    def getresponse(connection: Any) -> Any:
        connection.response_class = lambda sock, *_, **named: reader(connection.outgoing, sock, **named)
        return get(connection)

    own.putrequest, own.send, own.getresponse = putrequest, sending, getresponse


class _Tee:
    """Reads an answer, and notes what was read."""

    def __init__(self, file: Any, request: Outgoing) -> None:
        self._file, self._request = file, request

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._file, name)

        def read(*given: Any) -> Any:
            data, request = found(*given), self._request
            piece = given[0][:data] if name == "readinto" else data
            request.received += piece[: max(0, 2 * MAX_BYTES - len(request.received))]
            return data

        return read if name in _READS else found


class _Socket:
    """Has received this already."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    def makefile(self, *_: Any) -> io.BytesIO:
        return io.BytesIO(self._data)
