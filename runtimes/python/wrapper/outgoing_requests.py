"""Records and replays the HTTP requests that handlers send through `http.client`.

This covers urllib, urllib3, requests and boto3. `start_recording` records requests and their responses,
without request headers, which may contain a key. In a replay test, `RequestReplayer` sends nothing. It
returns the recorded responses, and adds the requests to the invocation's reply.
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
from .kept_calls import MAX_BYTES, encode_body
from .server import Connection

MAX_REQUESTS = 20
"""Maximum number of requests recorded per invocation."""
_RECORDED_HEADERS = ("content-type", "location")
_READS = ("read", "read1", "readline", "readinto")


@dataclass
class Outgoing:
    """The raw bytes of a request and its response, each truncated at twice MAX_BYTES."""

    method: str
    url: str
    sent: bytes = b""
    received: bytes = b""

    def request_record(self) -> dict[str, Any]:
        """Return the record of the request, without the response."""
        body = self.sent.partition(b"\r\n\r\n")[2][:MAX_BYTES].decode("utf-8", "replace")
        return {"method": self.method, "url": self.url, "body": body}

    def as_record(self) -> dict[str, Any]:
        """Return the record, including the response unless it is too large or was not fully read."""
        response = http.client.HTTPResponse(_Socket(self.received), method=self.method)  # type: ignore[arg-type]
        try:
            response.begin()
            body = response.read()
            if response.getheader("content-encoding"):
                body = zlib.decompressobj(wbits=47).decompress(body, MAX_BYTES + 1)
        except (http.client.HTTPException, zlib.error, OSError, ValueError):
            return self.request_record()
        headers = {name: text for name in _RECORDED_HEADERS if (text := response.getheader(name))}
        response_fields = {"status": response.status, "headers": headers, "answer": encode_body(body)}
        return self.request_record() | (response_fields if len(body) <= MAX_BYTES else {})


def start_recording() -> None:
    """Record the outbound requests of all subsequent invocations."""

    def reader(request: Outgoing, sock: Any, **kwargs: Any) -> http.client.HTTPResponse:
        response, context = http.client.HTTPResponse(sock, **kwargs), current.get()
        if context and len(context.requests) < MAX_REQUESTS:
            context.requests += (request,)
            response.fp = _Tee(response.fp, request)  # type: ignore[assignment]
        return response

    _intercept(reader, sends=True)


class RequestReplayer:
    """Replays the responses recorded in the file `path`. Invocations must run one at a time."""

    def __init__(self, path: str) -> None:
        with gzip.open(path) as file:
            self._invocations = json.load(file)
        self._recorded: list[dict[str, Any]] = []
        self._requested: list[dict[str, Any]] = []
        _intercept(self._reader, sends=False)
        original_init = http.client.HTTPConnection.__init__

        def init_unconnected(connection: Any, *args: Any, **kwargs: Any) -> None:
            def connect() -> None:
                connection.sock, connection.other_end = socket.socketpair()
                connection.is_verified = True  # Otherwise urllib3 logs a warning.

            original_init(connection, *args, **kwargs)
            connection.connect = connect  # An instance attribute also overrides the methods of subclasses.

        http.client.HTTPConnection.__init__ = init_unconnected  # type: ignore[method-assign, assignment]

    def wrap(self, app: Callable[[Request, Connection], Response | None]) -> Any:
        """Wrap an app to track the current invocation, and to add its `requests` to the reply."""

        def handle(request: Request, connection: Connection) -> Response | None:
            if "x-trial-call" not in request.headers:
                return app(request, connection)
            self._recorded, self._requested = (
                [*self._invocations[int(request.headers["x-trial-call"])].get("requests", ())],
                [],
            )
            reply = app(request, connection)
            requests_json = f',"requests":{json.dumps(self._requested)}}}'.encode()
            return reply and reply._replace(body=reply.body[:-1] + requests_json)

        return handle

    def _reader(self, request: Outgoing, _sock: Any, **kwargs: Any) -> http.client.HTTPResponse:
        record, base_url = request.request_record(), request.url.partition("?")[0]
        # The replay test compares the rest of the request.
        candidates = [
            entry
            for entry in self._recorded
            if "answer" in entry
            and (entry["method"], entry["url"].partition("?")[0]) == (request.method, base_url)
        ]
        match = max(
            candidates,
            key=lambda entry: (entry["url"] == request.url, entry["body"] == record["body"]),
            default=None,
        )
        self._requested.append({**record, "answered": match is not None})
        if match is None:
            raise ConnectionRefusedError(
                f"the replay test has no recorded response for {request.method} {base_url}"
            )
        self._recorded.sort(key=lambda entry: entry is match)  # A repeated request gets the next response.
        content = match["answer"]
        body = (
            content.encode("utf-8", "replace")
            if isinstance(content, str)
            else base64.b64decode(content["base64"])
        )
        headers = {**match["headers"], "content-length": len(body), "connection": "close"}
        head = "".join(f"{name}: {text}\r\n" for name, text in headers.items())
        data = f"HTTP/1.1 {match['status']} \r\n{head}\r\n".encode("latin-1", "replace") + body
        return http.client.HTTPResponse(_Socket(data), **kwargs)  # type: ignore[arg-type]


def _intercept(reader: Callable[..., http.client.HTTPResponse], *, sends: bool) -> None:
    """Patch http.client to track each request, and to create responses with `reader`."""
    connection_class: Any = http.client.HTTPConnection
    original_putrequest, original_send, original_getresponse = (
        connection_class.putrequest,
        connection_class.send,
        connection_class.getresponse,
    )

    def putrequest(connection: Any, method: str, target: str, *args: Any, **kwargs: Any) -> None:
        scheme = "https" if connection.default_port == http.client.HTTPS_PORT else "http"
        port = "" if connection.port == connection.default_port else f":{connection.port}"
        url = f"{scheme}://{connection.host}{port}{target}" if target.startswith("/") else target
        connection.outgoing = Outgoing(method, url)
        original_putrequest(connection, method, target, *args, **kwargs)

    def patched_send(connection: Any, data: Any) -> None:
        request = getattr(connection, "outgoing", None)
        if request and isinstance(data, bytes | bytearray):
            request.sent += data[: max(0, 2 * MAX_BYTES - len(request.sent))]
        original_send(connection, data if sends else b"")

    def getresponse(connection: Any) -> Any:
        connection.response_class = lambda sock, *_, **kwargs: reader(connection.outgoing, sock, **kwargs)
        return original_getresponse(connection)

    connection_class.putrequest, connection_class.send, connection_class.getresponse = (
        putrequest,
        patched_send,
        getresponse,
    )


class _Tee:
    """Wraps a response's file, and records what is read from it."""

    def __init__(self, file: Any, request: Outgoing) -> None:
        self._file, self._request = file, request

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._file, name)

        def read(*args: Any) -> Any:
            data, request = attribute(*args), self._request
            chunk = args[0][:data] if name == "readinto" else data
            request.received += chunk[: max(0, 2 * MAX_BYTES - len(request.received))]
            return data

        return read if name in _READS else attribute


class _Socket:
    """A fake socket that returns fixed data."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    def makefile(self, *_: Any) -> io.BytesIO:
        return io.BytesIO(self._data)
