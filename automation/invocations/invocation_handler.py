"""Handles the events that run a function: invocations, Job starts and custom events.

None of them changes a function, so they bypass the event queues. The follow-up of an invocation, which is to
record its failure or to publish the events that it returns, continues after the response.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final, Protocol

from automation.concurrency import large_payloads
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events.model import CustomEvent, FunctionId, Invocation, JobStart, Reply, ResponseEvent
from automation.events.results import MIN_ERROR_STATUS
from automation.functions import replies
from automation.invocations.custom_events import ALLOW_NO_SUBSCRIBERS, CustomEventRouter, contains_events
from automation.invocations.invoker import Invoker
from automation.invocations.messages import direct_request
from automation.invocations.responses import (
    as_entry,
    mark_error_status,
    may_have_error_status,
    withheld_error,
)
from automation.invocations.routing_decisions import find_only_tenant
from automation.invocations.signed_invocations import SignedInvocations
from automation.periodic.periodic_tasks import LOGS, RUNS, PeriodicTasks
from automation.runs.skipped_events import SkippedEvents
from automation.runs.store import Runs
from kn_common.system import System

MAX_PUBLISH_WAIT_SECONDS: Final = 1.0
"""How long a function's response waits for the Broker to accept the events that it returns."""


class JobStarter(Protocol):
    """Runs a function as a Kubernetes Job. Methods raise PlatformError."""

    def start(self, event: JobStart) -> Reply | None:
        """Start a run. Return None if the function has not enabled Jobs."""

    def start_scheduled(self, invocation: Invocation) -> Reply | None:
        """Start the run of a schedule. Return None if that schedule does not use Jobs."""


@dataclass(kw_only=True)
class InvocationHandler:
    """Use it from one event loop only."""

    invoker: Invoker
    signed_invocations: SignedInvocations
    custom_events: CustomEventRouter
    job_runs: JobStarter
    runs: Runs
    skipped_events: SkippedEvents
    resolve: Callable[[FunctionId], Awaitable[FunctionId]]
    require_room: Callable[[str], None]
    """Raises OutcomesFull if the outcomes of a tenant ID, or of a shared event for "", would have no room."""
    require_may_run: Callable[[FunctionId], None]
    """The same for an event that the Broker has accepted. It raises Suspended, so that the event is held."""
    periodic_tasks: PeriodicTasks
    readers: BoundedExecutor
    system: System
    _follow_ups: set[asyncio.Task[None]] = field(default_factory=set, init=False)

    async def handle(self, event: Invocation | JobStart | CustomEvent) -> Reply:
        """Return the reply to an event. Raises PlatformError."""
        if isinstance(event, JobStart) or (isinstance(event, Invocation) and not event.waits):
            if event.meta.is_from_broker:
                self.require_may_run(event.function)
            else:
                self.require_room(event.function.third_party_id)
        if isinstance(event, JobStart):
            return await self._start_job(event)
        if isinstance(event, CustomEvent):
            return await self.signed_invocations.run_once(event.meta, partial(self._publish, event))
        return await self.signed_invocations.run_once(event.meta, partial(self._invoke, event))

    async def drain(self) -> None:
        """Wait for the follow-up of the invocations that have responded."""
        await asyncio.gather(*self._follow_ups, self.skipped_events.drain())

    async def _invoke(self, event: Invocation) -> Reply:
        is_scheduled = "schedule" in event.metadata and not event.waits
        if is_scheduled and (job_reply := await self.readers.call(self.job_runs.start_scheduled, event)):
            self.periodic_tasks.trigger(RUNS)
            return job_reply
        reply = await self.invoker.invoke(event)
        if reply.answer and reply.answer.status >= MIN_ERROR_STATUS:
            self._start_follow_up(self._record_failed_invocation(event, reply.answer))
        elif reply.answer and contains_events(reply.answer):
            # Wait briefly, so that a crash loses no events and a slow Broker blocks no response.
            publishing = self._start_follow_up(self._publish_returned_events(event, reply.answer))
            await asyncio.wait([publishing], timeout=MAX_PUBLISH_WAIT_SECONDS)
        is_for_client = not (event.meta.is_nested or event.meta.is_from_broker)
        if is_for_client and reply.answer and may_have_error_status(reply.answer):
            marked = await large_payloads.run(len(reply.answer.body), mark_error_status, reply.answer)
            return replace(reply, answer=marked)
        return reply

    async def _start_job(self, event: JobStart) -> Reply:
        """Start a Job run. If the function has not enabled Jobs, only acknowledge the event."""
        reply = await self.readers.call(self.job_runs.start, event)
        if reply is None:
            reason = f"Jobs are not enabled for {event.function}: add `jobs: {{}}` to its spec"
            return replace(
                replies.acknowledged("job.start"), message=f"job.start was acknowledged but not run: {reason}"
            )
        self.periodic_tasks.start_and_trigger(RUNS)
        return reply

    async def _publish(self, event: CustomEvent) -> Reply:
        """Publish an event to the Broker, and reply with its subscribers.

        Only a shared source reaches other tenants, and a tenant's credential cannot use one.
        """
        audience = await self.custom_events.find_audience(event.attributes)
        subscribers = audience.functions
        if not subscribers and event.attributes.get(ALLOW_NO_SUBSCRIBERS) not in (True, "true"):
            raise self.custom_events.no_subscriber_error(event.attributes)
        if subscribers and not event.meta.is_from_broker:
            self.require_room(find_only_tenant(event.attributes, subscribers))
        if not event.meta.dry_run:
            await self.custom_events.publish(event, audience)
        return replies.event_published(event.meta, [str(subscriber) for subscriber in subscribers])

    def _start_follow_up(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task that only `drain` waits for."""
        task = asyncio.create_task(work)
        self._follow_ups.add(task)
        task.add_done_callback(self._follow_ups.discard)
        return task

    async def _publish_returned_events(self, invocation: Invocation, response: ResponseEvent) -> None:
        """Publish the events in a function's response, or record why that failed."""
        try:
            await self.custom_events.route_response(invocation, response)
        except PlatformError as error:
            name = (await self.resolve(invocation.function)).name
            reason = f"the events that the function returned were not delivered: {error.message}"
            await self._record_failed_invocation(
                invocation, withheld_error(invocation, name, reason, self.system.now())
            )

    async def _record_failed_invocation(self, invocation: Invocation, response: ResponseEvent) -> None:
        """Record a failed invocation with its event."""
        self.periodic_tasks.trigger(LOGS)
        entry = as_entry(invocation, response, self.system.now())
        await self.runs.add(entry, None if invocation.is_bytes else direct_request(invocation, None).body)
