"""One broker's data plane: event filters, the journal, and a queue for each Trigger."""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Coroutine
from functools import partial
from pathlib import Path
from typing import Any

from automation.consumer.backoff import compute_delay
from automation.consumer.ordered_failures import Head
from automation.events.filters import Filter
from components.manifests.function_defaults import RETRY_SECONDS
from local.emulator.eventing.delivery import Delivery, Route
from local.emulator.eventing.messages import Message
from local.emulator.eventing.retries import PolicyError
from local.emulator.eventing.undelivered_events import Journal
from local.emulator.objects import Json

_log = logging.getLogger(__name__)
_PARALLELISM = "rabbitmq.eventing.knative.dev/parallelism"
DEFAULT_PARALLELISM, _MAX_PARALLELISM = 100, 1000
"""The same values as in the RabbitMQ broker."""
REQUEUE_SECONDS = 10.0


class TriggerQueue:
    """A Trigger's FIFO queue with limited parallelism. Runs on one event loop and never blocks.

    `deliver` returns whether it has finished a message. With an ordered route, it gets the message's Head,
    and an unfinished message stays first.
    """

    def __init__(
        self, deliver: Callable[[int, Message, Route, Head | None], Coroutine[Any, Any, bool]]
    ) -> None:
        self._deliver = deliver
        self._waiting: deque[tuple[int, Message, float]] = deque()
        """Each message with its number and the monotonic time at which it was queued."""
        self._running: dict[asyncio.Task[bool], int] = {}
        self._head: Head | None = None
        self._backoff: asyncio.TimerHandle | None = None
        self.route: Route | None = None
        self._parallelism = 1
        self._closed = False

    def put(self, number: int, message: Message) -> None:
        """Queue a message. It is dispatched immediately if the limit allows it."""
        self._waiting.append((number, message, time.monotonic()))
        self._dispatch()

    def configure(self, route: Route | None, parallelism: int) -> None:
        """Set the route and the maximum number of parallel deliveries. Without a route, messages wait."""
        self.route, self._parallelism = route, 1 if route and route.is_ordered else parallelism
        self._dispatch()

    async def close(self, *, grace_seconds: float) -> None:
        """Stop dispatching, wait for running deliveries, then cancel them.

        Unfinished messages stay in the journal.
        """
        self._closed = True
        if self._running:
            _, unfinished = await asyncio.wait(self._running, timeout=grace_seconds)
            for task in unfinished:
                task.cancel()
            await asyncio.gather(*unfinished, return_exceptions=True)

    def discard(self) -> list[int]:
        """Drop all messages, because the Trigger was deleted. Return their numbers."""
        self._closed = True
        for task in self._running:
            task.cancel()
        return [*dict.fromkeys([*self._running.values(), *self.purge()])]

    def purge(self) -> list[int]:
        """Drop the messages that wait, or that block an ordered route, and return their numbers."""
        numbers = [number for number, _, _ in self._waiting]
        self._waiting.clear()
        if self._head:
            numbers += (number for task, number in self._running.items() if task.cancel())
            self._head = None
            self._end_backoff()
        return numbers

    def describe_backlog(self) -> Json | None:
        """Return the size and age of the messages that wait, or None if there are none."""
        blocker = self._head and self._head.blocker
        if not (self._waiting or blocker):
            return None
        return {
            "events": len(self._waiting) + (len(self._running) if blocker else 0),
            "age_seconds": time.monotonic()
            - (self._head.waiting_since if self._head else self._waiting[0][2]),
            "full": False,
            **({"blocked_by": blocker.as_json()} if blocker else {}),
        }

    def _dispatch(self) -> None:
        while (
            self._waiting
            and len(self._running) < self._parallelism
            and self.route
            and not (self._closed or self._backoff)
        ):
            number, message, queued_at = entry = self._waiting.popleft()
            previous, self._head = (
                self._head,
                (self._head or Head(queued_at)) if self.route.is_ordered else None,
            )
            # A gap has had its dead letter, also if the route is no longer ordered.
            head = self._head or (previous if previous and previous.is_gap else None)
            task = asyncio.create_task(self._deliver(number, message, self.route, head))
            self._running[task] = number
            task.add_done_callback(partial(self._end_delivery, entry, self._head))

    def _end_delivery(
        self, entry: tuple[int, Message, float], head: Head | None, task: asyncio.Task[bool]
    ) -> None:
        del self._running[task]
        loop, error = asyncio.get_running_loop(), None if task.cancelled() else task.exception()
        if error:  # A full disk, for example.
            _log.error("delivery failed unexpectedly; will retry", exc_info=error)
        if error and not head:
            loop.call_later(REQUEUE_SECONDS, self.put, *entry[:2])
        elif head and not task.cancelled():
            is_current = head is self._head  # Otherwise the route is no longer ordered.
            if error or not task.result():
                self._waiting.appendleft(entry)
                delay = REQUEUE_SECONDS if error else compute_delay(RETRY_SECONDS, max(1, head.failures))
                self._backoff = loop.call_later(delay, self._end_backoff) if is_current else None
            elif is_current:
                self._head = None
        self._dispatch()

    def _end_backoff(self) -> None:
        if self._backoff:
            self._backoff.cancel()
        self._backoff = None
        self._dispatch()


