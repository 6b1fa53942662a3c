"""Gives trials their turn and their calls, and records their verdicts.

The Jobs are the list of trials, and a function's record says which one counts. Any replica may do any step:
twice is as good as once.
"""

import contextlib
import datetime
import gzip
import json
import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final
from urllib.parse import quote, unquote

from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions import pods
from automation.functions.error_texts import NOT_MADE
from automation.functions.program import keeping_of, trial_job_name
from automation.functions.state import FunctionState, TrialEnded
from automation.functions.texts import subject_of
from automation.functions.verdicts import Verdict, grouped, summarize_failure
from automation.parts import Parts
from automation.periodic_tasks import Isolated
from automation.runs.calls import Call, odd_first
from automation.runs.record import own_frames
from components.manifests import trial as manifests
from components.manifests.trial import CALLER, GUARD, NEW, OLD
from components.settings.approval_rules import TRIED_CALLS
from monitor.trial.comparison import FAILS

TRIAL_SECONDS: Final = 30.0
AT_ONCE: Final = 5
"""Trials of an environment that run at one time; each has three containers of its function."""
_BUSY_SECONDS: Final = 0.5
_PATIENCE: Final = datetime.timedelta(minutes=2)
"""Time in which a new Job gets into its function's record, and its pod gets a place and its images."""
_MOST_BYTES: Final = 900 * 1024
"""A ConfigMap has room for a little more."""
_LOG: Final = logging.getLogger(__name__)

Json = Mapping[str, Any]


