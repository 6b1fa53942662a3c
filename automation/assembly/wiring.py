"""Creates the components of one replica, and connects them to each other."""

from functools import partial

from automation.adapters.kubernetes.task_cursor import DRIFT
from automation.app import Automation
from automation.builds.queries import BuildQueries
from automation.builds.uploads import CodeArchive
from automation.callbacks.callback_requests import Receiver
from automation.callbacks.failure_causes import FailureCauses
from automation.callbacks.outcome_callbacks import OutcomeCallbacks
from automation.callbacks.stored_callbacks import TASK as STORED_CALLBACKS_TASK
from automation.callbacks.stored_callbacks import StoredCallbacks
from automation.concurrency.resources import Resources
from automation.concurrency.threads import BoundedExecutor
from automation.dependencies import Dependencies
from automation.dispatcher import EventDispatcher
from automation.durable.compatibility import CompatibilityChecker
from automation.durable.functions import DurableFunctions
from automation.durable.runs import DurableRuns
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind
from automation.function_updates import FunctionUpdates, flush_outbox
from automation.functions.failure_groups import FILTER_FAILED, LOOP_STOPPED
from automation.functions.state import FunctionState
from automation.functions.waiting_outcomes import FULL_SHARE
from automation.invocations.custom_events import CustomEventRouter
from automation.invocations.delayed_events import TASK as DELAYED_EVENTS_TASK
from automation.invocations.delayed_events import DelayedEvents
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
from automation.outbox.audit_log import TASK as AUDIT_LOG_TASK
from automation.outbox.audit_log import AuditLog
from automation.periodic.periodic_tasks import LOGS, PeriodicTasks
from automation.periodic.task_failures import SharedTaskFailures
from automation.periodic.task_leases import TaskLease
from automation.policies.deleted_data import DeletedData
from automation.policies.secret_rotation import TASK as SECRET_ROTATION_TASK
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
from automation.service_hooks import ServiceHooks
from automation.stages.manager import StageManager
from automation.status.backlogs import Backlogs
from automation.status.crash_loops import TASK as CRASH_LOOPS_TASK
from automation.status.crash_loops import CrashLoops
from automation.status.health_monitor import HealthMonitor
from automation.status.late_schedules import TASK as LATE_SCHEDULES_TASK
from automation.status.late_schedules import LateSchedules
from automation.status.live_status import LiveStatus
from automation.status.readiness_checks import READINESS_TIMEOUT_SECONDS, ReadinessChecks
from automation.status.schedules import TASK as SCHEDULES_TASK
from automation.status.schedules import ScheduleMonitor
from automation.status.tenant_usage import TenantUsage
from automation.tenants import deletion
from automation.tenants.held_events import HeldEvents
from automation.tenants.manager import TenantManager
from automation.tenants.suspension import Suspensions
from automation.updates.event_queues import EventQueues
from components.manifests.rabbitmq_cluster import SIZES
from components.settings.tenant_quotas import Quota


