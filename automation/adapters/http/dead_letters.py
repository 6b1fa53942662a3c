"""HTTP clients for the dead-letter service.

`HttpDeadLetterSink` stores dead letters that do not come from a Broker. `DeadLetterClient` forwards API
requests.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters.http.failures import describe_connection_error
from automation.dead_letters.causes import is_retryable_status
from automation.errors import DependencyUnavailable
from automation.events.outcome_events import EVENT_DISCARDED_HEADER
from automation.outbox.sinks import EventRejected

DEAD_LETTER_SINK_TIMEOUT_SECONDS: Final = 25.0
"""Timeout for the sink. Below the 30-second delivery timeout, so the sender gets the result."""


class HttpDeadLetterSink:
    """Posts dead letters. Thread-safe."""

    def __init__(self, url: str, *, connections: int) -> None:
        self._url = url
        self._http = urllib3.PoolManager(
            maxsize=connections, timeout=DEAD_LETTER_SINK_TIMEOUT_SECONDS, retries=False
        )

    def store(self, headers: dict[str, str], body: bytes) -> bool:
        """Post a dead letter, and return whether the function's reply must say that it was discarded.

        Raises DependencyUnavailable, or EventRejected on permanent rejection.
        """
        try:
            response = self._http.request("POST", self._url, body=body, headers=headers)
        except HTTPError as error:
            raise DependencyUnavailable(
                f"the dead-letter sink did not respond: {describe_connection_error(error)}"
            ) from error
        if is_retryable_status(response.status):
            raise DependencyUnavailable(
                f"the dead-letter sink did not accept the event: status {response.status}"
            )
        if response.status >= 300:
            raise EventRejected(str(response.status))
        return EVENT_DISCARDED_HEADER in response.headers

    def close(self) -> None:
        """Release connections."""
        self._http.clear()


DEAD_LETTER_API_TIMEOUT_SECONDS: Final = 28.0
"""Response timeout. Shorter than the timeout of the control plane's own clients."""
PREFER_TO_WAIT: Final = {"prefer": "wait=120"}
"""Asks the service for a longer search (RFC 7240), because a deletion must read the whole queue."""
_LONG_TIMEOUT_SECONDS: Final = 120.0
_CONNECT_SECONDS: Final = 3.0


@dataclass(frozen=True, kw_only=True)
class DeadLetterResponse:
    """A response of the dead-letter service, to be forwarded unchanged."""

    status: int
    headers: Mapping[str, str]
    body: bytes


class DeadLetterClient:
    """Forwards requests. Thread-safe."""

    def __init__(self, url: str, *, connections: int) -> None:
        self._url = url.rstrip("/")
        self._http = urllib3.PoolManager(maxsize=connections, retries=False)

    def forward(
        self, method: str, target: str, headers: Mapping[str, str], body: bytes
    ) -> DeadLetterResponse:
        """Return the response; `target` is a path and a query. Raises DependencyUnavailable."""
        seconds = _LONG_TIMEOUT_SECONDS if "prefer" in headers else DEAD_LETTER_API_TIMEOUT_SECONDS
        url, timeout = self._url + target, urllib3.Timeout(connect=_CONNECT_SECONDS, read=seconds)
        try:
            response = self._http.request(
                method, url, body=body or None, headers=headers, redirect=False, timeout=timeout
            )
        except HTTPError as error:
            raise DependencyUnavailable(
                f"the dead-letter service did not respond: {describe_connection_error(error)}"
            ) from error
        return DeadLetterResponse(status=response.status, headers=response.headers, body=response.data)

    def close(self) -> None:
        """Release connections."""
        self._http.clear()
