"""Starts queued Jobs, records their results, and retries failed attempts.

One replica at a time does this, every few seconds. If it exits, the next replica records what is left:
Kubernetes keeps a finished Job until an hour after its result is recorded. A run may be cancelled at any
time, so the run's record is authoritative, not the list of Jobs.
"""

import datetime
import json
import logging
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import takewhile
from typing import Any, Final, NamedTuple

from automation.events import untrusted_json
from automation.events.model import FunctionId
from automation.events.outcome_events import (
    InvocationIds,
    add_revision,
    build_failure,
    build_response,
    is_from_wrapper,
)
from automation.events.results import MIN_ERROR_STATUS, describe_error_status, unwrap_result
from automation.functions.job_status import has_unreachable_pod, is_over, job_end
from automation.functions.pod_status import last_container_exit
from automation.functions.state import FunctionState
from automation.invocations.job_queue import JobCluster, cost_of, run_queue
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import EventRejected, EventSink
from automation.periodic.periodic_tasks import Isolated
from automation.periodic.task_leases import TaskCursor, TaskLease
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.jobs import JobAdmission
from automation.runs.record import CANCELLED, FAILURE_RESPONSE, STARTED, SUCCEEDED, Entry, TriggeringEvent
from automation.runs.store import RunStore
from automation.settings import BuildLimits
from components.manifests import job_run
from components.manifests.function import NUMBER
from components.settings.tenant_quotas import Quota
from monitor.caller import MAX_BODY_BYTES

Json = Mapping[str, Any]

RUN_SECONDS: Final = 3.0
"""Interval at which the Jobs of runs are checked."""

LEASE_DURATION: Final = datetime.timedelta(seconds=15)
"""Time after which another replica takes over from an unresponsive one."""
MIN_RETRYABLE_STATUS: Final = 500
"""Lowest response status that is retryable."""
RESULT_TOO_LARGE: Final = (
    f"[knative-lambda] the result was not stored, because the response exceeds {MAX_BODY_BYTES // 1024} KiB; "
    "write it to a bucket, and return its location"
)
"""Takes the place of a result that the Job's log has only in part."""
_RESULT_STATUS: Final = re.compile(r'"result": ?\{"statusCode": ?([0-9]{3})\b')
_LOG: Final = logging.getLogger(__name__)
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
        broker: EventSink,
    ) -> None:
        self._broker = broker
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
        tenants = self._quotas.records
        for name, job in takewhile(lambda _: not should_stop(), jobs.items()):
            with _isolated(name):
                if is_over(job, self._now()):
                    self._record_result(job)
                elif not job["spec"].get("suspend") and tenants.must_stop(FunctionId.from_labels(job)):
                    self._cluster.evict(name)
        paused = {name for name, job in jobs.items() if tenants.is_suspended(FunctionId.from_labels(job))}
        queue = run_queue(jobs.values(), tenants.override_limits(self._limits, Quota.JOBS))
        for queued in queue.admissible(paused, admit=JobAdmission(self._quotas, queue).admit):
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
        pod, response = self._cluster.pod(job["metadata"]["name"]), None
        if pod and not has_unreachable_pod(job):
            response = self._cluster.read_response(pod["metadata"]["name"])
        outcome = attempt_outcome(job, pod, response)
        # A pod that fails by itself is kept. A podFailurePolicy would also detect evictions, but its Job
        # would wait indefinitely for the pod of a lost node.
        if pod is None or "deletionTimestamp" in pod["metadata"]:
            job = job_run.refund_attempt(dict(job))
        annotations = job["metadata"]["annotations"]
        number = int(annotations[job_run.TRY])
        if outcome.may_help and number < int(annotations[job_run.LAST_ATTEMPT]):
            name = f"{job['metadata']['name'].rpartition('-')[0]}-{number + 1}"
            self._cluster.create(job_run.retry_job(dict(job), name))
        else:
            message, code = outcome.message, outcome.code
            status = unwrap_result(outcome.response_result)["statusCode"]
            if not message and (message := describe_error_status(status)):
                code = "RUNTIME_ERROR"
            entry = _entry(job, FAILURE_RESPONSE if message else SUCCEEDED, outcome.at, message, code)
            self._store.add([replace(entry, result=outcome.result, cost_usd=cost_of(job, outcome.at))])
            if not _is_reported(job, pod, response):
                self._publish_outcome(job, outcome)
        self._cluster.mark_recorded(job["metadata"]["name"])

    def _publish_outcome(self, job: Json, outcome: "AttemptOutcome") -> None:
        """Publish a run's response event. While that fails, the Job is not marked, and is processed again."""
        function = self._find_state(FunctionId.from_labels(job)).function
        request = _read_event(job)
        ids, payload = InvocationIds.read(function, request), request["data"]["payload"]
        context_id = payload.get("contextId") if isinstance(payload, dict) else None
        context: dict[str, Any] = {"contextId": context_id} if isinstance(context_id, str) else {}
        ids = ids._replace(invocation_id=job["metadata"]["labels"][job_run.RUN])
        if outcome.message:
            error = {"code": outcome.code or "RUNTIME_ERROR", "message": outcome.message}
            if outcome.status_code:
                context["result"] = {"statusCode": outcome.status_code, "body": None}
            event = build_failure(
                ids, {**error, "retryable": outcome.may_help}, outcome.at, will_replay=False, **context
            )
        else:
            event = build_response(ids, 200, {**context, "result": outcome.response_result}, outcome.at)
        headers = dict(add_revision(event, _read_revision(job)).headers)
        try:
            self._broker.send(
                Message(body=event.body, content_type=headers.pop("content-type"), headers=headers)
            )
        except EventRejected as rejection:  # A retry would be rejected too.
            _LOG.error("the Broker did not accept the result of a Job", extra={"kl_error": str(rejection)})


