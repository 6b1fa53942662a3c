"""Decides what blocks an ordered function, and reports that once. The local Broker uses this too."""

import datetime
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from automation.concurrency import large_payloads
from automation.consumer.http_client import HttpResponse
from automation.consumer.stored_deliveries import EXPIRED
from automation.dead_letters.causes import is_retryable_status
from automation.dead_letters.outcomes import build_blocking_outcome, describe_error
from automation.events.amqp_message import AmqpMessage
from automation.events.model import FunctionId, ResponseEvent
from automation.events.outcome_events import FAILURE_TYPES, InvocationIds
from automation.functions.backlog import Blocker
from automation.invocations.responses import mark_error_status, may_have_error_status

_PERMANENT_STATUS: Final = 422
_TEMPORARY_SECONDS: Final = 60.0
"""Crashes are retried slowly, so their number would take minutes to reach the limit."""


@dataclass
class Head:
    """The first event of an ordered function's backlog."""

    waiting_since: float
    """The Unix time at which it was added."""
    blocker: Blocker | None = None
    """Set once the failure has been reported."""
    failures: int = 0
    _first_failed_at: datetime.datetime | None = None

    @property
    def is_gap(self) -> bool:
        """Whether no attempt can succeed."""
        return bool(self.blocker and self.blocker.is_gap)

    def record_failure(
        self,
        ids: InvocationIds,
        response: HttpResponse,
        retries: int,
        now: datetime.datetime,
        event: AmqpMessage | None = None,
    ) -> ResponseEvent | None:
        """Return the outcome to publish if an ordinary function's event would now become a dead letter.

        `event` is needed if its stored data can expire.
        """
        self.failures += 1
        self._first_failed_at = self._first_failed_at or now
        is_recent = (now - self._first_failed_at).total_seconds() < _TEMPORARY_SECONDS
        is_temporary = is_retryable_status(response.status) and self.failures <= retries and is_recent
        if is_temporary and not self.blocker:
            return None
        error, is_gap = describe_error(response.status, response.body), response.body == EXPIRED.body
        is_reported = self.blocker and self.blocker.is_gap == is_gap
        self.blocker = Blocker.of(ids.event_id, ids.source, str(error["message"]), is_gap=is_gap)
        return (
            None
            if is_reported
            else build_blocking_outcome(
                ids, response.status, response.body, now, final_event=event if is_gap else None
            )
        )


def name_gap(function: FunctionId, attributes: Mapping[str, str], reason: str) -> Blocker:
    """Return the blocker that stands for a start event which its function has missed."""
    ids = InvocationIds.read(function, attributes)
    return Blocker.of(ids.event_id, ids.source, reason, is_gap=True)


async def reveal_failure(response: HttpResponse) -> HttpResponse:
    """Turn a successful delivery into a permanent failure if its callback would report one."""
    if not response.is_success:
        return response
    if response.headers.get("ce-type") in FAILURE_TYPES:
        return response._replace(status=_PERMANENT_STATUS)
    event = ResponseEvent(status=response.status, headers=response.headers, body=response.body)
    if may_have_error_status(event):
        marked = await large_payloads.run(len(event.body), mark_error_status, event)
        if marked.body != event.body:
            return HttpResponse(_PERMANENT_STATUS, response.headers, marked.body)
    return response
