"""Durable runs for people and programs: started, answered, stopped, and shown step by step."""

import asyncio
import contextlib
import datetime
import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple, Protocol, TypeVar

from automation import untrusted_json
from automation.durable.journal import OpenRun, OpenRuns
from automation.durable.operations import (
    CALLBACK,
    CHAINED_INVOKE,
    FAILED,
    PENDING,
    READY,
    STEP,
    STOPPED,
    SUCCEEDED,
    TIMED_OUT,
    WAIT,
    Json,
    Operation,
    Refused,
    checked_error,
    plain,
)
from automation.durable.orchestrator import Executions
from automation.durable.run_state import Execution
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId, Sender
from automation.functions import texts
from automation.threads import BoundedExecutor
from state_storage.system import REAL, System

# The answers that a durable run waits for: its open callbacks, and what their code asks.

WAIT_FOR_CALLBACK: Final = "WaitForCallback"


def callback_of(run: Execution, step: str) -> Operation:
    """Return the callback that a run waits for, by its step; empty: the only one. Raises Refused."""
    # A list is made at once: handlers add others meanwhile.
    open_ones = [each for each in list(run.operations.values()) if each.type == CALLBACK and each.is_open]
    waiting = [(each, around(run, each)) for each in open_ones if run.is_running]
    chosen = [one for one, outer in waiting if step in ("", one.name, one.id, outer.name, outer.id)]
    if len(chosen) == 1:
        return chosen[0]
    if not waiting:
        raise Refused(f"the run is not waiting for a callback{_last_answer(run)}")
    names = ", ".join(each.name or each.id for _, each in waiting)
    raise Refused(f"the run is waiting for {len(waiting)} callbacks; specify one of {names}")


def _last_answer(run: Execution) -> str:
    """Return who was first, for whoever answers second."""
    if not run.answered_by:
        return ""
    operation, by = list(run.answered_by.items())[-1]
    one = run.operations[operation]
    return f": {texts.answer(by, None if one.error else plain(one.payload), failed=bool(one.error))}"


def question_of(asking: Operation | None) -> str | None:
    """Return what the code that hands out a callback's id has returned, if that is a text."""
    question = plain(asking.payload) if asking else None
    return question if isinstance(question, str) else None


def around(run: Execution, one: Operation) -> Operation:
    """Return the wait for a callback that an operation is a part of, and which has its name; else itself."""
    outer = run.operations.get(one.parent_id)
    return outer if outer and outer.sub_type == WAIT_FOR_CALLBACK else one


# What a durable run has done, and what it waits for, as people see it.
#
# Operations are AWS's. A wait for a callback is three of them, and one step here.

MOST: Final = 500
"""Steps that are shown of one run."""
MOST_WAITS: Final = 20
MAX_CHARACTERS: Final = 16 * 1024
"""Longest result that is shown whole."""
RUNNING: Final = "running"
WAITING: Final = "waiting"
CANCELLED: Final = "cancelled"
HANDLER: Final = "handler"
"""Type of the step that a run waits for whose handler failed, and is called again."""
_QUESTIONS: Final = 5
"""Runs of one function whose questions are told: each has a journal to read."""
_MOST_READ: Final = 50
"""Runs that are read to find so many that have not ended."""
_T = TypeVar("_T")
_TYPES: Final = {
    WAIT_FOR_CALLBACK: "callback",
    "WaitForCondition": "condition",
    "Map": "map",
    "Parallel": "parallel",
    "ChainedInvoke": "invoke",
}
"""Types by AWS's subtype; those of others are AWS's own."""
_ENDS: Final = {SUCCEEDED: "succeeded", FAILED: "failed", TIMED_OUT: "failed", STOPPED: CANCELLED}


@dataclass(frozen=True, kw_only=True)
class Step:
    """One step; `vars` of it is JSON."""

    type: str
    state: str
    """running, waiting, succeeded, failed or cancelled."""
    began_at: str
    id: str = ""
    """Empty: it is none of the code's own."""
    parent: str | None = None
    """The step that it is a part of."""
    name: str | None = None
    ended_at: str | None = None
    until: str | None = None
    """When it goes on, or fails, by itself."""
    attempts: int = 0
    """Attempts that have ended."""
    question: str | None = None
    """What the code that hands out a callback's id has returned, if that is a text."""
    by: str | None = None
    """Who has answered a callback, if that was a person with a name."""
    input: Any = None
    """What a called function got."""
    result: Any = None
    is_cut: bool = False
    """Whether `result` is only the beginning of a long text."""
    error: Json | None = None
    """`code` and `message`, also those of the last failed attempt of a step that succeeded at last."""


