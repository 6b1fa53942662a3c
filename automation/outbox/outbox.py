"""The outbox: adds events to a decision's state, and sends them once that is recorded."""

import datetime
import heapq
import logging
import zlib
from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Final, Protocol

from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionEvent, FunctionId, Kind, OutboxEvent
from automation.functions.state import FunctionState
from automation.outbox.cloudevents import Message, message
from automation.outbox.sent_events import OutboxConfig, StateChange, outbox_events
from automation.threads import Counts
from state_storage.system import REAL, System, Thread

_LOG: Final = logging.getLogger(__name__)


# Destinations of events by kind, and how long events wait before they are sent again.
#
# The events of a stack wait longer after each failure. A circuit breaker spares the sink: after failures in
# a row it gets no requests for a while, then one as a test.

FIRST_DELAY_SECONDS: Final = 0.25
MAX_DELAY_SECONDS: Final = 60.0
"""Delay before a retry, from 0.25 to 60 seconds; it doubles with each one."""


def retry_delay(failures: int) -> float:
    """Return the seconds until the events of a stack are sent again, after this many failures in a row."""
    return min(FIRST_DELAY_SECONDS * 2.0 ** min(failures - 1, 10), MAX_DELAY_SECONDS)


@dataclass(frozen=True, kw_only=True)
class BreakerPolicy:
    """Options of a circuit breaker."""

    failures: int
    """Failures in a row that open the breaker."""
    open_seconds: float
    """Seconds for which the breaker stays open, also after each test that fails."""


BROKER_POLICY: Final = BreakerPolicy(failures=5, open_seconds=10.0)
"""Shorter than for the scheduler, because all events wait for the Broker."""


class Breaker:
    """The circuit breaker of one sink, thread-safe.

    Its state is not stored: a restart costs a few failed requests.
    """

    def __init__(self, patience: BreakerPolicy, clock: Callable[[], float] = REAL.monotonic) -> None:
        self._patience = patience
        self._clock = clock
        self._lock = REAL.lock()  # never held during a request
        self._failures = 0
        self._tried_again_at = 0.0

    def allows(self) -> bool:
        """Whether a request may be sent; while the breaker is open, one in each period may."""
        with self._lock:
            if self._failures < self._patience.failures:
                return True
            now = self._clock()
            if now < self._tried_again_at:
                return False
            self._tried_again_at = now + self._patience.open_seconds
            return True

    def succeeded(self) -> None:
        """Record a successful request; closes the breaker."""
        with self._lock:
            self._failures = 0

    def failed(self) -> None:
        """Record a failed request."""
        with self._lock:
            self._failures += 1
            self._tried_again_at = self._clock() + self._patience.open_seconds

    @property
    def is_open(self) -> bool:
        """Whether the breaker is open."""
        with self._lock:
            return self._failures >= self._patience.failures


OUTCOMES: Final = ("sent", "failed", "refused")
"""Accepted; failed, to be sent again; refused for good."""


class EventRefused(Exception):
    """The sink refuses this event: sending it again would not help."""


class EventSink(Protocol):
    """An address that accepts events."""

    def send(self, message: Message) -> None:
        """Send an event once, within seconds. Raises DependencyUnavailable, EventRefused."""

    def close(self) -> None:
        """Close all connections."""


@dataclass(frozen=True)
class GuardedSink:
    """A sink with its circuit breaker."""

    sink: EventSink
    breaker: Breaker

    def send(self, wrapped: Message) -> None:
        """Send once, unless the circuit breaker is open. Raises the sink's errors."""
        if not self.breaker.allows():
            raise DependencyUnavailable(
                "the event sink failed several times in a row; its circuit breaker is open"
            )
        try:
            self.sink.send(wrapped)
        except DependencyUnavailable:
            self.breaker.failed()
            raise
        except EventRefused:
            self.breaker.succeeded()
            raise
        self.breaker.succeeded()


class Sinks:
    """Sends events in order; thread-safe."""

    def __init__(self, broker: GuardedSink, scheduler: GuardedSink | None = None) -> None:
        self._broker = broker
        self._scheduler = scheduler
        self.counts = Counts[tuple[str, str]]()
        """Number of events by kind and outcome."""

    def send(self, function: FunctionId, events: Iterable[OutboxEvent]) -> list[OutboxEvent]:
        """Send events, in order for each sink; return those that were accepted or refused."""
        failed: set[int] = set()
        done = []
        for event in events:
            sink = self._scheduler if event.kind is Kind.CALLBACKS else self._broker
            if id(sink) not in failed:
                outcome = _sent(sink, function, event)
                self.counts.add((event.kind.value, outcome))
                if outcome == "failed":
                    failed.add(id(sink))  # later events of this sink must wait
                else:
                    done.append(event)
        return done

    def close(self) -> None:
        """Close all connections."""
        for guarded in filter(None, (self._broker, self._scheduler)):
            guarded.sink.close()


