"""The facade that the service uses; `automation.assembly` creates its parts."""

import asyncio
from collections.abc import Coroutine, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final, cast

from automation import carry_out, pending_plans, planning
from automation.adapters.kubernetes import DRIFT
from automation.background.checks import Dependencies
from automation.background.drift import Action, DriftChecker, Restoration, Restorer
from automation.background.log_collector import FunctionLogCollector
from automation.background.task_failures import SharedTaskFailures
from automation.background.troubles import Troubles
from automation.builds.history import Builds
from automation.builds.kept_code import CodeArchive
from automation.calls.calls import Caller, ProcessEnds, SignedCalls
from automation.calls.foreign_events import ForeignEvents, holds_events
from automation.calls.jobs import JobRuns
from automation.calls.messages import FAILS, as_entry, request, withheld
from automation.calls.statistics import CallStatistics
from automation.calls.subscribers import Subscribers, SubscriptionWatcher
from automation.durable.checks import DurableChecks
from automation.durable.functions import DurableFunctions
from automation.durable.runs import DurableRuns
from automation.errors import DependencyUnavailable, PlatformError
from automation.event_queues import EventQueues, Stats
from automation.events.field_readers import third_party_of
from automation.events.model import (
    BuildComplete,
    BuildRequest,
    BuildStart,
    Event,
    EventMeta,
    ForeignEvent,
    FunctionAnswer,
    FunctionDeploy,
    FunctionEvent,
    FunctionId,
    Invocation,
    JobStart,
    Notice,
    Reply,
    ServiceDelete,
)
from automation.function_stacks import records
from automation.function_stacks.function_list import Page, Query
from automation.functions import replies
from automation.functions.admission import admit, with_own_image
from automation.functions.approvals import Ending
from automation.functions.build_queue import BuildQueue
from automation.functions.plan_summary import Line
from automation.functions.plans import PendingApproval
from automation.functions.state import BuildAdmitted, FunctionState, InternalStimulus, TrialEnded
from automation.functions.status import Status
from automation.logs.queries import CorrelatedLogs, FunctionLogs
from automation.logs.sources import KeptLogs
from automation.observations import Observations
from automation.outbox import cloudevents
from automation.outbox.outbox import EventRefused
from automation.parts import Parts
from automation.periodic_tasks import BUILDS, LOGS, ROLLOUTS, RUNS, TRIALS, PeriodicTasks
from automation.provenance import ProvenanceQueries
from automation.runs import list as run_list
from automation.runs.calls import Filter
from automation.runs.list import Runs
from automation.runs.record import Run
from automation.runs.redaction import find_masked
from automation.threads import BoundedExecutor
from components.manifests import function_connections
from components.manifests.function_connections import FUNCTIONS

MIN_OUTBOX_SECONDS: Final = 0.5
"""Least time to send recorded events on shutdown, also when the grace period is used up."""
LONGEST_START_SECONDS: Final = 1.0
"""How long a function's answer waits until the Broker has what it starts."""


