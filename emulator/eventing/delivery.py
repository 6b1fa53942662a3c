"""Delivers one message to one subscriber: attempts, retries, the reply, and the dead letter sink."""

import asyncio
import base64
import logging
from collections.abc import Callable
from dataclasses import dataclass, replace

from emulator.eventing.messages import InvalidEventError, Message, decode, is_event
from emulator.eventing.retries import Answer, Policy
from emulator.eventing.sender import Sender
from emulator.objects import now

_log = logging.getLogger(__name__)
_MAX_ERROR_DATA = 1024
"""Maximum length of the extension knativeerrordata in characters, as in Knative."""


@dataclass(frozen=True)
class Route:
    """The destination of a Trigger's messages."""

    subscriber: str
    dead_letter_sink: str | None
    policy: Policy


class Delivery:
    """Delivers messages. All queues share one instance.

    `bury` stores an event if there is no dead letter sink, or if the sink does not accept it.
    """

    def __init__(self, sender: Sender, bury: Callable[[Message], None]) -> None:
        self._sender = sender
        self._bury = bury

    async def deliver(self, message: Message, route: Route) -> Message | None:
        """Deliver a message, or send it to the dead letter sink. Return the subscriber's reply, if any."""
        answer, replied = await self._attempt(message, route.subscriber, route.policy)
        if not answer.is_success:
            await self._dead_letter(message, answer, route)
        reply = replied and message.answered_by(replied)
        if reply is None or reply.hops > 0:
            return reply
        lost = Answer(400, {}, b"the event went round the broker too often: its hop limit is used up")
        await self._dead_letter(reply, lost, route)
        return None

    async def _attempt(self, message: Message, url: str, policy: Policy) -> tuple[Answer, Message | None]:
        """Send the message, with retries. Return the last response and, after a success, the reply."""
        attempt = 0
        while True:
            answer, replied = _judge(await self._sender.send(url, message, policy.timeout))
            if answer.is_success or not answer.is_worth_a_retry or attempt >= policy.retry:
                return answer, replied
            await asyncio.sleep(policy.wait(attempt, answer.retry_after(now())))
            attempt += 1

    async def _dead_letter(self, message: Message, answer: Answer, route: Route) -> None:
        """Pass a message on with the reason of its failure, in Knative's error extensions."""
        _log.warning(
            "event %s dead-lettered: %s answered %d",
            message.attributes["id"],
            route.subscriber,
            answer.status,
        )
        data = base64.b64encode(answer.body).decode()[:_MAX_ERROR_DATA]
        why = {
            "knativeerrordest": route.subscriber,
            "knativeerrorcode": str(500 if answer.status == -1 else answer.status),
            **({"knativeerrordata": data} if data else {}),
        }
        letter, sink = replace(message, attributes={**message.attributes, **why}), route.dead_letter_sink
        if sink is None or not (await self._attempt(letter, sink, route.policy))[0].is_success:
            self._bury(letter)


def _judge(answer: Answer) -> tuple[Answer, Message | None]:
    """Return the response and its event. A success with an invalid event becomes a 502."""
    if not answer.is_success:
        return answer, None
    if is_event(answer.headers):
        try:
            return answer, decode(answer.headers, answer.body)[0]
        except InvalidEventError as error:
            return Answer(502, answer.headers, f"the reply is malformed: {error}".encode()), None
    if answer.body:
        reason = b"the reply is neither empty nor a CloudEvent: " + answer.body
        return Answer(502, answer.headers, reason), None
    return answer, None
