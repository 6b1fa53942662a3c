"""Stores a dead letter for a start event that Knative's Broker has dropped, or may have.

The Trigger for custom events gets a copy of every event. `trigger_changes` explains how a copy is judged.
"""

import json
import math
from collections.abc import Mapping
from functools import partial
from typing import Final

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
from automation.outbox.sinks import EventRejected
from components.manifests.function import start_source
from kn_common.system import System

_RETRY_SECONDS: Final = 60.0
"""The Trigger for custom events retries a copy within this time."""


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
        try:
            function, tenant = await self._lookups.resolve(function), requester(function.owner)
            find_loss = partial(self._triggers.find_loss, was_checked=_was_checked(attributes))
            if reason := await self._threads.run(partial(find_loss, function, arrived_at), tenant):
                await self._store(headers, body, reason, tenant)
        except PlatformError:
            self._failed_at = self._system.monotonic()
            raise

    async def receive_probe(self, attributes: Mapping[str, str], arrived_at: float) -> None:
        """Record a probe, unless it may have overtaken a copy that is being retried. Raises PlatformError."""
        changes = self._triggers.changes
        if changes and self._system.monotonic() - self._failed_at > _RETRY_SECONDS:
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
