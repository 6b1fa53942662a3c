"""Checks which durable runs are compatible with new code, and moves them to it.

The latest revision replays each run without side effects, and the results determine compatibility. For code
that is not deployed yet, the client performs the replays.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import chain, islice
from typing import Any, Final, NamedTuple

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.durable.functions import DurableFunctions
from automation.durable.replay_verdicts import (
    CHANGED,
    CHECKS,
    NOT_DURABLE,
    OTHERS_DIFFER,
    TIMED_OUT,
    TOO_LONG,
    Kind,
    Verdict,
    has_ambiguous_steps,
    history_shape,
    judge,
    replayed_calls,
)
from automation.durable.run_state import Execution
from automation.errors import FunctionNotReady
from automation.events.json_text import JsonText
from automation.events.model import EventMeta, FunctionId, Invocation
from automation.events.types import TYPE_PREFIX
from automation.functions.state import Deployment, FunctionState
from automation.invocations.invoker import require_running
from kn_common.system import REAL, System

CHECK_TIMEOUT_SECONDS: Final = 50.0
"""Timeout of a check. Proxies close requests that are idle for a minute."""
SAMPLE_SIZE: Final = 5
"""Number of runs with the same steps that a check replays, because their data may differ."""
MAX_BYTES: Final = 8 * 1024 * 1024
"""Maximum size of a replay request. Functions accept 10 MiB."""
_MAX_CONCURRENT_CHECKS: Final = 2
_BATCH_SIZE: Final = 20
"""Number of runs that are held in memory and replayed in one request."""


class _Candidate(NamedTuple):
    """A run on an earlier revision."""

    run: Execution
    form: Any
    """See `history_shape`."""


class Replays(NamedTuple):
    """The replay results for one run."""

    entries: int
    """Number of the run's entries when the replay inputs were created."""
    replays: Sequence[Mapping[str, Any]]


_Replay = Callable[[Sequence[_Candidate], float], Mapping[str, Verdict]]
"""Returns verdicts by run ID, within the given number of seconds."""


