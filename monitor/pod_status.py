"""Determines a build's result from its pod's status. This module has no side effects.

A cancelled build sends no event, because the platform itself deleted the pod before the deadline. If the pod
is deleted at the Job's deadline, the build has failed. The first matching rule applies:

- The build container exited with 0, or has pushed the image: succeeded, even if the pod is being deleted.
- The pod is long past its deletion time, so its node is unresponsive: failed (evicted).
- The node is lost or drained, or the pod is preempted: no result yet. The Job restarts the build once.
- The cluster removed the pod for another reason: failed (evicted).
- The deadline has passed, and the pod is being deleted, the build was killed or this process was asked to
  stop: failed (deadline).
- The pod is being deleted: cancelled.
- The build container exited with a nonzero code: failed (see `failures.classify`).
- An init container failed: failed (see `failures.classify`).
- The builder image could not be pulled within the grace period: failed (image_pull).
- The build container did not start within the grace period: failed (never_scheduled).
"""

import datetime
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from kn_common.monitor_variables import Rules
from monitor.failures import Diagnosis, Exit, Reason, classify

PULL_FAILURES = frozenset(
    {"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "RegistryUnavailable"}
)
DEADLINE_SLACK = datetime.timedelta(seconds=5)
"""Tolerance for the Job's deadline, which starts shortly before the pod is created."""

DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
NODE_TIMEOUT = datetime.timedelta(minutes=2)
"""Time after a pod's deletion timestamp at which its node is considered unresponsive.

No replacement pod is started in that case.
"""
_KILLED = frozenset({137, 143})

Pod = Mapping[str, Any]


@dataclass(frozen=True, kw_only=True)
class Verdict:
    """Result of a finished build: successful if `diagnosis` is None."""

    diagnosis: Diagnosis | None
    image_digest: str | None
    exit_code: int | None
    started_at: datetime.datetime
    completed_at: datetime.datetime


@dataclass(frozen=True)
class Cancelled:
    """The build was cancelled, or restarts in another pod. No event is sent."""

    why: str


@dataclass(frozen=True)
class Waiting:
    """When the build container started waiting, and whether it is waiting for its image."""

    pull: bool
    since: datetime.datetime


def track_waiting(pod: Pod, now: datetime.datetime, rules: Rules, previous: Waiting | None) -> Waiting | None:
    """Update the waiting state from the previous check. Return None if the container is not waiting."""
    state = _container_state(pod, rules.container)
    if "running" in state or "terminated" in state:
        return None
    pull = state.get("waiting", {}).get("reason") in PULL_FAILURES
    if previous is not None and previous.pull == pull:
        return previous
    return Waiting(pull, now)


def evaluate(
    pod: Pod,
    now: datetime.datetime,
    rules: Rules,
    *,
    wait: Waiting | None = None,
    log: str = "",
    pushed: str | None = None,
    stopping: bool = False,
) -> Verdict | Cancelled | None:
    """Return the build's result, or None while it is running.

    `wait` is the result of `track_waiting`. `log` is the log's tail, if needed. `pushed` is the image's
    digest, if it is known before the container exits. `stopping` means that this process was asked to stop.
    """
    exit = _exit(pod, rules) or (Exit(0, "", pushed) if pushed else None)
    if exit is not None and exit.code == 0:
        return _verdict(pod, now, rules, None, exit)
    if (
        exit is None
        and (due := _parse_time(pod.get("metadata", {}).get("deletionTimestamp")))
        and now - due > NODE_TIMEOUT
    ):
        description = f"the build's node has been unresponsive since {due.isoformat()}"
        return _verdict(pod, now, rules, Diagnosis(Reason.EVICTED, description), None)
    if disruption_target := _condition(pod, "DisruptionTarget", "True"):
        return Cancelled(f"the build is restarting in another pod: {disruption_target}")
    if disruption := _disruption(pod):
        return _verdict(
            pod,
            now,
            rules,
            Diagnosis(Reason.EVICTED, f"the cluster terminated the build: {disruption}"),
            exit,
        )
    deleted = bool(pod.get("metadata", {}).get("deletionTimestamp"))
    if _is_past_deadline(pod, now, rules, exit, stopping or deleted):
        message = f"the build did not finish within {rules.deadline.total_seconds():g} s"
        return _verdict(pod, now, rules, Diagnosis(Reason.DEADLINE, message), exit)
    if deleted:
        return Cancelled("the build was deleted before it finished")
    if exit is not None:
        return _verdict(pod, now, rules, classify(log, exit), exit)
    diagnosis = _init_container_failure(pod) or _start_failure(pod, now, rules, wait)
    return _verdict(pod, now, rules, diagnosis, None) if diagnosis else None


def confirm_push(verdict: Verdict, pushed: str | None) -> Verdict:
    """Return a result with the digest that the registry proxy has pushed. Without one, the build has failed.

    The build container's exit code and termination message are under the tenant's control.
    """
    if verdict.diagnosis:
        return verdict
    diagnosis = None if pushed else Diagnosis(Reason.ERROR, "the build ended without pushing its image")
    return replace(verdict, diagnosis=diagnosis, image_digest=pushed)


def result_for_missing_pod(
    created: datetime.datetime | None, now: datetime.datetime, rules: Rules
) -> Verdict | Cancelled:
    """Return the result for a pod that no longer exists, based on its creation time."""
    if created is None or now - created < rules.deadline - DEADLINE_SLACK:
        return Cancelled("the pod no longer exists")
    message = f"the build did not finish within {rules.deadline.total_seconds():g} s"
    diagnosis = Diagnosis(Reason.DEADLINE, message)
    return Verdict(
        diagnosis=diagnosis, image_digest=None, exit_code=None, started_at=created, completed_at=now
    )


def created_at(pod: Pod) -> datetime.datetime | None:
    """Return the pod's creation time."""
    return _parse_time(pod.get("metadata", {}).get("creationTimestamp"))


def _is_past_deadline(
    pod: Pod, now: datetime.datetime, rules: Rules, exit: Exit | None, stopping: bool
) -> bool:
    if pod.get("status", {}).get("reason") == "DeadlineExceeded":
        return True
    created = created_at(pod)
    if created is None or now - created < rules.deadline - DEADLINE_SLACK:
        return False
    killed = exit is not None and exit.code in _KILLED and exit.reason != "OOMKilled"
    return stopping or killed


def _init_container_failure(pod: Pod) -> Diagnosis | None:
    """Return the failure of an init container. Sidecars are restarted instead.

    The monitor does not run in that case, so the control plane calls this.
    """
    sidecars = {
        spec["name"] for spec in pod.get("spec", {}).get("initContainers", ()) if spec.get("restartPolicy")
    }
    statuses = pod.get("status", {}).get("initContainerStatuses") or ()
    exits = (
        _parse_exit(status.get("state") or {}) for status in statuses if status.get("name") not in sidecars
    )
    return next((classify("", exit) for exit in exits if exit and exit.code), None)


def _start_failure(pod: Pod, now: datetime.datetime, rules: Rules, wait: Waiting | None) -> Diagnosis | None:
    if wait is None or now - wait.since < (rules.pull_grace if wait.pull else rules.start_grace):
        return None
    state = _container_state(pod, rules.container).get("waiting", {})
    detail = _reason_and_message(state) or unscheduled_reason(pod) or "no reason given"
    if wait.pull:
        return Diagnosis(Reason.IMAGE_PULL, f"the builder image cannot be pulled: {detail}")
    return Diagnosis(Reason.NEVER_SCHEDULED, f"the build container did not start: {detail}")


def unscheduled_reason(pod: Pod) -> str:
    """Return why the scheduler has not assigned the pod to a node, or "" if it has."""
    return _condition(pod, "PodScheduled", "False")


def _disruption(pod: Pod) -> str:
    status = pod.get("status", {})
    is_disrupted = status.get("reason") in ("Evicted", "Preempting", "NodeShutdown", "Terminated", "NodeLost")
    return _reason_and_message(status) if is_disrupted else ""


def _condition(pod: Pod, kind: str, status: str) -> str:
    """Return the reason and message of a pod condition, or "" if it does not have this status."""
    conditions = pod.get("status", {}).get("conditions") or ()
    matching = (
        condition
        for condition in conditions
        if (condition.get("type"), condition.get("status")) == (kind, status)
    )
    return next((_reason_and_message(condition) or kind for condition in matching), "")


def _reason_and_message(status: Mapping[str, Any]) -> str:
    """Join the reason and message of a status, omitting missing fields."""
    return ": ".join(str(status[key]) for key in ("reason", "message") if status.get(key))


def _verdict(
    pod: Pod, now: datetime.datetime, rules: Rules, diagnosis: Diagnosis | None, exit: Exit | None
) -> Verdict:
    state = _container_state(pod, rules.container)
    terminated = state.get("terminated", {})
    running = state.get("running", {})
    started = (
        _parse_time(terminated.get("startedAt"))
        or _parse_time(running.get("startedAt"))
        or created_at(pod)
        or now
    )
    digest = DIGEST.fullmatch(exit.message.strip()) if exit and diagnosis is None else None
    return Verdict(
        diagnosis=diagnosis,
        image_digest=digest[0] if digest else None,
        exit_code=exit.code if exit else None,
        started_at=started,
        completed_at=_parse_time(terminated.get("finishedAt")) or now,
    )


def _container_state(pod: Pod, container: str) -> Mapping[str, Any]:
    """Return the container's current state, or an empty dict if it is not reported yet."""
    for status in pod.get("status", {}).get("containerStatuses") or []:
        if status.get("name") == container:
            state: Mapping[str, Any] = status.get("state") or {}
            return {kind: detail or {} for kind, detail in state.items() if detail is not None}
    return {}


def _exit(pod: Pod, rules: Rules) -> Exit | None:
    return _parse_exit(_container_state(pod, rules.container))


def _parse_exit(state: Mapping[str, Any]) -> Exit | None:
    terminated = state.get("terminated")
    if terminated is None:
        return None
    return Exit(
        int(terminated.get("exitCode", 1)), terminated.get("reason") or "", terminated.get("message") or ""
    )


def _parse_time(text: str | None) -> datetime.datetime | None:
    return datetime.datetime.fromisoformat(text) if text else None
