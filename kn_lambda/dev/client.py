"""Sends requests to the functions that run on this machine."""

import base64
import json
import re
import threading
import urllib.error
import urllib.request
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple
from urllib.parse import unquote

from automation.durable.environment import RETURNED_RESPONSE_HEADER
from automation.events.configuration import Durable, Schedule
from automation.events.http_binding import STRUCTURED
from automation.events.types import TYPE_PREFIX
from components.manifests.function import HEALTH, health_path
from kn_common.ports import LOCALHOST

TENANT: Final = "dev"
"""The tenant of all local functions."""
INVOKE_PREFIX: Final = f"{TYPE_PREFIX}invoke."
_MAX_CONCURRENT_DELIVERIES: Final = 20
"""Per function. Further events wait."""
_IN_FLIGHT: Final = re.compile(rb"(?m)^knative_lambda_function_in_flight\S* (\S+)")
_http: Final = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Reply(NamedTuple):
    """A function's response to an event."""

    status: int
    attributes: Mapping[str, str]
    body: dict[str, Any]
    """Has a `result` or an `error`, unless a durable run has not finished."""
    has_own_status: bool = False
    """Whether the handler itself has returned the result's status."""


@dataclass
class Target:
    """A function that can receive events."""

    port: int
    host: str = LOCALHOST
    """The Host header, by which the runtime tells the platform's requests from public ones."""
    durable: Durable | None = None
    attempts: int = 1
    """How often an event is delivered if it fails with a retryable error."""
    schedules: tuple[Schedule, ...] = ()
    is_ready: threading.Event = field(default_factory=threading.Event)
    slots: threading.Semaphore = field(
        default_factory=lambda: threading.Semaphore(_MAX_CONCURRENT_DELIVERIES)
    )

    def post(self, event: Mapping[str, Any]) -> Reply:
        """Send an event. Raises OSError if there is no response."""
        request = self._build_request("/", json.dumps(event).encode())
        request.add_header("Content-Type", STRUCTURED)
        try:
            response = _http.open(request)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            headers = response.headers.items()
            attributes = {
                name.lower()[3:]: unquote(text) for name, text in headers if name.lower().startswith("ce-")
            }
            has_own_status = RETURNED_RESPONSE_HEADER in response.headers
            return Reply(response.status, attributes, json.load(response), has_own_status)

    def is_healthy(self, handler: str) -> bool:
        """Return whether the runtime is serving. `handler` is its HANDLER variable."""
        try:
            with _http.open(self._build_request(health_path(handler)), timeout=1):
                return True
        except OSError:
            return False

    def is_invoking(self, handler: str) -> bool:
        """Return whether an invocation is in flight."""
        path = health_path(handler).removesuffix(HEALTH) + "/metrics"
        try:
            with _http.open(self._build_request(path), timeout=1) as response:
                return any(map(float, _IN_FLIGHT.findall(response.read())))
        except OSError as error:
            return isinstance(error, TimeoutError)  # A handler is blocking the event loop.

    def _build_request(self, path: str, body: bytes | None = None) -> urllib.request.Request:
        headers = {"Host": f"{self.host}:{self.port}"}
        return urllib.request.Request(f"http://{LOCALHOST}:{self.port}{path}", body, headers)


def is_refused(error: OSError) -> bool:
    """Return whether a request failed before it reached the function."""
    return isinstance(error, urllib.error.URLError) and isinstance(error.reason, ConnectionRefusedError)


def build_invocation(data: Any) -> dict[str, Any]:
    """Return the event of a synchronous invocation, as `kn-lambda invoke` sends it."""
    is_bytes = isinstance(data, bytes)
    return {
        "specversion": "1.0",
        "id": str(uuid.uuid4()),
        "source": "kn-lambda",
        "type": f"{INVOKE_PREFIX}sync",
        "data": {
            "payload": base64.b64encode(data).decode() if is_bytes else None if data is ... else data,
            **({"isNull": True} if data is None else {}),
            "isBase64Encoded": is_bytes,
        },
    }