def _sent(guarded: GuardedSink | None, function: FunctionId, event: OutboxEvent) -> str:
    """Send one event, and return one of OUTCOMES."""
    extra = {"kl_event_id": event.id, "kl_event_type": event.type, "kl_function": str(function)}
    try:
        if guarded is None:
            raise EventRefused("its sink is no longer configured")
        guarded.send(message(event, function))
    except DependencyUnavailable as error:
        _LOG.warning("failed to send an event", extra={**extra, "kl_error": error.message})
        return "failed"
    except EventRefused as error:
        _LOG.error("event rejected by the sink; dropping it", extra={**extra, "kl_error": str(error)})
        return "refused"
    return "sent"


# A thread that sends the events of its stacks in order, and retries after failures.
#
# A stack has one sender, so that its events keep their order. The stack's record has all unsent events; the
# sweep finds those that a sender has lost.

LONGEST_LIST: Final = 10_000
"""Stacks that a sender remembers; the sweep finds further ones."""

Attend = Callable[[str], float | None]
"""Processes a stack; returns the seconds until the next time, None if there is none.

Raises PlatformError for a retry.
"""


class OutboxSender:
    """Processes stacks one at a time when they are due, on a thread that starts on first use."""

    def __init__(self, name: str, attend: Attend, system: System = REAL) -> None:
        self._system = system
        self._name = name
        self._attend = attend
        self._changed = system.condition()
        self._due: dict[str, float] = {}
        self._heap: list[tuple[float, str]] = []
        self._tries: dict[str, int] = {}
        self._closing = False
        self._thread: Thread | None = None

    def schedule(self, stack: str, seconds: float) -> bool:
        """Process a stack in `seconds`, or earlier if that is scheduled already.

        Return False if the sender stops or its list is full: then the stack is left to the sweep.
        """
        with self._changed:
            if self._closing or (stack not in self._due and len(self._due) >= LONGEST_LIST):
                return False
            if self._thread is None:
                # A daemon thread: a sink that does not answer must not keep the process running.
                self._thread = self._system.spawn(self._run, self._name)
            due = min(self._system.monotonic() + seconds, self._due.get(stack, float("inf")))
            self._due[stack] = due
            heapq.heappush(self._heap, (due, stack))
            self._changed.notify_all()
            return True

    def close(self, seconds: float) -> None:
        """Process the stacks that are due, for at most `seconds`, and stop."""
        with self._changed:
            self._closing = True
            self._changed.notify_all()
        if self._thread is not None:
            self._thread.join(seconds)

    def _run(self) -> None:
        while (stack := self._next()) is not None:
            self._attend_to(stack)

    def _next(self) -> str | None:
        """Wait for the next stack that is due; None if the sender is closing and none is."""
        with self._changed:
            while True:
                wait = self._drop_outdated()
                if wait is not None and wait <= 0:
                    _, stack = heapq.heappop(self._heap)
                    del self._due[stack]
                    return stack
                if self._closing:
                    return None
                self._changed.wait(wait)

    def _drop_outdated(self) -> float | None:
        """Drop entries that were scheduled again; return the seconds until the first one, if any."""
        while self._heap and self._due.get(self._heap[0][1]) != self._heap[0][0]:
            heapq.heappop(self._heap)
        return self._heap[0][0] - self._system.monotonic() if self._heap else None

    def _attend_to(self, stack: str) -> None:
        delay: float | None = None
        try:
            delay = self._attend(stack)
            self._tries.pop(stack, None)
        except PlatformError as error:
            tries = self._tries[stack] = self._tries.get(stack, 0) + 1
            delay, extra = retry_delay(tries), {"kl_stack": stack, "kl_error": error.message}
            _LOG.debug("failed to send the events of a stack; will retry", extra=extra)
        except Exception:
            # A defect in one stack must not block the events of the others.
            _LOG.exception("failed to send the events of a stack", extra={"kl_stack_name": stack})
            delay = MAX_DELAY_SECONDS
        if delay is not None:
            self.schedule(stack, delay)


LONGEST: Final = 256
"""Unsent events of one function, 256 at most; at the limit the function accepts no further commands."""

CONFIRM: Final = datetime.timedelta(minutes=5)
"""Time after which sent events are removed from a record that no other update has changed."""

ABANDONED_AFTER: Final = CONFIRM + datetime.timedelta(minutes=1)
"""Age from which events in a record count as left behind by a process that has ended."""

PACE_SECONDS: Final = 0.2
"""Seconds between removals of sent events from records: each is an update of a stack."""

_LANES: Final = 4
_REMEMBERED: Final = 20_000
"""Sent event ids that a process remembers; a forgotten one may be sent twice."""

Settle = Callable[[str], None]
"""Sends the events in a stack's record and removes them. Raises PlatformError for a retry."""


@dataclass(frozen=True)
class OutboxStats:
    """Numbers of a process's outbox."""

    counts: Mapping[tuple[str, str], int]
    """Events by kind and outcome."""
    waiting: int
    """Stacks with unsent events that this process knows."""
    oldest: datetime.datetime | None
    """Time of the oldest unsent event."""


