"""Sends rejected events of the Broker to the dead letter sink.

eventing-rabbitmq's dispatcher acknowledges an event that is answered with a status not worth a retry, and
makes no dead letter of it. So the service posts the event to the dead letter sink before it answers. If the
sink fails, the answer is 503: the dispatcher delivers the event again, and finally dead-letters it.

Events without a required signature, too long ones and invalid CloudEvents are not kept: anyone could fill the
queue with them.
"""

import asyncio
import contextlib
import json
import logging
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from starlette.requests import Request

from automation import long_messages
from automation.adapters.http import HttpDeadLetterSink
from automation.dead_letters.letters import add_failure_attributes, failure_attributes, is_retryable_status
from automation.errors import InvalidEvent, PlatformError
from automation.outbox.outbox import EventRejected
from service.doors import BROKER
from service.logs import fields

_DESTINATION: Final = "http://knative-lambda-builder/"
"""`knativeerrordest` of these dead letters: this Service, whatever address the Trigger uses."""
_AT_ONCE: Final = 4
"""Events posted at one time: few, so that a flood of rejected events cannot use up the process's threads."""

logger = logging.getLogger(__name__)


class RejectedEvents:
    """Posts rejected events to the dead letter sink; without its URL none are kept."""

    def __init__(self, sink_url: str) -> None:
        self._sink = HttpDeadLetterSink(sink_url, connections=_AT_ONCE) if sink_url else None
        self._threads = ThreadPoolExecutor(_AT_ONCE, thread_name_prefix="refused")

    @contextlib.asynccontextmanager
    async def kept(self, request: Request, body: bytes) -> AsyncIterator[None]:
        """Keep the event of a request if the block refuses it."""
        try:
            yield
        except PlatformError as error:
            await self._keep(request, body, error)
            raise

    async def _keep(self, request: Request, body: bytes, error: PlatformError) -> None:
        """Post an event, if it is to be kept. Raises DependencyUnavailable.

        Only the Broker's are. Other senders see the error themselves, and a replay would carry out what they
        have no right to send. So nothing is kept from another door, with a token, or that is no event.
        """
        is_brokers = request.scope["door"].wants == BROKER and not request.state.context.reads
        if not (self._sink and is_brokers) or is_retryable_status(error.status):
            return
        answer = {"error_type": error.error_type, "error": "; ".join((error.message, *error.details))}
        try:
            told = failure_attributes(
                error.status, _DESTINATION, json.dumps(answer, ensure_ascii=False).encode()
            )
            letter = await long_messages.run(
                len(body), add_failure_attributes, dict(request.headers.items()), body, told
            )
        except InvalidEvent:
            return
        try:
            await asyncio.get_running_loop().run_in_executor(self._threads, self._sink.store, *letter)
        except EventRejected as refusal:
            logger.error(
                "failed to store a rejected event", extra=fields(error=f"the sink returned {refusal}")
            )

    def close(self) -> None:
        """Release threads and connections."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        if self._sink:
            self._sink.close()
