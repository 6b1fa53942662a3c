"""Decides the next step of a Job from the Job, its pods and the time. Pure.

As in Kubernetes 1.31 and later, a Job finishes in two steps. It gets FailureTarget or SuccessCriteriaMet
immediately, and Failed or Complete when none of its pods is running.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from local.emulator.node.pod_status import is_ready
from local.emulator.objects import (
    Json,
    at,
    condition,
    is_terminating,
    is_true,
    timestamp,
    with_transitions,
)


@dataclass(frozen=True)
class DeletedPods:
    """Counts of a Job's deleted pods: succeeded and failed."""

    succeeded: int = 0
    failed: int = 0
    last_failure: datetime | None = None
    failures: tuple[Json, ...] = ()
    """The failed pods, excluding pods of an earlier platform process."""

    @classmethod
    def from_status(cls, job: Json) -> "DeletedPods":
        """Return the counts in the status of a Job that has no pods."""
        status = job.get("status", {})
        return cls(succeeded=status.get("succeeded", 0), failed=status.get("failed", 0))

    def with_pod(self, pod: Json) -> "DeletedPods":
        """Return the counts with one more pod."""
        if at(pod, "status.phase") == "Succeeded":
            return replace(self, succeeded=self.succeeded + 1)
        ended_at = _ended_at(pod)
        last_failure = max(ended_at, self.last_failure or ended_at)
        return replace(
            self, failed=self.failed + 1, last_failure=last_failure, failures=(*self.failures, pod)
        )


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The Job's new status, and the pods to create and delete."""

    status: Json
    create: int = 0
    """Pods to create now."""
    delete: tuple[Json, ...] = ()
    """Pods to delete now."""
    deleted_count_as_failed: bool = False
    wake_at: datetime | None = None
    """When to plan again if no event occurs."""
    remove: bool = False
    """Whether to delete the Job because its time to live has expired."""


@dataclass(frozen=True)
class _Outcome:
    target: str
    final: str
    reason: str
    message: str


_COMPLETIONS_MESSAGE = "Reached expected number of succeeded pods"


@dataclass(frozen=True, kw_only=True)
class _Facts:
    job: Json
    active: tuple[Json, ...]
    terminating: int
    ready: int
    succeeded: int
    failed: int
    last_failure: datetime | None
    fatal: str
    """The failure that fails the Job under its podFailurePolicy, or an empty string."""
    start: datetime
    now: datetime


def plan(
    job: Json,
    pods: Sequence[Json],
    gone: DeletedPods,
    now: datetime,
    *,
    backoff_seconds: tuple[float, float],
) -> Plan:
    """Plan one Job. `backoff_seconds` are the initial and maximum delay before a pod is replaced."""
    if is_true(job, "Complete") or is_true(job, "Failed"):
        return _plan_finished(job, now)
    facts = _collect_facts(job, pods, gone, now)
    if job["spec"].get("suspend"):
        return _plan_suspended(facts)
    outcome = _outcome(facts)
    return _plan_ending(facts, outcome) if outcome else _plan_running(facts, backoff_seconds)


def _collect_facts(job: Json, pods: Sequence[Json], gone: DeletedPods, now: datetime) -> _Facts:
    phases = [at(pod, "status.phase") for pod in pods]
    running = [pod for pod, phase in zip(pods, phases, strict=True) if phase not in ("Succeeded", "Failed")]
    active = tuple(pod for pod in running if not is_terminating(pod))
    failures = [_ended_at(pod) for pod, phase in zip(pods, phases, strict=True) if phase == "Failed"]
    if gone.last_failure:
        failures.append(gone.last_failure)
    start = job.get("status", {}).get("startTime")
    return _Facts(
        job=job,
        active=active,
        terminating=len(running) - len(active),
        ready=sum(is_ready(pod) for pod in active),
        succeeded=phases.count("Succeeded") + gone.succeeded,
        failed=phases.count("Failed") + gone.failed,
        last_failure=max(failures, default=None),
        fatal=next(filter(None, (_fatal_failure(job, pod) for pod in (*pods, *gone.failures))), ""),
        start=datetime.fromisoformat(start) if start else now.replace(microsecond=0),
        now=now,
    )


def _fatal_failure(job: Json, pod: Json) -> str:
    """Return a pod's failure if the first matching podFailurePolicy rule fails the Job."""
    rules = (job["spec"].get("podFailurePolicy") or {}).get("rules") or ()
    if not rules or at(pod, "status.phase") != "Failed":
        return ""
    conditions = {(entry["type"], entry["status"]) for entry in pod["status"].get("conditions") or ()}
    statuses = pod["status"].get("containerStatuses") or ()
    codes = {entry["name"]: entry["state"].get("terminated", {}).get("exitCode") or 0 for entry in statuses}
    for index, rule in enumerate(rules):
        rule_conditions = {
            (entry["type"], entry.get("status", "True")) for entry in rule.get("onPodConditions") or ()
        }
        exit_failure = _match_exit_code(rule["onExitCodes"], codes) if "onExitCodes" in rule else ""
        if exit_failure or rule_conditions & conditions:
            rule_description = f"pod {pod['metadata']['name']} matches FailJob rule at index {index}"
            return (
                f"{exit_failure or 'A condition'} of {rule_description}"
                if rule["action"] == "FailJob"
                else ""
            )
    return ""


def _match_exit_code(rule: Json, codes: dict[str, int]) -> str:
    for name, code in codes.items():
        if (
            code
            and rule.get("containerName", name) == name
            and (code in rule["values"]) == (rule["operator"] == "In")
        ):
            return f"Exit code {code} of container {name}"
    return ""


