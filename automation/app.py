"""The facade that the HTTP service uses. `automation.assembly` creates its dependencies."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final, cast

from automation import (
    audit_log,
    event_admission,
    event_processor,
    pending_plan_index,
    secret_rotation,
    tenant_usage,
)
from automation.adapters.kubernetes.task_cursor import DRIFT
from automation.background.drift_checker import Action, DriftChecker, Restoration, Restorer
from automation.background.environment_checks import ReadinessChecks
from automation.background.health_monitor import HealthMonitor
from automation.background.log_collector import FunctionLogCollector
from automation.background.task_failures import SharedTaskFailures
from automation.backlogs import Backlogs, FunctionQueues
from automation.builds.history import BuildQueries
from automation.builds.revision_code import CodeArchive
from automation.calls import delayed_events
from automation.calls.custom_events import CustomEventRouter, contains_events
from automation.calls.event_sources import EventSenders
from automation.calls.invoker import Invoker, ProcessExits, SignedInvocations, require_deployment
from automation.calls.messages import MIN_ERROR_STATUS, as_entry, direct_request, withheld_error
from automation.calls.state_cache import InvocationStateCache
from automation.calls.statistics import InvocationStatistics
from automation.calls.subscribers import Subscribers, SubscriptionWatcher
from automation.dependencies import Dependencies
from automation.durable.compatibility import CompatibilityChecker
from automation.durable.functions import DurableFunctions
from automation.durable.runs import DurableRuns
from automation.errors import BacklogFull, DependencyUnavailable, PlatformError
from automation.event_queues import EventQueues, Stats
from automation.events.field_readers import tenant_of
from automation.events.model import (
    BuildComplete,
    BuildFailed,
    BuildRequest,
    BuildStart,
    CustomEvent,
    Event,
    EventMeta,
    FunctionDeploy,
    FunctionEvent,
    FunctionId,
    Invocation,
    JobStart,
    Notice,
    Reply,
    ResponseEvent,
    ServiceDelete,
)
from automation.function_secrets import FunctionSecrets
from automation.function_stacks import records
from automation.function_stacks.function_list import Page, Query
from automation.functions import program, replies
from automation.functions.approval_policy import ApprovalOutcome
from automation.functions.build_queue import BuildQueue
from automation.functions.inputs import BuildAdmitted, Observation, TrialEnded
from automation.functions.plan_model import PendingApproval
from automation.functions.plan_summary import SummaryLine
from automation.functions.state import FunctionState
from automation.functions.status import Status
from automation.live_status import LiveStatus
from automation.logs.queries import CorrelatedLogs, FunctionLogs
from automation.logs.sources import BucketLogStore
from automation.metering.meter import UsageMeter
from automation.metering.report import UsageReports
from automation.outbox import cloudevents
from automation.outbox.outbox import EventRejected
from automation.periodic_tasks import BUILDS, LOGS, ROLLOUTS, RUNS, TRIALS, PeriodicTasks
from automation.provenance import ProvenanceQueries
from automation.requesters import requester
from automation.runs import store as run_list
from automation.runs import traces
from automation.runs.dropped_records import DroppedRecords
from automation.runs.invocation_history import RunFilter
from automation.runs.outcomes import RecentOutcomes
from automation.runs.pods import Peer
from automation.runs.receiver import RecordReceiver
from automation.runs.record import Run
from automation.runs.redaction import find_masked
from automation.runs.stopped_loops import StoppedLoops
from automation.runs.store import Runs
from automation.secret_changes import SecretChange
from automation.secret_rotation import SecretRotation
from automation.stages.manager import StageManager
from automation.stored_tokens import StoredTokens
from automation.threads import BoundedExecutor
from components.manifests import function_connections
from components.manifests.function_connections import FUNCTIONS
from components.settings.tenant_quotas import Quota
from monitor.events import Message

MIN_OUTBOX_SECONDS: Final = 0.5
"""Minimum time to send recorded events on shutdown, even after the grace period."""
MAX_PUBLISH_WAIT_SECONDS: Final = 1.0
"""How long a function's response waits for the Broker to accept the events that it returns."""


