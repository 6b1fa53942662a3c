"""Makes the first attempt for an ordinary result, and keeps the outcomes whose callbacks have failed.

Such a result passes through neither RabbitMQ nor the control plane, and its start event is acknowledged once
the backend or RabbitMQ has it. Failures, large results, the scheduler's and all retries are posted by the
control plane, because they need what only it knows.
"""

import asyncio
import json
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import Final, NamedTuple, Protocol

from automation.consumer import backoff, messages
from automation.consumer.function_settings import FunctionSettings
from automation.consumer.http_client import HttpResponse
from automation.consumer.messages import Progress
from automation.consumer.outbox import Outbox
from automation.consumer.outcome_retries import Failure
from automation.consumer.replica import Replica
from automation.consumer.routes import COMMANDS, SERVICE
from automation.consumer.slots import Slots
from automation.errors import PlatformError
from automation.events import untrusted_json
from automation.events.amqp_message import AmqpMessage
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.model import FunctionId
from automation.events.outcome_events import SUCCESS
from automation.events.refused_outcomes import find_refusal
from automation.functions.waiting_outcomes import RETENTION_SECONDS
from automation.outbox.cloudevents import Message
from components.manifests.trigger import MAX_PARALLELISM
from components.naming.event_paths import CALLBACK_RECEIVER_HEADER

CALLBACK_SLOTS: Final = f"{COMMANDS}/{SUCCESS}"
"""The slots that all tenants share for the first callbacks of results, through either program."""
_SLOT_WAIT_SECONDS: Final = 0.5
_MAX_ERROR_CHARACTERS: Final = 400


class Backend(Protocol):
    """The receiver at `outcomeCallbackUri`."""

    def build_request(
        self, headers: dict[str, str], body: bytes, function: FunctionId, settings: FunctionSettings
    ) -> Message | None:
        """Return the callback for a function's response, or None if the control plane must send it."""

    async def send(self, request: Message, function: FunctionId) -> None:
        """Make one attempt. Raises the errors of `send_callback`."""

    def close(self) -> None:
        """Close all connections."""


class DirectCallback(NamedTuple):
    """A result that the consumer posts itself."""

    function: FunctionId
    request: Message
    headers: dict[str, str]
    """Those of the response event."""


class OutcomeDeliveries:
    """Use it from one event loop only."""

    def __init__(self, replica: Replica, slots: Slots, outbox: Outbox, backend: Backend | None) -> None:
        self._replica = replica
        self._slots = slots
        self._outbox = outbox
        self._backend = backend

    def close(self) -> None:
        """Close the connections to the backend."""
        if self._backend:
            self._backend.close()

    async def prepare(
        self, function: FunctionId, response: HttpResponse, settings: FunctionSettings
    ) -> DirectCallback | None:
        """Return a result's callback with one of CALLBACK_SLOTS acquired, or None if it must be published."""
        replica = self._replica
        if not self._backend or replica.outcomes.is_slow(function.owner):
            return None
        # With these, a retry needs no record of the function, which may be deleted meanwhile.
        names = {"ce-subject": str(function), f"ce-{TENANT_ATTRIBUTE}": function.third_party_id}
        headers = {**response.headers, **names}
        request = self._backend.build_request(headers, response.body, function, settings)
        return DirectCallback(function, request, headers) if request and await self._acquire_slot() else None

    async def post(self, callback: DirectCallback) -> HttpResponse | None:
        """Return None if the backend has accepted a result, and otherwise the control plane's response."""
        assert self._backend
        try:
            await self._backend.send(callback.request, callback.function)
        except PlatformError as error:
            document = {**error.fields, "error_type": error.error_type, "error": error.message}
            return HttpResponse(error.status, {}, json.dumps(document).encode())
        return None

    async def keep(self, outcome: AmqpMessage, tenant: str, response: HttpResponse, tried_at: float) -> float:
        """Store an outcome for its next attempt, unless it has expired. Return the delay until then."""
        replica, now, refusal = self._replica, self._replica.system.time(), find_refusal(response.body)
        since = messages.waiting_since(outcome) or round(tried_at, 3)
        # An outage of the control plane is no attempt. Its internal error may be caused by the outcome.
        if now - since > RETENTION_SECONDS and (
            refusal or response.status == HTTPStatus.INTERNAL_SERVER_ERROR
        ):
            attributes = messages.event_attributes(outcome)
            replica.shares.lost_outcomes.record(
                tenant, attributes.get("subject"), attributes.get("causationid")
            )
            replica.metrics.count_discard()
            return 0.0
        failure = Failure(since, now, refusal.status if refusal else None, _read_error(response))
        replica.outcomes.record_failure(tenant, failure, now - tried_at, is_retry=messages.is_retry(outcome))
        copy = messages.copy_for_route(outcome, COMMANDS, now, Progress(1, since))
        if receiver := response.headers.get(CALLBACK_RECEIVER_HEADER):
            copy = replace(copy, headers={**copy.headers, CALLBACK_RECEIVER_HEADER: receiver})
        step = replica.outcomes.compute_step(now - since)
        delay = replica.config.backoff_seconds(step)
        expiration_ms = round(1000 * backoff.add_jitter(delay, replica.system))
        enqueue = partial(self._outbox.enqueue, copy, replica.queues.retry(step), expiration_ms=expiration_ms)
        while not await self._outbox.persist(enqueue):
            await asyncio.sleep(delay)  # The queue has no limit, so it has lost its quorum.
        replica.metrics.count_retry(SERVICE)
        return delay

    async def _acquire_slot(self) -> bool:
        """The results of a shared event arrive together, so they wait briefly, but overtake no backlog."""
        if self._replica.backlogs.has_events(CALLBACK_SLOTS):
            return False
        if self._slots.try_acquire(CALLBACK_SLOTS, MAX_PARALLELISM):
            return True
        try:
            async with asyncio.timeout(_SLOT_WAIT_SECONDS):
                await self._slots.acquire(CALLBACK_SLOTS, MAX_PARALLELISM)
        except TimeoutError:
            return False
        return True


def _read_error(response: HttpResponse) -> str:
    document = untrusted_json.loads_or_text(text := response.body.decode(errors="replace"))
    error = document.get("error") if isinstance(document, dict) else None
    return str(error or f"the control plane did not take it: {text}")[:_MAX_ERROR_CHARACTERS]
