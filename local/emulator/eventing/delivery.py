"""Delivers one message to one subscriber: attempts, retries, the reply, and the dead letter sink."""

import asyncio
import base64
import contextlib
import logging
from collections.abc import Callable
from dataclasses import dataclass, replace

from automation.consumer.http_client import HttpResponse
from automation.consumer.ordered_failures import Head, name_gap, reveal_failure
from automation.dead_letters.outcomes import build_local_outcome
from automation.events.model import FunctionId
from automation.events.outcome_events import InvocationIds
from automation.invocations.routing_decisions import describe_missed
from components.naming.event_paths import MISSED_HEADER, WAITING_HEADER
from local.emulator.eventing.messages import InvalidEventError, Message, decode, is_event
from local.emulator.eventing.retries import Policy, Response
from local.emulator.eventing.sender import Sender
from local.emulator.objects import now

_log = logging.getLogger(__name__)
_MAX_ERROR_DATA = 1024
"""Maximum length of the extension knativeerrordata in characters, as in Knative."""


@dataclass(frozen=True)
class Route:
    """The destination of a Trigger's messages."""

    subscriber: str
    dead_letter_sink: str | None
    policy: Policy
    function: FunctionId | None = None
    """The function whose Trigger it is."""
    is_ordered: bool = False


class Delivery:
    """Delivers messages. All queues share one instance.

    The callback stores an event if there is no dead letter sink, or if the sink does not accept it.
    """

    def __init__(
        self,
        sender: Sender,
        store_dead_letter: Callable[[Message], None],
        *,
        has_automatic_replay: bool = True,
    ) -> None:
        self._has_automatic_replay = has_automatic_replay
        self._sender = sender
        self._store_dead_letter = store_dead_letter

    async def deliver(
        self, message: Message, route: Route, find_route: Callable[[], Route | None] = lambda: None
    ) -> Message | None:
        """Deliver a message, or send it to the dead letter sink. Return the subscriber's reply, if any.

        Retries go to the current subscriber from `find_route`, as after the restart of a real dispatcher.
        """
        reason = message.headers.get(MISSED_HEADER)
        message = replace(message, headers={k: v for k, v in message.headers.items() if k != MISSED_HEADER})
        if reason and route.function:
            status, body = describe_missed(reason)
            response, reply_event = Response(status, {}, body), None
        else:
            response, reply_event = await self._attempt(
                message, lambda: (find_route() or route).subscriber, route.policy
            )
        if not response.is_success:
            dead_letter = await self._dead_letter(message, response, route)
            reply_event = reply_event or self._build_outcome(dead_letter)
        return await self._to_reply(message, reply_event, route)

    async def attempt_in_order(
        self, message: Message, route: Route, head: Head
    ) -> tuple[bool, Message | None]:
        """Make one attempt, as the consumer does. Return whether it succeeded, and what to publish."""
        assert route.function
        attributes = message.decode_attributes()
        if head.is_gap:
            return False, None
        if reason := message.headers.get(MISSED_HEADER):
            outcome = await self.deliver(message, route)
            head.blocker = name_gap(route.function, attributes, reason)
            return False, outcome
        response, reply = _parse_reply(
            await self._sender.send(route.subscriber, message, route.policy.timeout)
        )
        if WAITING_HEADER in response.headers:
            return False, None
        result = await reveal_failure(
            HttpResponse(max(0, response.status), dict(response.headers), response.body)
        )
        if not result.is_success:
            ids, reply = InvocationIds.read(route.function, attributes), None
            if failure := head.record_failure(ids, result, route.policy.retry, now()):
                with contextlib.suppress(InvalidEventError):  # The sender chose the IDs in it.
                    reply = decode(failure.headers, failure.body)[0]
        return result.is_success, await self._to_reply(message, reply, route)

    async def _to_reply(self, message: Message, reply_event: Message | None, route: Route) -> Message | None:
        reply = reply_event and message.with_reply(reply_event)
        if reply is None or reply.hops > 0:
            return reply
        hop_limit_error = Response(
            400, {}, b"the event went round the broker too often: its hop limit is used up"
        )
        await self._dead_letter(reply, hop_limit_error, route)
        return None

    async def _attempt(
        self, message: Message, find_url: Callable[[], str], policy: Policy
    ) -> tuple[Response, Message | None]:
        """Send the message, with retries. Return the last response and its reply."""
        attempt = 0
        while True:
            response, reply = _parse_reply(await self._sender.send(find_url(), message, policy.timeout))
            if response.is_success or not response.is_retryable or attempt >= policy.retry:
                return response, reply
            await asyncio.sleep(policy.wait(attempt, response.retry_after(now())))
            attempt += 1

    async def _dead_letter(self, message: Message, response: Response, route: Route) -> Message:
        """Forward a failed message with the cause in Knative's error extensions, and return that."""
        _log.warning(
            "event %s dead-lettered: %s answered %d",
            message.attributes["id"],
            route.subscriber,
            response.status,
        )
        data = base64.b64encode(response.body).decode()[:_MAX_ERROR_DATA]
        error_extensions = {
            "knativeerrordest": route.subscriber,
            "knativeerrorcode": str(500 if response.status == -1 else response.status),
            **({"knativeerrordata": data} if data else {}),
        }
        dead_letter, sink = (
            replace(message, attributes={**message.attributes, **error_extensions}),
            route.dead_letter_sink,
        )
        if sink is None or not (await self._attempt(dead_letter, lambda: sink, route.policy))[0].is_success:
            self._store_dead_letter(dead_letter)
        return dead_letter

    def _build_outcome(self, dead_letter: Message) -> Message | None:
        """Return the event that a cluster's dead-letter service publishes for a failed invocation."""
        attributes, data = dead_letter.decode_attributes(), dead_letter.data or b""
        outcome = build_local_outcome(
            attributes, data, now(), has_automatic_replay=self._has_automatic_replay
        )
        with contextlib.suppress(InvalidEventError):  # The sender chose the IDs in it.
            return decode(outcome.headers, outcome.body)[0] if outcome else None
        return None


def _parse_reply(response: Response) -> tuple[Response, Message | None]:
    """Return the response and its event. A success with an invalid event becomes a 502.

    As in eventing-rabbitmq, the event of a permanent failure is a reply too, such as `response.error`.
    """
    if response.is_retryable:
        return response, None
    if not response.is_success:
        with contextlib.suppress(InvalidEventError):
            return response, decode(response.headers, response.body)[0] if is_event(
                response.headers
            ) else None
        return response, None
    if is_event(response.headers):
        try:
            return response, decode(response.headers, response.body)[0]
        except InvalidEventError as error:
            return Response(502, response.headers, f"the reply is malformed: {error}".encode()), None
    if response.body:
        reason = b"the reply is neither empty nor a CloudEvent: " + response.body
        return Response(502, response.headers, reason), None
    return response, None