class Automation:
    """Processes events and serves queries about functions.

    Call coroutines from one event loop, and other methods from any thread. `assembly` adds the tasks to
    `periodic_tasks`.
    """

    def __init__(self, deps: Dependencies) -> None:
        settings, clock, system = deps.settings, deps.clock, deps.system
        self.deps = deps
        self.process_build_result: Callable[[Message], None] | None = None
        """Processes a result without the Broker, from a worker thread. The HTTP service sets it."""
        self.purge_dead_letters: Callable[[str], Awaitable[None]] | None = None
        """Deletes the dead letters of a tenant ID. The HTTP service sets it."""
        self.function_queues: FunctionQueues | None = None
        """Counts and purges the queues of functions. The HTTP service sets it."""
        self.charge_returned_events: delayed_events.Allowance = delayed_events.allow_all
        """Charges the events in a function's response. The HTTP service sets it."""
        self.periodic_tasks = PeriodicTasks(system=system)
        self.task_failures = SharedTaskFailures(self.periodic_tasks, deps.objects, clock, system)
        self._events = EventQueues(
            self.process_event,
            threads=settings.workers,
            limit=settings.queue_limit,
            tracer=deps.tracer,
            system=system,
        )
        self._readers = BoundedExecutor(system=system)
        self._pod_lookups = BoundedExecutor(what="events of this pod are being published", system=system)
        self._readiness = ReadinessChecks({"storage": deps.store.check, "state": deps.stacks.check}, system)
        self._background_tasks: set[asyncio.Task[None]] = set()
        """Follow-up work for invocations that have already responded."""

        stored_logs = None if deps.collected_logs else BucketLogStore(deps.objects, system)
        log_store = deps.collected_logs or BucketLogStore(deps.objects, system)
        self.builds = BuildQueries(deps.archive, deps.build_logs, self.state, system=system)
        self.code = CodeArchive(deps.store, deps.storage_quota, self.state, settings, system)
        self.process_exits = ProcessExits(deps.pod_logs.pods, system)
        self.correlated_logs = CorrelatedLogs(deps.pod_logs, log_store, deps.function_list, system)
        self.provenance = ProvenanceQueries(deps.objects, self.state, system)
        self.function_logs = FunctionLogs(deps.pod_logs, self.state, log_store, system)
        self.runs = Runs(deps.runs, system)
        self.records = RecordReceiver(
            buffer=deps.history_buffer,
            history=deps.invocation_history,
            runs=deps.runs,
            dropped=DroppedRecords(deps.objects, system),
            get_state=self.state,
            list_pods=deps.pod_logs.pods,
            is_local=settings.environment == "local",
            now=clock,
            system=system,
        )
        self.meter = (
            UsageMeter(deps.objects, deps.pod_lifetimes, settings.tenants.usage_days, clock, system)
            if deps.pod_lifetimes
            else None
        )
        self.usage_reports = UsageReports(deps.objects, clock, system)
        self.health_monitor = HealthMonitor(
            stacks=deps.stacks,
            services=deps.services,
            function_list=deps.function_list,
            runs=deps.runs,
            clock=clock,
            process_exits=self.process_exits,
        )
        self._statistics = InvocationStatistics(deps.calls, system) if deps.calls else None
        self.audit_log = audit_log.AuditLog(
            deps.objects,
            deps.outbox.audit_sink if deps.outbox else None,
            partial(self._start_task, audit_log.TASK),
            clock,
            system,
        )
        self._stored_tokens = (
            StoredTokens(deps.token_storage, self._require_token_quota, system)
            if deps.token_storage
            else None
        )
        self._secrets = (
            FunctionSecrets(
                deps.secret_storage,
                deps.objects,
                deps.quotas,
                deps.secret_owners.require_for_function,
                system,
            )
            if deps.secret_storage
            else None
        )
        continue_rotations = partial(self._start_task, secret_rotation.TASK)
        self._rotation = (
            SecretRotation(deps, self._secrets, self.audit_log, self.handle, continue_rotations)
            if self._secrets
            else None
        )

        self.stages = StageManager(deps, self.handle, self._delete_secrets, self._delete_dead_letters)
        self.subscribers = Subscribers(
            settings.functions.shared_sources, isolates_tenants=settings.tenants.isolation
        )
        self.subscriptions = SubscriptionWatcher(deps.subscriptions, self.subscribers, system)
        event_ports = deps.broker, self.subscriptions, deps.triggers, deps.dead_letters
        senders = EventSenders(deps.function_list.find_by_name, system)
        send_soon = partial(self._start_task, delayed_events.TASK)
        self.delayed_events = delayed_events.DelayedEvents(
            deps.objects,
            deps.task_cursor(delayed_events.TASK),
            lambda *args, **options: self.charge_returned_events(*args, **options),
            send_soon,
            clock,
            system,
        )
        self._stopped_loops = StoppedLoops(system)
        on_loop = self._record_stopped_loop if settings.functions.loop_detection else None
        self.foreign_events = CustomEventRouter(
            self.subscribers, senders, self.delayed_events, *event_ports, system, on_loop=on_loop
        )
        ports = deps.functions, deps.runs, deps.broker, settings, deps.objects
        self.durable_functions = durable = DurableFunctions(
            self.state, deps.function_list.find_by_name, *ports, system
        )
        seconds = settings.call_seconds
        self.durable_runs = DurableRuns(durable.executions, durable, seconds, deps.not_durable, system)
        self.durable_checks = CompatibilityChecker(durable, self.state, system)
        self._invocation_states = InvocationStateCache(self.state, system)
        caller_ports = self._invocation_states.get, deps.broker, deps.functions, self.process_exits, clock
        self._caller = Invoker(
            *caller_ports,
            seconds=seconds,
            durable=durable,
            require_trigger=deps.triggers.require_ready,
            checks_responses=settings.tenants.isolation,
            system=system,
        )
        self._signed_calls = SignedInvocations(deps.objects, clock, seconds=2 * seconds, system=system)
        self.job_runs = deps.job_runs
        self.backlogs = Backlogs(
            settings, deps.delivery_reports, deps.topology, lambda: self.function_queues, self.state, system
        )
        self.observations = LiveStatus(
            settings=settings,
            stacks=deps.stacks,
            function_list=deps.function_list,
            build_queue=deps.build_queue,
            addresses=deps.addresses,
            rollouts=deps.rollouts,
            triggers=deps.triggers,
            backlogs=self.backlogs,
            call_counts=deps.call_counts,
            clock=clock,
            system=system,
            runs=self.runs,
            outcomes=RecentOutcomes(deps.invocation_history, deps.runs, system),
            durable=self.durable_runs,
            job_runs=self.job_runs,
            process_exits=self.process_exits,
        )

        collector_ports = (
            deps.runs.add,
            self.state,
            deps.task_cursor(LOGS),
            clock,
            deps.invocation_history.add,
        )
        self.collector = FunctionLogCollector(deps.pod_logs, stored_logs, *collector_ports, system)
        if deps.outbox:
            deps.outbox.start(self._flush_outbox)

        self.drift = DriftChecker(
            settings=settings.drift,
            stacks=deps.stacks,
            clock=clock,
            system=system,
            cursor=deps.task_cursor(DRIFT),
            apply=self.process_observation,
        )
        self._restorer = Restorer(
            self.state,
            deps.revision_code,
            differences=deps.stacks.drift,
            apply=self.process_observation,
            repository=settings.image_repository,
            look=deps.rollouts.observe_function,
            triggers=deps.triggers,
            has_image=deps.images.has_image,
            jobs=deps.builds.job_names,
        )

    def process_event(self, event: FunctionEvent, superseded: tuple[EventMeta, ...] = ()) -> Reply:
        """Process one event that changes a function. Raises PlatformError."""
        try:
            with (
                event_admission.admit_to_stage(event, self.deps) as (admitted, notes),
                self.backlogs.purge_deleted(admitted),
            ):
                return event_processor.process_event(admitted, superseded, self.deps).with_notes(notes)
        finally:
            self._invocation_states.invalidate(event.function)

    def process_observation(self, function: FunctionId, observation: Observation, version: str = "") -> bool:
        """Apply an observation. See `event_processor.process_observation`."""
        try:
            return event_processor.process_observation(function, observation, self.deps, version)
        finally:
            self._invocation_states.invalidate(function)

    def admit_build(self, function: FunctionId, job_name: str) -> bool:
        """Start the queued build of this Job. Return False if it is not queued. Raises PlatformError."""
        deadline = self.deps.settings.build.deadline_seconds
        return self.process_observation(function, BuildAdmitted(job_name=job_name, deadline_seconds=deadline))

    async def find_build_pod(self, name: str) -> Mapping[str, Any] | None:
        """Return a build's pod, or None if there is none of this name. Raises PlatformError."""
        return await self._readers.run(lambda: self.deps.builds.find_pod(name), requester())

    def report_build(self, result: Message) -> None:
        """Report the result of a build whose monitor has not. Raises PlatformError."""
        if not self.deps.settings.tenants.isolation:
            self.deps.builds.report(result)
        elif self.process_build_result:
            self.process_build_result(result)
        else:
            raise DependencyUnavailable("the control plane has not started yet")

    async def publish_build_result(self, event: BuildComplete | BuildFailed, result: Message) -> None:
        """Send the Broker a result that did not come from it. Raises PlatformError.

        A result that is not recorded is not sent, because the control plane would reject the Broker's copy.
        """

        def publish() -> None:
            if self.state(event.function).has_handled(event.meta):
                self.deps.builds.report(result)

        await self._readers.run(publish, requester())

    def end_trial(self, function: FunctionId, ended: TrialEnded) -> bool:
        """Record a replay test's verdict and wake the rollout watcher. Raises PlatformError."""
        changed = self.process_observation(function, ended)
        self.periodic_tasks.trigger_from_thread(ROLLOUTS)
        return changed

    def state(self, function: FunctionId) -> FunctionState:
        """Return a function's recorded state, which is absent if it is unknown. Raises PlatformError."""
        return self.deps.state(function)

    async def resolve(self, function: FunctionId) -> FunctionId:
        """Return the ID with the name of the function's objects. Raises PlatformError."""
        if resolved := self.deps.names.find_cached(function):
            return resolved
        return await self._readers.run(lambda: self.deps.names.resolve(function), requester(function.owner))

    @property
    def stats(self) -> Stats:
        """Current statistics of the event queues."""
        return self._events.stats

    async def handle(self, event: Event) -> Reply:
        """Process an event, and return the reply once its result is recorded.

        Events of one function are processed in call order. Raises PlatformError.
        """
        if event.function and event.meta.source == cloudevents.source(event.function):
            return replies.sent_by_platform(event.meta)
        if isinstance(event, Notice):
            if event.meta.dry_run:
                return replies.planned_notice(event)
            if event.execution and self.deps.scheduler:
                await self.deps.scheduler.report(event.execution)
            return replies.acknowledged(event.kind)
        if isinstance(event, Invocation):
            return await self._signed_calls.run_once(event.meta, partial(self._invoke, event))
        if isinstance(event, JobStart):
            return await self._start_job(event)
        if isinstance(event, CustomEvent):
            return await self._signed_calls.run_once(event.meta, partial(self._publish, event))
        event = event_admission.check_spec(event, self.deps.settings)
        self.periodic_tasks.start()
        chain = self.foreign_events.preview_routing(event) if isinstance(event, FunctionDeploy) else []
        reply = await self._events.submit(event)
        if chain:
            chain_lines = [SummaryLine(about="events", text=text).as_json() for text in chain]
            summary = [*cast(list[object], reply.fields.get("summary", [])), *chain_lines]
            reply = replace(reply, fields={**reply.fields, "events": chain, "summary": summary})
        if not event.meta.dry_run:
            settings = self.deps.settings
            if isinstance(event, ServiceDelete):
                # Check the state, because the event may be late, a duplicate or pending approval.
                state = await self._readers.run(lambda: self.state(event.function), requester())
                if state.is_gone:
                    await self.durable_runs.stop_all(event.function)
            build_started = isinstance(event, BuildRequest) and reply.status == replies.STARTED
            if settings.build_limits.are_set and not build_started:
                self.periodic_tasks.trigger(BUILDS)  # a build was queued, or a build slot was freed
            if reply.status in replies.ROLLED_OUT or (build_started and settings.pushes_images):
                self.periodic_tasks.trigger(ROLLOUTS)
            if reply.status == replies.HELD or (build_started and settings.pushes_images):
                self.periodic_tasks.trigger(TRIALS)
        return reply

    async def _start_job(self, event: JobStart) -> Reply:
        """Start a Job run. If the function has not enabled Jobs, only acknowledge the event."""
        reply = await self._readers.run(lambda: self.job_runs.start(event), requester())
        if reply is None:
            reason = f"Jobs are not enabled for {event.function}: add `jobs: {{}}` to its spec"
            return replace(
                replies.acknowledged("job.start"), message=f"job.start was acknowledged but not run: {reason}"
            )
        self.periodic_tasks.start()
        self.periodic_tasks.trigger(RUNS)
        return reply

    async def cancel_run(self, run: Run, by: str) -> bool:
        """Cancel a Job run. Return False if it has ended. Raises PlatformError."""
        return await self._readers.run(lambda: self.job_runs.cancel(run, by), requester())

    async def retry_run(self, run: Run, by: str) -> None:
        """Start a Job run again. Raises PlatformError."""
        await self._readers.run(lambda: self.job_runs.retry(run, by), requester())
        self.periodic_tasks.trigger(RUNS)

    async def _publish(self, event: CustomEvent) -> Reply:
        """Publish an event to the Broker, and reply with the subscribers in its tenant."""
        subscribers = await self.foreign_events.subscribers_of(event.attributes)
        if not subscribers:
            raise self.foreign_events.no_subscriber_error(event.attributes)
        tenant = tenant_of(event.attributes)
        if not event.meta.dry_run:
            await self.foreign_events.publish(event)
        return replies.event_published(
            event.meta, [str(subscriber) for subscriber in subscribers if subscriber.third_party_id == tenant]
        )

    async def _invoke(self, event: Invocation) -> Reply:
        is_scheduled = "schedule" in event.metadata and not event.waits
        if is_scheduled and (
            job_reply := await self._readers.run(lambda: self.job_runs.start_scheduled(event), requester())
        ):
            self.periodic_tasks.trigger(RUNS)
            return job_reply
        reply = await self._caller.invoke(event)
        if reply.answer and reply.answer.status >= MIN_ERROR_STATUS:
            self._run_in_background(self._record_failed_invocation(event, reply.answer))
        elif reply.answer and contains_events(reply.answer):
            # Wait briefly, so that a crash loses no events and a slow Broker blocks no response.
            publishing = self._run_in_background(self._publish_returned_events(event, reply.answer))
            await asyncio.wait([publishing], timeout=MAX_PUBLISH_WAIT_SECONDS)
        return reply

    async def may_invoke(self, address: str, third_party_id: str) -> bool:
        """Return whether a pod is a function that may invoke a tenant's functions.

        The local platform allows all invocations, because its functions share one address. Raises
        PlatformError.
        """
        if self.deps.settings.environment == "local":
            return True
        pods = await self._pod_lookups.run(lambda: self.deps.pod_logs.pods(None, address), address)
        return any(
            FunctionId.from_labels(pod).third_party_id == third_party_id
            and FUNCTIONS in function_connections.names_from_labels(pod["metadata"]["labels"])
            for pod in pods
        )

    async def is_pod_of(self, peer: Peer, function: FunctionId) -> bool:
        """Return whether a request comes from one of a function's pods. Raises PlatformError.

        The local platform trusts every request, because its functions share one address.
        """
        if self.deps.settings.environment == "local":
            return True
        if peer.service_account:
            return peer.service_account == (await self.resolve(function)).name
        return bool(
            await self._pod_lookups.run(lambda: self.deps.pod_logs.pods(function, peer.address), peer.address)
        )

    async def delivery_settings(self, function: FunctionId) -> dict[str, object]:
        """Return how the consumer delivers a function's events. Raises PlatformError."""
        state = await self._readers.run(lambda: self.state(function), requester(function.owner))
        return program.delivery_settings(state, require_deployment(state), self.deps.settings)

    async def start_durable_run(self, invocation: Invocation) -> Reply:
        """Start a durable run for an event that names the function. Raises PlatformError."""
        return await self._caller.start_durable_run(invocation)

    def _start_task(self, name: str) -> None:
        """Run a periodic task now, even if no request has started the tasks yet."""
        self.periodic_tasks.start()
        self.periodic_tasks.trigger(name)

    def _run_in_background(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task that only `close` waits for."""
        task = asyncio.create_task(work)
        self._background_tasks.add(task)
        task.add_done_callback(self._background_tasks.discard)
        return task

    async def _publish_returned_events(self, invocation: Invocation, response: ResponseEvent) -> None:
        """Publish the events in a function's response, or record why that failed."""
        try:
            await self.foreign_events.route_response(invocation, response)
        except PlatformError as error:
            name = (await self.resolve(invocation.function)).name
            reason = f"the events that the function returned were not delivered: {error.message}"
            await self._record_failed_invocation(
                invocation, withheld_error(invocation, name, reason, self.deps.system.now())
            )

    async def _record_failed_invocation(self, invocation: Invocation, response: ResponseEvent) -> None:
        """Record a failed invocation with its event."""
        self.periodic_tasks.trigger(LOGS)
        entry = as_entry(invocation, response, self.deps.system.now())
        await self.runs.add(entry, None if invocation.is_bytes else direct_request(invocation, None).body)

    def _record_stopped_loop(self, function: FunctionId, attributes: Mapping[str, str], reason: str) -> None:
        if entry := self._stopped_loops.sample(function, attributes, reason):
            self._run_in_background(self.runs.add(entry))

    async def probe_broker(self) -> str:
        """Send the Broker an event without subscribers. Return the error, or an empty string."""
        try:
            await self._readers.run(
                lambda: self.deps.broker.send(cloudevents.probe_event(self.deps.system)), requester()
            )
        except (BacklogFull, DependencyUnavailable, EventRejected) as error:
            return str(error)
        return ""

    async def probe_registry(self) -> str:
        """Return why the image registry is unavailable, or an empty string."""
        try:
            await self._readers.run(self.deps.images.check, requester())
        except DependencyUnavailable as error:
            return str(error)
        return ""

    async def build_queue(self) -> BuildQueue:
        """Return all queued and running builds, cached for a few seconds. Raises DependencyUnavailable."""
        return await self._readers.run(self.deps.build_queue.read, requester())

    async def describe(self, function: FunctionId) -> Mapping[str, Any] | None:
        """Return a function's recorded state as JSON, or None if it has none. Raises PlatformError."""
        return await self.observations.describe(function)

    async def check_drift(self, function: FunctionId) -> Mapping[str, Any] | None:
        """Check a function for drift, repair it if the policy allows, and return its description.

        Raises PlatformError.
        """
        await self._readers.run(lambda: self.drift.check(function), requester())
        return await self.describe(function)

    async def plan_restoration(self, function: FunctionId) -> Restoration:
        """Plan how to restore a function whose objects or image are missing. Raises PlatformError."""
        return await self._readers.run(lambda: self._restorer.plan(function), requester())

    async def restore(self, function: FunctionId, meta: EventMeta, *, renew: bool = False) -> Restoration:
        """Restore a function and return what was done. A rebuild uses the envelope `meta`.

        `renew` applies the environment's current settings, even to a running function. Raises PlatformError.
        """
        restoration = await self._readers.run(
            lambda: self._restorer.restore(function, renew=renew), requester()
        )
        if restoration.action is Action.BUILD:
            await self.handle(BuildStart.rebuild(meta, function, restoration.revision, restoration.why))
        elif restoration.action is Action.HEAL:
            self.periodic_tasks.trigger(ROLLOUTS)
        return restoration

    async def status(self, description: Mapping[str, Any]) -> Status:
        """Return a function's current status. `description` is the result of `describe`."""
        return await self.observations.status(description)

    async def list_functions(self, query: Query) -> Page:
        """Return one page of the list of functions, each with its status. Raises PlatformError."""
        return await self.observations.page(query)

    async def read_tenant_usage(self, tenant: str) -> Mapping[str, Counter[str]]:
        """Return what a tenant, or each tenant, uses of its quotas. Raises PlatformError."""
        deps = self.deps
        sources = deps.quotas, deps.storage_quota, deps.build_queue, deps.job_runs, deps.objects
        return await self._readers.run(lambda: tenant_usage.read_usage(tenant, *sources), requester())

    async def list_invocations(self, query: run_list.Query, invocation_filter: RunFilter) -> run_list.Page:
        """Return one page of runs merged with the invocation history. Raises PlatformError."""
        return await self._readers.run(
            lambda: self.deps.invocation_history.page(query, invocation_filter), requester()
        )

    async def find_trace(self, run: Run) -> traces.Trace:
        """Return the runs that share a run's correlation ID and tenant. Raises PlatformError."""
        sources = self.deps.function_list, self.deps.runs, self.deps.invocation_history
        return await self._readers.run(lambda: traces.find_trace(run, *sources), requester())

    async def count_dropped_records(self, query: run_list.Query) -> int:
        """Return how many invocation records were dropped in the last day. Raises PlatformError."""
        return await self._readers.run(lambda: self.records.count_dropped(query), requester())

    async def find_invocation(self, id_prefix: str, *, with_data: bool) -> Run | None:
        """Return the recorded invocation with this ID prefix, or None. Raises PlatformError."""
        return await self._readers.run(
            lambda: self.deps.invocation_history.find(id_prefix, with_data=with_data), requester()
        )

    async def replay_test_results(
        self, function: FunctionId, trial: str, *, with_data: bool
    ) -> list[Mapping[str, Any]]:
        """Return the result of each invocation in a replay test. Raises PlatformError."""
        return await self._readers.run(
            lambda: self.deps.invocation_history.report(function, trial, with_data=with_data), requester()
        )

    async def find_masked(self, functions: Iterable[FunctionId]) -> frozenset[FunctionId]:
        """Return the functions whose data needs the `data` permission everywhere. Raises Saturated."""
        return await self._readers.run(
            lambda: find_masked(functions, self.state, self.deps.settings), requester()
        )

    async def list_plans(self, query: pending_plan_index.Query) -> pending_plan_index.Page:
        """Return one page of the plans that wait for approval. Raises PlatformError."""
        return await self._readers.run(lambda: self.deps.plans.page(query), requester())

    async def find_plan_tenants(self, plan_id: str) -> set[str]:
        """Return the tenants of the unexpired plans with an ID. Raises PlatformError."""
        return await self._readers.run(lambda: self.deps.plans.find_tenants(plan_id), requester())

    async def plan_end_reason(self, plan_id: str) -> str:
        """Return why a plan was not applied, or an empty string if unknown. Raises PlatformError."""
        return await self._readers.run(lambda: self.deps.plans.end_reason(plan_id), requester())

    async def store_plan_event(self, plan_id: str, message: bytes) -> None:
        """Store the event of a plan that waits for approval. Raises DependencyUnavailable."""
        await self._readers.run(lambda: self.deps.plans.store_event(plan_id, message), requester())

    async def read_plan_event(self, plan_id: str) -> bytes | None:
        """Return the stored event of a plan, or None. Raises PlatformError."""
        return await self._readers.run(lambda: self.deps.plans.read_event(plan_id), requester())

    async def reject_plan(
        self, plan_id: str, outcome: ApprovalOutcome
    ) -> tuple[FunctionId, PendingApproval] | None:
        """Reject a plan and return it, or return None if it is not pending. Raises PlatformError."""

        def reject() -> tuple[FunctionId, PendingApproval] | None:
            function = self.deps.plans.function_of(plan_id)
            parked = self.deps.planner.reject(function, plan_id, outcome) if function else None
            return (function, parked) if function and parked else None

        return await self._readers.run(reject, requester())

    @property
    def calls(self) -> InvocationStatistics:
        """Invocation statistics for the last hour. Raises DependencyUnavailable without metrics."""
        if self._statistics is None:
            raise DependencyUnavailable(
                "no Prometheus is configured for invocation metrics; set functionPrometheusUri in the "
                "environment's stack"
            )
        return self._statistics

    @property
    def stored_tokens(self) -> StoredTokens:
        """The tokens that users have created. Raises DependencyUnavailable without a storage."""
        if self._stored_tokens is None:
            raise DependencyUnavailable("this control plane has no storage for tokens")
        return self._stored_tokens

    @property
    def secrets(self) -> FunctionSecrets:
        """The Secrets of functions. Raises DependencyUnavailable without a storage."""
        if self._secrets is None:
            raise DependencyUnavailable("this control plane has no storage for secrets")
        return self._secrets

    @property
    def secret_rotation(self) -> SecretRotation:
        """Changes secrets. Raises DependencyUnavailable without a storage."""
        if self._rotation is None:
            raise DependencyUnavailable("this control plane has no storage for secrets")
        return self._rotation

    async def find_secret_change(self, change_id: str) -> SecretChange | None:
        """Return a change of secrets that needed an approval or restarts. Raises PlatformError."""
        return await self._readers.run(lambda: self.deps.secret_changes.find(change_id), requester())

    async def ready(self) -> Mapping[str, str]:
        """Return `ok` or the problem for each dependency."""
        self.periodic_tasks.start()
        return await self._readiness.states()

    async def close(self, grace_seconds: float) -> None:
        """Finish accepted events within the grace period, and release all resources."""
        await self.periodic_tasks.close()
        await asyncio.gather(*self._background_tasks)
        readers = (
            self.builds,
            self.provenance,
            self.code,
            self.correlated_logs,
            self.function_logs,
            self._statistics,
            self.audit_log,
            self._stored_tokens,
            self._secrets,
            self._rotation,
            self.stages,
            self.backlogs,
            self.usage_reports,
        )
        for component in (
            self.foreign_events,
            self._caller,
            self.deps.scheduler,
            self.durable_checks,
            *readers,
        ):
            if component:
                component.close()
        started = self.deps.system.monotonic()
        durable = asyncio.to_thread(self.durable_runs.close, grace_seconds)
        records_stored = asyncio.to_thread(self.records.close, grace_seconds)
        usage_stored = [asyncio.to_thread(self.meter.close)] if self.meter else []
        await asyncio.gather(self._events.close(grace_seconds), durable, records_stored, *usage_stored)
        self.runs.close()
        if self.deps.outbox:
            remaining_seconds = max(
                MIN_OUTBOX_SECONDS, grace_seconds - (self.deps.system.monotonic() - started)
            )
            await asyncio.to_thread(self.deps.outbox.close, remaining_seconds)
        await asyncio.to_thread(self.collector.close)
        self._readers.close()
        self._pod_lookups.close()
        self._readiness.close()
        self.observations.close()
        self.deps.close()

    async def _delete_secrets(self, tenant_id: str, functions: Collection[FunctionId]) -> None:
        if self._rotation:
            await self._rotation.delete_all(tenant_id, functions)

    async def _delete_dead_letters(self, tenant_id: str) -> None:
        if self.purge_dead_letters:
            await self.purge_dead_letters(tenant_id)

    def _require_token_quota(self, tenant: str, existing: int) -> None:
        self.deps.quotas.require(tenant, Quota.TOKENS, 1, existing)

    def _flush_outbox(self, stack: str) -> None:
        """Send the unsent events in a stack's record, then remove them. Raises PlatformError."""

        def without_events(state: FunctionState) -> FunctionState:
            if not state.outbox:
                return state
            assert self.deps.outbox
            self.deps.outbox.send(stack, state)
            return replace(state, outbox=())

        settings, stacks = self.deps.settings, self.deps.stacks
        records.rewrite(
            stacks, settings, stack, without_events, lambda _: "lifecycle events sent", self.deps.system
        )
