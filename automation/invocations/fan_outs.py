"""Has the consumer queue an event for each of its subscribers, before the sender gets its response.

An event with stored data needs that, because the previous release would pass a custom event's reference on as
its data. An event with an ordered subscriber needs it because events overtake each other while they are
routed.
"""

from collections.abc import Callable, Mapping
from http import HTTPStatus

from automation.events.event_content import Content
from automation.events.model import FunctionId
from automation.invocations.routing_decisions import Audience, FanOut
from automation.invocations.stored_events import StoredEvents
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import AsyncEventSink, EventNotAccepted


class FanOuts:
    """Without `stored_events`, every subscriber gets a copy. Use it from one event loop only."""

    def __init__(
        self,
        consumer: AsyncEventSink,
        stored_events: StoredEvents | None,
        find_ordered: Callable[[FunctionId], FunctionId | None],
    ) -> None:
        self._consumer = consumer
        self._stored_events = stored_events
        self._find_ordered = find_ordered

    async def send(
        self, attributes: Mapping[str, str], content: Content, audience: Audience, *, is_shared: bool
    ) -> bool:
        """Return False if the event must be published instead. Raises the errors of `EventSink.send`."""
        ordered = frozenset(filter(None, map(self._find_ordered, audience.functions)))
        reference = await self._stored_events.store(content) if is_shared and self._stored_events else None
        if not (reference or ordered):
            return False
        body = FanOut(attributes, reference or content, audience, ordered).encode()
        try:
            await self._consumer.send_async(
                Message(body=body, content_type="application/octet-stream", has_sender=True)
            )
        except EventNotAccepted as error:
            if ordered or error.response_status != HTTPStatus.NOT_FOUND:
                raise
            return False  # A consumer of the previous release still runs.
        return True
