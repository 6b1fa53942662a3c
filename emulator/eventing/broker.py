"""One broker's data plane: event filters, the journal, and a queue for each Trigger."""

import asyncio
from pathlib import Path

from automation.events.filters import Filter
from emulator.eventing.delivery import Delivery, Route
from emulator.eventing.message import Message
from emulator.eventing.trigger_queue import TriggerQueue
from emulator.eventing.undelivered_events import Journal


class BrokerQueues:
    """The queues of one broker. Messages of an earlier process are delivered once their Trigger is added.

    `journal` is the path of the broker's file.
    """

    def __init__(self, journal: Path, delivery: Delivery) -> None:
        self._journal = Journal(journal)
        self._delivery = delivery
        self._queues: dict[str, TriggerQueue] = {}
        self._filters: dict[str, Filter | None] = {}
        self._left: dict[str, list[tuple[int, Message]]] = {}
        for number, name, entry in self._journal.pending():
            self._left.setdefault(name, []).append((number, Message.from_entry(entry)))

    def publish(self, message: Message) -> int:
        """Accept a message and return the number of matching Triggers. Raises OSError.

        A message without a matching Trigger is dropped.
        """
        attributes = message.event.attributes
        names = [name for name, wanted in self._filters.items() if wanted and wanted(attributes)]
        if names:
            number = self._journal.put(message.to_entry(), names)
            for name in names:
                self._queues[name].put(number, message)
        return len(names)

    def set_trigger(self, name: str, wanted: Filter | None, route: Route | None, parallelism: int) -> None:
        """Add or change a Trigger.

        Without a filter it gets no new messages. Without a route its messages wait.
        """
        queue = self._queues.get(name)
        if queue is None:
            queue = self._queues[name] = self._new_queue(name)
        self._filters[name] = wanted
        queue.configure(route, parallelism)

    def remove_trigger(self, name: str) -> None:
        """Remove a Trigger and drop its pending messages."""
        self._filters.pop(name, None)
        if (queue := self._queues.pop(name, None)) is not None:
            queue.discard()

    async def close(self, *, grace_seconds: float) -> None:
        """Shut down gracefully. The next process delivers the pending messages."""
        await asyncio.gather(*(queue.close(grace_seconds=grace_seconds) for queue in self._queues.values()))
        self._journal.close()

    def remove(self) -> None:
        """Drop all messages, because the Broker was deleted."""
        for name in list(self._queues):
            self.remove_trigger(name)
        self._journal.remove()

    def _new_queue(self, name: str) -> TriggerQueue:
        queue = TriggerQueue(
            name, self._delivery, done=lambda number: self._journal.ack(number, name), reply=self._take_reply
        )
        for number, message in self._left.pop(name, ()):
            queue.put(number, message)
        return queue

    async def _take_reply(self, reply: Message) -> bool:
        if reply.hops_left <= 0:
            return False
        self.publish(reply)
        return True
