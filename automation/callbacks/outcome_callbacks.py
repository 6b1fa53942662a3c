"""Reports the outcomes of asynchronous invocations to the scheduler and to the operator's backend.

Each outcome is a response event from the Broker. If a callback fails, the consumer keeps the event and
retries it. A Trigger would hold a slot of all tenants meanwhile, so there the callback waits in the bucket.
The scheduler gets only the outcomes that have a `contextId`.
"""

import asyncio
import contextlib
import datetime
from collections.abc import Awaitable, Callable
from dataclasses import replace

from automation.callbacks.callback_requests import (
    Receiver,
    apply_http_response,
    build_callback,
    send_callback,
)
from automation.callbacks.stored_callbacks import StoredCallbacks
from automation.errors import CallbackFailed, InvalidEvent, PlatformError
from automation.events.model import FunctionId, Notice, Outcome
from automation.outbox.cloudevents import Message, callback
from automation.outbox.derived_events import scheduler_callback
from automation.outbox.sinks import AsyncEventSink
from components.naming import stages
from kn_common.system import REAL, System


class OutcomeCallbacks:
    """Posts outcomes to the receivers that are configured. Use it from one event loop only.

    `stored` takes the callbacks that fail. Without it, the sender of the response event must retry.
    """

    def __init__(
        self,
        *,
        scheduler: AsyncEventSink | None,
        backend: AsyncEventSink | None,
        find_sender: Callable[[str, str], Awaitable[FunctionId | None]],
        find_revision: Callable[[FunctionId, str, datetime.datetime], Awaitable[int | None]],
        stored: StoredCallbacks | None = None,
        system: System = REAL,
    ) -> None:
        self._scheduler = scheduler
        self._backend = backend
        self._find_sender = find_sender
        self._find_revision = find_revision
        self._stored = stored
        self._system = system

    async def report(self, notice: Notice, outcome: Outcome) -> None:
        """Return once each receiver has accepted an outcome, or it is stored. Raises PlatformError."""
        outcome, only = apply_http_response(outcome), notice.meta.callback_receiver
        if only == Receiver.BACKEND or not (self._scheduler and outcome.context_id):
            if only != Receiver.SCHEDULER:
                await self._report_to_backend(notice, outcome)
        elif only == Receiver.SCHEDULER:
            await self._report_to_scheduler(notice, outcome)
        else:
            await self._report_to_both(notice, outcome)

    def close(self) -> None:
        """Stop sending reports."""
        for receiver in filter(None, (self._scheduler, self._backend)):
            receiver.close()

    async def _report_to_both(self, notice: Notice, outcome: Outcome) -> None:
        """An outage of one receiver must not keep the outcome from the other."""
        reports = self._report_to_scheduler(notice, outcome), self._report_to_backend(notice, outcome)
        if errors := [error for error in await asyncio.gather(*reports, return_exceptions=True) if error]:
            # A retry takes precedence.
            error = min(errors, key=lambda error: isinstance(error, InvalidEvent))
            if isinstance(error, CallbackFailed) and len(errors) > 1:
                error.receiver = ""
            raise error

    async def _report_to_scheduler(self, notice: Notice, outcome: Outcome) -> None:
        assert self._scheduler
        fields = scheduler_callback(outcome.context_id, outcome.succeeded, outcome.entries, outcome.error)
        function = None
        with contextlib.suppress(PlatformError):  # It is only named in errors, and needs the storage.
            function = await self._find_function(notice, outcome)
        if function and function.third_party_id != outcome.tenant:
            function = None
        await self._send(self._scheduler, Receiver.SCHEDULER, callback(fields), outcome, function)

    async def _report_to_backend(self, notice: Notice, outcome: Outcome) -> None:
        if not (self._backend and notice.meta.is_from_broker):
            return
        function = await self._find_function(notice, outcome)
        # A function chooses the source and the data of its events, but not their tenant.
        if function and outcome.tenant not in ("", function.third_party_id):
            return
        now = self._system.now()
        if function and outcome.knative_revision:
            with contextlib.suppress(PlatformError):  # A result must not wait for the storage.
                number = await self._find_revision(
                    function, outcome.knative_revision, notice.meta.time or now
                )
                outcome = replace(outcome, revision=number)
        request = build_callback(notice.meta, outcome, function, now)
        await self._send(self._backend, Receiver.BACKEND, request, outcome, function)

    async def _find_function(self, notice: Notice, outcome: Outcome) -> FunctionId | None:
        return notice.function or await self._find_sender(notice.meta.source, stages.owner_of(outcome.tenant))

    async def _send(
        self,
        sink: AsyncEventSink,
        receiver: Receiver,
        request: Message,
        outcome: Outcome,
        function: FunctionId | None,
    ) -> None:
        try:
            await send_callback(sink, receiver, request, function)
        except CallbackFailed:
            if not self._stored:
                raise
            await self._stored.add(function.owner if function else outcome.tenant, receiver, request)
