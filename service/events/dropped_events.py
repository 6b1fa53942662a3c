"""Stores a dead letter for a start event that Knative's Broker has dropped, because no Trigger takes it.

The Trigger for custom events gets a copy of every event. A Trigger that becomes ready or is deleted within
seconds of the event can be misjudged.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from automation.concurrency import large_payloads
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.dead_letters.model import add_failure_attributes, failure_attributes
from automation.errors import DependencyUnavailable
from automation.events.function_ids import is_function_id
from automation.events.model import FunctionId
from automation.invocations.custom_events import UNREACHABLE_STATUS, DeadLetterSink
from automation.invocations.function_lookups import FunctionLookups
from automation.invocations.function_triggers import FunctionTriggers
from automation.outbox.sinks import EventRejected
from components.manifests.function import start_source


@dataclass(frozen=True)
class DroppedEvents:
    """Use it from one event loop only."""

    triggers: FunctionTriggers
    lookups: FunctionLookups
    sink: DeadLetterSink
    threads: BoundedExecutor

    def is_known_delivered(self, source: str, subject: str) -> bool:
        """Return whether a start event needs no check, without a request."""
        function = _find_function(source, subject)
        return function is None or (
            not function.may_be_renamed and self.triggers.are_known_ready([function.name])
        )

    async def check(self, attributes: Mapping[str, str], headers: Mapping[str, str], body: bytes) -> None:
        """Store the event if its function has no Trigger with a queue. Raises PlatformError."""
        if not (function := _find_function(attributes["source"], attributes.get("subject", ""))):
            return
        function, tenant = await self.lookups.resolve(function), requester(function.owner)
        problem = await self.threads.run(partial(self.triggers.check_delivery_cached, function), tenant)
        if problem and not problem.has_queue:
            reason = f"{function} cannot receive events: {problem.why}; deploy it, and replay the event"
            failure = failure_attributes(UNREACHABLE_STATUS, "", json.dumps({"error": reason}).encode())
            dead_letter = await large_payloads.run(len(body), add_failure_attributes, headers, body, failure)
            try:
                await self.threads.run(partial(self.sink.store, *dead_letter), tenant)
            except EventRejected as error:
                raise DependencyUnavailable(f"{reason}; it could not be stored either: {error}") from error


def _find_function(source: str, subject: str) -> FunctionId | None:
    tenant_id = source.removeprefix(start_source(""))
    return (
        FunctionId(tenant_id, subject) if tenant_id != source and is_function_id(tenant_id, subject) else None
    )
