"""Runs of functions as Jobs: asked for, given their turns, and recorded as they end."""

import datetime
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple, Protocol

from automation import untrusted_json
from automation.calls.calls import require_deployment
from automation.calls.messages import FAILS, request
from automation.errors import FunctionNotReady, InvalidEvent, Saturated
from automation.events.configuration import JobChanges, JobLimits, cores, octets
from automation.events.model import FunctionId, Invocation, JobStart, Reply, text_of
from automation.events.types import NEWER
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.functions.pods import has_silent_pod, is_over, job_end, last_end, waits
from automation.functions.program import function_args
from automation.functions.replies import ACCEPTED
from automation.functions.state import FunctionState
from automation.periodic_tasks import Isolated, ReplicaTurn, ScanCursor
from automation.runs.list import RunStore
from automation.runs.record import (
    ANSWERED,
    ASKED,
    BEGUN,
    CANCELLED,
    RUNNING,
    SUCCEEDED,
    WAITING,
    Cause,
    Entry,
    Run,
    run_id,
)
from automation.settings import AutomationSettings, Limits
from components.manifests import job_run
from components.manifests.function import CONTAINER, NUMBER
from components.prices import CORE_HOUR, GIB_HOUR
from components.settings import approval_rules

Json = Mapping[str, Any]


# The Jobs of runs: how the cluster is asked for them, the queue in which they wait, and what they cost.


class RunCluster(Protocol):
    """Creates, begins and reads Jobs. Every method but `close` raises DependencyUnavailable."""

    def create(self, job: Json) -> bool:
        """Create a Job; return False if there is one of its name."""

    def jobs(self) -> Sequence[Json]:
        """Return the Jobs of all runs whose end is not recorded."""

    def pod(self, job: str) -> Json | None:
        """Return the pod of a Job; None if there is none, or none any more."""

    def refusal(self, job: str) -> str:
        """Return why the cluster last refused a Job's pod, such as its quota; empty if it did not."""

    def begin(self, job: str) -> bool:
        """Let a waiting Job begin; return False if there is none any more."""

    def settle(self, job: str) -> None:
        """Note that a Job's end is recorded, so that Kubernetes may delete it an hour later."""

    def delete(self, job: str) -> None:
        """Delete a Job with its pod; one that is gone is a success."""

    def answer(self, pod: str) -> Json | None:
        """Return the function's answer, with `status` and `body`; None if it gave none."""

    def trials(self) -> Sequence[Json]:
        """Return the Jobs of all trials."""

    def provide(self, config_map: Json) -> None:
        """Create a ConfigMap, unless there is one of its name."""

    def report(self, pod: str) -> Json | None:
        """Return the report of a trial; None if its pod has none."""

    def close(self) -> None:
        """Release connections."""


def run_queue(jobs: Iterable[Json], limits: Limits) -> BuildQueue:
    """Return the runs whose Jobs have not ended."""
    return BuildQueue(
        jobs=tuple(_job_of(job) for job in jobs if not job_end(job)), limits=limits, what="runs"
    )


def cost_of(job: Json, end: datetime.datetime) -> float:
    """Return the price of a Job's resources from its start to its end, in US dollars."""
    began = job["status"].get("startTime")
    if not began:
        return 0.0
    hours = (end - datetime.datetime.fromisoformat(began)).total_seconds() / 3600
    sidecars = job["spec"]["template"]["spec"]["initContainers"]
    (asked,) = (one["resources"]["requests"] for one in sidecars if one["name"] == CONTAINER)
    return hours * (cores(asked["cpu"]) * CORE_HOUR + octets(asked["memory"]) / 2**30 * GIB_HOUR)


def _job_of(job: Json) -> BuildJob:
    return BuildJob(
        name=job["metadata"]["name"],
        function=FunctionId.labelled(job),
        since=datetime.datetime.fromisoformat(job["metadata"]["annotations"][job_run.ASKED_AT]),
        waits=bool(job["spec"].get("suspend")),
    )


# Starts, cancels and repeats runs of functions as Jobs.
#
# The Job's name follows from the run and the number of the try, so a repeated event starts nothing twice.
# Every Job waits first: `JobRunWatcher` gives them their turns.

