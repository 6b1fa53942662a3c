"""Event sinks by kind, and the retry policy.

The events of a stack are retried with exponential backoff. A circuit breaker protects each sink. After
consecutive failures, the sink gets no requests for a while, and then a single test request.
"""

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final, Protocol

from automation.concurrency.threads import ThreadSafeCounter
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind, OutboxEvent
from automation.outbox.cloudevents import Message, message
from kn_common.system import REAL

_LOG: Final = logging.getLogger(__name__)

FIRST_DELAY_SECONDS: Final = 0.25
MAX_DELAY_SECONDS: Final = 60.0
"""Retry delays start at 0.25 seconds and double up to this limit."""


def retry_delay(failures: int) -> float:
    """Return the retry delay in seconds after this many consecutive failures."""
    return min(FIRST_DELAY_SECONDS * 2.0 ** min(failures - 1, 10), MAX_DELAY_SECONDS)


@dataclass(frozen=True, kw_only=True)
class BreakerPolicy:
    """Options of a circuit breaker."""

    failures: int
    """Number of consecutive failures that open the breaker."""
    open_seconds: float
    """Seconds for which the breaker stays open. A failed test request restarts the period."""


BROKER_POLICY: Final = BreakerPolicy(failures=5, open_seconds=10.0)
"""Shorter than for the scheduler, because all events wait for the Broker."""


class CircuitBreaker:
    """The circuit breaker of one sink. Thread-safe.

    Its state is not stored, so a restart costs a few failed requests.
    """

    def __init__(self, policy: BreakerPolicy, clock: Callable[[], float] = REAL.monotonic) -> None:
        self._policy = policy
        self._clock = clock
        self._lock = REAL.lock()  # never held during a request
        self._failures = 0
        self._retry_at = 0.0
        self.success_count = 0

    def allows(self) -> bool:
        """Whether a request may be sent. An open breaker allows one request per period."""
        with self._lock:
            if self._failures < self._policy.failures:
                return True
            now = self._clock()
            if now < self._retry_at:
                return False
            self._retry_at = now + self._policy.open_seconds
            return True

    def admit(self) -> None:
        """Raise DependencyUnavailable unless a request may be sent."""
        if not self.allows():
            raise DependencyUnavailable(
                "the event sink failed several times in a row; its circuit breaker is open"
            )

    def succeeded(self) -> None:
        """Record a successful request, which closes the breaker."""
        with self._lock:
            self._failures = 0
            self.success_count += 1

    def failed(self) -> None:
        """Record a failed request."""
        with self._lock:
            self._failures += 1
            self._retry_at = self._clock() + self._policy.open_seconds

    @property
    def is_open(self) -> bool:
        """Whether the breaker is open."""
        with self._lock:
            return self._failures >= self._policy.failures


OUTCOMES: Final = ("sent", "failed", "refused")
"""Send outcomes: accepted, failed and will be retried, or permanently rejected."""


class ErrorResponse(Exception):
    """The sink has responded with an error."""

    def __init__(self, message: str, response_status: int | None = None) -> None:
        super().__init__(message)
        self.response_status = response_status


class EventRejected(ErrorResponse):
    """The sink rejects this event permanently."""


class EventNotAccepted(ErrorResponse, DependencyUnavailable):
    """The sink has responded with an error that may be temporary."""


class EventSink(Protocol):
    """An address that accepts events."""

    def send(self, message: Message) -> None:
        """Send an event once, within seconds. Raises DependencyUnavailable, EventRejected.

        Raises BacklogFull only for a message that has a sender.
        """

    def close(self) -> None:
        """Close all connections."""


class AsyncEventSink(EventSink, Protocol):
    """A sink that coroutines can use without a thread."""

    async def send_async(self, message: Message) -> None:
        """Like `send`. Call it from one event loop only."""


@dataclass(frozen=True)
class GuardedSink:
    """A sink with its circuit breaker."""

    sink: EventSink
    breaker: CircuitBreaker

    def send(self, request: Message) -> None:
        """Send once, unless the circuit breaker is open. Raises the sink's errors."""
        self.breaker.admit()
        try:
            self.sink.send(request)
        except DependencyUnavailable:
            self.breaker.failed()
            raise
        except EventRejected:
            self.breaker.succeeded()
            raise
        self.breaker.succeeded()

    def close(self) -> None:
        """Close all connections."""
        self.sink.close()


@dataclass(frozen=True)
class OutcomeSink(GuardedSink):
    """The scheduler, for all tenants' outcomes. `send_async` opens the breaker only if it cannot be reached.

    A receiver may fail or hang for one tenant's results. An error status therefore does not count as a
    failure, and neither does a request without a response if another one got a response in the meantime.
    """

    sink: AsyncEventSink

    async def send_async(self, request: Message) -> None:
        """Send once, unless the circuit breaker is open. Raises the sink's errors."""
        self.breaker.admit()
        success_count = self.breaker.success_count
        try:
            await self.sink.send_async(request)
        except ErrorResponse:
            self.breaker.succeeded()
            raise
        except DependencyUnavailable:
            if self.breaker.success_count == success_count:
                self.breaker.failed()
            raise
        self.breaker.succeeded()


class Sinks:
    """Sends events in order. Thread-safe."""

    def __init__(self, broker: GuardedSink, scheduler: GuardedSink | None = None) -> None:
        self.broker = broker
        self._scheduler = scheduler
        self.counts = ThreadSafeCounter[tuple[str, str]]()
        """Number of events by kind and outcome."""

    def send(self, function: FunctionId, events: Iterable[OutboxEvent]) -> list[OutboxEvent]:
        """Send events in order for each sink. Return those that were accepted or rejected."""
        failed: set[int] = set()
        done = []
        for event in events:
            sink = self._scheduler if event.kind is Kind.CALLBACKS else self.broker
            if id(sink) not in failed:
                outcome = _send_one(sink, function, event)
                self.counts.add((event.kind.value, outcome))
                if outcome == "failed":
                    failed.add(id(sink))  # later events of this sink must wait
                else:
                    done.append(event)
        return done

    def close(self) -> None:
        """Close all connections."""
        for guarded in filter(None, (self.broker, self._scheduler)):
            guarded.close()


def _send_one(guarded: GuardedSink | None, function: FunctionId, event: OutboxEvent) -> str:
    """Send one event, and return one of OUTCOMES."""
    extra = {"kl_event_id": event.id, "kl_event_type": event.type, "kl_function": str(function)}
    try:
        if guarded is None:
            raise EventRejected("its sink is no longer configured")
        guarded.send(message(event, function))
    except DependencyUnavailable as error:
        _LOG.warning("failed to send an event", extra={**extra, "kl_error": error.message})
        return "failed"
    except EventRejected as error:
        _LOG.error("event rejected by the sink; dropping it", extra={**extra, "kl_error": str(error)})
        return "refused"
    return "sent"