class Outbox:
    """Sends the events of all functions that this process changes; thread-safe.

    Its memory only saves work: the functions' records have all unsent events.
    """

    def __init__(self, config: OutboxConfig, sinks: Sinks, system: System = REAL) -> None:
        self._system = system
        self._config = config
        self._sinks = sinks
        self._settle: Settle = lambda stack: None
        self._lock = system.lock()
        self._sent: OrderedDict[str, None] = OrderedDict()
        self._handed: dict[str, FunctionState] = {}
        self._waiting: dict[str, datetime.datetime] = {}
        self._slots: dict[str, float] = {}
        self._next_slot = 0.0
        self._lanes = [OutboxSender(f"outbox-{number}", self._attend, system) for number in range(_LANES)]

    def start(self, settle: Settle) -> None:
        """Set the function that sends and removes a record's events: once, before anything is sent."""
        self._settle = settle

    def note(
        self,
        before: FunctionState,
        decided: FunctionState,
        event: FunctionEvent | None,
        now: datetime.datetime,
    ) -> FunctionState:
        """Return the decided state with its new events, and without those known to be sent.

        Raises DependencyUnavailable if 256 events of this function are unsent.
        """
        made = outbox_events(StateChange(before=before, after=decided, event=event, now=now), self._config)
        waiting = self._unsent(before)  # unsent events stay, whatever the transition
        if made and len(waiting) >= LONGEST:
            raise DependencyUnavailable(
                f"{len(waiting)} events of {decided.function} are waiting to be sent to the Broker, which "
                "is the limit; retry when the Broker is available"
            )
        return replace(decided, outbox=(*waiting, *made))

    def recorded(self, stack: str, state: FunctionState) -> None:
        """Schedule the events of a state that has just been recorded; returns at once."""
        if state.outbox:
            with self._lock:
                is_scheduled = stack in self._handed
                self._handed[stack] = state
            # A second visit would find nothing to send, and update the record before its time.
            if not is_scheduled and not self._lane(stack).schedule(stack, 0):
                with self._lock:
                    self._handed.pop(stack, None)

    def found(self, stack: str, state: FunctionState, now: datetime.datetime) -> bool:
        """Schedule the events of a record that was read, once they are old; return whether there are any."""
        if not state.outbox:
            return False
        age = now - state.outbox[-1].at
        self._lane(stack).schedule(stack, max(0.0, (ABANDONED_AFTER - age).total_seconds()))
        return True

    def send(self, stack: str, state: FunctionState) -> None:
        """Send the unsent events of a state, until no more can be sent.

        Raises DependencyUnavailable if some are left.
        """
        left = self._unsent(state)
        progress = True
        while left and progress:
            done = self._sinks.send(state.function, left)
            self._remember(done)
            left, progress = self._unsent(state), bool(done)
        with self._lock:
            self._waiting.pop(stack, None)
            if left:
                self._waiting[stack] = left[0].at
        if left:
            raise DependencyUnavailable(f"{len(left)} events of {state.function} have not been sent yet")

    def _remember(self, sent: Iterable[OutboxEvent]) -> None:
        with self._lock:
            self._sent.update(dict.fromkeys(one.id for one in sent))
            while len(self._sent) > _REMEMBERED:
                self._sent.popitem(last=False)

    def numbers(self) -> OutboxStats:
        """Return current numbers."""
        with self._lock:
            oldest = min(self._waiting.values(), default=None)
            return OutboxStats(self._sinks.counts(), len(self._waiting), oldest)

    def close(self, seconds: float) -> None:
        """Send the events that are due, for at most `seconds` for each sender, and stop."""
        for lane in self._lanes:
            lane.close(seconds)
        self._sinks.close()

    def _unsent(self, state: FunctionState) -> tuple[OutboxEvent, ...]:
        with self._lock:
            return tuple(one for one in state.outbox if one.id not in self._sent)

    def _attend(self, stack: str) -> float | None:
        """Send events that were just recorded, else those left in the record."""
        with self._lock:
            state = self._handed.pop(stack, None)
        if state is not None:
            self.send(stack, state)
            return CONFIRM.total_seconds()
        wait = self._seconds_until_slot(stack)
        if not wait:
            self._settle(stack)
        return wait

    def _seconds_until_slot(self, stack: str) -> float | None:
        """Return the seconds until a record may be updated; None if it may be now."""
        with self._lock:
            if self._slots.pop(stack, None) is not None:
                return None
            now = self._system.monotonic()
            slot = max(now, self._next_slot)
            self._next_slot = slot + PACE_SECONDS
            if slot <= now:
                return None
            self._slots[stack] = slot
            return slot - now

    def _lane(self, stack: str) -> OutboxSender:
        return self._lanes[zlib.crc32(stack.encode()) % _LANES]
