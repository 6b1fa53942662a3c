"""Creates the periodic tasks.

Every replica runs all background tasks, and collects the logs of its share of the functions. Each task's
module sets its interval. The tasks:
- finish interrupted updates
- apply changed settings of the environment to running functions
- start queued builds
- start queued Job runs and record their results
- advance or roll back canaries
- store the invocation records that pods have sent
- complete the indexes and the summaries of failures
- store the usage of tenants
- detect drift
- rescan deployed images
- delete unused images and expired objects, and keep room on the in-cluster storage
- reject expired plans
- delete expired stages, and the data of deleted functions whose names were reused
- suspend, resume and delete tenants
- restart functions after a change of secrets, and restore the previous values if that fails
- send the events of missed schedules
- publish the returned events that were delayed
- retry the callbacks that wait in the bucket
- send the audit events of secrets and tokens
- send alerts about failures, dead letters and missed schedules
- check that network policies are enforced
- report builds whose monitor did not, with the same rules and event ID
- retain the exit reasons of function processes for a day (`automation/invocations/invoker.py`)

An hourly sweep removes the stacks of functions that were deleted 24 hours ago, reports builds as `lost` 5
minutes after their deadline, stores missing revision code, and finds unsent events. The first sweep reads all
stacks. Later sweeps read those that have changed.
"""

import datetime
from collections.abc import Callable, Iterator
from functools import partial

from automation.app import Automation
from automation.builds.build_starts import BuildStarter
from automation.builds.unreported import RECONCILE_SECONDS, UnreportedBuilds
from automation.callbacks import stored_callbacks
from automation.concurrency.documents import Documents
from automation.dependencies import Dependencies
from automation.durable.orchestrator import DURABLE_SECONDS
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind
from automation.functions.inputs import ImageScanned, ReplayTestEnded
from automation.functions.isolation_status import POLICIES
from automation.invocations import delayed_events
from automation.invocations.capacity_monitor import CAPACITY_SECONDS
from automation.invocations.local_statistics import POLL_SECONDS as SAMPLE_SECONDS
from automation.invocations.local_statistics import InvocationCounter
from automation.invocations.process_exits import PROCESS_EXIT_POLL_SECONDS
from automation.jobs.job_results import RUN_SECONDS, JobRunWatcher
from automation.jobs.replay_test_watcher import REPLAY_TEST_POLL_SECONDS, ReplayTestWatcher
from automation.logs.log_collector import LOCAL_LOG_SECONDS, LOG_SECONDS, FunctionLogCollector
from automation.metering.records import HOUR, STORE_SECONDS
from automation.outbox import audit_log
from automation.outbox.sinks import GuardedSink
from automation.periodic.periodic_tasks import BUILDS, LOGS, REPLAY_TESTS, ROLLOUTS, RUNS, SCANS, PeriodicTask
from automation.periodic.task_failures import SHARE_SECONDS
from automation.periodic.task_leases import TaskLease
from automation.policies import deleted_data, secret_rotation
from automation.provenance.image_scanner import SCAN_SECONDS, ImageScanner
from automation.quotas import tenant_records
from automation.repair.container_restarts import RESTART_CHECK_SECONDS, ContainerRestarts
from automation.repair.drift_checker import DRIFT_SECONDS
from automation.repair.index_repair import REPAIR_SECONDS, IndexRepair
from automation.repair.reconciler import RECONCILER_SECONDS, Reconciler
from automation.repair.renewals import RENEWAL_SECONDS, ApplyObservation
from automation.repair.stack_cleanup import CLEANUP_SECONDS, EXPIRY_SECONDS, StackCleanup
from automation.repair.topology_retries import TOPOLOGY, TOPOLOGY_SECONDS, TopologyRetries
from automation.retention import expiry, image_count
from automation.retention.holds import HoldFinder
from automation.retention.image_cleanup import DELETED_TENANTS_SECONDS, ImageCleanup
from automation.retention.volume import Eviction
from automation.rollouts.revision_cleanup import REVISION_CLEANUP_SECONDS, RevisionCleanup
from automation.rollouts.rollout_watcher import ROLLOUT_SECONDS, RolloutWatcher
from automation.runs import failure_recorder
from automation.runs.receiver import HISTORY_SECONDS
from automation.stages import manager as stage_manager
from automation.status import crash_loops, health_alerts, late_schedules, schedules
from automation.status.health_monitor import FAILURE_CHECK_SECONDS, MAX_SCAN_INTERVAL_SECONDS
from automation.status.network_policy_check import POLICY_SECONDS, NetworkPolicyCheck
from automation.tenants import deletion, held_event_expiry, stored_data, suspension
from components.manifests import aws_regions, registry_garbage, storage_volume
from monitor.events import Message