MAX_WAITING: Final = 10_000
"""Maximum number of runs that wait, half of it for one third party; others are refused."""

_LISTED: Final = datetime.timedelta(seconds=2)
"""How long a list of the Jobs serves for the events that follow."""


class JobRuns:
    """Thread-safe. Methods raise PlatformError."""

    def __init__(
        self,
        cluster: RunCluster,
        store: RunStore,
        find: Callable[[FunctionId], FunctionState],
        settings: AutomationSettings,
        now: Callable[[], datetime.datetime],
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._find = find
        self._settings = settings
        rules = approval_rules.parse(settings.gates.rules) if settings.gates.rules else ()
        self._limiting = [rule for rule in rules if rule.limits_demand]
        self._now = now
        self._listed: tuple[datetime.datetime, BuildQueue] | None = None

    @property
    def limits(self) -> Limits:
        """Limits for the number of Jobs."""
        return limits_of(self._settings)

    def start(self, event: JobStart) -> Reply | None:
        """Start a run, once for each event; None if the function allows no Jobs."""
        state = self._find(event.function)
        if state.jobs is None:
            return None
        if state.is_durable:
            raise InvalidEvent(
                f"{event.function} is durable and cannot run as a Job; durable runs can be long without one"
            )
        found = run_id(event.function, event.meta.source, event.meta.id)
        if known := self._store.find(found):
            return _reply(found, f"duplicate event; its run is {known.state}", known.state)
        if refusal := self._queue().refusal(event.function.third_party_id):
            raise Saturated(refusal)
        limits = self._bounded(event, state.jobs)
        if event.meta.dry_run:
            return Reply(
                status="planned", message=f"{event.function} would run as a Job", fields={"steps": []}
            )
        call = Invocation(
            meta=replace(event.meta, type=f"{NEWER}invoke.async"),
            function=event.function,
            waits=False,
            payload=event.payload,
            invocation_id=found,
            correlation_id=event.meta.correlation_id,
        )
        sender = event.meta.sender.name if event.meta.sender else ""
        self._begin(state, request(call, None).body, limits, number=1, by=sender)
        return _reply(found, f"{event.function} is queued to run as a Job", WAITING)

    def scheduled(self, call: Invocation) -> Reply | None:
        """Start a run for a call by a schedule; None if that schedule starts none."""
        limits = self._find(call.function).jobs
        if limits is None or call.metadata.get("schedule") not in limits.schedules:
            return None
        payload = call.payload or text_of({})
        return self.start(
            JobStart(meta=call.meta, function=call.function, payload=payload, changes=JobChanges())
        )

    def cancel(self, run: Run, by: str) -> bool:
        """Cancel a run; return False if it has ended."""
        if run.state not in (WAITING, RUNNING):
            return False
        self._store.add([replace(run.entry, kind=CANCELLED, at=self._now(), by=by, lines=(), stack="")])
        for job in self._cluster.jobs():
            if job["metadata"]["labels"].get(job_run.RUN) == run.id:
                self._cluster.delete(job["metadata"]["name"])
        return True

    def obstacle(self, job: str) -> str:
        """Return why a Job that has begun has no pod on a node; empty if it has one, or will have at once."""
        pod = self._cluster.pod(job)
        return waits(pod) if pod else self._cluster.refusal(job)

    def retry(self, run: Run, by: str) -> None:
        """Start a run that has ended once more, with the revision and limits that hold now."""
        state, message = self._find(run.function), self._store.event(run.id)
        if message is None or state.jobs is None:
            raise FunctionNotReady(f"Jobs are no longer enabled for {run.function}: add `jobs` to its spec")
        number = run.attempts + 1
        while not self._begin(state, message, state.jobs, number=number, by=by):
            number += 1  # a Job has the name whose beginning is not recorded

    def _queue(self) -> BuildQueue:
        """Return the queue as it was a moment ago; a list of all Jobs is long, and limits are not exact."""
        now = self._now()
        if self._listed is None or abs(now - self._listed[0]) > _LISTED:
            self._listed = now, run_queue(self._cluster.jobs(), self.limits)
        return self._listed[1]

    def _begin(self, state: FunctionState, message: bytes, limits: JobLimits, number: int, by: str) -> bool:
        """Create the Job of a try that waits for its turn; return False if there was one already."""
        deployment = require_deployment(state)
        now, event = self._now(), json.loads(message)
        entry = Entry(
            kind=ASKED,
            function=state.function,
            event=Cause(id=event["id"], source=event["source"], type="job.start"),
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
                monitor_image=self._settings.monitor_image,
                priority_class=self._settings.functions.job_priority_class,
                suspended=True,
            )
        )
        self._store.keep_event(entry.run_id, message)
        is_new = self._cluster.create(job)
        self._store.add([entry])
        return is_new

    def _bounded(self, event: JobStart, limits: JobLimits) -> JobLimits:
        """Return the limits of the event's run.

        Raises InvalidEvent if the environment allows less, or if gates have let less pass.
        """
        changes = {name: value for name, value in vars(event.changes).items() if value is not None}
        wanted, most = replace(limits, **changes), self._settings.functions.job_seconds
        if wanted.timeout_seconds > most:
            raise InvalidEvent(
                f"job.timeoutSeconds: {wanted.timeout_seconds} is not allowed; allowed: at most {most} "
                "(functionJobSeconds in the stack of the environment)"
            )
        is_gated = any(rule.is_for(event.function) for rule in self._limiting)
        if is_gated and (more := limits.exceeded_by(wanted)):
            raise InvalidEvent(
                f"job: {'; '.join(more)}; approval gates apply to spec.jobs of {event.function}, so raise "
                "the limit there",
                details=tuple(more),
            )
        return wanted


