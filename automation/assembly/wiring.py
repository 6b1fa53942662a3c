"""Creates the components of one replica, and connects them to each other."""

from functools import partial

from automation.adapters.kubernetes.task_cursor import DRIFT
from automation.app import Automation
from automation.builds.queries import BuildQueries
from automation.builds.uploads import CodeArchive
from automation.callbacks import stored_callbacks
from automation.callbacks.callback_requests import Receiver
from automation.callbacks.failure_causes import FailureCauses
from automation.callbacks.outcome_callbacks import OutcomeCallbacks
from automation.concurrency.resources import Resources
from automation.concurrency.threads import BoundedExecutor
from automation.dependencies import Dependencies
from automation.durable.compatibility import CompatibilityChecker
from automation.durable.functions import DurableFunctions
from automation.durable.runs import DurableRuns
from automation.events.outbox_events import Kind
from automation.functions.failure_groups import FILTER_FAILED, LOOP_STOPPED
from automation.functions.waiting_outcomes import FULL_SHARE
from automation.invocations import delayed_events
from automation.invocations.custom_events import CustomEventRouter
from automation.invocations.event_sources import EventSenders
from automation.invocations.fan_outs import FanOuts
from automation.invocations.function_lookups import FunctionLookups
from automation.invocations.invocation_handler import InvocationHandler
from automation.invocations.invoker import Invoker
from automation.invocations.process_exits import ProcessExits
from automation.invocations.signed_invocations import SignedInvocations
from automation.invocations.state_cache import FunctionStateCache
from automation.invocations.statistics import InvocationStatistics
from automation.invocations.stored_events import StoredEvents
from automation.invocations.subscribers import Subscribers
from automation.invocations.subscription_watcher import SubscriptionWatcher
from automation.invocations.trigger_lifecycle import TriggerLifecycle
from automation.logs.event_logs import CorrelatedLogs
from automation.logs.log_collector import FunctionLogCollector
from automation.logs.queries import FunctionLogs
from automation.logs.stage_logs import StageLogs
from automation.metering.meter import UsageMeter
from automation.metering.report import UsageReports
from automation.outbox import audit_log
from automation.periodic.periodic_tasks import LOGS, PeriodicTasks
from automation.periodic.task_failures import SharedTaskFailures
from automation.periodic.task_leases import TaskLease
from automation.policies import secret_rotation
from automation.policies.deleted_data import DeletedData
from automation.policies.secret_rotation import SecretRotation
from automation.provenance.store import ProvenanceQueries
from automation.repair.drift_checker import DriftChecker
from automation.repair.restoration import Restorer
from automation.runs.dropped_records import DroppedRecords
from automation.runs.outcomes import RecentOutcomes
from automation.runs.receiver import RecordReceiver
from automation.runs.skipped_events import SkippedEvents
from automation.runs.store import Runs
from automation.secrets.function_secrets import FunctionSecrets
from automation.secrets.stored_tokens import StoredTokens
from automation.stages.manager import StageManager
from automation.status import crash_loops, late_schedules, schedules
from automation.status.backlogs import Backlogs
from automation.status.health_monitor import HealthMonitor
from automation.status.live_status import LiveStatus
from automation.status.readiness_checks import ReadinessChecks
from automation.status.tenant_usage import TenantUsage
from automation.tenants import deletion
from automation.tenants.held_events import HeldEvents
from automation.tenants.manager import TenantManager
from automation.tenants.suspension import Suspensions
from automation.updates.event_queues import EventQueues
from components.manifests.rabbitmq_cluster import SIZES


