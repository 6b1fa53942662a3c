"""Adds events to the queues of ordered functions, and tells the leader what has changed in them.

Every replica adds events itself, because the order is that of the senders' responses. These queues have no
limit in RabbitMQ: a full one must still take the marker of a gap, at which its function stops.
"""

import asyncio
import contextlib
import json
from dataclasses import replace
from typing import Final

from automation.consumer import messages
from automation.consumer.backlog_ledger import OrderedReport
from automation.consumer.backlogs import Backlog, Subscriber, encode_directory
from automation.consumer.ordered_failures import Head
from automation.consumer.replica import Replica
from automation.dead_letters.amqp_connection import QueueFull, Unroutable
from automation.events.amqp_message import AmqpMessage
from automation.functions.backlog import Blocker
from kn_common.expiring_cache import ExpiringCache

REPORT_HEADER: Final = "x-consumer-report"
_GAP_HEADER: Final = "x-consumer-gap"
"""No sender can set these, because the copies of events lose such headers."""
_REPORT_SECONDS: Final = 0.5
_SLOW_HEAD_SECONDS: Final = 1.0
"""The leader does not learn of events that are finished sooner, so that it need not measure their queues."""
_REGISTRATION_SECONDS: Final = 30.0
"""How long a new queue may be missing from the leader's notices."""


class OrderedQueues:
    """Its coroutines raise OSError. Use it from one event loop only."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self.heads: dict[str, Head] = {}
        """The events that this replica holds, by subscriber. RabbitMQ does not count them as waiting."""
        self._reported_heads: set[str] = set()
        self._added: dict[str, tuple[int, int]] = {}
        """Events and bytes since the last report."""
        self._marked: set[str] = set()
        """The queues that have had no room since this replica marked a gap in them."""
        self._registered = ExpiringCache[str, bool](_REGISTRATION_SECONDS, replica.system)
        self._creation = asyncio.Lock()

    @property
    def is_usable(self) -> bool:
        """Whether no replica of 0.7.0 runs. As the leader, it would fail at such a queue."""
        replica = self._replica
        return replica.has_no_older_peer or any(
            backlog.subscriber.is_ordered for backlog in replica.backlogs.by_name.values()
        )

    async def has_room(self, subscriber: Subscriber) -> bool:
        """Return whether a queue takes another event. The leader's notices lag behind a purge."""
        backlog = self._replica.backlogs.by_name.get(subscriber.name)
        if backlog and backlog.is_overflowing and 2 * await self._declare(subscriber) >= backlog.events:
            return False
        self._marked.discard(subscriber.name)
        return True

    async def add(self, subscriber: Subscriber, copy: AmqpMessage) -> None:
        """Return once RabbitMQ has stored a message at the end of a queue."""
        replica, name = self._replica, subscriber.name
        if name not in replica.backlogs.by_name:
            await self._create(subscriber)
        message = replace(copy, routing_key=replica.queues.backlog(name))
        try:
            await self._publish(message)
        except _QueueMissing:  # It was purged, or was no longer needed.
            self._registered.discard(name)
            await self._create(subscriber)
            await self._publish(message)
        events, size_bytes = self._added.get(name, (0, 0))
        self._added[name] = events + 1, size_bytes + messages.stored_size(copy)

    async def add_gap(self, subscriber: Subscriber, gap: Blocker, *, has_room: bool) -> None:
        """Mark the place of a missed event. A queue without room needs only one marker."""
        if subscriber.name not in self._marked:
            marker = messages.notice_message(json.dumps(gap.as_json()).encode())
            copy = messages.copy_for_route(marker, "", self._replica.system.time())
            await self.add(subscriber, replace(copy, headers={**copy.headers, _GAP_HEADER: "true"}))
            if not has_room:
                self._marked.add(subscriber.name)

    async def report_forever(self) -> None:
        """Keep the leader informed. A lost report only makes its estimate of a size less exact."""
        while True:
            await asyncio.sleep(_REPORT_SECONDS)
            backlogs, now = self._replica.backlogs.by_name, self._replica.system.time()
            self._marked = {
                name for name in self._marked if name in backlogs and backlogs[name].is_overflowing
            }
            slow = {
                name: (head.waiting_since, head.blocker)
                for name, head in self.heads.items()
                if head.blocker or now - head.waiting_since > _SLOW_HEAD_SECONDS
            }
            report = OrderedReport(self._added, {**dict.fromkeys(self._reported_heads), **slow})
            self._added, self._reported_heads = {}, set(slow)
            if any(report):
                message = replace(messages.notice_message(report.encode()), headers={REPORT_HEADER: "true"})
                with contextlib.suppress(OSError):
                    await self._publish(replace(message, routing_key=self._replica.queues.leader))

    async def _create(self, subscriber: Subscriber) -> None:
        """Declare a queue, and have it listed in the leader's directory, through which it gets readers."""
        async with self._creation:  # Concurrent elections time out on a busy RabbitMQ.
            if not self._registered.get(subscriber.name):
                await self._declare(subscriber)
                directory = encode_directory([Backlog(subscriber=subscriber, has_record=True)])
                await self._publish(replace(directory, routing_key=self._replica.queues.leader))
                self._registered.put(subscriber.name, True)

    async def _declare(self, subscriber: Subscriber) -> int:
        """Return the length of a queue, which is 0 if it does not respond in time."""
        queues, connection = self._replica.queues, await self._replica.connections.select()
        return int((await queues.declare(connection, queues.backlog(subscriber.name))).message_count)

    async def _publish(self, message: AmqpMessage) -> None:
        try:
            await self._replica.publisher.publish(message, "", mandatory=True)
        except Unroutable as error:
            raise _QueueMissing(str(error)) from error
        except QueueFull as error:  # It has no limit, so it has lost its quorum or is being deleted.
            raise ConnectionError(f"the queue {message.routing_key} rejected a message") from error


class _QueueMissing(ConnectionError):
    """No queue has the name of a message's routing key."""


def read_gap(message: AmqpMessage) -> Blocker | None:
    """Return the gap that a message marks, or None if it is an event."""
    return Blocker.from_json(json.loads(message.body)) if _GAP_HEADER in message.headers else None
