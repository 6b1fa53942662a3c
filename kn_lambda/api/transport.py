"""Sends HTTP requests to the control plane, with retries for requests and streams.

The CLI, the Pulumi provider and `kn_lambda.Client` share it. It therefore imports neither the terminal's code
nor the platform's packages, whose names a user's program may have too.
"""

import contextlib
import http.client
import json
import ssl
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, urlencode, urljoin, urlsplit

from kn_lambda.api.connection_pool import ConnectionPool
from kn_lambda.api.proxies import Endpoint, normalize_url
from kn_lambda.api.responses import (
    HEALTHY_STREAM_SECONDS,
    MAX_UPLOAD_ATTEMPTS,
    NO_SERVER_ERRORS,
    RETRY_NOTICE_SECONDS,
    Backoff,
    Response,
    error_from_response,
    is_gateway_error,
    is_temporary,
    retry_after_seconds,
    wrong_server_error,
)
from kn_lambda.errors import CommandError, Exit, UnreachableError

CLOUDEVENT_MEDIA_TYPE: Final = "application/cloudevents+json"
SOURCE: Final = "kn-lambda"
_COMMAND_TYPE_PREFIX: Final = "io.knative.lambda.command."
SYNC_INVOKE_TYPE: Final = "io.knative.lambda.invoke.sync"
"""Type of the event whose response comes from the function itself."""
RECORD_ONLY: Final = {"live_status": "false"}
"""The query for a function whose status omits what is not in its record."""
_EVENT_STREAM_MEDIA_TYPE: Final = "text/event-stream"
TIMEOUT_SECONDS: Final = 60.0
_CONNECTION_ERRORS: Final = (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError)


