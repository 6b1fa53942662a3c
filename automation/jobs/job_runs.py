"""Starts, cancels and retries Job runs.

A Job's name is derived from the run and the attempt number, so a duplicate event starts nothing. Every Job
is created suspended, and `JobRunWatcher` resumes it.
"""

import datetime
import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from automation.errors import FunctionNotReady, InvalidEvent, Saturated
from automation.events.job_limits import JobChanges, JobLimits
from automation.events.json_text import to_json_text
from automation.events.model import FunctionId, Invocation, JobStart, Reply
from automation.events.types import TYPE_PREFIX
from automation.functions.admission import node_selector_problems
from automation.functions.build_queue import BuildQueue
from automation.functions.job_status import job_end
from automation.functions.pod_status import scheduling_wait_message
from automation.functions.program import function_args
from automation.functions.replies import ACCEPTED
from automation.functions.state import FunctionState
from automation.invocations.invoker import require_deployment
from automation.invocations.job_queue import JobCluster, run_queue, usage_of
from automation.invocations.messages import direct_request
from automation.quotas.enforcement import TenantQuotas
from automation.runs.record import (
    CANCELLED,
    REQUESTED,
    RUNNING,
    WAITING,
    Entry,
    Run,
    TriggeringEvent,
    run_id,
)
from automation.runs.store import RunStore
from automation.settings import AutomationSettings, BuildLimits
from components.manifests import job_run
from components.settings import approval_rules
from components.settings.tenant_placement import Workload
from components.settings.tenant_quotas import Quota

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

    def start(self, event: JobStart, metadata: Mapping[str, Any] | None = None) -> Reply | None:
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
        self._quotas.require_job(event.function, usage_of(limits))
        if event.meta.dry_run:
            return Reply(
                status="planned", message=f"{event.function} would run as a Job", fields={"steps": []}
            )
        invocation = Invocation(
            meta=replace(event.meta, type=f"{TYPE_PREFIX}invoke.async"),
            function=event.function,
            waits=False,
            payload=event.payload,
            metadata=metadata or {},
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
            ),
            invocation.metadata,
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

    def retry(self, run: Run, by: str) -> bool:
        """Retry a finished run with the current revision and limits. Return False if a retry has started."""
        state, message = self._find_state(run.function), self._store.event(run.id)
        if message is None or state.jobs is None:
            raise FunctionNotReady(f"Jobs are no longer enabled for {run.function}: add `jobs` to its spec")
        if (current := self._store.find(run.id)) and current.ended_at > run.ended_at:
            return False  # It was read before another retry, which may have ended already.
        self._quotas.require_job(run.function, usage_of(state.jobs))
        number = run.attempts + 1
        while not self._create_job(state, message, state.jobs, number=number, by=by, is_retry=True):
            name = job_name(run.id, number)
            if any(job["metadata"]["name"] == name and not job_end(job) for job in self._cluster.jobs()):
                return False
            number += 1  # a Job with this name has ended, but its start was not recorded
        return True

    def queue(self) -> BuildQueue:
        """Return the cached queue. Listing all Jobs is expensive, and the limits are approximate."""
        now = self._now()
        if self._cached_queue is None or abs(now - self._cached_queue[0]) > _QUEUE_CACHE_TTL:
            self._cached_queue = now, run_queue(self._cluster.jobs(), self.limits)
        return self._cached_queue[1]

    def _create_job(
        self,
        state: FunctionState,
        message: bytes,
        limits: JobLimits,
        number: int,
        by: str,
        *,
        is_retry: bool = False,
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
        if is_new or not is_retry:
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
