"""Posts events to the Broker and callbacks to their receivers, over keep-alive connections."""

import base64
import contextlib
import functools
import hmac
import threading
import time
from collections.abc import Iterator, Mapping
from http import HTTPStatus
from pathlib import Path
from typing import Final

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters.http.failures import describe_connection_error, describe_response
from automation.consumer.http_client import HttpClient
from automation.errors import BacklogFull, DependencyUnavailable
from automation.invocations.invoker import MAX_CONCURRENT_PUBLISHES
from automation.outbox.cloudevents import Message
from automation.outbox.derived_events import OutboxConfig
from automation.outbox.outbox import Outbox
from automation.outbox.sinks import (
    BROKER_POLICY,
    BreakerPolicy,
    CircuitBreaker,
    EventNotAccepted,
    EventRejected,
    GuardedSink,
    OutcomeSink,
    Sinks,
)
from automation.settings import AutomationSettings
from components.event_paths import ACCEPTED_HEADER
from components.settings.event_signature_keys import signature_key
from components.settings.fields import BadLine

BROKER_TIMEOUT_SECONDS: Final = 10.0
"""Timeout of one request to the Broker."""

CALLBACK_TIMEOUT_SECONDS: Final = 5.0
_SCHEDULER_POLICY: Final = BreakerPolicy(failures=5, open_seconds=60.0)

_REJECTION_STATUSES: Final = frozenset({400, 410, 413, 415, 422})
"""Statuses that mean the event is invalid.

Other errors may be transient or caused by the sink's configuration.
"""

_SLOW_FAILURE_SECONDS: Final = 2.0
"""A request that takes longer to fail shows an outage. A full queue rejects events at once."""


class HttpSink:
    """See AsyncEventSink."""

    def __init__(self, url: str, seconds: float, connections: int = 4) -> None:
        address = urllib3.util.parse_url(url)
        self._connections = urllib3.connection_from_url(url, maxsize=connections, retries=False)
        self._target = address.request_uri
        self._seconds = seconds
        self._url, self._client = address._replace(auth=None).url, HttpClient()

    def send(self, message: Message) -> None:
        headers = self._build_headers(message)
        try:
            response = self._connections.urlopen(
                "POST", self._target, message.body, headers, redirect=False, timeout=self._seconds
            )
        except (HTTPError, OSError) as error:
            raise DependencyUnavailable(
                f"the event sink did not respond: {describe_connection_error(error)}"
            ) from error
        _check_response(message, response.status, response.headers, response.data)

    async def send_async(self, message: Message) -> None:
        headers = self._build_headers(message)
        response = await self._client.request("POST", self._url, headers, message.body, self._seconds)
        if not response.status:
            raise DependencyUnavailable(f"the event sink did not respond: {response.body.decode()}")
        _check_response(message, *response)

    def close(self) -> None:
        self._connections.close()
        self._client.close()

    def _build_headers(self, message: Message) -> dict[str, str]:
        headers = {
            "Content-Type": message.content_type,
            "User-Agent": "knative-lambda-builder",
            **message.headers,
        }
        return headers if message.has_sender else {**headers, ACCEPTED_HEADER: "true"}


class SigningSink(HttpSink):
    """Adds a Standard Webhooks signature to messages that have a `webhook-id`."""

    def __init__(self, url: str, key_file: Path | None) -> None:
        super().__init__(url, CALLBACK_TIMEOUT_SECONDS)
        self._key_file = key_file

    def _build_headers(self, message: Message) -> dict[str, str]:
        timestamp = str(int(time.time()))
        content = f"{message.headers['webhook-id']}.{timestamp}.".encode() + message.body
        digests = (base64.b64encode(hmac.digest(key, content, "sha256")) for key in self._read_keys())
        signature = " ".join(f"v1,{digest.decode()}" for digest in digests)
        headers = super()._build_headers(message)
        return {**headers, "webhook-timestamp": timestamp, "webhook-signature": signature}

    def _read_keys(self) -> list[bytes]:
        """Read the file each time, so that a new key needs no restart."""
        with contextlib.suppress(OSError, UnicodeError, BadLine):
            if self._key_file and (keys := _parse_keys(self._key_file.read_bytes())):
                return keys
        raise DependencyUnavailable("cannot sign the callback: outcomeCallbackKey is missing or invalid")