def job_name(run: str, number: int) -> str:
    """Return the name of a run's Job."""
    return f"run-{run}-{number}"


def limits_of(settings: AutomationSettings) -> Limits:
    """Return the limits for the number of Jobs."""
    return Limits(
        running=settings.functions.job_limit,
        third_party=settings.functions.third_party_job_limit,
        waiting=MAX_WAITING,
    )


def most_at_once(settings: AutomationSettings) -> int:
    """Return how many Jobs of one function may run at one time."""
    limits = limits_of(settings)
    return min(filter(None, (limits.running, limits.third_party)), default=MAX_WAITING)


def _reply(run: str, message: str, state: str) -> Reply:
    return Reply(status=ACCEPTED, message=message, fields={"run_id": run, "state": state})


# Looks after the Jobs of runs: gives them their turns, records how they end, and tries again.
#
# One replica at a time does it, every few seconds. What it has not recorded when it ends is recorded by the
# next one: Kubernetes keeps an ended Job until its end is recorded, and an hour longer. A run may be
# cancelled at any moment in between, so what counts is what is recorded of it, and not the list of Jobs.

RUN_SECONDS: Final = 3.0
"""How often the Jobs of runs are looked after."""

TURN: Final = datetime.timedelta(seconds=15)
"""Time after which another replica goes on for one that is silent."""
RETRYABLE: Final = 500
"""Statuses from which on a function's answer says that a further try may help."""
_EPOCH: Final = datetime.datetime.fromtimestamp(0, datetime.UTC)