class TrialWatcher:
    """One round at a time, in one thread."""

    def __init__(
        self,
        parts: Parts,
        state: Callable[[FunctionId], FunctionState],
        apply: Callable[[FunctionId, TrialEnded], bool],
    ) -> None:
        self._parts = parts
        self._cluster = parts.jobs
        self._state = state
        self._apply = apply
        self._is_busy = False

    def pace(self) -> float | None:
        """Return the seconds until the next round while somebody waits for a trial."""
        return _BUSY_SECONDS if self._is_busy else None

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Take each trial one step further; return their number. Raises DependencyUnavailable."""
        jobs = sorted(
            self._cluster.trials(), key=lambda job: (_waits(job), job["metadata"]["creationTimestamp"])
        )
        self._is_busy = bool(jobs)
        for job in jobs[:AT_ONCE]:
            with Isolated("failed to advance a replay test", kl_job=job["metadata"]["name"]):
                if not ended():
                    self._step(job)
        return len(jobs)

    def _step(self, job: Json) -> None:
        name, state = job["metadata"]["name"], self._state(FunctionId.labelled(job))
        trial = state.trial if trial_job_name(state) == name else None
        if trial is None and _waits(job) and not self._is_overdue(job["metadata"]["creationTimestamp"]):
            return  # it is made before it is recorded
        if trial and trial.is_running:
            verdict = self._advance(job, state)
            if verdict is None:
                return
            self._apply(
                state.function, TrialEnded(id=trial.id, verdict=verdict, policy=self._parts.settings.rollout)
            )
        self._cluster.delete(name)

    def _advance(self, job: Json, state: FunctionState) -> Verdict | None:
        """Start a Job or read its verdict. An unexpected error fails the trial, so that it frees its slot."""
        try:
            return self._begin(job, state) if _waits(job) else self._verdict(job, state)
        except PlatformError:
            raise
        except Exception as error:
            _LOG.exception("failed to evaluate a replay test", extra={"kl_function": str(state.function)})
            return Verdict(failure=f"{NOT_MADE}{type(error).__name__}")

    def _begin(self, job: Json, state: FunctionState) -> Verdict | None:
        """Let a Job begin with its calls; return the verdict if there are none."""
        whole = [one for one in self._parts.kept_calls.of(state.function) if "body" in (one.sample or ())]
        if not whole:
            is_off = keeping_of(state.deployment, self._parts.settings).off
            return Verdict(
                unjudged="invocation history is disabled"
                if is_off
                else "no recorded invocation includes its event"
            )
        chosen = [as_request(one, state.function) for one in reversed(odd_first(whole, TRIED_CALLS))]
        while len(packed := gzip.compress(json.dumps(chosen).encode(), mtime=0)) > _MOST_BYTES:
            chosen = chosen[len(chosen) // 4 + 1 :]
        self._cluster.provide(manifests.calls(dict(job), packed))
        self._cluster.begin(job["metadata"]["name"])
        return None

    def _verdict(self, job: Json, state: FunctionState) -> Verdict | None:
        """Return the verdict of a Job that has begun; None if it is too early."""
        name = job["metadata"]["name"]
        pod = self._cluster.pod(name) or {}
        guard, old, new, caller = (pods.status_of_container(pod, each) for each in (GUARD, OLD, NEW, CALLER))
        if why := pods.start_failure(old):
            return Verdict(
                unjudged=f"the current code does not start without network access and Secrets: {why}"
            )
        if old.get("ready") and (why := pods.start_failure(new)):
            return Verdict(failure=f"the new code does not start: {why}")
        if pods.last_termination(caller).get("exitCode") == 0:
            return self._reported(self._cluster.report(pod["metadata"]["name"]), state)
        failed = [end for end in map(pods.last_termination, (guard, caller)) if end.get("exitCode")]
        why = next(
            (end.get("message", "").strip().rpartition("\n")[2] or end["reason"] for end in failed), ""
        )
        if not why and self._is_overdue(job["status"].get("startTime")):
            why = pods.waits(pod) or pods.obstacle(pod["status"]) if pod else self._cluster.refusal(name)
        if not why and pods.job_end(job):
            why = f"it did not finish within {manifests.DEADLINE_SECONDS // 60} minutes"
        return Verdict(failure=summarize_failure(f"{NOT_MADE}{why}")) if why else None

    def _reported(self, report: Json | None, state: FunctionState) -> Verdict:
        """Keep what `monitor.trial.caller` has found, and return its verdict."""
        assert state.trial is not None
        if report is None:
            return Verdict(failure=f"{NOT_MADE}its report is missing")
        if silent := report.get("silent"):
            if silent == NEW:
                return Verdict(failure="the new code does not start: it does not listen on its port")
            return Verdict(unjudged="the current code does not start without network access and Secrets")
        found: Sequence[dict[str, Any]] = report["calls"]
        for one in found:
            del one["is_doubted"]
            frames = own_frames(one.pop("stack"))
            if frames and one["kind"] == FAILS:
                one["what"] += f" in {frames[-1].file}, line {frames[-1].line}"
        self._parts.kept_calls.keep_report(state.function, {"id": state.trial.id, "calls": found})
        return Verdict(groups=grouped((one["kind"], one["what"]) for one in found), slower=report["slower"])

    def _is_overdue(self, since: str | None) -> bool:
        return since is not None and datetime.datetime.fromisoformat(since) + _PATIENCE < self._parts.clock()


def _waits(job: Json) -> bool:
    return bool(job["spec"].get("suspend"))


def as_request(call: Call, function: FunctionId) -> dict[str, Any]:
    """Return a call as a trial makes it again: without its sender's deadline, which is over."""
    assert call.sample is not None
    run = call.run(function, with_data=True).as_json()
    headers, body = {name: str(text) for name, text in call.sample["headers"].items()}, call.sample["body"]
    if "ce-invocation" in headers:
        headers["ce-invocation"] = quote(
            _timeless(unquote(headers["ce-invocation"].encode("latin-1", "replace")))
        )
    return {
        "about": {"id": run["id"], "subject": subject_of(run), "data": run["data_preview"]},
        "ms": call.ms,
        "failed": bool(call.code),
        "headers": headers,
        "body": _timeless(body) if isinstance(body, str) else body,
        "requests": call.sample.get("requests", []),
    }


def _timeless(text: str) -> str:
    """Return a call's JSON, or that of its event, without `metadata.deadlineAt`."""
    with contextlib.suppress(ValueError, AttributeError, TypeError, RecursionError):
        if "deadlineAt" in text:
            told = json.loads(text)
            if "specversion" in told and "invocation" in told:
                return json.dumps(told | {"invocation": _timeless(told["invocation"])})
            call = told["data"] if "specversion" in told and "data" in told else told
            call.get("metadata", {}).pop("deadlineAt", None)
            return json.dumps(told)
    return text
