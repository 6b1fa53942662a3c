"""The outbox: adds events to a decision's state, and a thread sends them once that is recorded.

A stack has one sender, so that its events keep their order. The stack's record has all unsent events, so
the sweep finds any that a sender has lost.
"""

import datetime
import heapq
import logging
import zlib
from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Final

from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionEvent, FunctionId
from automation.events.outbox_events import Kind, OutboxEvent
from automation.functions.state import FunctionState
from automation.outbox import cloudevents
from automation.outbox.audit_store import AuditStore
from automation.outbox.build_callbacks import resolve_callbacks
from automation.outbox.derived_events import OutboxConfig, outbox_events
from automation.outbox.sinks import MAX_DELAY_SECONDS, GuardedSink, Sinks, retry_delay
from automation.outbox.state_changes import StateChange
from kn_common.system import REAL, System, Thread

_LOG: Final = logging.getLogger(__name__)


MAX_SCHEDULED_STACKS: Final = 10_000
"""Maximum number of stacks that a sender schedules. The sweep finds any others."""

ProcessStack = Callable[[str], float | None]
"""Processes a stack, and returns the seconds until it is due again, or None.

Raises PlatformError to request a retry.
"""


class OutboxSender:
    """Processes stacks one at a time when they are due, on a thread that starts on first use."""

    def __init__(self, name: str, process: ProcessStack, system: System = REAL) -> None:
        self._system = system
        self._name = name
        self._process = process
        self._changed = system.condition()
        self._due: dict[str, float] = {}
        self._heap: list[tuple[float, str]] = []
        self._failures: dict[str, int] = {}
        self._closing = False
        self._thread: Thread | None = None

    def schedule(self, stack: str, seconds: float) -> bool:
        """Process a stack in `seconds`, unless it is already scheduled earlier.

        Return False if the sender is stopping or its schedule is full. The sweep then handles the stack.
        """
        with self._changed:
            if self._closing or (stack not in self._due and len(self._due) >= MAX_SCHEDULED_STACKS):
                return False
            if self._thread is None:
                # A daemon thread, so that an unresponsive sink does not keep the process running.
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
        while (stack := self._wait_for_next_stack()) is not None:
            self._process_stack(stack)

    def _wait_for_next_stack(self) -> str | None:
        """Wait for the next stack that is due. Return None if the sender is closing and none is due."""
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
        """Drop rescheduled entries. Return the seconds until the first entry is due, if there is one."""
        while self._heap and self._due.get(self._heap[0][1]) != self._heap[0][0]:
            heapq.heappop(self._heap)
        return self._heap[0][0] - self._system.monotonic() if self._heap else None

    def _process_stack(self, stack: str) -> None:
        delay: float | None = None
        try:
            delay = self._process(stack)
            self._failures.pop(stack, None)
        except PlatformError as error:
            failures = self._failures[stack] = self._failures.get(stack, 0) + 1
            delay, extra = retry_delay(failures), {"kl_stack": stack, "kl_error": error.message}
            _LOG.debug("failed to send the events of a stack; will retry", extra=extra)
        except Exception:
            # A bug triggered by one stack must not block the events of the others.
            _LOG.exception("failed to send the events of a stack", extra={"kl_stack_name": stack})
            delay = MAX_DELAY_SECONDS
        if delay is not None:
            self.schedule(stack, delay)


MAX_UNSENT: Final = 256
"""Maximum number of unsent events per function. At the limit, the function accepts no commands."""

CLEANUP_DELAY: Final = datetime.timedelta(minutes=5)
"""Time after which sent events are removed from a record that no other update has changed."""

ABANDONED_AFTER: Final = CLEANUP_DELAY + datetime.timedelta(minutes=1)
"""Age at which events in a record count as abandoned by a process that has exited."""

CLEANUP_INTERVAL_SECONDS: Final = 0.2
"""Minimum interval between removals of sent events, because each one updates a stack."""

_SENDER_COUNT: Final = 4
_MAX_SENT_IDS: Final = 20_000
"""Number of sent event IDs that a process caches. An evicted one may be sent twice."""

FlushRecord = Callable[[str], None]
"""Sends the events in a stack's record and removes them. Raises PlatformError for a retry."""


@dataclass(frozen=True)
class OutboxStats:
    """Statistics of a process's outbox."""

    counts: Mapping[tuple[str, str], int]
    """Events by kind and outcome."""
    waiting: int
    """Number of stacks that this process knows to have unsent events."""
    oldest: datetime.datetime | None
    """Time of the oldest unsent event."""