class Transport:
    """Requests with one token. Threads and forked processes can share it."""

    def __init__(
        self,
        url: str,
        token: str,
        notify: Callable[[str], None] = lambda text: None,
        *,
        timeout: float = TIMEOUT_SECONDS,
    ) -> None:
        """`timeout` limits the wait for a response, and the time for retries. Raises CommandError."""
        self.url = normalize_url(url)
        self._endpoint = Endpoint.for_url(self.url)
        self._connections = ConnectionPool(self._endpoint)
        self._token = token
        self._timeout = timeout
        self._show_notice = notify
        self._notified_at: dict[str, float] = {}
        self._is_server_known = False

    def get(self, path: str, **query: object) -> dict[str, Any]:
        """Return the object at a path. Raises CommandError."""
        return self.request("GET", path, query=query).json()

    def request(
        self,
        method: str,
        path: str,
        body: bytes | Path | None = None,
        *,
        query: Mapping[str, object] | None = None,
        headers: Mapping[str, str] | None = None,
        accept: tuple[int, ...] = (),
        repeatable: bool = True,
    ) -> Response:
        """Send a request and return the response.

        The response is successful, has a status in `accept`, or comes from a function. Temporary errors are
        retried. A request that is not `repeatable` is retried only after a 429. Raises CommandError.
        """
        backoff, target = Backoff(self._notify, self._timeout), self._target(path, query or {})
        while True:
            can_retry = repeatable and not (
                isinstance(body, Path) and backoff.failures + 1 >= MAX_UPLOAD_ATTEMPTS
            )
            try:
                response = self._request_once(method, target, body, headers or {})
            except (OSError, http.client.HTTPException) as error:
                if (
                    can_retry
                    and self._is_retryable(error)
                    and backoff.pause(f"{self._endpoint} is not responding")
                ):
                    continue
                raise self._unreachable_error(error) from error
            if "ce-type" in response.headers or response.status in accept:
                return response
            if response.status < 400:
                if "location" in response.headers or (response.is_html and not path.startswith("/console")):
                    raise wrong_server_error(response, self.url)
                return response
            should_retry = is_temporary(response) and (can_retry or response.status == 429)
            if not (
                should_retry
                and backoff.pause(self._retry_reason(response, path), retry_after_seconds(response))
            ):
                raise self.response_error(response, path)

    def send(self, event: Mapping[str, Any], *, accept: tuple[int, ...] = ()) -> Response:
        """Send an event, with the same ID in every attempt. Raises CommandError.

        A synchronous invocation is not retried, because the function may have run.
        """
        return self.request(
            "POST",
            "/events",
            json.dumps(event, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "backslashreplace"),
            headers={"Content-Type": CLOUDEVENT_MEDIA_TYPE},
            accept=accept,
            repeatable=event["type"] != SYNC_INVOKE_TYPE,
        )

    def send_command(
        self,
        kind: str,
        name: str,
        data: Any,
        *,
        id: str = "",
        accept: tuple[int, ...] = (),
        **extensions: object,
    ) -> Response:
        """Send a command such as `service.delete` to a function. Raises CommandError."""
        event = build_event(_COMMAND_TYPE_PREFIX + kind, data, id=id, subject=name, **extensions)
        return self.send(event, accept=accept)

    def stream_events(self, path: str, **query: object) -> Iterator[tuple[str, str, str]]:
        """Yield name, data and id of each event of a stream. An interrupted stream is resumed.

        An event without a name is a keep-alive. Raises CommandError.
        """
        last_id, backoff = "", None
        while True:
            started_at, reason, seconds = time.monotonic(), f"{self._endpoint} is not responding", None
            try:
                for name, data, id_ in self._stream(path, query, last_id):
                    if name == "error":
                        raise CommandError(json.loads(data)["error"], Exit.UNREACHABLE)
                    if name:
                        last_id, backoff = id_ or last_id, None
                    yield name, data, last_id
                    if name == "end":
                        return
                failure = self._unreachable_error(http.client.IncompleteRead(b""))
            except _StreamUnavailable as rejection:
                failure = error_from_response(rejection.response, path)
                reason, seconds = (
                    self._retry_reason(rejection.response, path),
                    retry_after_seconds(rejection.response),
                )
            except (OSError, http.client.HTTPException) as error:
                failure = self._unreachable_error(error)
                if not self._is_retryable(error):
                    raise failure from error
            if backoff is None or time.monotonic() - started_at > HEALTHY_STREAM_SECONDS:
                backoff = Backoff(self._notify, self._timeout)
            if not backoff.pause(reason, seconds):
                raise failure

    def store_archive(self, name: str, archive: bytes | Path, sha256: str) -> dict[str, str]:
        """Upload a function's code, and return its bucket and key. Raises CommandError."""
        headers = {"Content-Type": "application/octet-stream"}
        stored = self.request("PUT", function_path(name, "code", sha256), archive, headers=headers).json()
        return {key: stored[key] for key in ("bucket", "key")}

    def response_error(self, response: Response, path: str) -> CommandError:
        """Return the error for a response."""
        return error_from_response(response, path)

    def _stream(self, path: str, query: Mapping[str, object], last_id: str) -> Iterator[tuple[str, str, str]]:
        headers = {"Accept": _EVENT_STREAM_MEDIA_TYPE, **({"Last-Event-ID": last_id} if last_id else {})}
        with contextlib.closing(self._connections.create(self._timeout)) as connection:
            connection.request("GET", target := self._target(path, query), headers=self._headers(headers))
            response = connection.getresponse()
            self._is_server_known = True
            if response.status == 200 and _EVENT_STREAM_MEDIA_TYPE in response.getheader(
                "content-type", _EVENT_STREAM_MEDIA_TYPE
            ):
                yield from _parse_event_stream(response)
                return
            buffered = self._read_response(response, "GET", target)
            if is_temporary(buffered):
                raise _StreamUnavailable(buffered)
            if buffered.status == 200 and not buffered.is_html:
                raise buffered.unexpected_error("an event stream")
            raise (
                wrong_server_error(buffered, self.url)
                if buffered.status < 400
                else self.response_error(buffered, path)
            )

    def _request_once(
        self,
        method: str,
        target: str,
        body: bytes | Path | None,
        headers: Mapping[str, str],
        timeout: float | None = None,
    ) -> Response:
        with contextlib.ExitStack() as stack:
            content = stack.enter_context(body.open("rb")) if isinstance(body, Path) else body
            length = {"Content-Length": str(body.stat().st_size)} if isinstance(body, Path) else {}
            connection = stack.enter_context(self._connections.borrow(timeout or self._timeout))
            try:
                connection.request(method, target, content, self._headers({**headers, **length}))
            except _CONNECTION_ERRORS as error:
                # A proxy may reject a large body before it has received all of it (RFC 9110, 15.5.14).
                with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
                    return self._read_response(connection.getresponse(), method, target)
                raise error
            response = self._read_response(connection.getresponse(), method, target)
            self._is_server_known = True
            return response

    def _read_response(self, response: http.client.HTTPResponse, method: str, target: str) -> Response:
        headers = {name.lower(): value for name, value in response.getheaders()}
        url = urljoin(self.url, target.partition("?")[0])
        return Response(response.status, headers, response.read(), f"{method} {url}")

    def _notify(self, text: str) -> None:
        """Show a notice about retries, once for all requests that fail together."""
        now = time.monotonic()
        if text not in self._notified_at or now - self._notified_at[text] > RETRY_NOTICE_SECONDS:
            self._notified_at[text] = now
            self._show_notice(text)

    def _is_retryable(self, error: Exception) -> bool:
        """Return whether a retry may succeed."""
        return not str(error).startswith("Tunnel connection failed: 4") and (
            self._is_server_known or not isinstance(error, NO_SERVER_ERRORS)
        )

    def _retry_reason(self, response: Response, path: str) -> str:
        """Return a one-line reason for retrying after a response."""
        if is_gateway_error(response):
            return f"{self._endpoint} is not responding"
        return error_from_response(response, path).message.partition("\n")[0]

    def _target(self, path: str, query: Mapping[str, object]) -> str:
        parameters = {name: value for name, value in query.items() if value not in (None, "", False)}
        return self._endpoint.target(
            urlsplit(self.url).path + path + (f"?{urlencode(parameters)}" if parameters else "")
        )

    def _headers(self, headers: Mapping[str, str]) -> dict[str, str]:
        token = {"Authorization": f"Bearer {self._token}"} if self._token else {}
        # Without a User-Agent, the control plane reads null as no data.
        return {"User-Agent": SOURCE, **self._endpoint.request_headers, **headers, **token}

    def _unreachable_error(self, error: Exception) -> CommandError:
        reason = error or type(error).__name__
        return UnreachableError(f"{self._endpoint} is not responding: {reason}")


