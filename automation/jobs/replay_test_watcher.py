"""Starts replay tests (trials) in order, supplies their invocations, and records their verdicts.

The Jobs are the queue of replay tests, and a function's record says which one is current. Every step is
idempotent, so any replica may run it.
"""

import contextlib
import datetime
import gzip
import json
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final
from urllib.parse import quote, unquote

from automation.errors import PlatformError
from automation.events import stored_data
from automation.events.model import FunctionId
from automation.functions import job_status, pod_status
from automation.functions.inputs import ReplayTestEnded
from automation.functions.program import history_settings_of, replay_test_job, replay_test_job_name
from automation.functions.replay_verdicts import Verdict, group_findings
from automation.functions.state import FunctionState
from automation.invocations.job_queue import JobCluster
from automation.periodic.periodic_tasks import Isolated
from automation.ports import ObjectStore
from automation.runs.invocation_history import InvocationHistory
from automation.runs.invocation_records import InvocationRecord
from automation.runs.replay_selection import describe_omission, find_stored_key
from automation.runs.run_texts import subject_of
from automation.runs.stack_frames import user_frames
from automation.settings import AutomationSettings
from components.manifests import replay_test as manifests
from components.manifests.replay_test import CALLER, GUARD, LOADER, NEW, OLD
from monitor.trial.comparison import FAILS

REPLAY_TEST_POLL_SECONDS: Final = 30.0
MAX_CONCURRENT_REPLAY_TESTS: Final = 5
"""Concurrent replay tests per environment. Each runs three containers of its function."""
_FAST_POLL_SECONDS: Final = 0.5
_START_TIMEOUT: Final = datetime.timedelta(minutes=2)
"""Time for a new Job to be recorded, and for its pod to be scheduled and pull its images."""
_MAX_CONFIG_MAP_BYTES: Final = 900 * 1024
"""Slightly below the size limit of a ConfigMap."""
_LOG: Final = logging.getLogger(__name__)

Json = Mapping[str, Any]


class _DataGone(Exception):
    """Stored data was deleted after a replay test had selected it."""