class JobRunWatcher:
    """One round at a time, in one thread."""

    def __init__(
        self,
        cluster: RunCluster,
        store: RunStore,
        find: Callable[[FunctionId], FunctionState],
        limits: Limits,
        cursor: ScanCursor,
        now: Callable[[], datetime.datetime],
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._find = find
        self._limits = limits
        self._now = now
        self._turn = ReplicaTurn(cursor, now, TURN)

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Look after all Jobs; return how many there are. Raises DependencyUnavailable."""
        if not self._turn.is_ours():
            return 0
        jobs = {job["metadata"]["name"]: job for job in self._cluster.jobs()}
        for job in jobs.values():
            if is_over(job, self._now()) and not ended():
                with _isolated(job["metadata"]["name"]):
                    self._settle(job)
        for one in run_queue(jobs.values(), self._limits).admissible():
            if not ended():
                with _isolated(one.name):
                    self._begin(jobs[one.name])
        return len(jobs)

    def _begin(self, job: Json) -> None:
        name = job["metadata"]["name"]
        if self._find(FunctionId.labelled(job)).deployment is None:
            self._store.add([_entry(job, CANCELLED, self._now(), message="the function was deleted")])
            self._cluster.delete(name)
            return
        run = self._store.find(job["metadata"]["labels"][job_run.RUN])
        if run and run.state == CANCELLED:
            self._cluster.delete(name)
            return
        self._store.add([_entry(job, BEGUN, self._now())])
        if not self._cluster.begin(name):
            self._store.add([_entry(job, CANCELLED, self._now(), message="its Job was deleted")])

    def _settle(self, job: Json) -> None:
        """Record how a Job has ended, or begin the next try."""
        pod, notes = self._cluster.pod(job["metadata"]["name"]), job["metadata"]["annotations"]
        answer = None
        if pod and not has_silent_pod(job):
            answer = self._cluster.answer(pod["metadata"]["name"])
        end = end_of(job, pod, answer)
        number = int(notes[job_run.TRY])
        if end.may_help and number < int(notes[job_run.LAST_TRY]):
            name = f"{job['metadata']['name'].rpartition('-')[0]}-{number + 1}"
            self._cluster.create(job_run.again(dict(job), name))
        else:
            kind = ANSWERED if end.message else SUCCEEDED
            told = _entry(job, kind, end.at, message=end.message, code=end.code)
            self._store.add([replace(told, result=end.result, cost_usd=cost_of(job, end.at))])
        self._cluster.settle(job["metadata"]["name"])


def _isolated(job: str) -> Isolated:
    return Isolated("failed to process a run; will retry", kl_job=job)


class End(NamedTuple):
    """How one try has ended."""

    at: datetime.datetime
    message: str
    """Why it failed; empty: it succeeded."""
    code: str = ""
    result: str = ""
    """What the handler returned, as JSON."""
    may_help: bool = False
    """Whether a further try may succeed."""


def end_of(job: Json, pod: Json | None, answer: Json | None) -> End:
    """Return how an ended Job ended. Pure."""
    found = job_end(job)
    assert found is not None
    at = datetime.datetime.fromisoformat(found["lastTransitionTime"])
    if answer:
        body = untrusted_json.loads_or_text(answer["body"])
        fields = body if isinstance(body, dict) else {}
        if answer["status"] < FAILS:
            result = fields.get("result", body)
            is_wrapped = isinstance(result, dict) and "body" in result
            return End(at, "", result=json.dumps(result["body"] if is_wrapped else result))
        error = fields["error"] if isinstance(fields.get("error"), dict) else {}
        message = str(error.get("message") or f"the function returned {answer['status']}")
        # The runtime does not know that it runs in a Job, whose limit is another.
        message = message.replace("(spec.timeoutSeconds)", "(spec.jobs.timeoutSeconds)")
        return End(at, message, str(error.get("code", "")), may_help=answer["status"] >= RETRYABLE)
    if found["type"] == "Complete":  # its pod is gone, and the result with it
        return End(at, "")
    if found.get("reason") == "DeadlineExceeded":
        return End(at, "the Job exceeded jobs.timeoutSeconds", "TIMEOUT_ERROR")
    end = last_end([pod], _EPOCH) if pod else None
    why = (
        f"the function's process exited: {end.why}"
        if end
        else "its pod was lost through node failure or forced deletion"
    )
    return End(at, why, "RUNTIME_ERROR" if end else "SYSTEM_ERROR", may_help=True)


def _entry(job: Json, kind: str, at: datetime.datetime, message: str = "", code: str = "") -> Entry:
    (caller,) = job["spec"]["template"]["spec"]["containers"]
    event = json.loads(job_run.event_of(caller))
    template = job["spec"]["template"]["metadata"]
    return Entry(
        kind=kind,
        function=FunctionId.labelled(job),
        event=Cause(id=event["id"], source=event["source"], type="job.start"),
        at=at,
        pod=job["metadata"]["name"],
        revision=int(template["annotations"][NUMBER]),
        message=message,
        code=code,
        correlation_id=event["correlationid"],
    )