class _StreamUnavailable(Exception):
    """A stream is temporarily unavailable."""

    def __init__(self, response: Response) -> None:
        super().__init__(response.status)
        self.response = response


def build_event(
    kind: str, data: Any, *, id: str = "", subject: str = "", **extensions: object
) -> dict[str, Any]:
    """Return a structured event. If `data` is `...`, it has none.

    A command has no time, because with a slow clock it would be skipped as outdated.
    """
    return {
        "specversion": "1.0",
        "id": id or str(uuid.uuid4()),
        "source": SOURCE,
        "type": kind,
        **({"subject": subject} if subject else {}),
        **({} if kind.startswith(_COMMAND_TYPE_PREFIX) else {"time": datetime.now(UTC).isoformat()}),
        "datacontenttype": "application/json",
        **{name: value for name, value in extensions.items() if value},
        **({} if data is ... else {"data": data}),
    }


def build_path(*parts: object) -> str:
    """Join URL-encoded segments into a path."""
    return "".join(f"/{quote(str(part), safe='')}" for part in parts)


def function_path(name: str, *parts: object) -> str:
    """Return the API path of a function or one of its subresources."""
    return build_path("functions", *name.split("/"), *parts)


def _parse_event_stream(response: http.client.HTTPResponse) -> Iterator[tuple[str, str, str]]:
    """Yield the events of a stream (HTML Standard, 9.2.6)."""
    name, id_ = "", ""
    data: list[str] = []
    for raw in response:
        line = raw.decode(errors="replace").rstrip("\r\n")
        field, _, value = line.partition(":")
        value = value.removeprefix(" ")
        if not line:
            if data or name:
                yield name or "message", "\n".join(data), id_
            name, data = "", []
        elif not field:
            yield "", "", id_
        elif field == "event":
            name = value
        elif field == "data":
            data.append(value)
        elif field == "id":
            id_ = value
