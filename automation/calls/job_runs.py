"""Runs functions as Kubernetes Jobs: creates and queues the Jobs, and records their results."""

import datetime
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple, Protocol

from automation import untrusted_json
from automation.calls.invoker import require_deployment
from automation.calls.messages import MIN_ERROR_STATUS, direct_request
from automation.errors import FunctionNotReady, InvalidEvent, Saturated
from automation.events.job_limits import JobChanges, JobLimits
from automation.events.model import FunctionId, Invocation, JobStart, Reply, to_json_text
from automation.events.types import TYPE_PREFIX
from automation.functions.admission import node_selector_problems
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.functions.pod_status import (
    has_unreachable_pod,
    is_over,
    job_end,
    last_container_exit,
    scheduling_wait_message,
)
from automation.functions.program import function_args
from automation.functions.quota_usage import usage_of_requests
from automation.functions.replies import ACCEPTED
from automation.functions.state import FunctionState
from automation.periodic_tasks import Isolated, TaskCursor, TaskLease
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.jobs import JobAdmission
from automation.runs.record import (
    CANCELLED,
    FAILURE_RESPONSE,
    REQUESTED,
    RUNNING,
    STARTED,
    SUCCEEDED,
    WAITING,
    Entry,
    Run,
    TriggeringEvent,
    run_id,
)
from automation.runs.store import RunStore
from automation.settings import AutomationSettings, BuildLimits
from components.manifests import job_run
from components.manifests.function import CONTAINER, NUMBER
from components.prices import CORE_HOUR, GIB_HOUR
from components.settings import approval_rules
from components.settings.tenant_placement import Workload
from components.settings.tenant_quotas import Quota
from kn_common.kubernetes_client.pod_resources import parse_quantity

Json = Mapping[str, Any]


# The cluster interface, queue and cost of Job runs.


class JobCluster(Protocol):
    """Creates, starts and reads Jobs. Every method except `close` raises DependencyUnavailable."""

    def create(self, job: Json) -> bool:
        """Create a Job. Return False if one with this name exists."""

    def jobs(self) -> Sequence[Json]:
        """Return the Jobs of all runs whose result is not recorded."""

    def pod(self, job: str) -> Json | None:
        """Return the pod of a Job, or None if it has none."""

    def rejection_reason(self, job: str) -> str:
        """Return why the cluster last rejected a Job's pod, such as a quota, or an empty string."""

    def resume(self, job: str) -> bool:
        """Resume a suspended Job. Return False if it no longer exists."""

    def mark_recorded(self, job: str) -> None:
        """Mark a Job's result as recorded, so that Kubernetes deletes the Job an hour later."""

    def delete(self, job: str) -> None:
        """Delete a Job and its pod. A missing Job is not an error."""

    def read_response(self, pod: str) -> Json | None:
        """Return the function's response, with `status` and `body`, or None if there is none."""

    def replay_test_jobs(self) -> Sequence[Json]:
        """Return the Jobs of all replay tests."""

    def ensure_config_map(self, config_map: Json) -> None:
        """Create a ConfigMap unless one with this name exists."""

    def report(self, pod: str) -> Json | None:
        """Return a replay test's report, or None if its pod has none."""

    def close(self) -> None:
        """Release connections."""


def run_queue(jobs: Iterable[Json], limits: BuildLimits) -> BuildQueue:
    """Return the queue of runs whose Jobs have not finished."""
    return BuildQueue(
        jobs=tuple(_to_queue_entry(job) for job in jobs if not job_end(job)), limits=limits, what="runs"
    )


def cost_of(job: Json, end: datetime.datetime) -> float:
    """Return the price of a Job's resources from its start to its end, in US dollars."""
    start_time = job["status"].get("startTime")
    if not start_time:
        return 0.0
    hours = (end - datetime.datetime.fromisoformat(start_time)).total_seconds() / 3600
    cores, memory = _requests_of(job)
    return hours * (cores * CORE_HOUR + memory / 2**30 * GIB_HOUR)


