"""Puts the parts of automation together; nothing else knows all of them.

Every replica does all background work, but for the logs of functions, which one at a time reads and keeps;
the module of each task says how often. It finishes interrupted updates, gives waiting builds their turn,
gives runs as Jobs theirs and records how they end, moves canaries on or back, compares objects with what was
applied, has images that run scanned again, rejects expired plans, tries whether network policies are
enforced, and reports builds whose monitor did not, by the same rules and with the same event id. It remembers
for a day how functions' processes ended (`automation/calls/calls.py`). Every hour it removes the stacks of
functions that were deleted 24 hours ago, reports builds as `lost` 5 minutes after their deadline, has the
code of revisions kept that is missing, and finds unsent events. Its first hourly round reads all stacks,
later ones those that have changed.
"""

from automation.app import Automation
from automation.background.checks import (
    POLICIES,
    POLICY_SECONDS,
    TOPOLOGY,
    TOPOLOGY_SECONDS,
    PolicyCheck,
    TopologyRetries,
)
from automation.background.drift import DRIFT_SECONDS
from automation.background.image_scanner import SCAN_SECONDS, ImageScanner
from automation.background.log_collector import LOCAL_LOG_SECONDS, LOG_SECONDS
from automation.background.task_failures import SHARE_SECONDS
from automation.background.troubles import SURVEY_SECONDS, TROUBLE_SECONDS
from automation.builds.queue import BuildStarter
from automation.builds.unreported import RECONCILE_SECONDS, UnreportedBuilds
from automation.calls.calls import ENDS_SECONDS
from automation.calls.foreign_events import STARTS
from automation.calls.jobs import RUN_SECONDS, JobRunWatcher
from automation.calls.messages import SchedulerCallbacks
from automation.calls.statistics import ROUND_SECONDS as SAMPLE_SECONDS
from automation.calls.statistics import CallCounter, CallHistory
from automation.durable.orchestrator import DURABLE_SECONDS
from automation.function_stacks import records
from automation.parts import Parts
from automation.periodic_tasks import BUILDS, LOGS, ROLLOUTS, RUNS, SCANS, TRIALS, PeriodicTask
from automation.ports import OFF, Tracer
from automation.reconciler import RECONCILER_SECONDS, Reconciler
from automation.rollout_watcher import ROLLOUT_SECONDS, RolloutWatcher
from automation.settings import AutomationSettings
from automation.stack_cleanup import CLEANUP_SECONDS, EXPIRY_SECONDS, StackCleanup
from automation.trial_watcher import TRIAL_SECONDS, TrialWatcher


def create(settings: AutomationSettings, tracer: Tracer = OFF) -> Automation:
    """Return the automation for these settings, with its periodic tasks.

    Raises ValueError for an unknown engine.
    """
    return assemble(connect(settings, tracer))


def assemble(parts: Parts) -> Automation:
    """Return an automation with its periodic tasks over these parts, which it closes at its end."""
    automation = Automation(parts)
    automation.subscriptions.start()
    automation.periodic_tasks.rounds = tuple(_periodic_tasks(automation, parts))
    return automation


def connect(settings: AutomationSettings, tracer: Tracer = OFF) -> Parts:
    """Return the clients of the outside systems that the settings name."""
    # Imported here, because the adapters load boto3, which is slow.
    from automation.adapters import function_stacks, http, registries
    from automation.adapters.http import HttpDeadLetterSink, HttpFunctions
    from automation.adapters.kubernetes import (
        KubernetesBuildLogs,
        KubernetesBuilds,
        KubernetesFunctionLogs,
        KubernetesJobRuns,
        KubernetesRollouts,
        KubernetesSubscriptions,
        KubernetesTaskTurns,
        KubernetesTopology,
    )
    from automation.adapters.observability import Loki, PrometheusCalls
    from automation.adapters.s3 import S3Objects, S3Store, StorageConditions
    from automation.builds import preparation

    scheduler, refused = http.scheduler_sink(settings), settings.refused_events_url
    prometheus = settings.functions.prometheus_uri
    stacks = function_stacks.create(settings)
    loki = settings.functions.loki_uri
    return Parts(
        settings=settings,
        tracer=tracer,
        wrappers=preparation.read_wrappers(settings.runtimes_folder),
        stacks=stacks,
        store=S3Store(settings),
        objects=S3Objects(settings),
        images=registries.create(settings),
        builds=KubernetesBuilds(settings),
        build_logs=KubernetesBuildLogs(settings),
        services=KubernetesRollouts(settings),
        pod_logs=KubernetesFunctionLogs(settings),
        jobs=KubernetesJobRuns(settings),
        turns=lambda task: KubernetesTaskTurns(settings, task),
        subscriptions=KubernetesSubscriptions(settings),
        functions=HttpFunctions(settings),
        broker=http.starts(settings),
        outbox=http.outbox(settings) if settings.outbox_kinds else None,
        scheduler=SchedulerCallbacks(scheduler) if scheduler else None,
        dead_letters=HttpDeadLetterSink(refused, connections=STARTS) if refused else None,
        topology=None if settings.environment == "local" else KubernetesTopology(settings),
        call_counts=PrometheusCalls(prometheus, settings.namespace) if prometheus else None,
        calls=_call_history(settings),
        collected_logs=Loki(settings, lambda one: records.read(stacks, one).state) if loki else None,
        not_durable=StorageConditions(settings).refusal,
    )


