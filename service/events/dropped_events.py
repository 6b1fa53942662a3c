"""Stores a dead letter for a start event that Knative's Broker has dropped, or may have.

The Trigger for custom events gets a copy of every event. `trigger_changes` explains how a copy is judged.
"""

import asyncio
import json
import math
from collections.abc import Mapping
from functools import partial

from automation.concurrency import large_payloads
from automation.concurrency.requesters import PLATFORM, requester
from automation.concurrency.threads import BoundedExecutor
from automation.dead_letters.model import REPLAY_COUNT_ATTRIBUTE, add_failure_attributes, failure_attributes
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.function_ids import is_function_id
from automation.events.model import FunctionId
from automation.invocations.custom_events import UNREACHABLE_STATUS, DeadLetterSink
from automation.invocations.function_lookups import FunctionLookups
from automation.invocations.function_triggers import FunctionTriggers
from automation.invocations.trigger_changes import OVERTAKING_SECONDS, RETRY_SECONDS
from automation.outbox.sinks import EventRejected
from components.manifests.function import start_source
from kn_common.system import System


class DroppedEvents:
    """Use it from one event loop only. `arrived_at` is the Unix time at which a copy's request began."""

    def __init__(
        self,
        triggers: FunctionTriggers,
        lookups: FunctionLookups,
        sink: DeadLetterSink,
        threads: BoundedExecutor,
        system: System,
    ) -> None:
        self._triggers = triggers
        self._system = system
        self._lookups = lookups
        self._sink = sink
        self._threads = threads
        self._failed_at = -math.inf
        self._checks = set[asyncio.Event]()

    def is_known_delivered(self, attributes: Mapping[str, str]) -> bool:
        """Return whether a start event that arrives now needs no check, without a request."""
        function, now = _find_function(attributes), self._system.time()
        return function is None or (
            not function.may_be_renamed
            and self._triggers.is_known_delivered(function.name, now, was_checked=_was_checked(attributes))
        )

    async def check(
        self, attributes: Mapping[str, str], headers: Mapping[str, str], body: bytes, arrived_at: float
    ) -> None:
        """Store the event unless it has certainly reached its function's queue. Raises PlatformError."""
        if not (function := _find_function(attributes)):
            return
        self._checks.add(has_ended := asyncio.Event())
        try:
            function, tenant = await self._lookups.resolve(function), requester(function.owner)
            find_loss = partial(self._triggers.find_loss, was_checked=_was_checked(attributes))
            if reason := await self._threads.run(partial(find_loss, function, arrived_at), tenant):
                await self._store(headers, body, reason, tenant)
        except PlatformError:
            self._failed_at = self._system.monotonic()
            raise
        finally:
            self._checks.remove(has_ended)
            has_ended.set()

    async def receive_probe(self, attributes: Mapping[str, str], arrived_at: float) -> None:
        """Record a probe once the copies ahead of it are handled, unless one failed. Raises PlatformError."""
        await asyncio.sleep(OVERTAKING_SECONDS)
        for has_ended in list(self._checks):
            await has_ended.wait()
        changes = self._triggers.changes
        if changes and self._system.monotonic() - self._failed_at > RETRY_SECONDS:
            await self._threads.run(partial(changes.receive_probe, attributes, arrived_at), PLATFORM)

    async def _store(self, headers: Mapping[str, str], body: bytes, reason: str, tenant: str) -> None:
        failure = failure_attributes(UNREACHABLE_STATUS, "", json.dumps({"error": reason}).encode())
        dead_letter = await large_payloads.run(len(body), add_failure_attributes, headers, body, failure)
        try:
            await self._threads.run(partial(self._sink.store, *dead_letter), tenant)
        except EventRejected as error:
            raise DependencyUnavailable(f"{reason}; it could not be stored either: {error}") from error


def _was_checked(attributes: Mapping[str, str]) -> bool:
    """Return whether the control plane has published a start event, which it does only to a ready Trigger."""
    return "invocation" in attributes and REPLAY_COUNT_ATTRIBUTE not in attributes


def _find_function(attributes: Mapping[str, str]) -> FunctionId | None:
    source, subject = attributes.get("source", ""), attributes.get("subject", "")
    tenant_id = source.removeprefix(start_source(""))
    return (
        FunctionId(tenant_id, subject) if tenant_id != source and is_function_id(tenant_id, subject) else None
    )