def _requests_of(job: Json) -> tuple[float, float]:
    """Return the cores and bytes that the function's container requests."""
    sidecars = job["spec"]["template"]["spec"]["initContainers"]
    (requests,) = (
        container["resources"]["requests"] for container in sidecars if container["name"] == CONTAINER
    )
    return parse_quantity(requests["cpu"]), parse_quantity(requests["memory"])


def _usage_of(limits: JobLimits) -> dict[str, int]:
    return usage_of_requests(parse_quantity(limits.cpu), parse_quantity(limits.memory))


def _to_queue_entry(job: Json) -> BuildJob:
    return BuildJob(
        name=job["metadata"]["name"],
        function=FunctionId.from_labels(job),
        since=datetime.datetime.fromisoformat(job["metadata"]["annotations"][job_run.REQUESTED_AT]),
        waits=bool(job["spec"].get("suspend")),
        amounts=usage_of_requests(*_requests_of(job)),
    )


# Starts, cancels and retries Job runs.
#
# A Job's name is derived from the run and the attempt number, so a duplicate event starts nothing. Every Job
# is created suspended, and `JobRunWatcher` resumes it.

MAX_WAITING: Final = 10_000
"""Maximum number of queued runs, of which one tenant may have half. Further runs are rejected."""

_QUEUE_CACHE_TTL: Final = datetime.timedelta(seconds=2)
"""How long a list of the Jobs is cached."""


