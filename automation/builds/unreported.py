"""Reports build results that were lost with an event or a build monitor.

Every replica periodically checks all Jobs and their pods. The monitor's rules apply, and the event gets the
ID that the monitor would use. If the monitor does report later, its event is a duplicate.
"""

import datetime
import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions import state as model
from automation.functions.job_status import is_over, job_end
from automation.functions.state import FunctionState
from automation.periodic.periodic_tasks import Isolated
from automation.ports import BuildObjects, BuildObserver
from components.manifests import kaniko
from components.manifests.build_monitor import MONITOR
from components.manifests.containers import plain_values
from kn_common.monitor_variables import Build, Rules, ScanSettings
from kn_common.variables import VariableReader
from monitor.events import Message, build_message
from monitor.failures import Diagnosis, Reason
from monitor.pod_status import Pod, Verdict, Waiting, created_at, evaluate, track_waiting, unscheduled_reason
from monitor.scan import START_SECONDS
from monitor.settings import InvalidSettings, build_from

RECONCILE_SECONDS: Final = 30.0
"""Interval of the checks for unreported builds and for queued builds that were missed."""

_LOG: Final = logging.getLogger(__name__)

LatestBuild = Callable[[FunctionId], model.Build | None]
"""Returns the build in a function's record. Raises PlatformError."""

GRACE: Final = datetime.timedelta(seconds=60)
"""Time for the monitor to report before the control plane does.

This is twice the monitor's maximum retry backoff.
"""

_JOB_DELAY: Final = datetime.timedelta(minutes=15)
"""Maximum time between an update's decision and the creation of its Job."""

Json = Mapping[str, Any]


@dataclass(frozen=True)
class OverdueResult:
    """A build whose result is overdue, with that result."""

    function: FunctionId
    build: Build
    verdict: Verdict
    uid: str
    """UID of the pod, or of the Job if there is no pod left."""
    pod: str
    """The pod's name, used to read its log. Empty if the pod no longer exists."""


class UnreportedBuilds:
    """Reports overdue builds. Not thread-safe.

    `report` replaces the Broker. Without `trusts_digests`, the digest in a pod's status is ignored, because
    the tenant's code can write it. The control plane then asks the registry, or deploys the build's tag.
    """

    def __init__(
        self,
        observer: BuildObserver,
        latest_build: LatestBuild,
        clock: Callable[[], datetime.datetime],
        report: Callable[[Message], None] | None = None,
        *,
        trusts_digests: bool = True,
    ) -> None:
        self._send = report or observer.report
        self._trusts_digests = trusts_digests
        self._observer = observer
        self._latest_build = latest_build
        self._clock = clock
        self._recorded: frozenset[str] = frozenset()
        """UIDs of Jobs whose result is recorded. Later runs skip them."""

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Report all overdue builds and return their number.

        A build that cannot be reported waits for the next run. So do the remaining builds once `should_stop`
        returns True. Raises DependencyUnavailable if the Jobs cannot be listed.
        """
        builds, now = self._observer.builds(), self._clock()
        results: dict[str, OverdueResult | None] = {}
        for build in builds:
            with Isolated("failed to determine the result of a build", kl_job=build.job["metadata"]["name"]):
                results[build.job["metadata"]["uid"]] = overdue_result(build, now)
        self._recorded = self._recorded.intersection(results)
        unreported = {uid: result for uid, result in results.items() if result and uid not in self._recorded}
        return sum(self._report(uid, result) for uid, result in unreported.items() if not should_stop())

    def _report(self, uid: str, result: OverdueResult) -> bool:
        """Report a build if its function is waiting for it. Return whether it was reported."""
        extra = {"kl_function": str(result.function), "kl_job": result.build.job_name}
        with Isolated("failed to report the result of an unreported build", **extra):
            build = self._latest_build(result.function)
            if build is None or build.job_name != result.build.job_name:
                return False  # the Job is created before the record
            if not build.is_live:
                self._recorded |= {uid}
                return False
            log = self._read_log(result)
            verdict = result.verdict if self._trusts_digests else replace(result.verdict, image_digest=None)
            self._send(build_message(result.build, verdict, pod_uid=result.uid, pod_name=result.pod, log=log))
            _LOG.warning("reported the result of an unreported build", extra=extra)
            return True
        return False

    def _read_log(self, result: OverdueResult) -> str:
        """Return the end of a failed build's log, or "" if it is unreadable, so the report is still sent."""
        if result.verdict.diagnosis is None or result.verdict.exit_code is None:
            return ""
        try:
            return self._observer.log(result.pod)
        except PlatformError as error:
            _LOG.warning("failed to read a build log", extra={"kl_error": error.message})
            return ""


def overdue_result(found: BuildObjects, now: datetime.datetime) -> OverdueResult | None:
    """Return a build's overdue result, or None if it is not overdue or its Job is being deleted."""
    try:
        build = build_from(_monitor_environment(found.job))
    except InvalidSettings:  # a Job without the platform's monitor
        return None
    if found.job["metadata"].get("deletionTimestamp"):
        return None
    function = FunctionId(build.third_party_id, build.parser_id)
    for pod in found.pods:
        result = _pod_verdict(pod, now, _rules(found.job, pod), _success_grace_period(found.job))
        if result:
            metadata = pod["metadata"]
            return OverdueResult(function, build, result, str(metadata["uid"]), str(metadata["name"]))
    result = _job_verdict(found.job, now)
    return OverdueResult(function, build, result, str(found.job["metadata"]["uid"]), "") if result else None