@functools.lru_cache(maxsize=1)
def _parse_keys(content: bytes) -> list[bytes]:
    return [key for line in content.decode().splitlines() if (key := signature_key(line.strip()))]


class FailFastSink(HttpSink):
    """An AsyncEventSink for senders that wait for the result. `send` is thread-safe.

    During an outage, one request at a time tries the sink, and the others fail immediately. Otherwise each
    would wait for its own timeout, after waiting for a thread behind the timeouts of others.
    """

    def __init__(self, url: str, seconds: float, connections: int) -> None:
        super().__init__(url, seconds, connections)
        self._outage = ""
        """The error of the latest request, if it was slow to fail."""
        self._probe = threading.Lock()

    def send(self, message: Message) -> None:
        with self._fail_fast():
            super().send(message)

    async def send_async(self, message: Message) -> None:
        with self._fail_fast():
            await super().send_async(message)

    @contextlib.contextmanager
    def _fail_fast(self) -> Iterator[None]:
        """Reject a request during an outage unless it is the probe, and observe its result."""
        if (known_outage := self._outage) and not self._probe.acquire(blocking=False):
            raise DependencyUnavailable(known_outage)
        started_at, outage = time.monotonic(), ""
        try:
            yield
        except DependencyUnavailable as error:
            outage = error.message if time.monotonic() - started_at >= _SLOW_FAILURE_SECONDS else ""
            raise
        finally:
            self._outage = outage
            if known_outage:
                self._probe.release()


def _check_response(message: Message, status: int, headers: Mapping[str, str], body: bytes) -> None:
    """Raise the errors of `EventSink.send`."""
    if status < 300:
        return
    if status == HTTPStatus.TOO_MANY_REQUESTS and message.has_sender:
        seconds = headers.get("retry-after", "")
        raise BacklogFull(float(seconds[:4]) if seconds.isdecimal() else None)
    detail = describe_response(status, body)
    if status in _REJECTION_STATUSES:
        raise EventRejected(detail, status)
    raise EventNotAccepted(f"the event sink did not accept the event: {detail}", status)


def create_trigger_sink(settings: AutomationSettings) -> FailFastSink:
    """Return a Broker sink for events that invoke functions."""
    return FailFastSink(
        settings.delivery.broker_uri, BROKER_TIMEOUT_SECONDS, connections=MAX_CONCURRENT_PUBLISHES
    )


def create_outbox(settings: AutomationSettings) -> Outbox:
    """Create the outbox from the settings."""
    config = OutboxConfig(
        kinds=settings.outbox_kinds,
        environment=settings.environment,
        url_of=settings.url_of,
    )
    return Outbox(config, create_sinks(settings))


def create_sinks(settings: AutomationSettings) -> Sinks:
    """Create the event sinks from the settings."""
    broker = GuardedSink(
        HttpSink(settings.delivery.sink_uri, BROKER_TIMEOUT_SECONDS), CircuitBreaker(BROKER_POLICY)
    )
    return Sinks(broker, scheduler_sink(settings))


def scheduler_sink(settings: AutomationSettings) -> OutcomeSink | None:
    """Return the sink for reports to Notifi's scheduler, or None if none is configured."""
    if not settings.delivery.scheduler_uri:
        return None
    url = settings.delivery.scheduler_uri.rstrip("/") + "/fusion/execution/response"
    return OutcomeSink(HttpSink(url, CALLBACK_TIMEOUT_SECONDS), CircuitBreaker(_SCHEDULER_POLICY))


def create_outcome_sink(settings: AutomationSettings) -> SigningSink | None:
    """Return the sink for outcome callbacks, or None if none is configured.

    It has no circuit breaker, with which a few tenants' timeouts would pause the callbacks of all.
    """
    url = settings.delivery.outcome_callback_uri
    return SigningSink(url, settings.outcome_key_file) if url else None