def _ended_at(pod: Json) -> datetime:
    finish_times = [
        datetime.fromisoformat(entry["state"]["terminated"]["finishedAt"])
        for entry in pod.get("status", {}).get("containerStatuses", ())
        if "terminated" in entry["state"]
    ]
    return max(finish_times, default=datetime.fromisoformat(pod["metadata"]["creationTimestamp"]))


def _outcome(facts: _Facts) -> _Outcome | None:
    """Return the Job's result, or None if it is not decided yet. A result never changes."""
    spec = facts.job["spec"]
    if is_true(facts.job, "FailureTarget"):
        entry = condition(facts.job, "FailureTarget")
        return _Outcome("FailureTarget", "Failed", entry["reason"], entry["message"])
    if _is_complete(facts):
        return _Outcome("SuccessCriteriaMet", "Complete", "CompletionsReached", _COMPLETIONS_MESSAGE)
    if facts.fatal:
        return _Outcome("FailureTarget", "Failed", "PodFailurePolicy", facts.fatal)
    if facts.failed > spec.get("backoffLimit", 6):
        text = "Job has reached the specified backoff limit"
        return _Outcome("FailureTarget", "Failed", "BackoffLimitExceeded", text)
    deadline = _deadline(facts)
    if deadline is not None and facts.now >= deadline:
        text = "Job was active longer than specified deadline"
        return _Outcome("FailureTarget", "Failed", "DeadlineExceeded", text)
    return None


def _is_complete(facts: _Facts) -> bool:
    completions = _completions(facts.job)
    if completions is None:
        return facts.succeeded > 0 and not facts.active
    return facts.succeeded >= completions


def _completions(job: Json) -> int | None:
    """Return the required number of successes.

    None means a work queue, which needs one success and no remaining pods.
    """
    spec = job["spec"]
    value = spec.get("completions", None if spec.get("parallelism", 1) > 1 else 1)
    return None if value is None else int(value)


def _deadline(facts: _Facts) -> datetime | None:
    seconds = facts.job["spec"].get("activeDeadlineSeconds")
    return None if seconds is None else facts.start + timedelta(seconds=seconds)


def _plan_running(facts: _Facts, backoff_seconds: tuple[float, float]) -> Plan:
    spec = facts.job["spec"]
    completions = _completions(facts.job)
    remaining = 1_000_000 if completions is None else completions - facts.succeeded
    if completions is None and facts.succeeded:
        remaining = len(facts.active)
    missing = max(0, min(spec.get("parallelism", 1), remaining) - len(facts.active))
    ready_at = _replace_at(facts, backoff_seconds)
    backing_off = ready_at is not None and facts.now < ready_at
    times = [time for time in (_deadline(facts), ready_at if backing_off else None) if time is not None]
    create = 0 if backing_off else missing
    status = _status(facts, active=len(facts.active) + create)
    return Plan(status=status, create=create, wake_at=min(times, default=None))


def _replace_at(facts: _Facts, backoff_seconds: tuple[float, float]) -> datetime | None:
    if facts.last_failure is None or not facts.failed:
        return None
    initial, maximum = backoff_seconds
    return facts.last_failure + timedelta(seconds=min(initial * 2 ** (facts.failed - 1), maximum))


def _plan_ending(facts: _Facts, outcome: _Outcome) -> Plan:
    entries = [(outcome.target, outcome.reason, outcome.message)]
    remaining = len(facts.active) + facts.terminating
    if not remaining:
        entries.append((outcome.final, outcome.reason, outcome.message))
    now_timestamp = timestamp(facts.now)
    conditions = [
        {"type": type, "status": "True", "reason": reason, "message": message, "lastProbeTime": now_timestamp}
        for type, reason, message in entries
    ]
    status = _status(facts, active=0, conditions=conditions)
    status["terminating"] = remaining
    if not remaining and outcome.final == "Complete":
        status["completionTime"] = now_timestamp
    return Plan(
        status=status,
        delete=facts.active,
        deleted_count_as_failed=outcome.final == "Failed",
        wake_at=None if remaining else _expiry(facts.job, facts.now),
    )


def _plan_suspended(facts: _Facts) -> Plan:
    entry = {"type": "Suspended", "status": "True", "reason": "JobSuspended", "message": "Job suspended"}
    status = _status(facts, active=0, conditions=[entry])
    del status["startTime"]
    return Plan(status=status, delete=facts.active)


def _plan_finished(job: Json, now: datetime) -> Plan:
    conditions = [condition(job, "Complete"), condition(job, "Failed")]
    ended_at = max(datetime.fromisoformat(entry["lastTransitionTime"]) for entry in conditions if entry)
    expiry = _expiry(job, ended_at)
    return Plan(status=job["status"], wake_at=expiry, remove=expiry is not None and now >= expiry)


def _expiry(job: Json, ended_at: datetime) -> datetime | None:
    seconds = job["spec"].get("ttlSecondsAfterFinished")
    return None if seconds is None else ended_at.replace(microsecond=0) + timedelta(seconds=seconds)


def _status(facts: _Facts, *, active: int, conditions: list[Json] | None = None) -> Json:
    now_timestamp = timestamp(facts.now)
    entries = list(conditions or ())
    if not facts.job["spec"].get("suspend") and is_true(facts.job, "Suspended"):
        entries.append(
            {"type": "Suspended", "status": "False", "reason": "JobResumed", "message": "Job resumed"}
        )
    counts = {"active": active, "succeeded": facts.succeeded, "failed": facts.failed}
    status: Json = {
        "startTime": timestamp(facts.start),
        "ready": facts.ready,
        "terminating": facts.terminating,
        "uncountedTerminatedPods": {},
        **{name: count for name, count in counts.items() if count},
    }
    if entries:
        status["conditions"] = with_transitions(entries, facts.job, now_timestamp)
    return status
