"""Asynchronous access to durable runs. It has its own threads, because handlers block on checkpoints."""

import asyncio
import contextlib
import json
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple, Protocol, TypeVar

from automation.api_types.runs import JournalJson, RunWaitsJson, StepJson
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.durable.open_runs import OpenRun, OpenRuns
from automation.durable.operations import RequestRejected, validate_error
from automation.durable.orchestrator import Orchestrator
from automation.durable.pending_callbacks import find_open_callback
from automation.durable.run_state import Execution
from automation.durable.run_steps import awaited_callback, describe_steps, progress_of
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId, Sender
from automation.functions.texts import is_blocked
from kn_common.system import REAL, System

_T = TypeVar("_T")

_MAX_RUNS_READ: Final = 50
"""Maximum number of runs read to find that many open ones."""

_MAX_PROMPTS: Final = 5
"""Maximum number of prompts shown per function. Each requires reading a journal."""

CHECKPOINT_THREADS: Final = 16
MAX_CHECKPOINTS: Final = 512
"""Concurrent and queued checkpoints. Further ones are rejected, and the SDK retries them."""
STORAGE_RETRY_SECONDS: Final = 40.0
"""How long a checkpoint waits for unavailable storage. AWS's SDK resends it after 50 seconds."""
STORAGE_PAUSE_SECONDS: Final = 1.0
READ_TIMEOUT_SECONDS: Final = 2.0
"""How long a list of runs waits for each run's progress."""
READERS: Final = 8
MAX_READ: Final = 512
MAX_WAITERS: Final = 32
"""Maximum number of callers per tenant that wait for a run to end."""