def create_stack_cleanup(
    deps: Dependencies,
    apply: ApplyObservation,
    report_build: Callable[[Message], None] | None = None,
) -> StackCleanup:
    """Return the task that maintains all function stacks. By default it reports lost builds to the Broker."""
    return StackCleanup(
        stacks=deps.stacks,
        builds=deps.builds,
        plans=deps.plans,
        revision_code=deps.revision_code,
        function_list=deps.function_list,
        rollouts=deps.rollouts,
        renewals=deps.renewals,
        outbox=deps.outbox,
        clock=deps.clock,
        apply=apply,
        expire=deps.planner.expire,
        report_build=report_build,
    )


def create_reconciler(deps: Dependencies, apply: ApplyObservation) -> Reconciler:
    """Return the task that finishes interrupted updates, and finds functions with outdated settings."""
    return Reconciler(
        settings=deps.settings,
        stacks=deps.stacks,
        function_list=deps.function_list,
        jobs=deps.jobs,
        renewals=deps.renewals,
        outbox=deps.outbox,
        tenants=deps.tenants,
        clock=deps.clock,
        apply=apply,
    )


def create_replay_test_watcher(
    deps: Dependencies, apply: Callable[[FunctionId, ReplayTestEnded], bool]
) -> ReplayTestWatcher:
    """Return the task that runs replay tests."""
    return ReplayTestWatcher(
        settings=deps.settings,
        jobs=deps.jobs,
        invocation_history=deps.invocation_history,
        objects=deps.objects,
        clock=deps.clock,
        get_state=deps.state,
        must_stop=deps.tenants.must_stop,
        apply=apply,
    )


def create_image_scanner(
    deps: Dependencies, apply: Callable[[FunctionId, ImageScanned], bool]
) -> ImageScanner:
    """Return the task that rescans deployed images."""
    return ImageScanner(
        settings=deps.settings,
        stacks=deps.stacks,
        jobs=deps.jobs,
        build_logs=deps.build_logs,
        clock=deps.clock,
        system=deps.system,
        cursor=deps.task_cursor(SCANS),
        new_image_cursor=deps.task_cursor(f"new-{SCANS}"),
        apply=apply,
    )


def create_image_cleanup(deps: Dependencies) -> ImageCleanup:
    """Return the task that deletes unused images."""
    assert deps.workloads is not None
    minutes = deps.settings.registry_options.unused_image_minutes
    return ImageCleanup(
        grace_period=datetime.timedelta(minutes=minutes) if minutes else None,
        stacks=deps.stacks,
        objects=deps.objects,
        registry=deps.images,
        own_images=deps.own_images,
        built_images=deps.built_images,
        plans=deps.plans,
        workloads=deps.workloads,
        stage_expiries=deps.stage_expiries,
        tenants=deps.tenants,
        clock=deps.clock,
    )


def create_health_alerts(automation: Automation, sink: GuardedSink) -> health_alerts.HealthAlerts:
    """Return the task that sends alerts about running functions."""
    deps = automation.deps
    return health_alerts.HealthAlerts(
        settings=deps.settings,
        documents=Documents(deps.objects, deps.system),
        sink=sink,
        lease=TaskLease(
            deps.task_cursor(health_alerts.TASK), deps.clock, health_alerts.LEASE_TIME, deps.system
        ),
        function_list=deps.function_list,
        get_state=deps.state,
        summaries=deps.runs.summaries,
        count_dead_letters=automation.backlogs.count_dead_letters,
        schedules=automation.schedules,
        crash_loops=automation.crash_loops,
        clock=deps.clock,
    )


def create_retention_tasks(deps: Dependencies) -> Iterator[PeriodicTask]:
    """Yield the tasks that bound the storage."""
    if (objects := deps.aging_objects) is None:
        return
    storage, clock = deps.settings.storage, deps.clock
    holds = HoldFinder(
        stacks=deps.stacks,
        jobs=deps.jobs,
        plans=deps.plans,
        secret_changes=deps.secret_changes,
        revision_code=deps.revision_code,
        identify=deps.names.identify,
        find_tenant_keys=partial(stored_data.find_keys, deps.objects),
    )
    expired = expiry.ObjectExpiry(
        settings=storage,
        objects=objects,
        holds=holds,
        ownership=deps.ownership,
        stacks=deps.stacks,
        cursor=deps.task_cursor(expiry.TASK),
        clock=clock,
        system=deps.system,
    )
    yield PeriodicTask(expiry.TASK, expired.run_once, expiry.RETENTION_SECONDS, expired.next_interval)
    if deps.settings.has_cluster_storage:
        eviction = Eviction(
            settings=storage, volume=deps.volume, objects=objects, find_holds=holds.find_runs, clock=clock
        )
        yield PeriodicTask("storage volume", eviction.run_once, 2 * storage_volume.REPORT_SECONDS)