def create_automation(deps: Dependencies) -> Automation:
    """Return a replica without periodic tasks. Its components call back into its methods."""
    automation = Automation(deps)
    settings, clock, system = deps.settings, deps.clock, deps.system
    automation.periodic_tasks = PeriodicTasks(system=system)
    automation.task_failures = SharedTaskFailures(automation.periodic_tasks, deps.objects, clock, system)
    automation.request_handlers = Resources()
    close_first, close_last = automation.request_handlers.add, deps.resources.add
    start_task = automation.periodic_tasks.start_and_trigger
    automation.readers = close_last(BoundedExecutor(system=system))
    identity = close_last(deps.pod_identity(deps.pod_logs.pods, system))
    state_readers = close_last(BoundedExecutor(what="functions are being read", system=system))
    automation.states = FunctionStateCache(deps.names.read, state_readers, system)
    automation.subscribers = Subscribers(
        settings.functions.shared_sources,
        isolates_tenants=settings.tenants.isolation,
        on_error=lambda *error: automation.invocations.record_skipped_event(FILTER_FAILED, *error),
    )
    automation.lookups = FunctionLookups(
        settings,
        deps.names,
        automation.states,
        automation.subscribers,
        identity,
        automation.readers,
        deps.capacity,
    )
    automation.readiness = close_last(
        ReadinessChecks({"storage": automation.check_storage, "state": deps.stacks.check}, system)
    )

    # Changes of functions, secrets and stages.
    automation.event_queues = EventQueues(
        automation.process_event,
        threads=settings.workers,
        limit=settings.queue_limit,
        tracer=deps.tracer,
        system=system,
    )
    automation.held_events = HeldEvents(deps)
    automation.stored_callbacks = stored_callbacks.StoredCallbacks(
        deps.objects,
        deps.task_cursor(stored_callbacks.TASK),
        {Receiver.BACKEND: deps.outcome_sink, Receiver.SCHEDULER: deps.scheduler},
        int(FULL_SHARE * SIZES.get(settings.environment, SIZES["dev"]).backlog_bytes),
        partial(start_task, stored_callbacks.TASK),
        system,
    )
    close_first(automation.stored_callbacks)
    automation.backlogs = Backlogs(
        settings,
        deps.delivery_reports,
        deps.topology,
        lambda: automation.function_queues,
        deps.state,
        automation.held_events,
        automation.stored_callbacks,
        system,
    )
    close_first(automation.backlogs)
    audit_sink = deps.outbox.find_sink(Kind.AUDIT) if deps.outbox else None
    automation.audit_log = close_first(
        audit_log.AuditLog(deps.objects, audit_sink, partial(start_task, audit_log.TASK), clock, system)
    )
    automation.stored_tokens = close_first(
        StoredTokens(deps.token_storage, automation.require_token_quota, system)
    )
    require_owner = deps.secret_owners.require_for_function
    automation.secrets = close_first(
        FunctionSecrets(deps.secret_storage, deps.objects, deps.quotas, require_owner, deps.state, system)
    )
    continue_rotations = partial(start_task, secret_rotation.TASK)
    automation.secret_rotation = close_first(
        SecretRotation(deps, automation.secrets, automation.audit_log, automation.handle, continue_rotations)
    )
    automation.stages = close_first(
        StageManager(
            deps, automation.handle, automation.secret_rotation.delete_all, automation.delete_dead_letters
        )
    )
    if deps.outbox:
        deps.outbox.start(automation.flush_outbox, automation.audit_log.store)

    # Builds, logs, runs and usage.
    automation.builds = close_first(BuildQueries(deps.archive, deps.build_logs, deps.state, system=system))
    automation.code = close_first(CodeArchive(deps.store, deps.storage_quota, deps.state, settings, system))
    automation.provenance = close_first(ProvenanceQueries(deps.objects, deps.state, system))
    log_store = deps.collected_logs or deps.bucket_logs
    automation.correlated_logs = close_first(
        CorrelatedLogs(deps.pod_logs, log_store, deps.function_list, system)
    )
    automation.function_logs = close_first(FunctionLogs(deps.pod_logs, deps.state, log_store, system))
    automation.stage_logs = StageLogs(automation.function_logs, deps.function_list, system)
    automation.collector = (
        None
        if deps.collected_logs
        else FunctionLogCollector(
            deps.pod_logs, deps.bucket_logs, deps.state, deps.task_cursor(LOGS), clock, system
        )
    )
    automation.runs = Runs(deps.runs, system)
    automation.process_exits = ProcessExits(deps.poll_pods, system)
    automation.crash_loops = crash_loops.CrashLoops(
        list_pods=deps.poll_pods,
        process_exits=automation.process_exits,
        cursor=deps.task_cursor(crash_loops.TASK),
        system=system,
    )
    automation.records = RecordReceiver(
        buffer=deps.history_buffer,
        history=deps.invocation_history,
        runs=deps.runs,
        dropped=DroppedRecords(deps.runs.budget),
        get_state=automation.states.get_with_rollout,
        list_pods=deps.pod_logs.pods,
        identity=identity,
        on_completion=automation.crash_loops.record_completion,
        now=clock,
        system=system,
    )
    automation.meter = (
        UsageMeter(deps.objects, deps.pod_lifetimes, settings.tenants.usage_days, clock, system)
        if deps.pod_lifetimes
        else None
    )
    automation.usage_reports = close_first(UsageReports(deps.objects, clock, system))
    automation.tenant_usage = TenantUsage(
        quotas=deps.quotas,
        storage_quota=deps.storage_quota,
        build_queue=deps.build_queue,
        job_runs=deps.job_runs,
        objects=deps.objects,
    )
    automation.statistics = close_first(InvocationStatistics(deps.calls, system) if deps.calls else None)
    automation.deleted_data = DeletedData(
        deps, automation.secrets, automation.backlogs.purge_dead_letters, automation.statistics
    )
    is_cluster = settings.environment != "local"
    deps.observers += (
        automation.deleted_data,
        TriggerLifecycle(
            deps.triggers, automation.backlogs.read_queued, system, has_other_replicas=is_cluster
        ),
    )

    # Invocations.
    automation.subscriptions = SubscriptionWatcher(
        deps.subscriptions, automation.subscribers, automation.states, system
    )
    automation.delayed_events = delayed_events.DelayedEvents(
        deps.objects,
        deps.task_cursor(delayed_events.TASK),
        lambda *args, **options: automation.charge_returned_events(*args, **options),
        partial(start_task, delayed_events.TASK),
        clock,
        system,
    )
    senders = EventSenders(deps.function_list.find_by_name, system)
    automation.stored_events = close_first(
        StoredEvents(deps.objects, deps.volume.has_room_for_event_data, system)
    )
    # During a switch of the delivery mode, Triggers may deliver what the consumer has queued.
    stores_data = settings.delivery.eventing_stored_data and not settings.triggers
    stored_events = automation.stored_events if stores_data else None
    find_ordered = automation.subscribers.find_ordered
    fan_outs = FanOuts(deps.fan_out, stored_events, find_ordered) if deps.fan_out else None
    automation.custom_events = CustomEventRouter(
        subscribers=automation.subscribers,
        senders=senders,
        delayed=automation.delayed_events,
        broker=deps.broker,
        watcher=automation.subscriptions,
        triggers=deps.triggers,
        dead_letters=deps.dead_letters,
        system=system,
        on_loop=lambda *loop: automation.invocations.record_skipped_event(LOOP_STOPPED, *loop),
        must_wait=lambda function: (
            not (
                automation.stored_callbacks.may_run(function.owner)
                or deps.tenants.get(function.owner).suspends(function)
            )
        ),
        defer=automation.held_events.defer,
        fan_outs=fan_outs,
        sends_to_consumer=settings.sends_to_consumer,
        keeps_order=settings.keeps_order,
    )
    close_first(automation.custom_events)
    automation.durable_functions = durable = DurableFunctions(
        find_state=deps.state,
        find_by_name=deps.function_list.find_by_name,
        functions=deps.functions,
        store=deps.runs,
        broker=deps.broker,
        settings=settings,
        journals=deps.objects,
        find_shortage=deps.capacity.find,
        tenants=deps.tenants,
        system=system,
    )
    seconds = settings.call_seconds
    automation.durable_runs = DurableRuns(durable.executions, durable, seconds, system)
    automation.durable_checks = close_first(CompatibilityChecker(durable, deps.state, system))
    automation.invoker = Invoker(
        find_state=automation.find_invocable,
        broker=deps.broker,
        functions=deps.functions,
        process_exits=automation.process_exits,
        now=clock,
        seconds=seconds,
        durable=durable,
        require_trigger=deps.triggers.require_ready,
        find_shortage=deps.capacity.find,
        is_ordered=automation.lookups.is_ordered,
        keeps_order=settings.keeps_order,
        checks_responses=settings.tenants.isolation,
        system=system,
    )
    close_first(automation.invoker)
    automation.callbacks = OutcomeCallbacks(
        scheduler=deps.scheduler,
        backend=deps.outcome_sink,
        find_sender=senders.find,
        find_revision=automation.lookups.find_revision,
        stored=automation.stored_callbacks if settings.triggers else None,
        system=system,
    )
    close_first(automation.callbacks)
    automation.failure_causes = FailureCauses(
        process_exits=automation.process_exits,
        capacity=deps.capacity,
        get_state=automation.states.get_async,
        record=automation.runs.add,
        system=system,
    )
    automation.invocations = InvocationHandler(
        invoker=automation.invoker,
        signed_invocations=SignedInvocations(deps.objects, clock, seconds=2 * seconds, system=system),
        custom_events=automation.custom_events,
        job_runs=deps.job_runs,
        runs=automation.runs,
        skipped_events=SkippedEvents(system),
        resolve=automation.lookups.resolve,
        require_room=automation.stored_callbacks.require_room,
        periodic_tasks=automation.periodic_tasks,
        readers=automation.readers,
        system=system,
    )

    # Tenants.
    automation.tenants = TenantManager(
        deps=deps,
        held_events=automation.held_events,
        audit_log=automation.audit_log,
        threads=automation.readers,
        start_task=start_task,
    )
    automation.suspensions = Suspensions(
        deps,
        automation.held_events,
        automation.process_observation,
        durable.executions.wake,
        read_queued=automation.backlogs.read_queued,
        rebuild=automation.rebuild_lost_image,
        has_outcome_room=automation.stored_callbacks.may_run,
    )
    automation.tenant_deletions = deletion.TenantDeletions(
        deps=deps,
        stage_manager=automation.stages,
        tokens=automation.stored_tokens,
        lease=TaskLease(deps.task_cursor(deletion.TASK), clock, deletion.LEASE_TIME, system),
        durable=durable,
        delete_dead_letters=automation.delete_dead_letters,
        delete_outcomes=automation.backlogs.purge_deleted_tenant,
    )

    # Status and repairs.
    automation.health_monitor = HealthMonitor(
        stacks=deps.stacks,
        services=deps.services,
        function_list=deps.function_list,
        runs=deps.runs,
        clock=clock,
        process_exits=automation.process_exits,
    )
    automation.schedules = schedules.ScheduleMonitor(
        deps.task_cursor(schedules.TASK), deps.function_list, clock
    )
    automation.late_schedules = late_schedules.LateSchedules(
        monitor=automation.schedules,
        cursor=deps.task_cursor(late_schedules.TASK),
        get_state=automation.states.get_async,
        stacks=deps.stacks,
        tenants=deps.tenants,
        invoke=automation.invocations.handle,
        readers=automation.readers,
        system=system,
    )
    automation.live_status = LiveStatus(
        settings=settings,
        stacks=deps.stacks,
        function_list=deps.function_list,
        build_queue=deps.build_queue,
        addresses=deps.addresses,
        rollouts=deps.rollouts,
        triggers=deps.triggers,
        backlogs=automation.backlogs,
        subscribers=automation.subscribers,
        schedules=automation.schedules,
        call_counts=deps.call_counts,
        clock=clock,
        system=system,
        runs=automation.runs,
        outcomes=RecentOutcomes(deps.invocation_history, deps.runs, system),
        durable=automation.durable_runs,
        job_runs=deps.job_runs,
        process_exits=automation.process_exits,
        crash_loops=automation.crash_loops,
        capacity=deps.capacity,
    )
    close_last(automation.live_status)
    automation.drift = DriftChecker(
        settings=settings.drift,
        stacks=deps.stacks,
        list_stacks=deps.function_list.list_recent,
        clock=clock,
        system=system,
        cursor=deps.task_cursor(DRIFT),
        apply=automation.process_observation,
    )
    automation.restorer = Restorer(
        find=deps.state,
        kept_code=deps.revision_code,
        differences=deps.stacks.drift,
        apply=automation.process_observation,
        repository=settings.image_repository,
        look=deps.rollouts.observe_function,
        triggers=deps.triggers,
        has_image=deps.images.has_image,
        jobs=deps.builds.job_names,
        awaited=deps.open_runs.revisions,
    )
    return automation