def parallelism_of(trigger: Json) -> int:
    """Return how many messages of a Trigger are delivered at the same time. Raises PolicyError."""
    text = str((trigger["metadata"].get("annotations") or {}).get(_PARALLELISM, DEFAULT_PARALLELISM))
    if not (text.isascii() and text.isdigit() and len(text) < 6 and 1 <= int(text) <= _MAX_PARALLELISM):
        raise PolicyError(
            f"the annotation {_PARALLELISM} is {text!r}; it must be between 1 and {_MAX_PARALLELISM}"
        )
    return int(text)


class BrokerQueues:
    """The queues of one broker. Messages of an earlier process are delivered once their Trigger is added.

    `journal` is the path of the broker's file.
    """

    def __init__(self, journal: Path, delivery: Delivery) -> None:
        self._journal = Journal(journal)
        self._delivery = delivery
        self._queues: dict[str, TriggerQueue] = {}
        self._filters: dict[str, Filter | None] = {}
        self._recovered: dict[str, list[tuple[int, Message]]] = {}
        for number, name, entry in self._journal.pending():
            self._recovered.setdefault(name, []).append((number, Message.from_entry(entry)))

    def publish(self, message: Message) -> None:
        """Accept a message. One without a matching Trigger is dropped. Raises OSError."""
        names = [
            name
            for name, event_filter in self._filters.items()
            if event_filter and event_filter(message.attributes)
        ]
        if names:
            number = self._journal.put(message.to_entry(), names)
            for name in names:
                self._queues[name].put(number, message)

    def set_trigger(
        self, name: str, event_filter: Filter | None, route: Route | None, parallelism: int
    ) -> None:
        """Add or change a Trigger.

        Without a filter it gets no new messages. Without a route its messages wait.
        """
        queue = self._queues.get(name)
        if queue is None:
            queue = self._queues[name] = TriggerQueue(partial(self._deliver, name))
            for number, message in self._recovered.pop(name, ()):
                queue.put(number, message)
        self._filters[name] = event_filter
        queue.configure(route, parallelism)

    def remove_trigger(self, name: str) -> None:
        """Remove a Trigger and drop its pending messages."""
        self._filters.pop(name, None)
        if (queue := self._queues.pop(name, None)) is not None:
            for number in queue.discard():
                self._journal.ack(number, name)

    def describe_backlogs(self) -> Json:
        """Return the backlogs of all Triggers, in the format of the platform's consumer."""
        backlogs = ((name, queue.describe_backlog()) for name, queue in self._queues.items())
        entries = [{"name": name, **backlog} for name, backlog in backlogs if backlog]
        return {"stalled_seconds": 0.0, "alarm": "", "backlogs": entries}

    def purge(self, name: str) -> int:
        """Drop the messages that wait for a Trigger, and return their number. Raises OSError."""
        numbers = self._queues[name].purge() if name in self._queues else []
        for number in numbers:
            self._journal.ack(number, name)
        return len(numbers)

    async def close(self, *, grace_seconds: float) -> None:
        """Shut down gracefully. The next process delivers the pending messages."""
        await asyncio.gather(*(queue.close(grace_seconds=grace_seconds) for queue in self._queues.values()))
        self._journal.close()

    def remove(self) -> None:
        """Drop all messages, because the Broker was deleted."""
        for name in list(self._queues):
            self.remove_trigger(name)
        self._journal.remove()

    async def _deliver(
        self, name: str, number: int, message: Message, route: Route, head: Head | None
    ) -> bool:
        is_finished, reply = True, None
        if head is None:
            queue = self._queues[name]
            reply = await self._delivery.deliver(message, route, lambda: queue.route)
        elif route.is_ordered:
            is_finished, reply = await self._delivery.attempt_in_order(message, route, head)
        if reply:
            self.publish(reply)
        if is_finished:
            self._journal.ack(number, name)
        return is_finished