def _is_reported(job: Json, pod: Json | None, response: Json | None) -> bool:
    """Return whether a Job's pod has published the outcome. It logs the response before it does that."""
    condition = job_end(job) or {}
    if pod is None or response is None:
        return condition.get("type") == "Complete"
    is_interrupted = "deletionTimestamp" in pod["metadata"] or condition.get("reason") == "DeadlineExceeded"
    return (
        is_from_wrapper(response["body"]) and response["status"] < MIN_RETRYABLE_STATUS and not is_interrupted
    )


def _isolated(job: str) -> Isolated:
    return Isolated("failed to process a run; will retry", kl_job=job)


class AttemptOutcome(NamedTuple):
    """The outcome of one attempt."""

    at: datetime.datetime
    message: str
    """The failure message. Empty if the handler has returned, even with an error status."""
    code: str = ""
    result: str = ""
    """What the handler returned, as JSON."""
    status_code: int | None = None
    """The status of the result, if one is known."""
    may_help: bool = False
    """Whether a retry may succeed."""

    @property
    def response_result(self) -> Json:
        """The `result` of the response event."""
        return {"statusCode": self.status_code or 200, "body": json.loads(self.result or "null")}


def attempt_outcome(job: Json, pod: Json | None, response: Json | None) -> AttemptOutcome:
    """Return the outcome of a finished Job."""
    condition = job_end(job)
    assert condition is not None
    at = datetime.datetime.fromisoformat(condition["lastTransitionTime"])
    if response:
        body = untrusted_json.loads_or_text(response["body"])
        fields = body if isinstance(body, dict) else {}
        # For the scheduler, a wrapper responds to a permanent error with status 200.
        if response["status"] < MIN_ERROR_STATUS and not {"contextId", "error"} <= fields.keys():
            if response.get("cut"):
                status = _read_status(response)
                if _is_reported(job, pod, response):  # The response event has the whole result.
                    return AttemptOutcome(at, "", result=json.dumps(RESULT_TOO_LARGE), status_code=status)
                return AttemptOutcome(at, RESULT_TOO_LARGE, "RUNTIME_ERROR", status_code=status)
            result = fields.get("result", body)
            is_wrapped = isinstance(result, dict) and "body" in result
            value = result["body"] if is_wrapped else result
            status = result.get("statusCode", 200) if is_wrapped else response["status"]
            return AttemptOutcome(at, "", result=json.dumps(value), status_code=status)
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
        else "its pod was lost through eviction, node failure or deletion"
    )
    return AttemptOutcome(at, reason, "RUNTIME_ERROR" if process_exit else "SYSTEM_ERROR", may_help=True)


def _read_status(response: Json) -> int | None:
    """Return the status of a truncated response's result, or None if it was cut off too."""
    if not is_from_wrapper(response["body"]):
        return int(response["status"])
    match = _RESULT_STATUS.search(response["body"])
    return int(match[1]) if match else None


def _read_event(job: Json) -> Any:
    (caller,) = job["spec"]["template"]["spec"]["containers"]
    return json.loads(job_run.event_of(caller))


def _read_revision(job: Json) -> int:
    return int(job["spec"]["template"]["metadata"]["annotations"][NUMBER])


def _entry(job: Json, kind: str, at: datetime.datetime, message: str = "", code: str = "") -> Entry:
    event = _read_event(job)
    return Entry(
        kind=kind,
        function=FunctionId.from_labels(job),
        event=TriggeringEvent(id=event["id"], source=event["source"], type="job.start"),
        at=at,
        pod=job["metadata"]["name"],
        revision=_read_revision(job),
        message=message,
        code=code,
        correlation_id=event["correlationid"],
    )