def _call_history(settings: AutomationSettings) -> CallHistory | None:
    """Return the source of call statistics: Prometheus, or in `local` without it the functions' pods."""
    from automation.adapters.observability import PodMetrics, PrometheusHistory

    if settings.functions.prometheus_uri:
        return PrometheusHistory(settings.functions.prometheus_uri, settings.namespace)
    if settings.environment == "local":
        return CallCounter(PodMetrics(settings))
    return None


def _periodic_tasks(automation: Automation, parts: Parts) -> list[PeriodicTask]:
    """Return the tasks that run without an event."""
    settings, clock = parts.settings, parts.clock
    cleanup = StackCleanup(parts, automation.apply, automation.expire)
    reconciler = UnreportedBuilds(parts.builds, lambda function: automation.state(function).build, clock)
    watcher = RolloutWatcher(parts.rollouts, automation.apply, clock, parts.call_counts, parts.system)
    starter = BuildStarter(parts.builds, parts.build_queue, automation.admit_build, clock)
    cluster = parts.jobs, parts.runs, automation.state, automation.job_runs.limits
    jobs = JobRunWatcher(*cluster, parts.turn(RUNS), clock)
    trials = TrialWatcher(parts, automation.state, automation.end_trial)
    log_seconds = LOCAL_LOG_SECONDS if settings.environment == "local" else LOG_SECONDS
    tasks = [
        PeriodicTask("sweep", cleanup.round, CLEANUP_SECONDS),
        PeriodicTask("interrupted updates", Reconciler(parts, automation.apply).round, RECONCILER_SECONDS),
        PeriodicTask("reconciliation", reconciler.round, RECONCILE_SECONDS),
        PeriodicTask(ROLLOUTS, watcher.round, ROLLOUT_SECONDS, watcher.pace),
        PeriodicTask(BUILDS, starter.round, RECONCILE_SECONDS, starter.pace),
        PeriodicTask("process ends", automation.ends.round, ENDS_SECONDS),
        PeriodicTask(LOGS, automation.collector.round, log_seconds),
        PeriodicTask(RUNS, jobs.round, RUN_SECONDS),
        PeriodicTask(TRIALS, trials.round, TRIAL_SECONDS, trials.pace),
        PeriodicTask("durable runs", automation.durable_runs.round, DURABLE_SECONDS),
        PeriodicTask("drift", automation.drift.round, DRIFT_SECONDS),
        PeriodicTask("failed calls", automation.troubles.count_calls, TROUBLE_SECONDS),
        PeriodicTask("survey", automation.troubles.survey, SURVEY_SECONDS, automation.troubles.pace),
        PeriodicTask("task failures", automation.task_failures.round, SHARE_SECONDS),
    ]
    if settings.scans.image:
        tasks.append(PeriodicTask(SCANS, ImageScanner(parts, automation.apply).round, SCAN_SECONDS))
    if isinstance(parts.calls, CallCounter):
        tasks.append(PeriodicTask("calls", parts.calls.round, SAMPLE_SECONDS))
    if parts.topology:
        tasks.append(PeriodicTask(TOPOLOGY, TopologyRetries(parts.topology).round, TOPOLOGY_SECONDS))
    if settings.closed_url:
        check = PolicyCheck(settings.closed_url, parts.turn(POLICIES), clock, parts.system)
        tasks.append(PeriodicTask(POLICIES, check.round, POLICY_SECONDS, check.pace))
    if settings.gates.rules:
        tasks.append(PeriodicTask("expiries", cleanup.expire, EXPIRY_SECONDS))
    return tasks