class Automation:
    """Carries out events, and answers what people want to know of functions.

    Coroutines are called from one event loop, other methods from any thread. `periodic_tasks` has tasks once
    `assembly` has put them there.
    """

    def __init__(self, parts: Parts) -> None:
        settings, clock, system = parts.settings, parts.clock, parts.system
        self.parts = parts
        self.periodic_tasks = PeriodicTasks(system=system)
        self.task_failures = SharedTaskFailures(self.periodic_tasks, parts.objects, clock, system)
        self._events = EventQueues(
            self.carry_out,
            threads=settings.workers,
            limit=settings.queue_limit,
            tracer=parts.tracer,
            system=system,
        )
        self._readers = BoundedExecutor(system=system)
        self._dependencies = Dependencies({"storage": parts.store.check, "state": parts.stacks.check}, system)
        self._unfinished: set[asyncio.Task[None]] = set()
        """What follows from calls that are answered."""

        kept = None if parts.collected_logs else KeptLogs(parts.objects, system)
        lines = parts.collected_logs or KeptLogs(parts.objects, system)
        self.builds = Builds(parts.archive, parts.build_logs, self.state, system=system)
        self.code = CodeArchive(parts.store, self.state, settings, system)
        self.ends = ProcessEnds(parts.pod_logs.pods, system)
        self.event_ways = CorrelatedLogs(parts.pod_logs, lines, parts.directory, system)
        self.evidence = ProvenanceQueries(parts.objects, self.state, system)
        self.function_logs = FunctionLogs(parts.pod_logs, self.state, lines, system)
        self.runs = Runs(parts.runs, system)
        self.troubles = Troubles(parts, self.ends)
        self._calls = CallStatistics(parts.calls, system) if parts.calls else None

        self.subscribers = Subscribers(settings.functions.shared_sources)
        self.subscriptions = SubscriptionWatcher(parts.subscriptions, self.subscribers, system)
        events = parts.broker, self.subscriptions, parts.triggers, parts.dead_letters
        self.foreign_events = ForeignEvents(self.subscribers, *events, system)
        ports = parts.functions, parts.runs, parts.broker, settings, parts.objects
        self.durable_functions = durable = DurableFunctions(self.state, parts.directory.named, *ports, system)
        seconds = settings.call_seconds
        self.durable_runs = DurableRuns(durable.executions, durable, seconds, parts.not_durable, system)
        self.durable_checks = DurableChecks(durable, self.state, system)
        calls = self.state, parts.broker, parts.functions, self.ends, clock
        require = parts.triggers.require
        self._caller = Caller(
            *calls, seconds=seconds, durable=durable, require_trigger=require, system=system
        )
        self._signed_calls = SignedCalls(parts.objects, clock, seconds=2 * seconds, system=system)
        self.job_runs = JobRuns(parts.jobs, parts.runs, self.state, settings, clock)
        self.observations = Observations(parts, self.runs, self.durable_runs, self.job_runs, self.ends)

        readers = parts.runs.add, self.state, parts.turn(LOGS), clock, parts.kept_calls.add
        self.collector = FunctionLogCollector(parts.pod_logs, kept, *readers, system)
        if parts.outbox:
            parts.outbox.start(self._settle)

        self.drift = DriftChecker(parts, parts.turn(DRIFT), self.apply)
        self._restorer = Restorer(
            self.state,
            parts.kept_code,
            differences=parts.stacks.drift,
            apply=self.apply,
            repository=settings.image_repository,
            look=parts.rollouts.look,
            triggers=parts.triggers,
            has_image=parts.images.has,
            jobs=parts.builds.job_names,
        )

    def carry_out(self, event: FunctionEvent, superseded: tuple[EventMeta, ...] = ()) -> Reply:
        """Carry out one event that changes a function. Raises PlatformError."""
        return carry_out.carry_out(event, superseded, self.parts)

    def apply(self, function: FunctionId, stimulus: InternalStimulus, version: str = "") -> bool:
        """Apply what the service has seen itself, see `carry_out.apply`."""
        return carry_out.apply(function, stimulus, self.parts, version)

    def admit_build(self, function: FunctionId, job_name: str) -> bool:
        """Start the queued build with this Job; return False if it waits no more. Raises PlatformError."""
        deadline = self.parts.settings.build.deadline_seconds
        return self.apply(function, BuildAdmitted(job_name=job_name, deadline_seconds=deadline))

    def end_trial(self, function: FunctionId, ended: TrialEnded) -> bool:
        """Record a trial's verdict, and have what passes looked after at once. Raises PlatformError."""
        changed = self.apply(function, ended)
        self.periodic_tasks.trigger_from_thread(ROLLOUTS)
        return changed

    def expire(self, function: FunctionId) -> bool:
        """Record that an approval has expired; return False if none has. Raises PlatformError."""
        return planning.expire(function, self.parts)

    def state(self, function: FunctionId) -> FunctionState:
        """Return the recorded state of a function; an unknown one is absent. Raises PlatformError."""
        return self.parts.state(function)

    @property
    def stats(self) -> Stats:
        """Current numbers of the event queues."""
        return self._events.stats

    async def handle(self, event: Event) -> Reply:
        """Carry out an event, and return the reply once its result is recorded.

        Events of one function are carried out in the order of the calls. Raises PlatformError.
        """
        if event.function and event.meta.source == cloudevents.source(event.function):
            return replies.sent_by_platform(event.meta)
        if isinstance(event, Notice):
            if event.meta.dry_run:
                return replies.planned_notice(event)
            if event.execution and self.parts.scheduler:
                await self.parts.scheduler.report(event.execution)
            return replies.acknowledged(event.kind)
        if isinstance(event, Invocation):
            return await self._signed_calls.once(event.meta, partial(self._call, event))
        if isinstance(event, JobStart):
            return await self._start_job(event)
        if isinstance(event, ForeignEvent):
            return await self._signed_calls.once(event.meta, partial(self._publish, event))
        if isinstance(event, BuildComplete):
            event = with_own_image(event, self.parts.settings)
        if isinstance(event, FunctionDeploy):
            admit(event, self.parts.settings)
        self.periodic_tasks.begin()
        chain = self.foreign_events.foresee(event) if isinstance(event, FunctionDeploy) else []
        reply = await self._events.submit(event)
        if chain:
            told = [Line(about="events", text=text).as_json() for text in chain]
            summary = [*cast(list[object], reply.fields.get("summary", [])), *told]
            reply = replace(reply, fields={**reply.fields, "events": chain, "summary": summary})
        if not event.meta.dry_run:
            settings = self.parts.settings
            if isinstance(event, ServiceDelete):
                # The event alone says nothing: it may be late or repeated, or wait for approval.
                state = await self._readers.run(lambda: self.state(event.function))
                if state.is_gone:
                    await self.durable_runs.stop_all(event.function)
            begun = isinstance(event, BuildRequest) and reply.status == replies.STARTED
            if settings.build_limits.are_set and not begun:
                self.periodic_tasks.trigger(BUILDS)  # a build waits, or has made room for one
            if reply.status in replies.ROLLED_OUT or (begun and settings.pushes_images):
                self.periodic_tasks.trigger(ROLLOUTS)
            if reply.status == replies.HELD or (begun and settings.pushes_images):
                self.periodic_tasks.trigger(TRIALS)
        return reply

    async def _start_job(self, event: JobStart) -> Reply:
        """Start a run; where the function allows none, the event is only counted, as it always was."""
        reply = await self._readers.run(lambda: self.job_runs.start(event))
        if reply is None:
            why = f"Jobs are not enabled for {event.function}: add `jobs: {{}}` to its spec"
            return replace(
                replies.acknowledged("job.start"), message=f"job.start was acknowledged but not run: {why}"
            )
        self.periodic_tasks.begin()
        self.periodic_tasks.trigger(RUNS)
        return reply

    async def cancel_run(self, run: Run, by: str) -> bool:
        """Cancel a run as a Job; return False if it has ended. Raises PlatformError."""
        return await self._readers.run(lambda: self.job_runs.cancel(run, by))

    async def repeat_run(self, run: Run, by: str) -> None:
        """Start a run as a Job once more. Raises PlatformError."""
        await self._readers.run(lambda: self.job_runs.retry(run, by))
        self.periodic_tasks.trigger(RUNS)

    async def _publish(self, event: ForeignEvent) -> Reply:
        """Put an event into the Broker, and tell its sender which functions of its third party take it."""
        takers = self.foreign_events.takers(event.attributes)
        if not takers:
            raise self.foreign_events.refusal(event.attributes)
        owner = third_party_of(event.attributes)
        if not event.meta.dry_run:
            await self.foreign_events.publish(event)
        return replies.taken(event.meta, [str(each) for each in takers if each.third_party_id == owner])

    async def _call(self, event: Invocation) -> Reply:
        by_schedule = "schedule" in event.metadata and not event.waits
        if by_schedule and (begun := await self._readers.run(lambda: self.job_runs.scheduled(event))):
            self.periodic_tasks.trigger(RUNS)
            return begun
        reply = await self._caller.take(event)
        if reply.answer and reply.answer.status >= FAILS:
            self._beside(self._keep_failed_call(event, reply.answer))
        elif reply.answer and holds_events(reply.answer):
            # So an answered call is not lost with this process; but a slow Broker holds up no answer.
            starting = self._beside(self._start_others(event, reply.answer))
            await asyncio.wait([starting], timeout=LONGEST_START_SECONDS)
        return reply

    async def may_call(self, address: str, third_party_id: str) -> bool:
        """Return whether a pod is a function that may call those of a third party. Raises PlatformError.

        The local platform closes nothing, and its functions have no addresses of their own.
        """
        if self.parts.settings.environment == "local":
            return True
        pods = await self._readers.run(lambda: self.parts.pod_logs.pods(None, address))
        return any(
            FunctionId.labelled(pod).third_party_id == third_party_id
            and FUNCTIONS in function_connections.named(pod["metadata"]["labels"])
            for pod in pods
        )

    async def begin_run(self, call: Invocation) -> Reply:
        """Begin the run of a durable function for an event that names it. Raises PlatformError."""
        return await self._caller.begin(call)

    def _beside(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Begin work that nobody waits for but `close`."""
        task = asyncio.create_task(work)
        self._unfinished.add(task)
        task.add_done_callback(self._unfinished.discard)
        return task

    async def _start_others(self, call: Invocation, answer: FunctionAnswer) -> None:
        """Start the functions that take the events of an answer, or record why they are not started."""
        try:
            await self.foreign_events.take_answer(call, answer)
        except PlatformError as error:
            name = call.function.name
            why = f"the events that the function returned were not delivered: {error.message}"
            await self._keep_failed_call(call, withheld(call, name, why, self.parts.system.now()))

    async def _keep_failed_call(self, call: Invocation, answer: FunctionAnswer) -> None:
        """Record a failed call with its event."""
        self.periodic_tasks.trigger(LOGS)
        entry = as_entry(call, answer, self.parts.system.now())
        await self.runs.add(entry, None if call.is_bytes else request(call, None).body)

    async def try_broker(self) -> str:
        """Send the Broker an event that nobody takes; return why it does not take it, empty if it does."""
        try:
            await self._readers.run(lambda: self.parts.broker.send(cloudevents.trial(self.parts.system)))
        except (DependencyUnavailable, EventRefused) as error:
            return str(error)
        return ""

    async def build_queue(self) -> BuildQueue:
        """Return all queued and running builds, a few seconds old at most. Raises DependencyUnavailable."""
        return await self._readers.run(self.parts.build_queue.read)

    async def describe(self, function: FunctionId) -> Mapping[str, Any] | None:
        """Return the recorded state of a function as JSON; None if there is none. Raises PlatformError."""
        return await self.observations.describe(function)

    async def check_drift(self, function: FunctionId) -> Mapping[str, Any] | None:
        """Check a function for drift now, heal it by policy, and `describe` it. Raises PlatformError."""
        await self._readers.run(lambda: self.drift.check(function))
        return await self.describe(function)

    async def plan_restoration(self, function: FunctionId) -> Restoration:
        """Return what would bring a function back whose objects or image are gone. Raises PlatformError."""
        return await self._readers.run(lambda: self._restorer.plan(function))

    async def restore(self, function: FunctionId, meta: EventMeta, *, renew: bool = False) -> Restoration:
        """Bring a function back, and return what was done. A build is started by an event with this envelope.

        `renew` applies the environment's present settings, also to one that runs. Raises PlatformError.
        """
        found = await self._readers.run(lambda: self._restorer.restore(function, renew=renew))
        if found.action is Action.BUILD:
            await self.handle(BuildStart.again(meta, function, found.revision, found.why))
        elif found.action is Action.HEAL:
            self.periodic_tasks.trigger(ROLLOUTS)
        return found

    async def status(self, found: Mapping[str, Any]) -> Status:
        """Return how a function is now; `found` is what `describe` returned."""
        return await self.observations.status(found)

    async def list_functions(self, query: Query) -> Page:
        """Return one page of the list of functions, each with its status. Raises PlatformError."""
        return await self.observations.page(query)

    async def list_calls(self, query: run_list.Query, wanted: Filter) -> run_list.Page:
        """Return one page of runs together with the calls that are kept. Raises PlatformError."""
        return await self._readers.run(lambda: self.parts.kept_calls.page(query, wanted))

    async def find_call(self, beginning: str, *, with_data: bool) -> Run | None:
        """Return the kept call whose id begins so; None if there is none. Raises PlatformError."""
        return await self._readers.run(lambda: self.parts.kept_calls.find(beginning, with_data=with_data))

    async def tried_calls(
        self, function: FunctionId, trial: str, *, with_data: bool
    ) -> list[Mapping[str, Any]]:
        """Return how each call fared in a trial. Raises PlatformError."""
        return await self._readers.run(
            lambda: self.parts.kept_calls.report(function, trial, with_data=with_data)
        )

    async def find_masked(self, functions: Iterable[FunctionId]) -> frozenset[FunctionId]:
        """Return the functions whose data needs the `data` permission everywhere. Raises Saturated."""
        return await self._readers.run(lambda: find_masked(functions, self.state, self.parts.settings))

    async def list_plans(self, query: pending_plans.Query) -> pending_plans.Page:
        """Return one page of the plans that wait for approval. Raises PlatformError."""
        return await self._readers.run(lambda: self.parts.plans.page(query))

    async def end_of_plan(self, plan_id: str) -> str:
        """Return why a plan was not carried out; empty: not known. Raises PlatformError."""
        return await self._readers.run(lambda: self.parts.plans.end_of(plan_id))

    async def keep_event(self, plan_id: str, message: bytes) -> None:
        """Store the event of a plan that waits for approval. Raises DependencyUnavailable."""
        await self._readers.run(lambda: self.parts.plans.keep_event(plan_id, message))

    async def event_of_plan(self, plan_id: str) -> bytes | None:
        """Return the stored event of a plan; None if there is none. Raises PlatformError."""
        return await self._readers.run(lambda: self.parts.plans.event_of(plan_id))

    async def reject_plan(self, plan_id: str, ending: Ending) -> tuple[FunctionId, PendingApproval] | None:
        """Reject a plan, and return it; None if it does not wait for approval. Raises PlatformError."""

        def reject() -> tuple[FunctionId, PendingApproval] | None:
            function = self.parts.plans.function_of(plan_id)
            parked = planning.reject(function, plan_id, ending, self.parts) if function else None
            return (function, parked) if function and parked else None

        return await self._readers.run(reject)

    @property
    def calls(self) -> CallStatistics:
        """Calls of functions in the last hour. Raises DependencyUnavailable if calls are not counted."""
        if self._calls is None:
            raise DependencyUnavailable(
                "no Prometheus is configured for invocation metrics; set functionPrometheusUri in the "
                "environment's stack"
            )
        return self._calls

    async def ready(self) -> Mapping[str, str]:
        """Return `ok` or the problem for each dependency."""
        self.periodic_tasks.begin()
        return await self._dependencies.states()

    async def close(self, grace_seconds: float) -> None:
        """Finish accepted events within the grace period, and release all resources."""
        await self.periodic_tasks.close()
        await asyncio.gather(*self._unfinished)
        readers = self.builds, self.evidence, self.code, self.event_ways, self.function_logs, self._calls
        for part in (self.foreign_events, self._caller, self.parts.scheduler, self.durable_checks, *readers):
            if part:
                part.close()
        began = self.parts.system.monotonic()
        durable = asyncio.to_thread(self.durable_runs.close, grace_seconds)
        await asyncio.gather(self._events.close(grace_seconds), durable)
        self.runs.close()
        if self.parts.outbox:
            left = max(MIN_OUTBOX_SECONDS, grace_seconds - (self.parts.system.monotonic() - began))
            await asyncio.to_thread(self.parts.outbox.close, left)
        await asyncio.to_thread(self.collector.close)
        self._readers.close()
        self._dependencies.close()
        self.observations.close()
        self.parts.close()

    def _settle(self, stack: str) -> None:
        """Send the events that a stack's record has left, and remove them from it. Raises PlatformError."""

        def without_events(state: FunctionState) -> FunctionState:
            if not state.outbox:
                return state
            assert self.parts.outbox
            self.parts.outbox.send(stack, state)
            return replace(state, outbox=())

        settings, stacks = self.parts.settings, self.parts.stacks
        records.rewrite(
            stacks, settings, stack, without_events, lambda _: "lifecycle events sent", self.parts.system
        )