class JobRuns:
    """Manages Job runs. Thread-safe. Methods raise PlatformError."""

    def __init__(
        self,
        cluster: JobCluster,
        store: RunStore,
        find_state: Callable[[FunctionId], FunctionState],
        settings: AutomationSettings,
        quotas: TenantQuotas,
        now: Callable[[], datetime.datetime],
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._find_state = find_state
        self._settings = settings
        self._quotas = quotas
        rules = approval_rules.parse(settings.gates.rules) if settings.gates.rules else ()
        self._demand_rules = [rule for rule in rules if rule.limits_demand]
        self._now = now
        self._cached_queue: tuple[datetime.datetime, BuildQueue] | None = None

    @property
    def limits(self) -> BuildLimits:
        """Limits on the number of Jobs."""
        return limits_of(self._settings)

    def start(self, event: JobStart) -> Reply | None:
        """Start a run, once per event. Return None if the function has not enabled Jobs."""
        state = self._find_state(event.function)
        if state.jobs is None:
            return None
        if state.is_durable:
            raise InvalidEvent(
                f"{event.function} is durable and cannot run as a Job; durable runs can be long without one"
            )
        new_run_id = run_id(event.function, event.meta.source, event.meta.id)
        if existing := self._store.find(new_run_id):
            return _reply(new_run_id, f"duplicate event; its run is {existing.state}", existing.state)
        if rejection := self.queue().rejection_reason(event.function.third_party_id):
            raise Saturated(rejection)
        limits = self._validated_limits(event, state.jobs)
        self._quotas.require_job(event.function, _usage_of(limits))
        if event.meta.dry_run:
            return Reply(
                status="planned", message=f"{event.function} would run as a Job", fields={"steps": []}
            )
        invocation = Invocation(
            meta=replace(event.meta, type=f"{TYPE_PREFIX}invoke.async"),
            function=event.function,
            waits=False,
            payload=event.payload,
            invocation_id=new_run_id,
            correlation_id=event.meta.correlation_id,
        )
        sender = event.meta.sender.name if event.meta.sender else ""
        self._create_job(state, direct_request(invocation, None).body, limits, number=1, by=sender)
        return _reply(new_run_id, f"{event.function} is queued to run as a Job", WAITING)

    def start_scheduled(self, invocation: Invocation) -> Reply | None:
        """Start a run for a scheduled invocation. Return None if that schedule does not use Jobs."""
        limits = self._find_state(invocation.function).jobs
        if limits is None or invocation.metadata.get("schedule") not in limits.schedules:
            return None
        payload = invocation.payload or to_json_text({})
        return self.start(
            JobStart(
                meta=invocation.meta, function=invocation.function, payload=payload, changes=JobChanges()
            )
        )

    def cancel(self, run: Run, by: str) -> bool:
        """Cancel a run. Return False if it has already finished."""
        if run.state not in (WAITING, RUNNING):
            return False
        self._store.add([replace(run.entry, kind=CANCELLED, at=self._now(), by=by, lines=(), stack="")])
        for job in self._cluster.jobs():
            if job["metadata"]["labels"].get(job_run.RUN) == run.id:
                self._cluster.delete(job["metadata"]["name"])
        return True

    def pending_reason(self, job: str) -> str:
        """Return why a started Job's pod is not scheduled. Empty if it is, or is about to be."""
        pod = self._cluster.pod(job)
        return scheduling_wait_message(pod) if pod else self._cluster.rejection_reason(job)

    def retry(self, run: Run, by: str) -> None:
        """Retry a finished run with the current revision and limits."""
        state, message = self._find_state(run.function), self._store.event(run.id)
        if message is None or state.jobs is None:
            raise FunctionNotReady(f"Jobs are no longer enabled for {run.function}: add `jobs` to its spec")
        self._quotas.require_job(run.function, _usage_of(state.jobs))
        number = run.attempts + 1
        while not self._create_job(state, message, state.jobs, number=number, by=by):
            number += 1  # a Job with this name exists, but its start was not recorded

    def queue(self) -> BuildQueue:
        """Return the cached queue. Listing all Jobs is expensive, and the limits are approximate."""
        now = self._now()
        if self._cached_queue is None or abs(now - self._cached_queue[0]) > _QUEUE_CACHE_TTL:
            self._cached_queue = now, run_queue(self._cluster.jobs(), self.limits)
        return self._cached_queue[1]

    def _create_job(
        self, state: FunctionState, message: bytes, limits: JobLimits, number: int, by: str
    ) -> bool:
        """Create the suspended Job for an attempt. Return False if it already exists."""
        deployment = require_deployment(state)
        now, event = self._now(), json.loads(message)
        entry = Entry(
            kind=REQUESTED,
            function=state.function,
            event=TriggeringEvent(id=event["id"], source=event["source"], type="job.start"),
            at=now,
            revision=deployment.number,
            correlation_id=event["correlationid"],
            by=by,
        )
        job = job_run.job(
            job_run.RunArgs(
                name=job_name(entry.run_id, number),
                run_id=entry.run_id,
                function=function_args(state, deployment, self._settings),
                event=message.decode(),
                number=number,
                last=number - 1 + limits.tries,
                asked_at=now.isoformat(),
                timeout_seconds=limits.timeout_seconds,
                cpu=limits.cpu,
                memory=limits.memory,
                devices=limits.devices,
                node_selector=limits.node_selector,
                placement=self._settings.tenants.placement_of(state.function.owner, Workload.JOBS),
                monitor_image=self._settings.monitor_image,
                priority_class=self._settings.functions.job_priority_class,
                suspended=True,
            )
        )
        self._store.save_event(entry.run_id, message)
        is_new = self._cluster.create(job)
        self._store.add([entry])
        return is_new

    def _validated_limits(self, event: JobStart, limits: JobLimits) -> JobLimits:
        """Return the limits of the event's run.

        Raises InvalidEvent if they exceed the environment's limits or the approved limits.
        """
        if problems := node_selector_problems(
            "job", event.changes.node_selector, event.function, self._settings
        ):
            raise InvalidEvent(problems[0])
        changes = {name: value for name, value in vars(event.changes).items() if value is not None}
        requested, max_seconds = replace(limits, **changes), self._settings.functions.job_seconds
        if requested.timeout_seconds > max_seconds:
            raise InvalidEvent(
                f"job.timeoutSeconds: {requested.timeout_seconds} is not allowed; allowed: at most "
                f"{max_seconds} "
                "(functionJobSeconds in the stack of the environment)"
            )
        is_gated = any(rule.is_for(event.function) for rule in self._demand_rules)
        if is_gated and (exceeded := limits.exceeded_by(requested)):
            raise InvalidEvent(
                f"job: {'; '.join(exceeded)}; approval gates apply to spec.jobs of {event.function}, so "
                f"raise "
                "the limit there",
                details=tuple(exceeded),
            )
        return requested


def job_name(run: str, number: int) -> str:
    """Return the name of a run's Job."""
    return f"run-{run}-{number}"


def limits_of(settings: AutomationSettings) -> BuildLimits:
    """Return the limits on the number of Jobs."""
    return settings.queue_limits(Quota.JOBS, running=settings.functions.job_limit, waiting=MAX_WAITING)


def max_concurrent_jobs(settings: AutomationSettings, tenant: str) -> int:
    """Return how many Jobs of one function may run concurrently."""
    limits = limits_of(settings)
    return min(filter(None, (limits.running, limits.running_of(tenant))), default=MAX_WAITING)


def _reply(run: str, message: str, state: str) -> Reply:
    return Reply(status=ACCEPTED, message=message, fields={"run_id": run, "state": state})


# Starts queued Jobs, records their results, and retries failed attempts.
#
# One replica at a time does this, every few seconds. If it exits, the next replica records what is left:
# Kubernetes keeps a finished Job until an hour after its result is recorded. A run may be cancelled at any
# time, so the run's record is authoritative, not the list of Jobs.

RUN_SECONDS: Final = 3.0
"""Interval at which the Jobs of runs are checked."""

LEASE_DURATION: Final = datetime.timedelta(seconds=15)
"""Time after which another replica takes over from an unresponsive one."""
MIN_RETRYABLE_STATUS: Final = 500
"""Lowest response status that is retryable."""
_EPOCH: Final = datetime.datetime.fromtimestamp(0, datetime.UTC)


class JobRunWatcher:
    """Watches the Jobs of runs. Not thread-safe."""

    def __init__(
        self,
        cluster: JobCluster,
        store: RunStore,
        find_state: Callable[[FunctionId], FunctionState],
        limits: BuildLimits,
        quotas: TenantQuotas,
        cursor: TaskCursor,
        now: Callable[[], datetime.datetime],
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._find_state = find_state
        self._limits = limits
        self._quotas = quotas
        self._now = now
        self._lease = TaskLease(cursor, now, LEASE_DURATION)

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Process all Jobs and return their number. Raises DependencyUnavailable."""
        if not self._lease.try_acquire():
            return 0
        jobs = {job["metadata"]["name"]: job for job in self._cluster.jobs()}
        for job in jobs.values():
            if is_over(job, self._now()) and not should_stop():
                with _isolated(job["metadata"]["name"]):
                    self._record_result(job)
        queue = run_queue(jobs.values(), self._limits)
        for queued in queue.admissible(admit=JobAdmission(self._quotas, queue).admit):
            if not should_stop():
                with _isolated(queued.name):
                    self._start_job(jobs[queued.name])
        return len(jobs)

    def _start_job(self, job: Json) -> None:
        name = job["metadata"]["name"]
        if self._find_state(FunctionId.from_labels(job)).deployment is None:
            self._store.add([_entry(job, CANCELLED, self._now(), message="the function was deleted")])
            self._cluster.delete(name)
            return
        run = self._store.find(job["metadata"]["labels"][job_run.RUN])
        if run and run.state == CANCELLED:
            self._cluster.delete(name)
            return
        self._store.add([_entry(job, STARTED, self._now())])
        if not self._cluster.resume(name):
            self._store.add([_entry(job, CANCELLED, self._now(), message="its Job was deleted")])

    def _record_result(self, job: Json) -> None:
        """Record a Job's result, or start the next attempt."""
        pod, annotations = self._cluster.pod(job["metadata"]["name"]), job["metadata"]["annotations"]
        response = None
        if pod and not has_unreachable_pod(job):
            response = self._cluster.read_response(pod["metadata"]["name"])
        outcome = attempt_outcome(job, pod, response)
        number = int(annotations[job_run.TRY])
        if outcome.may_help and number < int(annotations[job_run.LAST_ATTEMPT]):
            name = f"{job['metadata']['name'].rpartition('-')[0]}-{number + 1}"
            self._cluster.create(job_run.retry_job(dict(job), name))
        else:
            kind = FAILURE_RESPONSE if outcome.message else SUCCEEDED
            entry = _entry(job, kind, outcome.at, message=outcome.message, code=outcome.code)
            self._store.add([replace(entry, result=outcome.result, cost_usd=cost_of(job, outcome.at))])
        self._cluster.mark_recorded(job["metadata"]["name"])


def _isolated(job: str) -> Isolated:
    return Isolated("failed to process a run; will retry", kl_job=job)


class AttemptOutcome(NamedTuple):
    """The outcome of one attempt."""

    at: datetime.datetime
    message: str
    """The failure message. Empty if the attempt succeeded."""
    code: str = ""
    result: str = ""
    """What the handler returned, as JSON."""
    may_help: bool = False
    """Whether a retry may succeed."""


def attempt_outcome(job: Json, pod: Json | None, response: Json | None) -> AttemptOutcome:
    """Return the outcome of a finished Job."""
    condition = job_end(job)
    assert condition is not None
    at = datetime.datetime.fromisoformat(condition["lastTransitionTime"])
    if response:
        body = untrusted_json.loads_or_text(response["body"])
        fields = body if isinstance(body, dict) else {}
        if response["status"] < MIN_ERROR_STATUS:
            result = fields.get("result", body)
            is_wrapped = isinstance(result, dict) and "body" in result
            return AttemptOutcome(at, "", result=json.dumps(result["body"] if is_wrapped else result))
        error = fields["error"] if isinstance(fields.get("error"), dict) else {}
        message = str(error.get("message") or f"the function returned {response['status']}")
        # The runtime does not know that it runs in a Job, where a different setting applies.
        message = message.replace("(spec.timeoutSeconds)", "(spec.jobs.timeoutSeconds)")
        return AttemptOutcome(
            at, message, str(error.get("code", "")), may_help=response["status"] >= MIN_RETRYABLE_STATUS
        )
    if condition["type"] == "Complete":  # the pod was deleted, so the result is lost
        return AttemptOutcome(at, "")
    if condition.get("reason") == "DeadlineExceeded":
        return AttemptOutcome(at, "the Job exceeded jobs.timeoutSeconds", "TIMEOUT_ERROR")
    process_exit = last_container_exit([pod], _EPOCH) if pod else None
    reason = (
        f"the function's process exited: {process_exit.why}"
        if process_exit
        else "its pod was lost through node failure or forced deletion"
    )
    return AttemptOutcome(at, reason, "RUNTIME_ERROR" if process_exit else "SYSTEM_ERROR", may_help=True)


def _entry(job: Json, kind: str, at: datetime.datetime, message: str = "", code: str = "") -> Entry:
    (caller,) = job["spec"]["template"]["spec"]["containers"]
    event = json.loads(job_run.event_of(caller))
    template = job["spec"]["template"]["metadata"]
    return Entry(
        kind=kind,
        function=FunctionId.from_labels(job),
        event=TriggeringEvent(id=event["id"], source=event["source"], type="job.start"),
        at=at,
        pod=job["metadata"]["name"],
        revision=int(template["annotations"][NUMBER]),
        message=message,
        code=code,
        correlation_id=event["correlationid"],
    )