def lost_build_event(state: FunctionState, now: datetime.datetime, jobs: frozenset[str]) -> Message | None:
    """Return a failure event for a lost build, or None if the build is not lost.

    A build is lost if its result is long overdue, or if it is queued and its Job is missing. `jobs` contains
    the names of all Jobs.
    """
    build = state.build
    if build is None:
        return None
    if build.is_lost(now):
        assert build.lost_at is not None
        detail = f"no result was received by {build.lost_at.isoformat()}"
    elif build.is_queued and build.job_name not in jobs and now - (build.queued_at or now) > _JOB_DELAY:
        detail = "the build's Job was deleted while the build was queued"
    else:
        return None
    result = Verdict(
        diagnosis=Diagnosis(Reason.LOST, detail),
        image_digest=None,
        exit_code=None,
        started_at=build.started_at or build.requested_at,
        completed_at=now,
    )
    return build_message(_monitor_build(state.function, build), result, pod_uid=f"{build.job_name}/lost")


def _monitor_build(function: FunctionId, build: model.Build) -> Build:
    """Return the build description that is passed to the monitor."""
    return Build(
        third_party_id=function.third_party_id,
        parser_id=function.parser_id,
        job_name=build.job_name,
        image_uri=build.image,
        build_id=build.build_id,
        content_hash=build.content_hash,
        correlation_id=build.correlation_id,
        traceparent=build.traceparent,
        tracestate=build.tracestate,
    )


def _monitor_environment(job: Json) -> dict[str, str]:
    """Return the literal environment variables of a Job's monitor container."""
    containers: Iterable[Json] = job["spec"]["template"]["spec"]["containers"]
    return next((plain_values(container) for container in containers if container["name"] == MONITOR), {})


def _rules(job: Json, pod: Pod) -> Rules:
    """Return the monitor's rules, with a grace period for its report.

    An unscheduled pod gets no grace period, because its monitor is not running.
    """
    rules = Rules(**VariableReader(_monitor_environment(job)).values(Rules))
    grace = datetime.timedelta(0) if unscheduled_reason(pod) else GRACE
    return Rules(
        container=kaniko.EXECUTOR,
        deadline=datetime.timedelta(seconds=job["spec"].get("activeDeadlineSeconds") or 86_400),
        pull_grace=rules.pull_grace + grace,
        start_grace=rules.start_grace + grace,
    )


def _success_grace_period(job: Json) -> datetime.timedelta:
    """Return the time allowed for the monitor to report a success, including any image scan."""
    values = VariableReader(_monitor_environment(job)).values(ScanSettings)
    scan: datetime.timedelta = values.get("timeout", datetime.timedelta())
    return GRACE + scan + datetime.timedelta(seconds=START_SECONDS if scan else 0)


def _pod_verdict(pod: Pod, now: datetime.datetime, rules: Rules, grace: datetime.timedelta) -> Verdict | None:
    """Return a pod's result, or None while it is running or its monitor may still report."""
    wait = track_waiting(pod, now, rules, None)
    # No earlier state is known. Assume that the pod has waited since its creation, or, for an image pull,
    # since it was scheduled.
    since = wait and Waiting(wait.pull, (_scheduled_at(pod) if wait.pull else created_at(pod)) or now)
    result = evaluate(pod, now, rules, wait=since)
    if not isinstance(result, Verdict):
        return None
    has_exited, delay = result.exit_code is not None, GRACE if result.diagnosis else grace
    return None if has_exited and now - result.completed_at < delay else result


def _scheduled_at(pod: Pod) -> datetime.datetime | None:
    """Return when the pod was scheduled. It may wait longer for a node than for an image."""
    start_time = pod.get("status", {}).get("startTime")
    return datetime.datetime.fromisoformat(start_time) if start_time else created_at(pod)


def _job_verdict(job: Json, now: datetime.datetime) -> Verdict | None:
    """Return the result in the Job's conditions, for a Job whose pod is gone or shows no result."""
    condition = job_end(job)
    if condition is None:
        return None
    ended_at = datetime.datetime.fromisoformat(condition.get("lastTransitionTime") or now.isoformat())
    if now - ended_at < GRACE or not is_over(job, now):
        return None
    started = job["status"].get("startTime")
    return Verdict(
        diagnosis=None if condition["type"] == "Complete" else _diagnosis(job, condition),
        image_digest=None,
        exit_code=None,
        started_at=datetime.datetime.fromisoformat(started) if started else ended_at,
        completed_at=ended_at,
    )


def _diagnosis(job: Json, condition: Json) -> Diagnosis:
    if condition.get("reason") == "BackoffLimitExceeded" and job["spec"].get("podFailurePolicy"):
        return Diagnosis(Reason.EVICTED, "the build pod was removed twice, by node loss or preemption")
    timed_out = condition.get("reason") == "DeadlineExceeded"
    detail = condition.get("message") or condition.get("reason") or "no reason given"
    return Diagnosis(Reason.DEADLINE if timed_out else Reason.ERROR, f"the Job failed: {detail}")
