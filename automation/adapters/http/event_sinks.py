"""Posts events to the Broker and reports to the scheduler, over keep-alive connections."""

import threading
import time
from http import HTTPStatus
from typing import Final

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters.http.failures import describe_connection_error, describe_response
from automation.errors import BacklogFull, DependencyUnavailable
from automation.invocations import scheduler_results
from automation.invocations.invoker import MAX_CONCURRENT_PUBLISHES
from automation.outbox.cloudevents import Message
from automation.outbox.derived_events import OutboxConfig
from automation.outbox.outbox import Outbox
from automation.outbox.sinks import BROKER_POLICY, CircuitBreaker, EventRejected, GuardedSink, Sinks
from automation.settings import AutomationSettings
from components.event_paths import ACCEPTED_HEADER

BROKER_TIMEOUT_SECONDS: Final = 10.0
"""Timeout of one request to the Broker."""

_REJECTION_STATUSES: Final = frozenset({400, 410, 413, 415, 422})
"""Statuses that mean the event is invalid.

Other errors may be transient or caused by the sink's configuration.
"""

_SLOW_FAILURE_SECONDS: Final = 2.0
"""A request that takes longer to fail shows an outage. A full queue rejects events at once."""


class HttpSink:
    """See EventSink."""

    def __init__(self, url: str, seconds: float, connections: int = 4) -> None:
        address = urllib3.util.parse_url(url)
        self._connections = urllib3.connection_from_url(url, maxsize=connections, retries=False)
        self._target = address.request_uri
        self._seconds = seconds

    def send(self, message: Message) -> None:
        headers = {"Content-Type": message.content_type, "User-Agent": "knative-lambda-builder"}
        headers |= message.headers
        if not message.has_sender:
            headers[ACCEPTED_HEADER] = "true"
        try:
            response = self._connections.urlopen(
                "POST", self._target, message.body, headers, redirect=False, timeout=self._seconds
            )
        except (HTTPError, OSError) as error:
            raise DependencyUnavailable(
                f"the event sink did not respond: {describe_connection_error(error)}"
            ) from error
        if response.status < 300:
            return
        if response.status == HTTPStatus.TOO_MANY_REQUESTS and message.has_sender:
            seconds = response.headers.get("retry-after", "")
            raise BacklogFull(float(seconds[:4]) if seconds.isdecimal() else None)
        detail = describe_response(response.status, response.data)
        if response.status in _REJECTION_STATUSES:
            raise EventRejected(detail)
        raise DependencyUnavailable(f"the event sink did not accept the event: {detail}")

    def close(self) -> None:
        self._connections.close()


class FailFastSink(HttpSink):
    """A sink for senders that wait for the result. Thread-safe.

    During an outage, one request at a time tries the sink, and the others fail immediately. Otherwise each
    would wait for its own timeout, after waiting for a thread behind the timeouts of others.
    """

    def __init__(self, url: str, seconds: float, connections: int) -> None:
        super().__init__(url, seconds, connections)
        self._outage = ""
        """The error of the latest request, if it was slow to fail."""
        self._probe = threading.Lock()

    def send(self, message: Message) -> None:
        if not (outage := self._outage):
            self._send_and_observe(message)
        elif self._probe.acquire(blocking=False):
            try:
                self._send_and_observe(message)
            finally:
                self._probe.release()
        else:
            raise DependencyUnavailable(outage)

    def _send_and_observe(self, message: Message) -> None:
        started_at, outage = time.monotonic(), ""
        try:
            super().send(message)
        except DependencyUnavailable as error:
            outage = error.message if time.monotonic() - started_at >= _SLOW_FAILURE_SECONDS else ""
            raise
        finally:
            self._outage = outage


def create_trigger_sink(settings: AutomationSettings) -> HttpSink:
    """Return a Broker sink for events that invoke functions."""
    return FailFastSink(
        settings.delivery.broker_uri, BROKER_TIMEOUT_SECONDS, connections=MAX_CONCURRENT_PUBLISHES
    )


def create_outbox(settings: AutomationSettings) -> Outbox:
    """Create the outbox from the settings."""
    config = OutboxConfig(
        kinds=settings.outbox_kinds, environment=settings.environment, url_of=settings.url_of
    )
    return Outbox(config, create_sinks(settings))


def create_sinks(settings: AutomationSettings) -> Sinks:
    """Create the event sinks from the settings."""
    broker = GuardedSink(
        HttpSink(settings.delivery.sink_uri, BROKER_TIMEOUT_SECONDS), CircuitBreaker(BROKER_POLICY)
    )
    return Sinks(broker, scheduler_sink(settings))


def scheduler_sink(settings: AutomationSettings) -> GuardedSink | None:
    """Return the sink for reports to Notifi's scheduler, or None if none is configured."""
    if not settings.delivery.scheduler_uri:
        return None
    url = settings.delivery.scheduler_uri.rstrip("/") + "/fusion/execution/response"
    return GuardedSink(
        HttpSink(url, scheduler_results.SCHEDULER_TIMEOUT_SECONDS),
        CircuitBreaker(scheduler_results.SCHEDULER_BREAKER_POLICY),
    )