class ReplayTestWatcher:
    """Starts and evaluates replay tests. Not thread-safe."""

    def __init__(
        self,
        *,
        settings: AutomationSettings,
        jobs: JobCluster,
        invocation_history: InvocationHistory,
        objects: ObjectStore,
        clock: Callable[[], datetime.datetime],
        get_state: Callable[[FunctionId], FunctionState],
        must_stop: Callable[[FunctionId], bool],
        apply: Callable[[FunctionId, ReplayTestEnded], bool],
    ) -> None:
        self._settings = settings
        self._invocation_history = invocation_history
        self._objects = objects
        self._clock = clock
        self._cluster = jobs
        self._get_state = get_state
        self._must_stop = must_stop
        self._apply = apply
        self._is_busy = False

    def next_interval(self) -> float | None:
        """Return a short interval while a replay test is pending, or None for the default interval."""
        return _FAST_POLL_SECONDS if self._is_busy else None

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Advance each replay test by one step and return their number. Raises DependencyUnavailable."""
        jobs = []
        for job in self._cluster.replay_test_jobs():
            if not self._must_stop(function := FunctionId.from_labels(job)):
                jobs.append(job)
            elif not _is_suspended(job) or self._get_state(function).is_gone:
                self._cluster.delete(job["metadata"]["name"])  # The reconciler queues an open test again.
        jobs.sort(key=lambda job: (_is_suspended(job), job["metadata"]["creationTimestamp"]))
        self._is_busy = bool(jobs)
        for job in jobs[:MAX_CONCURRENT_REPLAY_TESTS]:
            with Isolated("failed to advance a replay test", kl_job=job["metadata"]["name"]):
                if not should_stop():
                    self._step(job)
        return len(jobs)

    def _step(self, job: Json) -> None:
        name, state = job["metadata"]["name"], self._get_state(FunctionId.from_labels(job))
        replay_test = state.replay_test if replay_test_job_name(state) == name else None
        if (
            replay_test is None
            and _is_suspended(job)
            and not self._is_overdue(job["metadata"]["creationTimestamp"])
        ):
            return  # the Job is created before it is recorded
        if replay_test and replay_test.is_running:
            verdict = self._advance(job, state)
            if verdict is None:
                return
            self._apply(
                state.function,
                ReplayTestEnded(id=replay_test.id, verdict=verdict, policy=self._settings.rollout),
            )
        self._cluster.delete(name)

    def _advance(self, job: Json, state: FunctionState) -> Verdict | None:
        """Start a Job or read its verdict. An unexpected error fails the test, which frees its slot."""
        try:
            return self._start_job(job, state) if _is_suspended(job) else self._read_verdict(job, state)
        except PlatformError:
            raise
        except Exception as error:
            _LOG.exception("failed to evaluate a replay test", extra={"kl_function": str(state.function)})
            return Verdict.not_run(type(error).__name__)

    def _start_job(self, job: Json, state: FunctionState) -> Verdict | None:
        """Start a Job with its invocations. Return a verdict if there are none."""
        replayable, omission = self._invocation_history.select_replayable(state.function)
        if not replayable:
            is_off = history_settings_of(state.deployment, self._settings).off
            return Verdict(
                unjudged="invocation history is disabled"
                if is_off
                else omission or "no recorded invocation includes its event"
            )
        if LOADER not in (each["name"] for each in job["spec"]["template"]["spec"]["initContainers"]):
            # In a rolling update, a replica of the previous release has queued it.
            self._cluster.delete(job["metadata"]["name"])
            self._cluster.create(replay_test_job(state, self._settings))
            return None
        requests = [replay_request(invocation, state.function) for invocation in reversed(replayable)]
        while (
            len(compressed := gzip.compress(json.dumps(requests).encode(), mtime=0)) > _MAX_CONFIG_MAP_BYTES
        ):
            requests = requests[len(requests) // 4 + 1 :]
        self._cluster.ensure_config_map(manifests.calls(dict(job), compressed))
        self._cluster.resume(job["metadata"]["name"])
        return None

    def _read_verdict(self, job: Json, state: FunctionState) -> Verdict | None:
        """Return the verdict of a started Job, or None if it has no result yet."""
        name = job["metadata"]["name"]
        pod = self._cluster.pod(name) or {}
        guard, loader, old, new, caller = (
            pod_status.status_of_container(pod, container) for container in (GUARD, LOADER, OLD, NEW, CALLER)
        )
        if running := loader.get("state", {}).get("running"):
            return self._send_stored_data(name, pod, running.get("startedAt"))
        if reason := pod_status.start_failure(old):
            return Verdict(
                unjudged=f"the current code does not start without network access and Secrets: {reason}"
            )
        if old.get("ready") and (reason := pod_status.start_failure(new)):
            return Verdict(failure=f"the new code does not start: {reason}")
        if pod_status.last_termination(caller).get("exitCode") == 0:
            return self._process_report(self._cluster.report(pod["metadata"]["name"]), state)
        failed = [
            termination
            for termination in map(pod_status.last_termination, (guard, loader, caller))
            if termination.get("exitCode")
        ]
        reason = next(
            (
                termination.get("message", "").strip().rpartition("\n")[2] or termination["reason"]
                for termination in failed
            ),
            "",
        )
        if not reason and self._is_overdue(job["status"].get("startTime")):
            reason = (
                pod_status.scheduling_wait_message(pod) or pod_status.container_start_error(pod["status"])[0]
                if pod
                else self._cluster.rejection_reason(name)
            )
        if not reason and job_status.job_end(job):
            reason = f"it did not finish within {manifests.DEADLINE_SECONDS // 60} minutes"
        return Verdict.not_run(reason) if reason else None

    def _send_stored_data(self, job_name: str, pod: Json, waits_since: str | None) -> Verdict | None:
        """Send the data that a pod's invocations lack. Return a verdict if that has failed for good."""
        config_map = self._cluster.read_config_map(job_name)
        requests = json.loads(gzip.decompress(manifests.read_calls(dict(config_map)))) if config_map else ()
        keys = [request["stored"] for request in requests if "stored" in request]
        try:
            problem = self._cluster.send_to_loader(pod, self._read_stored_data(keys)) if keys else ""
        except _DataGone:
            return Verdict.not_run("the data of an event was deleted while it started")
        is_failed = problem and self._is_overdue(waits_since)
        return Verdict.not_run(problem) if is_failed else None

    def _read_stored_data(self, keys: Sequence[str]) -> Iterator[bytes]:
        for key in keys:
            if (data := self._objects.get(stored_data.FOLDER + key)) is None:
                raise _DataGone
            yield data

    def _process_report(self, report: Json | None, state: FunctionState) -> Verdict:
        """Store the report of `monitor.trial.caller` and return its verdict."""
        assert state.replay_test is not None
        if report is None:
            return Verdict.not_run("its report is missing")
        if unresponsive := report.get("silent"):
            if unresponsive == NEW:
                return Verdict(failure="the new code does not start: it does not listen on its port")
            return Verdict(unjudged="the current code does not start without network access and Secrets")
        results: Sequence[dict[str, Any]] = report["calls"]
        for result in results:
            del result["is_doubted"]
            frames = user_frames(result.pop("stack"))
            if frames and result["kind"] == FAILS:
                result["what"] += f" in {frames[-1].file}, line {frames[-1].line}"
        self._invocation_history.save_report(state.function, {"id": state.replay_test.id, "calls": results})
        return Verdict(
            groups=group_findings((result["kind"], result["what"]) for result in results),
            slower=report["slower"],
            unjudged=describe_omission(self._invocation_history.list_invocations(state.function)),
        )

    def _is_overdue(self, since: str | None) -> bool:
        return since is not None and datetime.datetime.fromisoformat(since) + _START_TIMEOUT < self._clock()