def create_automation(deps: Dependencies) -> Automation:
    """Return a replica without periodic tasks. Each part gets only parts that are finished."""
    settings, clock, system = deps.settings, deps.clock, deps.system
    hooks = ServiceHooks()
    periodic_tasks = PeriodicTasks(system=system)
    request_handlers = Resources()
    close_first, close_last = request_handlers.add, deps.resources.add
    start_task = periodic_tasks.start_and_trigger
    readers = close_last(BoundedExecutor(system=system))
    identity = close_last(deps.pod_identity(deps.pod_logs.pods, system))
    state_readers = close_last(BoundedExecutor(what="functions are being read", system=system))
    states = FunctionStateCache(deps.names.read, state_readers, system)

    # Runs and logs.
    runs = Runs(deps.runs, system)
    skipped_events = SkippedEvents(runs, system)
    process_exits = ProcessExits(deps.poll_pods, system)
    crash_loops = CrashLoops(
        list_pods=deps.poll_pods,
        process_exits=process_exits,
        cursor=deps.task_cursor(CRASH_LOOPS_TASK),
        system=system,
    )
    log_store = deps.collected_logs or deps.bucket_logs
    function_logs = close_first(FunctionLogs(deps.pod_logs, deps.state, log_store, system))
    statistics = close_first(InvocationStatistics(deps.calls, system) if deps.calls else None)

    # Work that waits.
    held_events = HeldEvents(deps)
    stored_callbacks = close_first(
        StoredCallbacks(
            deps.objects,
            deps.task_cursor(STORED_CALLBACKS_TASK),
            {Receiver.BACKEND: deps.outcome_sink, Receiver.SCHEDULER: deps.scheduler},
            int(FULL_SHARE * SIZES.get(settings.environment, SIZES["dev"]).backlog_bytes),
            partial(start_task, STORED_CALLBACKS_TASK),
            system,
        )
    )
    backlogs = close_first(
        Backlogs(
            settings,
            deps.delivery_reports,
            deps.topology,
            lambda: hooks.function_queues,
            deps.state,
            held_events,
            stored_callbacks,
            system,
        )
    )
    delayed_events = DelayedEvents(
        deps.objects,
        deps.task_cursor(DELAYED_EVENTS_TASK),
        lambda *args, **options: hooks.charge_returned_events(*args, **options),
        partial(start_task, DELAYED_EVENTS_TASK),
        clock,
        system,
    )
    stored_events = close_first(StoredEvents(deps.objects, deps.volume.has_room_for_event_data, system))

    # Invocations.
    subscribers = Subscribers(
        settings.functions.shared_sources,
        isolates_tenants=settings.tenants.isolation,
        on_error=partial(skipped_events.record, FILTER_FAILED),
    )
    lookups = FunctionLookups(
        settings,
        deps.names,
        states,
        subscribers,
        identity,
        readers,
        deps.capacity,
    )
    subscriptions = SubscriptionWatcher(deps.subscriptions, subscribers, states, system)
    senders = EventSenders(deps.function_list.find_by_name, system)
    stores_data = settings.delivery.eventing_stored_data and not settings.triggers
    find_ordered = subscribers.find_ordered
    fan_outs = (
        FanOuts(deps.fan_out, stored_events if stores_data else None, find_ordered) if deps.fan_out else None
    )
    custom_events = close_first(
        CustomEventRouter(
            subscribers=subscribers,
            senders=senders,
            delayed=delayed_events,
            broker=deps.broker,
            watcher=subscriptions,
            triggers=deps.triggers,
            dead_letters=deps.dead_letters,
            system=system,
            on_loop=partial(skipped_events.record, LOOP_STOPPED),
            must_wait=lambda function: (
                not (
                    stored_callbacks.may_run(function.owner)
                    or deps.tenants.get(function.owner).suspends(function)
                )
            ),
            defer=held_events.defer,
            fan_outs=fan_outs,
            sends_to_consumer=settings.sends_to_consumer,
            keeps_order=settings.keeps_order,
        )
    )
    durable_functions = DurableFunctions(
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
    durable_runs = DurableRuns(durable_functions.executions, durable_functions, seconds, system)
    invoker = close_first(
        Invoker(
            find_state=partial(_find_invocable, deps, states),
            broker=deps.broker,
            functions=deps.functions,
            process_exits=process_exits,
            now=clock,
            seconds=seconds,
            durable=durable_functions,
            require_trigger=deps.triggers.require_ready,
            find_shortage=deps.capacity.find,
            is_ordered=lookups.is_ordered,
            keeps_order=settings.keeps_order,
            checks_responses=settings.tenants.isolation,
            system=system,
        )
    )
    callbacks = close_first(
        OutcomeCallbacks(
            scheduler=deps.scheduler,
            backend=deps.outcome_sink,
            find_sender=senders.find,
            find_revision=lookups.find_revision,
            stored=stored_callbacks if settings.triggers else None,
            system=system,
        )
    )
    failure_causes = FailureCauses(
        process_exits=process_exits,
        capacity=deps.capacity,
        get_state=states.get_async,
        record=runs.add,
        system=system,
    )
    invocations = InvocationHandler(
        invoker=invoker,
        signed_invocations=SignedInvocations(deps.objects, clock, seconds=2 * seconds, system=system),
        custom_events=custom_events,
        job_runs=deps.job_runs,
        runs=runs,
        skipped_events=skipped_events,
        resolve=lookups.resolve,
        require_room=stored_callbacks.require_room,
        require_may_run=stored_callbacks.require_may_run,
        periodic_tasks=periodic_tasks,
        readers=readers,
        system=system,
    )
    schedules = ScheduleMonitor(deps.task_cursor(SCHEDULES_TASK), deps.function_list, clock)
    late_schedules = LateSchedules(
        monitor=schedules,
        cursor=deps.task_cursor(LATE_SCHEDULES_TASK),
        get_state=states.get_async,
        stacks=deps.stacks,
        tenants=deps.tenants,
        invoke=invocations.handle,
        readers=readers,
        system=system,
    )

    # Secrets, tokens and the audit log.
    audit_sink = deps.outbox.find_sink(Kind.AUDIT) if deps.outbox else None
    audit_log = close_first(
        AuditLog(deps.objects, audit_sink, partial(start_task, AUDIT_LOG_TASK), clock, system)
    )
    stored_tokens = close_first(StoredTokens(deps.token_storage, partial(_require_token_quota, deps), system))
    require_owner = deps.secret_owners.require_for_function
    secrets = close_first(
        FunctionSecrets(deps.secret_storage, deps.objects, deps.quotas, require_owner, deps.state, system)
    )
    if deps.outbox:
        deps.outbox.start(partial(flush_outbox, deps), audit_log.store)

    # Changes of functions, stages and tenants.
    deleted_data = DeletedData(deps, secrets, backlogs.purge_dead_letters, statistics)
    is_cluster = settings.environment != "local"
    deps.observers += (
        deleted_data,
        TriggerLifecycle(deps.triggers, backlogs.read_queued, system, has_other_replicas=is_cluster),
    )
    updates = FunctionUpdates(
        deps=deps,
        hooks=hooks,
        states=states,
        custom_events=custom_events,
        backlogs=backlogs,
        deleted_data=deleted_data,
        periodic_tasks=periodic_tasks,
    )
    event_queues = EventQueues(
        updates.process_event,
        threads=settings.workers,
        limit=settings.queue_limit,
        tracer=deps.tracer,
        system=system,
    )
    restorer = Restorer(
        find=deps.state,
        kept_code=deps.revision_code,
        differences=deps.stacks.drift,
        apply=updates.process_observation,
        repository=settings.image_repository,
        look=deps.rollouts.observe_function,
        triggers=deps.triggers,
        has_image=deps.images.has_image,
        jobs=deps.builds.job_names,
        awaited=deps.open_runs.revisions,
    )
    tenants = TenantManager(
        deps=deps,
        held_events=held_events,
        audit_log=audit_log,
        threads=readers,
        start_task=start_task,
    )
    dispatcher = EventDispatcher(
        deps=deps,
        event_queues=event_queues,
        invocations=invocations,
        callbacks=callbacks,
        failure_causes=failure_causes,
        schedules=schedules,
        late_schedules=late_schedules,
        durable_runs=durable_runs,
        tenants=tenants,
        periodic_tasks=periodic_tasks,
        readers=readers,
    )
    continue_rotations = partial(start_task, SECRET_ROTATION_TASK)
    secret_rotation = close_first(
        SecretRotation(deps, secrets, audit_log, dispatcher.handle, continue_rotations)
    )
    stages = close_first(
        StageManager(deps, dispatcher.handle, secret_rotation.delete_all, hooks.delete_dead_letters)
    )

    return Automation(
        deps=deps,
        hooks=hooks,
        handle=dispatcher.handle,
        updates=updates,
        periodic_tasks=periodic_tasks,
        task_failures=SharedTaskFailures(periodic_tasks, deps.objects, clock, system),
        request_handlers=request_handlers,
        readers=readers,
        states=states,
        lookups=lookups,
        readiness=close_last(
            ReadinessChecks({"storage": partial(_check_storage, deps), "state": deps.stacks.check}, system)
        ),
        event_queues=event_queues,
        held_events=held_events,
        stored_callbacks=stored_callbacks,
        backlogs=backlogs,
        audit_log=audit_log,
        stored_tokens=stored_tokens,
        secrets=secrets,
        secret_rotation=secret_rotation,
        deleted_data=deleted_data,
        stages=stages,
        builds=close_first(BuildQueries(deps.archive, deps.build_logs, deps.state, system=system)),
        code=close_first(CodeArchive(deps.store, deps.storage_quota, deps.state, settings, system)),
        provenance=close_first(ProvenanceQueries(deps.objects, deps.state, system)),
        correlated_logs=close_first(CorrelatedLogs(deps.pod_logs, log_store, deps.function_list, system)),
        function_logs=function_logs,
        stage_logs=StageLogs(function_logs, deps.function_list, system),
        collector=(
            None
            if deps.collected_logs
            else FunctionLogCollector(
                deps.pod_logs, deps.bucket_logs, deps.state, deps.task_cursor(LOGS), clock, system
            )
        ),
        runs=runs,
        process_exits=process_exits,
        crash_loops=crash_loops,
        records=RecordReceiver(
            buffer=deps.history_buffer,
            history=deps.invocation_history,
            runs=deps.runs,
            dropped=DroppedRecords(deps.runs.budget),
            get_state=states.get_with_rollout,
            list_pods=deps.pod_logs.pods,
            identity=identity,
            on_completion=crash_loops.record_completion,
            now=clock,
            system=system,
        ),
        meter=(
            UsageMeter(deps.objects, deps.pod_lifetimes, settings.tenants.usage_days, clock, system)
            if deps.pod_lifetimes
            else None
        ),
        usage_reports=close_first(UsageReports(deps.objects, clock, system)),
        tenant_usage=TenantUsage(
            quotas=deps.quotas,
            storage_quota=deps.storage_quota,
            build_queue=deps.build_queue,
            job_runs=deps.job_runs,
            objects=deps.objects,
        ),
        statistics=statistics,
        subscribers=subscribers,
        subscriptions=subscriptions,
        delayed_events=delayed_events,
        custom_events=custom_events,
        stored_events=stored_events,
        durable_functions=durable_functions,
        durable_runs=durable_runs,
        durable_checks=close_first(CompatibilityChecker(durable_functions, deps.state, system)),
        invoker=invoker,
        callbacks=callbacks,
        invocations=invocations,
        tenants=tenants,
        suspensions=Suspensions(
            deps,
            held_events,
            updates.process_observation,
            durable_functions.executions.wake,
            read_queued=backlogs.read_queued,
            rebuild=partial(updates.rebuild_lost_image, restorer),
            has_outcome_room=stored_callbacks.may_run,
        ),
        tenant_deletions=deletion.TenantDeletions(
            deps=deps,
            stage_manager=stages,
            tokens=stored_tokens,
            lease=TaskLease(deps.task_cursor(deletion.TASK), clock, deletion.LEASE_TIME, system),
            durable=durable_functions,
            delete_dead_letters=hooks.delete_dead_letters,
            delete_outcomes=backlogs.purge_deleted_tenant,
        ),
        health_monitor=HealthMonitor(
            stacks=deps.stacks,
            services=deps.services,
            function_list=deps.function_list,
            runs=deps.runs,
            clock=clock,
            process_exits=process_exits,
        ),
        schedules=schedules,
        late_schedules=late_schedules,
        live_status=close_last(
            LiveStatus(
                settings=settings,
                tenants=deps.tenants,
                stacks=deps.stacks,
                function_list=deps.function_list,
                build_queue=deps.build_queue,
                addresses=deps.addresses,
                rollouts=deps.rollouts,
                triggers=deps.triggers,
                backlogs=backlogs,
                subscribers=subscribers,
                schedules=schedules,
                call_counts=deps.call_counts,
                clock=clock,
                system=system,
                runs=runs,
                outcomes=RecentOutcomes(deps.invocation_history, deps.runs, system),
                durable=durable_runs,
                job_runs=deps.job_runs,
                process_exits=process_exits,
                crash_loops=crash_loops,
                capacity=deps.capacity,
            )
        ),
        drift=DriftChecker(
            settings=settings.drift,
            stacks=deps.stacks,
            list_stacks=deps.function_list.list_recent,
            clock=clock,
            system=system,
            cursor=deps.task_cursor(DRIFT),
            apply=updates.process_observation,
        ),
        restorer=restorer,
    )


def _check_storage(deps: Dependencies) -> None:
    """Raise DependencyUnavailable unless the storage can be used."""
    deps.store.check()
    if (problem := deps.find_storage_problem(READINESS_TIMEOUT_SECONDS)) != "":
        raise DependencyUnavailable(problem or "the test of conditional writes has not finished")
    deps.ownership.claim()


def _find_invocable(deps: Dependencies, states: FunctionStateCache, function: FunctionId) -> FunctionState:
    """Return a function's state. Raises PlatformError if it is suspended."""
    deps.tenants.require_active(function.owner, function)
    return states.get_with_rollout(function)


def _require_token_quota(deps: Dependencies, tenant: str, existing: int) -> None:
    """Raise PlatformError unless a tenant may have a further token."""
    deps.tenants.require_existing(tenant)
    deps.quotas.require(tenant, Quota.TOKENS, 1, existing)