class Outbox:
    """Sends the events of all functions that this process changes. Thread-safe.

    Its in-memory state is only an optimization, because the functions' records have all unsent events.
    """

    def __init__(self, config: OutboxConfig, sinks: Sinks, system: System = REAL) -> None:
        self._system = system
        self._config = config
        self._sinks = sinks
        self._flush_record: FlushRecord = lambda stack: None
        self._audit_store: AuditStore | None = None
        self._lock = system.lock()
        self._sent: OrderedDict[str, None] = OrderedDict()
        self._just_recorded: dict[str, FunctionState] = {}
        self._waiting: dict[str, datetime.datetime] = {}
        self._slots: dict[str, float] = {}
        self._next_slot = 0.0
        self._senders = [
            OutboxSender(f"outbox-{number}", self._process, system) for number in range(_SENDER_COUNT)
        ]

    def find_sink(self, kind: Kind) -> GuardedSink | None:
        """Return where to send the events that are in no function's record. None if their kind is off."""
        return self._sinks.broker if kind in self._config.kinds else None

    def start(self, flush_record: FlushRecord, audit_store: AuditStore) -> None:
        """Set the function that sends and removes a record's events. Call it once, before sending."""
        self._flush_record, self._audit_store = flush_record, audit_store

    def add_events(
        self,
        before: FunctionState,
        decided: FunctionState,
        event: FunctionEvent | None,
        now: datetime.datetime,
    ) -> FunctionState:
        """Return the next state with its new events, and without those known to be sent.

        Raises DependencyUnavailable if 256 events of this function are unsent.
        """
        change = StateChange(before=before, after=decided, event=event, now=now)
        new_events = outbox_events(change, self._config)
        waiting = self._unsent(before)  # unsent events are retained in every transition
        if new_events and len(waiting) >= MAX_UNSENT:
            raise DependencyUnavailable(
                f"{len(waiting)} events of {decided.function} are waiting to be sent to the Broker, which "
                "is the limit; retry when the Broker is available"
            )
        callbacks = resolve_callbacks(change)
        return replace(decided, outbox=(*waiting, *new_events), pending_callbacks=callbacks.pending)

    def schedule_recorded(self, stack: str, state: FunctionState) -> None:
        """Schedule the events of a state that has just been recorded. Returns immediately."""
        if state.outbox:
            with self._lock:
                is_scheduled = stack in self._just_recorded
                self._just_recorded[stack] = state
            # A second run would find nothing to send, and would update the record too early.
            if not is_scheduled and not self._sender_for(stack).schedule(stack, 0):
                with self._lock:
                    self._just_recorded.pop(stack, None)

    def schedule_abandoned(self, stack: str, state: FunctionState, now: datetime.datetime) -> bool:
        """Schedule a record's events for when they count as abandoned. Return whether it has any."""
        if not state.outbox:
            return False
        age = now - state.outbox[-1].at
        self._sender_for(stack).schedule(stack, max(0.0, (ABANDONED_AFTER - age).total_seconds()))
        return True

    def send(self, stack: str, state: FunctionState) -> None:
        """Send the unsent events of a state, until no more can be sent.

        Raises DependencyUnavailable if any remain.
        """
        unsent = self._unsent(state)
        progress = True
        while unsent and progress:
            ready = [event for event in unsent if self._keep_copy(state.function, event)]
            done = self._sinks.send(state.function, ready)
            self._mark_sent(event.id for event in done)
            unsent, progress = self._unsent(state), bool(done)
        with self._lock:
            self._waiting.pop(stack, None)
            if unsent:
                self._waiting[stack] = unsent[0].at
        if unsent:
            raise DependencyUnavailable(f"{len(unsent)} events of {state.function} have not been sent yet")

    def _keep_copy(self, function: FunctionId, event: OutboxEvent) -> bool:
        """Store an audit event, and return whether an event may be sent. A failure delays no other one."""
        if event.kind is Kind.AUDIT and self._audit_store and (copy := f"{event.id} copy") not in self._sent:
            try:
                self._audit_store.add(cloudevents.cloud_event(event, function))
            except DependencyUnavailable:
                return False
            self._mark_sent([copy])
        return True

    def _mark_sent(self, ids: Iterable[str]) -> None:
        with self._lock:
            self._sent.update(dict.fromkeys(ids))
            while len(self._sent) > _MAX_SENT_IDS:
                self._sent.popitem(last=False)

    def stats(self) -> OutboxStats:
        """Return the current statistics."""
        with self._lock:
            oldest = min(self._waiting.values(), default=None)
            return OutboxStats(self._sinks.counts(), len(self._waiting), oldest)

    def close(self, seconds: float) -> None:
        """Send the events that are due, for at most `seconds` for each sender, and stop."""
        for sender in self._senders:
            sender.close(seconds)
        self._sinks.close()

    def _unsent(self, state: FunctionState) -> tuple[OutboxEvent, ...]:
        with self._lock:
            return tuple(event for event in state.outbox if event.id not in self._sent)

    def _process(self, stack: str) -> float | None:
        """Send the events that were just recorded, or else those left in the record."""
        with self._lock:
            state = self._just_recorded.pop(stack, None)
        if state is not None:
            self.send(stack, state)
            return CLEANUP_DELAY.total_seconds()
        wait = self._seconds_until_slot(stack)
        if not wait:
            self._flush_record(stack)
        return wait

    def _seconds_until_slot(self, stack: str) -> float | None:
        """Return the seconds until a record may be updated, or None if it may be updated now."""
        with self._lock:
            if self._slots.pop(stack, None) is not None:
                return None
            now = self._system.monotonic()
            slot = max(now, self._next_slot)
            self._next_slot = slot + CLEANUP_INTERVAL_SECONDS
            if slot <= now:
                return None
            self._slots[stack] = slot
            return slot - now

    def _sender_for(self, stack: str) -> OutboxSender:
        return self._senders[zlib.crc32(stack.encode()) % _SENDER_COUNT]