class CompatibilityChecker:
    """Checks and moves durable runs. Use it from one event loop only. Methods raise PlatformError."""

    def __init__(
        self,
        functions: DurableFunctions,
        find_state: Callable[[FunctionId], FunctionState],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._functions = functions
        self._find_state = find_state
        self._threads = BoundedExecutor(
            _MAX_CONCURRENT_CHECKS, _MAX_CONCURRENT_CHECKS, "durable run checks are in progress", system
        )

    async def check(self, function: FunctionId) -> dict[str, Any]:
        """Check the runs on earlier revisions against the latest one. Similar runs are sampled."""
        return await self._threads.run(lambda: self._check(function, None), requester())

    async def move(self, function: FunctionId, by: str) -> dict[str, Any]:
        """Replay all runs on earlier revisions, and move the compatible ones to the latest revision."""
        return await self._threads.run(lambda: self._check(function, by), requester())

    async def replay_inputs(self, function: FunctionId) -> list[dict[str, Any]]:
        """Return replay inputs for a sample of the open runs, for code that is not deployed."""
        return await self._threads.run(lambda: self._replay_inputs(function), requester())

    async def judge(self, function: FunctionId, replays: Mapping[str, Replays]) -> dict[str, Any]:
        """Return the verdicts for all open runs, from the results of replaying `replay_inputs`."""
        return await self._threads.run(lambda: self._judge(function, replays), requester())

    def close(self) -> None:
        """Stop accepting requests."""
        self._threads.close()

    def _replay_inputs(self, function: FunctionId) -> list[dict[str, Any]]:
        deadline, length = self._system.monotonic() + CHECK_TIMEOUT_SECONDS, 0
        names = [open_run.run for open_run in self._functions.open_runs.list_for(function)]
        inputs, by_shape = list[dict[str, Any]](), defaultdict[Any, list[Verdict]](list)
        while names and self._system.monotonic() < deadline:
            batch, names = self._read_running(names[:_BATCH_SIZE]), names[_BATCH_SIZE:]
            for candidate in _sample(batch, by_shape):
                calls = replayed_calls(candidate.run)
                length += len(json.dumps(calls))
                if length > MAX_BYTES:
                    return inputs
                inputs.append({"run": candidate.run.id, "entries": candidate.run.entries, "calls": calls})
                by_shape[candidate.form].append(CHANGED)
        return inputs

    def _judge(self, function: FunctionId, replays: Mapping[str, Replays]) -> dict[str, Any]:
        def replay(batch: Sequence[_Candidate], _seconds: float) -> dict[str, Verdict]:
            return {
                candidate.run.id: judge(candidate.run, result.replays)
                for candidate in batch
                if (result := replays.get(candidate.run.id)) and result.entries == candidate.run.entries
            }

        names = [open_run.run for open_run in self._functions.open_runs.list_for(function)]
        return self._report(names, replay)

    def _check(self, function: FunctionId, by: str | None) -> dict[str, Any]:
        newest = self._latest_deployment(function)
        names = [
            open_run.run
            for open_run in self._functions.open_runs.list_for(function)
            if open_run.revision != newest.number
        ]
        replay = partial(self._replay, newest, self._find_state(function).function)
        return self._report(names, replay, newest.number, by)

    def _report(
        self, run_ids: list[str], replay: _Replay, revision: int = 0, by: str | None = None
    ) -> dict[str, Any]:
        """Return the report for these runs. With `by`, move the compatible ones to `revision`."""
        deadline = self._system.monotonic() + CHECK_TIMEOUT_SECONDS
        checked, moved, by_shape = list[_Checked](), 0, defaultdict[Any, list[Verdict]](list)
        while run_ids and (remaining_seconds := deadline - self._system.monotonic()) > 1:
            batch, run_ids = self._read_running(run_ids[:_BATCH_SIZE]), run_ids[_BATCH_SIZE:]
            verdicts = replay(batch if by is not None else _sample(batch, by_shape), remaining_seconds)
            for candidate in batch:
                if candidate.run.id in verdicts:
                    by_shape[candidate.form].append(verdicts[candidate.run.id])
            for candidate in batch:
                verdict = verdicts.get(candidate.run.id) or _shared_verdict(by_shape[candidate.form])
                checked.append(_Checked(verdict, candidate.run))
                if by is not None and verdict.kind is Kind.CONTINUES and candidate.run.call is None:
                    moved += self._functions.move(candidate.run, revision, by)
        return {
            "revision": revision,
            "count": len(checked) + len(run_ids),
            "replayed": sum(map(len, by_shape.values())),
            "moved": moved,
            "verdicts": _verdict_rows(checked, len(run_ids)),
        }

    def _latest_deployment(self, function: FunctionId) -> Deployment:
        deployment = require_running(self._find_state(function))
        if not deployment.revision:
            raise FunctionNotReady(f"{function}: the latest revision is not ready yet; retry later")
        return deployment

    def _read_running(self, run_ids: Sequence[str]) -> list[_Candidate]:
        with self._system.executor(_BATCH_SIZE, "checks") as threads:
            runs = list(threads.map(self._functions.journal.read, run_ids))
        return [_Candidate(run, history_shape(run)) for run in runs if run and run.is_running]

    def _replay(
        self, newest: Deployment, function: FunctionId, batch: Sequence[_Candidate], seconds: float
    ) -> dict[str, Verdict]:
        """Replay a batch and return the verdicts by run ID."""
        if not batch or newest.configuration.durable is None:
            return {candidate.run.id: NOT_DURABLE for candidate in batch}
        calls = [replayed_calls(candidate.run) for candidate in batch]
        first_run = batch[0].run  # its token authenticates the platform
        credentials = {"DurableExecutionArn": first_run.arn, "CheckpointToken": first_run.replay_token}
        payload = json.dumps({**credentials, CHECKS: list(chain(*calls))})
        if len(payload) > MAX_BYTES and len(batch) > 1:
            halves = batch[: len(batch) // 2], batch[len(batch) // 2 :]
            first, second = (self._replay(newest, function, half, seconds / 2) for half in halves)
            return {**first, **second}
        if len(payload) > MAX_BYTES:
            return {candidate.run.id: TOO_LONG for candidate in batch}
        invocation = _replay_invocation(function, payload, str(self._system.uuid()))
        outcome = self._functions.invoke_revision(newest, invocation, within=seconds)
        response = outcome.output if isinstance(outcome.output, dict) else {}
        if "replays" not in response:
            error = (
                "the function could not be reached"
                if outcome.is_unreached
                else "the function's image does not support replays"
            )
            reason = response.get("unfit") or (outcome.error or {}).get("ErrorMessage") or error
            return {candidate.run.id: Verdict(Kind.UNCHECKED, reason) for candidate in batch}
        replays = iter(response["replays"])
        return {
            candidate.run.id: judge(candidate.run, list(islice(replays, len(inputs))))
            for candidate, inputs in zip(batch, calls, strict=True)
        }


class _Checked:
    """A run's verdict, without the run itself, to save memory."""

    def __init__(self, verdict: Verdict, run: Execution) -> None:
        self.verdict, self.run, self.revision = verdict, run.id, run.revisions[-1]
        self.mixed_up = has_ambiguous_steps(run)


def _replay_invocation(function: FunctionId, payload: str, invocation_id: str) -> Invocation:
    meta = EventMeta(
        id=invocation_id, source=str(function), type=f"{TYPE_PREFIX}invoke.sync", correlation_id=invocation_id
    )
    return Invocation(
        meta=meta,
        function=function,
        waits=True,
        payload=JsonText(payload.encode()),
        invocation_id=invocation_id,
        correlation_id=invocation_id,
    )


def _sample(batch: Sequence[_Candidate], by_shape: Mapping[Any, Sequence[Verdict]]) -> list[_Candidate]:
    """Select runs until each history shape has SAMPLE_SIZE replays."""
    sample, replayed = (
        list[_Candidate](),
        Counter({shape: len(verdicts) for shape, verdicts in by_shape.items()}),
    )
    for candidate in batch:
        if replayed[candidate.form] < SAMPLE_SIZE:
            replayed[candidate.form] += 1
            sample.append(candidate)
    return sample


def _shared_verdict(verdicts: Sequence[Verdict]) -> Verdict:
    """Infer the verdict for a run that was not replayed from runs with the same steps."""
    if not verdicts:
        return CHANGED
    return verdicts[0] if len(set(verdicts)) == 1 else OTHERS_DIFFER


def _verdict_rows(checked: Sequence[_Checked], unchecked_count: int) -> list[dict[str, Any]]:
    """Return the verdicts as JSON rows, with the number of runs for each."""
    by_verdict = defaultdict[Verdict, list[_Checked]](list)
    for result in checked:
        by_verdict[result.verdict].append(result)
    rows = [
        {
            "verdict": verdict.kind,
            "why": verdict.why,
            "count": len(runs),
            "revisions": sorted({result.revision for result in runs}),
            "runs": [result.run for result in runs[:SAMPLE_SIZE]],
            "mixed_up": any(result.mixed_up for result in runs),
        }
        for verdict, runs in sorted(by_verdict.items(), key=lambda item: -len(item[1]))
    ]
    if unchecked_count:
        rest = {"verdict": TIMED_OUT.kind, "why": TIMED_OUT.why, "count": unchecked_count}
        rows.append({**rest, "revisions": [], "runs": [], "mixed_up": False})
    return rows