def _is_suspended(job: Json) -> bool:
    return bool(job["spec"].get("suspend"))


def replay_request(invocation: InvocationRecord, function: FunctionId) -> dict[str, Any]:
    """Return the request that replays an invocation, without its expired deadline."""
    assert invocation.sample is not None
    run = invocation.run(function, with_data=True).as_json()
    headers, body = (
        {name: str(text) for name, text in invocation.sample["headers"].items()},
        invocation.sample.get("body", ""),
    )
    key = find_stored_key(invocation)
    if "ce-invocation" in headers:
        original = _without_deadline(unquote(headers["ce-invocation"].encode("latin-1", "replace")))
        if key:  # Only some runtimes hide it from the handler, so responses could differ by it.
            original = json.dumps({name: each for name, each in json.loads(original).items() if each != key})
        headers["ce-invocation"] = quote(original)
    return {
        "about": {"id": run["id"], "subject": subject_of(run), "data": run["data_preview"]},
        "ms": invocation.ms,
        "failed": bool(invocation.code),
        "headers": headers,
        "body": _without_deadline(body) if isinstance(body, str) else body,
        "requests": invocation.sample.get("requests", []),
        **({"stored": key} if key else {}),
    }


def _without_deadline(text: str) -> str:
    """Return the JSON of an invocation or its event without `metadata.deadlineAt`."""
    with contextlib.suppress(ValueError, AttributeError, TypeError, RecursionError):
        if "deadlineAt" in text:
            document = json.loads(text)
            if "specversion" in document and "invocation" in document:
                return json.dumps(document | {"invocation": _without_deadline(document["invocation"])})
            invocation = document["data"] if "specversion" in document and "data" in document else document
            invocation.get("metadata", {}).pop("deadlineAt", None)
            return json.dumps(document)
    return text