def describe_steps(run: Execution) -> dict[str, Any]:
    """Return a run's data and steps as JSON, how long it may take and is kept, and where it stands."""
    return {
        "data": untrusted_json.loads_or_text(run.operations[run.id].input or "null"),
        "steps": list(map(vars, steps_of(run))),
        "ends_at": _time(run.ends_at),
        "retention_days": run.origin["retention_days"],
        **(standing(run) or _end(run)),
    }


def awaited_answer(run: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the step of a run, as `standing` tells, that waits for somebody's answer."""
    return next((one for one in run.get("waits_for", ()) if one["type"] == "callback"), None)


def standing(run: Execution) -> dict[str, Any]:
    """Return a run's state, and what it waits for, as JSON; empty if it has ended."""
    if not run.is_running:
        return {}
    waits = list(map(vars, waits_of(run)))
    return {"state": WAITING if waits and run.call is None else RUNNING, "waits_for": waits}


def _end(run: Execution) -> dict[str, Any]:
    ended_at = run.ended_at or run.now
    return {
        "state": _ENDS[run.status],
        "ended_at": _time(ended_at),
        "duration_ms": (ended_at - run.started_at) * 1000,
        "result": plain(run.result),
        "error": {**_error(run.error or {}), "frames": [], "stack": ""},
    }


def steps_of(run: Execution) -> list[Step]:
    """Return the steps in the order in which they began, each followed by its parts.

    Of more than MOST some are left out: first those that succeeded inside of others, as the items of a map,
    then the oldest.
    """
    found = list(_steps(run))
    if len(found) > MOST:
        found = [step for step in found if step.parent is None or step.state != "succeeded"][-MOST:]
    kept, parts = {step.id for step in found}, defaultdict[str | None, list[Step]](list)
    for step in found:
        parts[step.parent if step.parent in kept else None].append(step)
    ordered, left = list[Step](), parts[None][::-1]
    while left:
        ordered.append(left.pop())
        left += parts[ordered[-1].id][::-1]
    return ordered


def waits_of(run: Execution) -> list[Step]:
    """Return the steps that a run waits for, at most MOST_WAITS."""
    if run.is_running and run.call is None and run.failures:
        began, until = _time(run.now), _time(run.next_at)
        return [Step(type=HANDLER, state=WAITING, began_at=began, until=until, attempts=run.failures)]
    return [step for step in _steps(run) if step.state == WAITING][:MOST_WAITS]


def operation_of(run: Execution, step: str) -> str:
    """Return the id of the step with a name, or whose id begins so. Raises Refused if there is none."""
    found = list(_steps(run))
    named = [one.id for one in found if one.name == step] or [
        one.id for one in found if one.id.startswith(step)
    ]
    if named:
        return named[0]
    names = ", ".join(dict.fromkeys(one.name for one in found if one.name))
    raise Refused(f"the run has no step {step!r}; named steps: {names or 'none'}")


def _operations(run: Execution) -> list[Operation]:
    """Return a run's operations. A list is made at once: handlers add others meanwhile."""
    return list(run.operations.values())[1:]


def _steps(run: Execution) -> Iterator[Step]:
    operations, inside = _operations(run), defaultdict[str, list[Operation]](list)
    for each in operations:
        if (outer := around(run, each)) is not each:
            inside[outer.id].append(each)
    for each in operations:
        if each.parent_id not in inside:
            yield _step(run, each, inside.get(each.id, ()))


def _step(run: Execution, one: Operation, inside: Sequence[Operation]) -> Step:
    """Return an operation as a step; `inside` are those of a wait for a callback."""
    asking = next((each for each in inside if each.type == STEP), None)
    # A wait for a callback is as far as the first of its operations that has not ended.
    now = next((each for each in (asking, *inside) if each and each.is_open), one) if one.is_open else one
    answered = next((each for each in inside if each.type == CALLBACK), one)
    result, is_cut = _shown(answered.payload)
    error = now.error or one.failure
    return Step(
        type=_TYPES.get(one.sub_type, one.type.lower()),
        state=_ENDS.get(one.status) or (_open_state(now) if run.is_running else CANCELLED),
        began_at=_time(one.started_at),
        id=one.id,
        parent=one.parent_id or None,
        name=one.name or ("/".join(one.target["function"]) if one.target else None),
        ended_at=_time(one.ended_at) if one.ended_at else None,
        until=_time(due_at) if run.is_running and (due_at := now.next_at) else None,
        attempts=(asking or one).attempt,
        question=question_of(asking),
        by=run.answered_by.get(answered.id),
        input=_shown(one.input)[0],
        result=result,
        is_cut=is_cut,
        error=_error(error) if error else None,
    )


def _error(error: Json) -> Json:
    """Return an error with the name of its class; the Python SDK adds the class's module."""
    code, message = (str(error.get(name) or "") for name in ("ErrorType", "ErrorMessage"))
    return {"code": code.rpartition(".")[2] if " " not in code else code, "message": message}


def _open_state(one: Operation) -> str:
    rests = one.type in (WAIT, CALLBACK, CHAINED_INVOKE) or one.status in (PENDING, READY)
    return WAITING if rests else RUNNING


def _shown(text: str | None) -> tuple[Any, bool]:
    """Return a result as JSON, or the beginning of a long one, and whether it is that."""
    if text and len(text) > MAX_CHARACTERS:
        return text[:MAX_CHARACTERS], True
    return plain(text), False


def _time(at: float) -> str:
    return datetime.datetime.fromtimestamp(at, datetime.UTC).isoformat()


# Asynchronous access to durable runs, in threads of their own: handlers wait for their checkpoints.

CHECKPOINTS: Final = 16
MAX_CHECKPOINTS: Final = 512
"""Checkpoints that are recorded at one time, and that wait for it; others are refused, and sent again."""
STORAGE_SECONDS: Final = 40.0
"""How long a checkpoint waits for storage that is away: AWS's SDK sends it again after 50 seconds."""
STORAGE_PAUSE: Final = 1.0
PATIENCE_SECONDS: Final = 2.0
"""How long a list of runs waits for what each of them waits for."""
READERS: Final = 8
MAX_READ: Final = 512
WAITERS: Final = 32
"""Callers of one third party that wait for the end of a run."""


class Starter(Protocol):
    """Begins runs of functions."""

    def start(self, name: str, payload: str, run_name: str, sender: Sender) -> Execution:
        """Begin a run of the function that AWS's clients call so. Raises PlatformError and Refused."""

    def repeat(self, run: str, step: str, by: str) -> Execution:
        """Begin a run with the data of an earlier one; with `step` behind all that was done before that."""

    def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function."""

    @property
    def open_runs(self) -> OpenRuns:
        """Runs that have not ended."""

    @property
    def outcomes(self) -> Mapping[str, int]:
        """Runs of this process by what became of them."""


class Numbers(NamedTuple):
    """Numbers for metrics."""

    outcomes: Mapping[str, int]
    """Runs of this process by what became of them."""
    overdue: int
    """Runs that were to go on a minute ago or earlier."""
    is_storage_unsafe: bool = False
    """Whether runs may lose steps, since the storage does not heed what their journals rely on."""


class DurableRuns:
    """For one event loop. Methods raise PlatformError and Refused."""

    def __init__(
        self,
        executions: Executions,
        starter: Starter,
        seconds: float,
        not_durable: Callable[[], str] = lambda: "",
        system: System = REAL,
    ) -> None:
        """`not_durable` returns why the storage can hold no journals; empty: it can."""
        self._system = system
        self._runs = executions
        self._starter = starter
        self._seconds = seconds
        """How long a caller may wait for the end of a run."""
        self._not_durable = not_durable
        self._is_storage_unsafe = False
        self._is_closed = False
        self._handlers = BoundedExecutor(
            CHECKPOINTS, MAX_CHECKPOINTS, "checkpoints are being recorded", system
        )
        self._readers = BoundedExecutor(READERS, MAX_READ, "durable runs are being read", system)
        self._waiters = BoundedExecutor(
            2 * WAITERS, WAITERS, "requests are waiting for a run to finish", system
        )

    async def checkpoint(self, run: str, token: str, updates: Sequence[Any]) -> Mapping[str, Any]:
        """Record what a handler has done. Waits for storage that is away, or it would be done again."""
        last = self._system.monotonic() + STORAGE_SECONDS
        while True:
            try:
                return await self._handlers.run(lambda: self._runs.checkpoint(run, token, updates))
            except DependencyUnavailable:
                if self._is_closed or self._system.monotonic() > last:
                    raise
            await asyncio.sleep(STORAGE_PAUSE)

    async def report(self, run: str, token: str, output: Any) -> None:
        """Take from a function how a call has ended; None: it goes on."""
        await self._handlers.run(lambda: self._runs.report(run, token, output))

    async def state(self, arn: str, token: str, marker: int, most: int) -> Mapping[str, Any]:
        """Return further operations for a handler."""
        return await self._handlers.run(lambda: self._runs.state(arn, token, marker, most))

    async def answer(self, callback: str, outcome: str, body: bytes) -> None:
        """Answer a callback: `succeed` with a result, `fail` with an error, or `heartbeat`."""
        payload = error = None
        if outcome == "succeed":
            payload = body.decode("utf-8", "replace")
        elif outcome == "fail":
            try:
                error = checked_error(json.loads(body or b"{}"))
            except (ValueError, RecursionError) as problem:
                raise Refused(f"The error is not valid JSON: {problem}") from problem
        await self._handlers.run(lambda: self._runs.answer(callback, outcome, payload, error))

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Have runs looked after whose moment comes soon; return how many there are."""
        self._is_storage_unsafe = bool(self._not_durable())
        return self._runs.round(ended)

    def numbers(self) -> Numbers:
        """Return the numbers for metrics."""
        return Numbers(self._starter.outcomes, self._runs.overdue, self._is_storage_unsafe)

    async def describe_steps(self, run: str) -> dict[str, Any]:
        """Return a run's data and steps, what it waits for, and how long it may take, for people."""
        return await self._readers.run(lambda: self._runs.read(run, describe_steps))

    async def standings(self, runs: Sequence[str]) -> Mapping[str, Mapping[str, Any]]:
        """Return where runs stand, by their ids; nothing for those that cannot be read in time."""
        found = await asyncio.gather(
            *(self._in_time(partial(self._runs.read, run, standing)) for run in runs)
        )
        return {run: known or {} for run, known in zip(runs, found, strict=True)}

    async def _in_time(self, read: Callable[[], _T]) -> _T | None:
        with contextlib.suppress(PlatformError, Refused, TimeoutError):
            async with asyncio.timeout(PATIENCE_SECONDS):
                return await self._readers.run(read)
        return None

    async def repeat(self, run: str, step: str, by: str) -> str:
        """Begin a run with the data of one that has ended, at a step or from the beginning; return its id."""
        return (await self._handlers.run(lambda: self._starter.repeat(run, step, by))).id

    async def answer_step(
        self, run: str, step: str, payload: str | None, error: Mapping[str, Any] | None, by: str = ""
    ) -> None:
        """Answer a callback that a run waits for; its step may be left out if it is the only one."""

        def answer() -> None:
            callback = self._runs.read(run, lambda found: callback_of(found, step))
            self._runs.answer(callback.callback_id, "fail" if error else "succeed", payload, error, by)

        await self._handlers.run(answer)

    async def open(self, function: FunctionId) -> list[OpenRun]:
        """Return the runs of a function that have not ended."""
        return await self._handlers.run(lambda: self._starter.open_runs.of(function))

    async def asking(self, function: FunctionId | None = None) -> Mapping[FunctionId, Sequence[str]]:
        """Return the runs that wait for somebody's answer, of one function or of all."""
        return await self._readers.run(lambda: self._starter.open_runs.asking(function))

    async def questions(
        self, function: FunctionId, runs: Sequence[str]
    ) -> list[tuple[str, Mapping[str, Any]]]:
        """Return some of these runs, each with the step that waits for an answer; the oldest is first."""
        unread, found = iter(runs[:_MOST_READ]), []

        def read_an_open_one() -> None:
            for run in unread:
                with contextlib.suppress(Refused):  # its journal has expired
                    if known := self._runs.read(run, standing):
                        found.append((run, awaited_answer(known)))
                        return
                # A replica of 0.1.0 ends runs, and knows nothing of these notes.
                self._starter.open_runs.note_asking(function, run, asks=False)

        await asyncio.gather(*(self._in_time(read_an_open_one) for _ in runs[:_QUESTIONS]))
        return sorted(((run, step) for run, step in found if step), key=lambda one: str(one[1]["began_at"]))

    async def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function that was deleted."""
        await self._handlers.run(lambda: self._starter.stop_all(function))

    async def describe(self, run: str) -> dict[str, Any]:
        """Return a run as AWS's GetDurableExecution has it."""
        return await self._handlers.run(lambda: self._runs.read(run, _described))

    async def function_of(self, run: str) -> FunctionId:
        """Return the function of a run."""
        origin = await self._readers.run(lambda: self._runs.read(run, lambda found: found.origin))
        return FunctionId(*origin["function"])

    async def history(self, run: str) -> list[dict[str, Any]]:
        """Return the events of a run as AWS's GetDurableExecutionHistory has them."""
        return await self._handlers.run(lambda: self._runs.history(run))

    async def stop(self, run: str, error: Mapping[str, Any] | None) -> float:
        """Stop a run; return when that was."""
        found = await self._handlers.run(lambda: self._runs.stop(run, error))
        return found.ended_at or found.now

    async def invoke(
        self, function: str, payload: str, name: str, *, sender: Sender, waits: bool
    ) -> Execution:
        """Begin a run; with `waits` return it once it has ended, or after the longest wait."""
        run = await self._handlers.run(lambda: self._starter.start(function, payload, name, sender))
        if waits:
            wait = partial(self._runs.wait, run.id, self._seconds)
            return await self._waiters.run(wait, run.third_party)
        return run

    def close(self, grace_seconds: float) -> None:
        """Take no more requests, and give calls under way some time to end; then others repeat them."""
        self._is_closed = True
        self._handlers.close()
        self._readers.close()
        self._waiters.close()
        self._runs.close(grace_seconds)


def _described(run: Execution) -> dict[str, Any]:
    found = {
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
    return {name: value for name, value in found.items() if value is not None}