def create_periodic_tasks(automation: Automation, deps: Dependencies) -> list[PeriodicTask]:
    """Return the tasks that run without an event."""
    settings, clock = deps.settings, deps.clock
    cleanup = create_stack_cleanup(
        deps, automation.updates.process_observation, automation.updates.report_build
    )
    unreported_builds = UnreportedBuilds(
        deps.builds,
        lambda function: deps.state(function).build,
        clock,
        automation.updates.report_build,
        trusts_digests=not settings.tenants.isolation,
    )
    watcher = RolloutWatcher(
        deps.rollouts, automation.updates.process_observation, clock, deps.call_counts, deps.system
    )
    starter = BuildStarter(deps.builds, deps.build_queue, automation.updates.admit_build, clock)
    jobs = JobRunWatcher(
        cluster=deps.jobs,
        store=deps.runs,
        find_state=deps.state,
        limits=deps.job_runs.limits,
        quotas=deps.quotas,
        cursor=deps.task_cursor(RUNS),
        now=clock,
        broker=deps.broker,
    )
    rotation, rotation_seconds = automation.secret_rotation, secret_rotation.IDLE_SECONDS
    replay_test_watcher = create_replay_test_watcher(deps, automation.updates.end_replay_test)
    held_expiry = held_event_expiry.HeldEventExpiry(
        deps, automation.held_events, automation.backlogs.count_dead_letters
    )
    index_repair = IndexRepair(deps.objects, deps.runs, clock)
    restarts = ContainerRestarts(
        deps.poll_pods, deps.services.set_image, automation.crash_loops.is_crashing, deps.system.now
    )
    tasks = [
        PeriodicTask("sweep", cleanup.run_once, CLEANUP_SECONDS),
        PeriodicTask(
            "interrupted updates",
            create_reconciler(deps, automation.updates.process_observation).run_once,
            RECONCILER_SECONDS,
        ),
        PeriodicTask(
            "renewals", partial(deps.renewals.resume, automation.updates.process_observation), RENEWAL_SECONDS
        ),
        PeriodicTask("reconciliation", unreported_builds.run_once, RECONCILE_SECONDS),
        PeriodicTask(ROLLOUTS, watcher.run_once, ROLLOUT_SECONDS, watcher.next_interval),
        PeriodicTask(
            "unused revisions",
            RevisionCleanup(deps.services, deps.state, clock).run_once,
            REVISION_CLEANUP_SECONDS,
        ),
        PeriodicTask(BUILDS, starter.run_once, RECONCILE_SECONDS, starter.next_interval),
        PeriodicTask("process ends", automation.process_exits.run_once, PROCESS_EXIT_POLL_SECONDS),
        PeriodicTask(crash_loops.TASK, automation.crash_loops.run_once, crash_loops.CHECK_SECONDS),
        PeriodicTask("container restarts", restarts.run_once, RESTART_CHECK_SECONDS),
        PeriodicTask("capacity", deps.capacity.run_once, CAPACITY_SECONDS),
        *_create_log_tasks(automation.collector, deps),
        PeriodicTask(
            "failure records",
            automation.records.store_failures,
            failure_recorder.LOCAL_INTERVAL_SECONDS
            if settings.environment == "local"
            else failure_recorder.INTERVAL_SECONDS,
        ),
        PeriodicTask("invocation history", automation.records.store_histories, HISTORY_SECONDS),
        PeriodicTask("index repair", index_repair.run_once, REPAIR_SECONDS),
        PeriodicTask(RUNS, jobs.run_once, RUN_SECONDS),
        PeriodicTask(
            REPLAY_TESTS,
            replay_test_watcher.run_once,
            REPLAY_TEST_POLL_SECONDS,
            replay_test_watcher.next_interval,
        ),
        PeriodicTask("durable runs", automation.durable_runs.run_once, DURABLE_SECONDS),
        PeriodicTask("drift", automation.drift.run_once, DRIFT_SECONDS),
        PeriodicTask(
            "failed calls", automation.health_monitor.count_failed_invocations, FAILURE_CHECK_SECONDS
        ),
        PeriodicTask(
            "survey",
            automation.health_monitor.survey,
            MAX_SCAN_INTERVAL_SECONDS,
            automation.health_monitor.next_interval,
        ),
        PeriodicTask(schedules.TASK, automation.schedules.check, schedules.CHECK_SECONDS),
        PeriodicTask(late_schedules.TASK, automation.late_schedules.run_once, schedules.CHECK_SECONDS),
        PeriodicTask("fired schedules", automation.schedules.share, schedules.SHARE_SECONDS),
        PeriodicTask(tenant_records.TASK, deps.tenants.poll, tenant_records.POLL_SECONDS),
        PeriodicTask(
            suspension.TASK,
            automation.suspensions.run_once,
            suspension.CHECK_SECONDS,
            automation.suspensions.next_interval,
        ),
        PeriodicTask(held_event_expiry.TASK, held_expiry.run_once, held_event_expiry.CHECK_SECONDS),
        PeriodicTask(deletion.TASK, automation.tenant_deletions.run_once, deletion.CHECK_SECONDS),
        PeriodicTask(deleted_data.TASK, automation.deleted_data.run_once, deleted_data.CHECK_SECONDS),
        PeriodicTask("expired stages", automation.stages.delete_expired, stage_manager.EXPIRY_SECONDS),
        PeriodicTask(audit_log.TASK, automation.audit_log.send_stored, audit_log.AUDIT_SECONDS),
        PeriodicTask(
            delayed_events.TASK,
            automation.custom_events.publish_delayed,
            delayed_events.IDLE_SECONDS,
            automation.delayed_events.next_interval,
        ),
        PeriodicTask(
            stored_callbacks.TASK,
            automation.stored_callbacks.run_once,
            stored_callbacks.RETRY_SECONDS,
            automation.stored_callbacks.next_interval,
        ),
        PeriodicTask("task failures", automation.task_failures.run_once, SHARE_SECONDS),
        PeriodicTask(
            secret_rotation.TASK, rotation.continue_changes, rotation_seconds, rotation.next_interval
        ),
        *create_retention_tasks(deps),
    ]
    if deps.outbox and (sink := deps.outbox.find_sink(Kind.ALERTS)):
        alerts = create_health_alerts(automation, sink)
        tasks.append(PeriodicTask(health_alerts.TASK, alerts.run_once, health_alerts.ALERT_SECONDS))
    if automation.meter:
        tasks.append(PeriodicTask("usage", automation.meter.run_once, STORE_SECONDS))
        tasks.append(PeriodicTask("expired usage", automation.meter.delete_expired, HOUR))
    if settings.scans.image:
        tasks.append(
            PeriodicTask(
                SCANS,
                create_image_scanner(deps, automation.updates.process_observation).run_once,
                SCAN_SECONDS,
            )
        )
    if deps.workloads is not None and settings.deletes_images:
        minutes = settings.registry_options.unused_image_minutes
        seconds = registry_garbage.interval_seconds(minutes) if minutes else DELETED_TENANTS_SECONDS
        tasks.append(PeriodicTask("unused images", create_image_cleanup(deps).run_once, seconds))
    if settings.environment != "local" and aws_regions.cloud_from_registry_host(settings.registry):
        tasks.append(PeriodicTask(image_count.TASK, deps.image_count.run_once, image_count.COUNT_SECONDS))
    if isinstance(deps.calls, InvocationCounter):
        tasks.append(PeriodicTask("calls", deps.calls.run_once, SAMPLE_SECONDS))
    if deps.topology:
        tasks.append(PeriodicTask(TOPOLOGY, TopologyRetries(deps.topology).run_once, TOPOLOGY_SECONDS))
    if settings.closed_url:
        check = NetworkPolicyCheck(
            settings.closed_url, deps.task_cursor(POLICIES), clock, deps.is_ipv6_eks, deps.system
        )
        tasks.append(PeriodicTask(POLICIES, check.run_once, POLICY_SECONDS, check.next_interval))
    if settings.gates.rules:
        tasks.append(PeriodicTask("expiries", cleanup.expire_approvals, EXPIRY_SECONDS))
    return tasks


def _create_log_tasks(collector: FunctionLogCollector | None, deps: Dependencies) -> list[PeriodicTask]:
    if collector is None:
        return []
    seconds = LOCAL_LOG_SECONDS if deps.settings.environment == "local" else LOG_SECONDS
    return [
        PeriodicTask(
            "logs of restarts",
            lambda should_stop: collector.read_restarted(deps.poll_pods(None), should_stop),
            RESTART_CHECK_SECONDS,
        ),
        PeriodicTask(LOGS, collector.run_once, seconds),
    ]
