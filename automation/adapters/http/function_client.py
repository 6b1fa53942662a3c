"""Sends requests to running functions, at the addresses of their Knative Services."""

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final
from urllib.parse import urlsplit

import urllib3
from urllib3.exceptions import ConnectTimeoutError, HTTPError, ReadTimeoutError
from urllib3.response import BaseHTTPResponse

from automation.errors import DependencyUnavailable
from automation.invocations.gateway_errors import MAX_RESTART_SECONDS, RESEND_SECONDS, is_restarting
from automation.invocations.invoker import MAX_CONCURRENT_INVOCATIONS
from automation.invocations.responses import (
    MAX_RESPONSE_BYTES,
    FunctionResponse,
    InvocationInterrupted,
    ResponseWithheld,
    raise_for_gateway_error,
)
from automation.invocations.web_requests import WebRequest
from automation.outbox.cloudevents import Message
from automation.settings import AutomationSettings
from components.manifests.function import HEALTH

_PROBE_TIMEOUT: Final = urllib3.Timeout(connect=2, read=6)
"""Envoy takes 5 seconds to report that it cannot connect to a function."""
_MAX_ERROR_BYTES: Final = 200
_PROXY_ERRORS: Final = frozenset({502, 503, 504})


class HttpFunctions:
    """See FunctionClient. Thread-safe."""

    def __init__(self, settings: AutomationSettings) -> None:
        self._settings = settings
        self._http = urllib3.PoolManager(
            num_pools=MAX_CONCURRENT_INVOCATIONS, maxsize=MAX_CONCURRENT_INVOCATIONS, retries=False
        )

    def call(
        self, name: str, message: Message, seconds: float, max_bytes: int = MAX_RESPONSE_BYTES
    ) -> FunctionResponse | None:
        headers = ("content-type", message.content_type), ("prefer", "reply"), *message.headers.items()
        response = _await_restart(
            partial(self._send, name, "POST", "", headers, message.body, max_bytes), seconds
        )
        if response:
            raise_for_gateway_error(name, response)
        return response

    def request(self, name: str, request: WebRequest, seconds: float) -> FunctionResponse | None:
        method, body = request.method, request.body or None
        send = partial(self._send, name, method, request.path, request.headers, body, MAX_RESPONSE_BYTES)
        return _await_restart(send, seconds)

    def _send(
        self,
        name: str,
        method: str,
        path: str,
        headers: Sequence[tuple[str, str]],
        body: bytes | None,
        max_bytes: int,
        seconds: float,
    ) -> FunctionResponse | None:
        url, host = _resolve_localhost(self._settings.url_of(name))
        try:
            response = self._http.request(
                method,
                url + path,
                body=body,
                headers=urllib3.HTTPHeaderDict([*headers, ("host", host)]),
                timeout=urllib3.Timeout(total=seconds),
                redirect=False,
                preload_content=False,
            )
            return _read_response(response, time.monotonic() + seconds, max_bytes)
        except ReadTimeoutError:
            return None
        except ConnectTimeoutError as error:
            raise DependencyUnavailable(f"{name} could not be reached: {error}") from error
        except HTTPError as error:
            raise InvocationInterrupted(f"the function's response was interrupted: {error}") from error

    def unreachable_reason(self, name: str, path: str = HEALTH) -> str:
        url, host = _resolve_localhost(self._settings.url_of(name))
        try:
            response = self._http.request(
                "GET", f"{url}{path}", headers={"host": host}, timeout=_PROBE_TIMEOUT
            )
        except ReadTimeoutError:
            return ""  # connected: the function is busy or in a cold start
        except HTTPError as error:
            return str(error.args[-1])
        if response.status == 404 or b"upstream" in response.data:
            return (
                f"{url} returned {response.status}: "
                f"{response.data[:_MAX_ERROR_BYTES].decode(errors='replace')}"
            )
        return ""

    def probe(self, name: str, headers: Mapping[str, str]) -> int:
        url, host = _resolve_localhost(self._settings.url_of(name))
        try:
            response = self._http.request(
                "GET", url, headers={**headers, "host": host}, timeout=_PROBE_TIMEOUT, preload_content=False
            )
            # An unknown server may send a body of any length.
            with contextlib.closing(response):
                is_unrouted = response.status == 404 and not response.read1(1)
        except HTTPError as error:
            raise DependencyUnavailable(f"{name} could not be reached: {error}") from error
        if is_unrouted or response.status in _PROXY_ERRORS:
            raise DependencyUnavailable(
                f"{name} could not be reached: the gateway returned {response.status}"
            )
        return response.status

    def close(self) -> None:
        self._http.clear()


def _await_restart(
    send: Callable[[float], FunctionResponse | None], seconds: float
) -> FunctionResponse | None:
    """Repeat a request while its instance restarts. `send` takes the seconds that are left."""
    started_at, response = time.monotonic(), send(seconds)
    while response and is_restarting(response.status, response.body):
        time.sleep(RESEND_SECONDS)
        if (elapsed := time.monotonic() - started_at) >= min(seconds - RESEND_SECONDS, MAX_RESTART_SECONDS):
            break
        response = send(seconds - elapsed)
    return response


def _read_response(response: BaseHTTPResponse, deadline: float, max_bytes: int) -> FunctionResponse | None:
    lines = [*response.headers.items()]
    headers = {name.lower(): value for name, value in lines}
    body = b""
    while len(body) <= max_bytes and (chunk := response.read1(64 * 1024)):
        body += chunk
        if time.monotonic() > deadline:
            response.close()
            return None
    if len(body) <= max_bytes:
        return FunctionResponse(status=response.status, headers=headers, body=body, header_lines=lines)
    response.close()
    raise ResponseWithheld(
        f"the function's response exceeds the limit of {max_bytes} bytes for synchronous invocations; "
        "write large results to storage and return their location"
    )


def _resolve_localhost(url: str) -> tuple[str, str]:
    """Return a URL and its Host header, with `*.localhost` resolved to this machine.

    See RFC 6761, section 6.3. Functions on the local platform have such names, and not every system resolves
    them.
    """
    parts = urlsplit(url)
    if not (parts.hostname or "").endswith(".localhost"):
        return url, parts.netloc
    port = f":{parts.port}" if parts.port else ""
    return parts._replace(netloc=f"127.0.0.1{port}").geturl(), parts.netloc
