"""Creates the control plane's sinks: the Broker, and the receivers of callbacks."""

import contextlib
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Final
from urllib.parse import urljoin

from automation.adapters.http.http_sinks import CALLBACK_TIMEOUT_SECONDS, HttpSink, SigningSink
from automation.concurrency import large_payloads
from automation.errors import DependencyUnavailable
from automation.events.broker_escapes import escape_structured, may_need_escapes
from automation.events.http_binding import is_structured
from automation.invocations.invoker import MAX_CONCURRENT_PUBLISHES
from automation.outbox.cloudevents import Message
from automation.outbox.derived_events import OutboxConfig
from automation.outbox.outbox import Outbox
from automation.outbox.sinks import (
    BROKER_POLICY,
    BreakerPolicy,
    CircuitBreaker,
    GuardedSink,
    OutcomeSink,
    Sinks,
)
from automation.settings import AutomationSettings
from components.naming.event_paths import FAN_OUT_PATH

BROKER_TIMEOUT_SECONDS: Final = 10.0
"""Timeout of one request to the Broker."""
_FAN_OUT_TIMEOUT_SECONDS: Final = 25.0
"""Without stored data, RabbitMQ first stores a copy for each subscriber."""

_SCHEDULER_POLICY: Final = BreakerPolicy(failures=5, open_seconds=60.0)

_SLOW_FAILURE_SECONDS: Final = 2.0
"""A request that takes longer to fail shows an outage. A full queue rejects events at once."""


class BrokerSink(HttpSink):
    """Sends events to the consumer, or with `is_knative` to Knative's Broker."""

    def __init__(self, url: str, seconds: float, connections: int = 4, *, is_knative: bool = False) -> None:
        super().__init__(url, seconds, connections)
        self._is_knative = is_knative

    def send(self, message: Message) -> None:
        if self._needs_escapes(message):
            message = replace(message, body=escape_structured(message.body))
        super().send(message)

    async def send_async(self, message: Message) -> None:
        if self._needs_escapes(message):
            body = await large_payloads.run(len(message.body), escape_structured, message.body)
            message = replace(message, body=body)
        await super().send_async(message)

    def _needs_escapes(self, message: Message) -> bool:
        return self._is_knative and is_structured(message.content_type) and may_need_escapes(message.body)


class FailFastSink(BrokerSink):
    """An AsyncEventSink for senders that wait for the result. `send` is thread-safe.

    During an outage, one request at a time tries the sink, and the others fail immediately. Otherwise each
    would wait for its own timeout, after waiting for a thread behind the timeouts of others.
    """

    def __init__(self, url: str, seconds: float, connections: int, *, is_knative: bool = False) -> None:
        super().__init__(url, seconds, connections, is_knative=is_knative)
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


def create_trigger_sink(settings: AutomationSettings) -> FailFastSink:
    """Return a Broker sink for events that invoke functions."""
    return FailFastSink(
        settings.delivery.broker_uri,
        BROKER_TIMEOUT_SECONDS,
        connections=MAX_CONCURRENT_PUBLISHES,
        is_knative=not settings.sends_to_consumer,
    )


def create_fan_out_sink(settings: AutomationSettings) -> FailFastSink | None:
    """Return the consumer's sink that queues an event for its subscribers, or None with Triggers."""
    if not settings.sends_to_consumer:
        return None
    url = urljoin(settings.delivery.broker_uri, FAN_OUT_PATH)
    return FailFastSink(url, _FAN_OUT_TIMEOUT_SECONDS, connections=1)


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
    delivery = settings.delivery
    is_knative = delivery.sink_uri == delivery.broker_uri and not settings.sends_to_consumer
    sink = BrokerSink(delivery.sink_uri, BROKER_TIMEOUT_SECONDS, is_knative=is_knative)
    broker = GuardedSink(sink, CircuitBreaker(BROKER_POLICY))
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