class RunStarter(Protocol):
    """Starts runs of functions."""

    def start(self, name: str, payload: str, run_name: str, sender: Sender, tenant: str = "") -> Execution:
        """Start a run of a function by its AWS name. With a tenant, only its functions are found.

        Raises PlatformError and RequestRejected.
        """

    def retry_run(self, run: str, step: str | None, by: str, *, again: bool = False) -> Execution:
        """Start a run with an earlier run's input, and with its results before `step`, unless that is empty.

        None stands for the point of failure. Only `again` repeats a retry that runs or has succeeded.
        """

    def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function."""

    @property
    def open_runs(self) -> OpenRuns:
        """Runs that have not ended."""

    @property
    def outcomes(self) -> Mapping[str, int]:
        """Number of runs that this process handled, by outcome."""


class DurableMetrics(NamedTuple):
    """Metrics of durable runs."""

    outcomes: Mapping[str, int]
    """Number of runs that this process handled, by outcome."""
    overdue: int
    """Number of runs that are more than a minute overdue."""


class DurableRuns:
    """Serves requests about durable runs. Use it from one event loop only.

    Methods raise PlatformError and RequestRejected.
    """

    def __init__(
        self,
        orchestrator: Orchestrator,
        starter: RunStarter,
        seconds: float,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._orchestrator = orchestrator
        self._starter = starter
        self._seconds = seconds
        """How long a caller may wait for the end of a run."""
        self._is_closed = False
        self._handlers = BoundedExecutor(
            CHECKPOINT_THREADS, MAX_CHECKPOINTS, "checkpoints are being recorded", system
        )
        self._readers = BoundedExecutor(READERS, MAX_READ, "durable runs are being read", system)
        self._waiters = BoundedExecutor(
            MAX_WAITERS, MAX_WAITERS, "requests are waiting for a run to finish", system
        )

    async def checkpoint(self, run: str, token: str, updates: Sequence[Any]) -> Mapping[str, Any]:
        """Record a handler's progress. Waits for unavailable storage, so that no step runs twice."""
        deadline = self._system.monotonic() + STORAGE_RETRY_SECONDS
        while True:
            try:
                return await self._handlers.run(
                    lambda: self._orchestrator.checkpoint(run, token, updates), self._requester(run)
                )
            except DependencyUnavailable:
                if self._is_closed or self._system.monotonic() > deadline:
                    raise
            await asyncio.sleep(STORAGE_PAUSE_SECONDS)

    async def report(self, run: str, token: str, output: Any) -> None:
        """Accept an invocation's result from a function. None is a heartbeat."""
        await self._handlers.run(lambda: self._orchestrator.report(run, token, output), self._requester(run))

    async def state(self, arn: str, token: str, marker: int, max_items: int) -> Mapping[str, Any]:
        """Return further operations for a handler."""
        tenant = self._requester(arn.rpartition("/")[2])
        return await self._handlers.run(
            lambda: self._orchestrator.state(arn, token, marker, max_items), tenant
        )

    async def complete_callback(self, callback: str, outcome: str, body: bytes) -> None:
        """Apply `succeed` with a result, `fail` with an error, or `heartbeat` to a callback."""
        payload = error = None
        if outcome == "succeed":
            payload = body.decode("utf-8", "replace")
        elif outcome == "fail":
            try:
                error = validate_error(json.loads(body or b"{}"))
            except (ValueError, RecursionError) as problem:
                raise RequestRejected(f"The error is not valid JSON: {problem}") from problem
        await self._handlers.run(
            lambda: self._orchestrator.complete_callback(callback, outcome, payload, error), requester()
        )

    def _requester(self, run: str) -> str:
        """Return whom a handler's request counts for. Its token does not name the tenant."""
        return requester(self._orchestrator.find_tenant(run))

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Schedule the timers that are due soon, and return their number."""
        return self._orchestrator.run_once(should_stop)

    def metrics(self) -> DurableMetrics:
        """Return the current metrics."""
        return DurableMetrics(self._starter.outcomes, self._orchestrator.overdue)

    async def describe_steps(self, run: str) -> JournalJson:
        """Return a run's input, steps, progress and timeout for display."""
        return await self._readers.run(lambda: self._orchestrator.read(run, describe_steps), requester())

    def read_input(self, run: str) -> str:
        """Return a run's input as JSON text, or an empty string once its journal has expired. It blocks."""
        with contextlib.suppress(RequestRejected):
            return self._orchestrator.read(run, lambda execution: execution.operations[run].input or "")
        return ""

    async def progress_by_run(self, runs: Sequence[str]) -> Mapping[str, RunWaitsJson]:
        """Return the progress of runs by ID. It is empty for runs that cannot be read in time."""
        results = await asyncio.gather(
            *(self._read_with_timeout(partial(self._orchestrator.read, run, progress_of)) for run in runs)
        )
        return {run: progress or {} for run, progress in zip(runs, results, strict=True)}

    async def _read_with_timeout(self, read: Callable[[], _T]) -> _T | None:
        with contextlib.suppress(PlatformError, RequestRejected, TimeoutError):
            async with asyncio.timeout(READ_TIMEOUT_SECONDS):
                return await self._readers.run(read, requester())
        return None

    async def retry_run(self, run: str, step: str | None, by: str, *, again: bool = False) -> str:
        """Retry a finished run from a step or from the start, and return the new run's ID."""
        retry = partial(self._starter.retry_run, run, step, by, again=again)
        return (await self._handlers.run(retry, requester())).id

    async def complete_step(
        self, run: str, step: str, payload: str | None, error: Mapping[str, Any] | None, by: str = ""
    ) -> None:
        """Complete a run's open callback. `step` may be empty if there is only one."""

        def complete() -> None:
            callback = self._orchestrator.read(run, lambda execution: find_open_callback(execution, step))
            self._orchestrator.complete_callback(
                callback.callback_id, "fail" if error else "succeed", payload, error, by
            )

        await self._handlers.run(complete, requester())

    async def open(self, function: FunctionId) -> list[OpenRun]:
        """Return the runs of a function that have not ended."""
        return await self._handlers.run(lambda: self._starter.open_runs.list_for(function), requester())

    async def awaiting_callback(self, scope: FunctionId | str) -> Mapping[FunctionId, Sequence[str]]:
        """Return the first runs that wait for a callback, of one function or of each in a scope."""
        return await self._readers.run(
            lambda: self._starter.open_runs.awaiting_callback(scope, _MAX_RUNS_READ), requester()
        )

    async def pending_callbacks(
        self, function: FunctionId, runs: Sequence[str]
    ) -> list[tuple[str, StepJson]]:
        """Return some of these runs with the callback or the revision that each waits for, oldest first."""
        unread, results = iter(runs), []

        def read_next_open_run() -> None:
            for run in unread:
                with contextlib.suppress(RequestRejected):  # its journal has expired
                    if progress := self._orchestrator.read(run, progress_of):
                        waits = progress["waits_for"]
                        results.append((run, next(filter(is_blocked, waits), awaited_callback(waits))))
                        return
                # The run has ended or expired, and its marker was left behind.
                self._starter.open_runs.set_awaiting_callback(function, run, asks=False)

        await asyncio.gather(*(self._read_with_timeout(read_next_open_run) for _ in runs[:_MAX_PROMPTS]))
        return sorted(
            ((run, step) for run, step in results if step), key=lambda item: str(item[1]["began_at"])
        )

    async def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function that was deleted."""
        await self._handlers.run(lambda: self._starter.stop_all(function), requester())

    async def describe(self, run: str) -> dict[str, Any]:
        """Return a run in the format of AWS's GetDurableExecution."""
        return await self._handlers.run(lambda: self._orchestrator.read(run, _to_aws_execution), requester())

    async def function_of(self, run: str) -> FunctionId:
        """Return the function of a run."""
        origin = await self._readers.run(
            lambda: self._orchestrator.read(run, lambda execution: execution.origin), requester()
        )
        return FunctionId(*origin["function"])

    async def history(self, run: str) -> list[dict[str, Any]]:
        """Return the events of a run in the format of AWS's GetDurableExecutionHistory."""
        return await self._handlers.run(lambda: self._orchestrator.history(run), requester())

    async def stop(self, run: str, error: Mapping[str, Any] | None) -> float:
        """Stop a run and return its end time."""
        execution = await self._handlers.run(lambda: self._orchestrator.stop(run, error), requester())
        return execution.ended_at or execution.now

    async def invoke(
        self, function: str, payload: str, name: str, *, sender: Sender, waits: bool, tenant: str = ""
    ) -> Execution:
        """Start a run. With `waits`, return it when it ends or when the maximum wait has passed."""
        run = await self._handlers.run(
            lambda: self._starter.start(function, payload, name, sender, tenant), requester()
        )
        if waits:
            wait = partial(self._orchestrator.wait, run.id, self._seconds)
            return await self._waiters.run(wait, requester(run.tenant))
        return run

    def close(self, grace_seconds: float) -> None:
        """Stop accepting requests, and give invocations in flight a grace period to finish."""
        self._is_closed = True
        self._handlers.close()
        self._readers.close()
        self._waiters.close()
        self._orchestrator.close(grace_seconds)


def _to_aws_execution(run: Execution) -> dict[str, Any]:
    document = {
        "DurableExecutionArn": run.arn,
        "DurableExecutionName": run.name,
        "FunctionArn": run.origin["function_arn"],
        "InputPayload": run.operations[run.id].input,
        "StartTimestamp": run.started_at,
        "EndTimestamp": run.ended_at,
        "Status": run.status,
        "Result": run.result,
        "Error": run.error,
    }
    return {name: value for name, value in document.items() if value is not None}
