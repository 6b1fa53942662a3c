"""Says which durable runs could go on with other code, and lets them.

The newest revision is called for replays, which decide: nothing of a run is carried out. Those of code that
is not deployed yet are made by whoever has it.
"""

import enum
import hashlib
import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain, islice
from typing import Any, Final, NamedTuple

from automation.calls.calls import require_deployment
from automation.durable.functions import DurableFunctions
from automation.durable.operations import (
    CONTEXT,
    EXECUTION,
    FAILED,
    MILLISECONDS,
    PENDING,
    READY,
    STARTED,
    STEP,
    SUCCEEDED,
    WAIT,
    Operation,
)
from automation.durable.run_state import Execution
from automation.errors import FunctionNotReady
from automation.events.model import EventMeta, FunctionId, Invocation, JsonText
from automation.events.types import NEWER
from automation.functions.state import Deployment, FunctionState
from automation.runs.redaction import redact_error
from automation.threads import BoundedExecutor
from state_storage.system import REAL, System

# What other code makes of a run, by replays of it without effects.
#
# The function's wrapper replays it (`runtimes/*/wrapper`), up to where something new would begin.

CHECKS: Final = "DurableExecutionChecks"
"""Key of a call's data by which wrappers know that they are asked for replays."""
REPLAYS: Final = 3
"""Replays of each run, see `calls`."""
_OVER: Final = {(WAIT, STARTED): SUCCEEDED, (STEP, PENDING): READY}
"""What becomes of operations when their time has come."""
_NEVER: Final = 4_102_444_800.0
"""When that is for the SDK, in the year 2100: it would ask again for what is due."""
_OTHER: Final = re.compile(
    r"""\b(type|name) (?:checkpoint=)?(?:'.{0,256}?'|".{0,256}?"|None),?"""
    r"""(?: but got| current=) ?('.{0,256}?'|".{0,256}?"|None)"""
)
"""How the SDKs for Python and JavaScript say that there is another operation than before."""
_MESSAGE_CHARACTERS: Final = 2000
_UNNAMED: Final = ("None", '"undefined"')
_PLACE: Final = re.compile(r"""\b(?:id=|step )['"]([0-9a-f-]+)['"]""")


class Kind(enum.StrEnum):
    """What becomes of a run with other code."""

    CONTINUES = "continues"
    BREAKS = "breaks"
    """It fails with its next call: a step was renamed, added or removed before the point where it waits."""
    FAILS_LATER = "fails later"
    """It fails behind what it waits for, before it does anything new."""
    SKIPS = "skips"
    """It no longer comes to what it waits for."""
    UNCHECKED = "not checked"


class Verdict(NamedTuple):
    """What other code makes of a run."""

    kind: Kind
    why: str = ""
    """For those that continue, what comes next."""


def form(run: Execution) -> tuple[tuple[str, ...], ...]:
    """Return what the course of a replay depends on, apart from data."""
    return tuple((one.id, one.type, one.name, one.sub_type, one.parent_id, one.status) for one in _done(run))


def replayed_calls(run: Execution) -> list[dict[str, Any]]:
    """Return what a handler is replayed with: the run as it is; its waits over; what it waits for renamed.

    The last makes a difference only if the code still comes to that.
    """
    over = {one.id: {"status": _OVER[key]} for one in _done(run) if (key := (one.type, one.status)) in _OVER}
    other = {one.id: {"name": "something else"} for one in _awaited(run)}
    return [_replayed_call(run, changes) for changes in ({}, over, other)]


def judge(run: Execution, replays: Sequence[Mapping[str, Any]]) -> Verdict:
    """Return the verdict of the replays of `calls`."""
    assert len(replays) == REPLAYS
    now, later, renamed = replays
    if now["status"] == FAILED:
        return Verdict(Kind.BREAKS, _told(run, now["error"] or {}))
    if (awaited := _awaited(run)) and _outcome(renamed) == _outcome(now):
        names = dict.fromkeys(_named(one.type, one.name) for one in awaited)
        return Verdict(Kind.SKIPS, ", ".join(names))
    if later["status"] == FAILED:
        return Verdict(Kind.FAILS_LATER, _told(run, later["error"] or {}))
    following = (*now["next"], *later["next"])
    return Verdict(Kind.CONTINUES, _named(following[0]["type"], following[0]["name"]) if following else "")


def redact_report(report: Mapping[str, Any]) -> dict[str, Any]:
    """Return the report of a check without the error texts of its replays, which may quote event data."""

    def redact(row: Mapping[str, Any]) -> Mapping[str, Any]:
        kind, why = row["verdict"], row["why"]
        if kind in (Kind.CONTINUES, Kind.SKIPS) or Verdict(kind, why) in _OWN or _RENAMED.fullmatch(why):
            return row
        return {**row, "why": redact_error(why)}

    return {**report, "verdicts": list(map(redact, report["verdicts"]))}


def _outcome(replay: Mapping[str, Any]) -> tuple[Any, ...]:
    """Return how a replay ended; branches reach what is next in any order."""
    return replay["status"], replay["error"], sorted((one["type"], one["name"]) for one in replay["next"])


def mixed_up(run: Execution) -> bool:
    """Return whether a change of places could go unnoticed: two steps in a row have no name."""
    before = dict[str, Operation]()
    for one in _done(run):
        other = before.get(one.parent_id)
        if other and other.type == one.type == STEP and not (other.name or one.name):
            return True
        before[one.parent_id] = one
    return False


def _done(run: Execution) -> list[Operation]:
    return [one for one in run.replayed() if one.type != EXECUTION]


def _awaited(run: Execution) -> list[Operation]:
    """Return what a run waits for; if it is about to go on, all that it has done."""
    done = _done(run)
    return [one for one in done if one.is_open and one.type != CONTEXT] or done


def _replayed_call(run: Execution, changes: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    def seen(one: Operation) -> dict[str, Any]:
        found = replace(one, **changes.get(one.id, {}))
        if (found.type, found.status) in _OVER:
            found.started_at = found.due_at = _NEVER
        return found.wire(MILLISECONDS)

    return {
        "DurableExecutionArn": run.arn,
        "CheckpointToken": "replay",
        "InitialExecutionState": {"Operations": [seen(one) for one in run.replayed()], "NextMarker": ""},
    }


def _told(run: Execution, error: Mapping[str, Any]) -> str:
    """Return an error for people; if operations do not fit, both of them."""
    message = str(error.get("ErrorMessage") or "")[:_MESSAGE_CHARACTERS]
    now = {kind: "" if text in _UNNAMED else text[1:-1] for kind, text in _OTHER.findall(message)}
    place = _PLACE.search(message)
    if not (now and place):
        return f"{error.get('ErrorType') or 'Error'}: {message}".removesuffix(": ")
    # JavaScript's SDK says the place, the one for Python what it is hashed to.
    ids = place[1], hashlib.md5(place[1].encode(), usedforsecurity=False).hexdigest()[:16]
    known = next((run.operations[one] for one in ids if one in run.operations), None)
    if known is None:
        return message
    kind = now.get("type", known.type)
    other = _named(kind, now["name"]) if "name" in now else f"a {_word(kind)}"
    return f"{_named(known.type, known.name)} is now {other}"


def _named(kind: str, name: str) -> str:
    return f'{_word(kind)} "{name}"' if name else f"an unnamed {_word(kind)}"


def _word(kind: str) -> str:
    return kind.lower().replace("_", " ")


SECONDS: Final = 50.0
"""How long a check may take: proxies end requests that are quiet for a minute."""
SAMPLE: Final = 5
"""Runs with the same steps that a check replays, as their data may differ."""
MAX_BYTES: Final = 8 * 1024 * 1024
"""Largest request for replays; functions take 10 MiB."""
_CHECKS: Final = 2
"""Checks at one time."""
_AT_ONCE: Final = 20
"""Runs that are in memory, and replayed by one request."""
_TOO_LONG: Final = Verdict(Kind.UNCHECKED, "its history is too large to replay")
_NOT_DURABLE: Final = Verdict(Kind.UNCHECKED, "the latest revision is not durable")
_OTHERS_DIFFER: Final = Verdict(Kind.UNCHECKED, "runs with the same steps had different results")
_CHANGED: Final = Verdict(Kind.UNCHECKED, "the run changed during the check")

_NO_TIME: Final = Verdict(Kind.UNCHECKED, "the check timed out")
_OWN: Final = (_TOO_LONG, _NOT_DURABLE, _OTHERS_DIFFER, _CHANGED, _NO_TIME)
_OPERATION: Final = r'(?:[a-z ]{1,20} "[^"]*"|an? [a-z ]{1,40})'
_RENAMED: Final = re.compile(f"{_OPERATION} is now {_OPERATION}")
"""The platform's own description of a changed step."""


class _Waiting(NamedTuple):
    """A run on an earlier revision."""

    run: Execution
    form: Any
    """See `checks.form`."""


class Replays(NamedTuple):
    """What code answers to the questions about a run."""

    entries: int
    """Number of the run's entries when it was asked."""
    replays: Sequence[Mapping[str, Any]]


_Replay = Callable[[Sequence[_Waiting], float], Mapping[str, Verdict]]
"""Returns what becomes of runs, by their ids, after so many seconds at most."""


class DurableChecks:
    """For one event loop. Methods raise PlatformError."""

    def __init__(
        self, functions: DurableFunctions, find: Callable[[FunctionId], FunctionState], system: System = REAL
    ) -> None:
        self._system = system
        self._functions = functions
        self._find = find
        self._threads = BoundedExecutor(_CHECKS, _CHECKS, "durable run checks are in progress", system)

    async def check(self, function: FunctionId) -> dict[str, Any]:
        """Return what the newest revision makes of runs on earlier ones; of those alike some are replayed."""
        return await self._threads.run(lambda: self._check(function, None))

    async def move(self, function: FunctionId, by: str) -> dict[str, Any]:
        """Replay each of them, and let those that continue go on with the newest revision."""
        return await self._threads.run(lambda: self._check(function, by))

    async def questions(self, function: FunctionId) -> list[dict[str, Any]]:
        """Return what code has to be called with that is not deployed, for a sample of all open runs."""
        return await self._threads.run(lambda: self._questions(function))

    async def judge(self, function: FunctionId, replays: Mapping[str, Replays]) -> dict[str, Any]:
        """Return what such code makes of all open runs, by its answers to the questions."""
        return await self._threads.run(lambda: self._judge(function, replays))

    def close(self) -> None:
        """Take no more requests."""
        self._threads.close()

    def _questions(self, function: FunctionId) -> list[dict[str, Any]]:
        deadline, length = self._system.monotonic() + SECONDS, 0
        names = [one.run for one in self._functions.open_runs.of(function)]
        found, alike = list[dict[str, Any]](), defaultdict[Any, list[Verdict]](list)
        while names and self._system.monotonic() < deadline:
            waiting, names = self._read(names[:_AT_ONCE]), names[_AT_ONCE:]
            for each in _sample(waiting, alike):
                calls = replayed_calls(each.run)
                length += len(json.dumps(calls))
                if length > MAX_BYTES:
                    return found
                found.append({"run": each.run.id, "entries": each.run.entries, "calls": calls})
                alike[each.form].append(_CHANGED)
        return found

    def _judge(self, function: FunctionId, replays: Mapping[str, Replays]) -> dict[str, Any]:
        def replay(waiting: Sequence[_Waiting], _seconds: float) -> dict[str, Verdict]:
            return {
                each.run.id: judge(each.run, answer.replays)
                for each in waiting
                if (answer := replays.get(each.run.id)) and answer.entries == each.run.entries
            }

        names = [one.run for one in self._functions.open_runs.of(function)]
        return self._report(names, replay)

    def _check(self, function: FunctionId, by: str | None) -> dict[str, Any]:
        newest = self._newest(function)
        names = [one.run for one in self._functions.open_runs.of(function) if one.revision != newest.number]
        replay = partial(self._replay, newest, function)
        return self._report(names, replay, newest.number, by)

    def _report(
        self, names: list[str], replay: _Replay, revision: int = 0, by: str | None = None
    ) -> dict[str, Any]:
        """Return what code makes of runs; `by` lets those that continue go on with the revision."""
        deadline = self._system.monotonic() + SECONDS
        found, moved, alike = list[_Checked](), 0, defaultdict[Any, list[Verdict]](list)
        while names and (left := deadline - self._system.monotonic()) > 1:
            waiting, names = self._read(names[:_AT_ONCE]), names[_AT_ONCE:]
            verdicts = replay(waiting if by is not None else _sample(waiting, alike), left)
            for each in waiting:
                if each.run.id in verdicts:
                    alike[each.form].append(verdicts[each.run.id])
            for each in waiting:
                verdict = verdicts.get(each.run.id) or _common(alike[each.form])
                found.append(_Checked(verdict, each.run))
                if by is not None and verdict.kind is Kind.CONTINUES and each.run.call is None:
                    moved += self._functions.move(each.run, revision, by)
        return {
            "revision": revision,
            "count": len(found) + len(names),
            "replayed": sum(map(len, alike.values())),
            "moved": moved,
            "verdicts": _listed(found, len(names)),
        }

    def _newest(self, function: FunctionId) -> Deployment:
        deployment = require_deployment(self._find(function))
        if not deployment.revision:
            raise FunctionNotReady(f"{function}: the latest revision is not ready yet; retry later")
        return deployment

    def _read(self, names: Sequence[str]) -> list[_Waiting]:
        """Return those that have not ended."""
        with self._system.executor(_AT_ONCE, "checks") as threads:
            read = list(threads.map(self._functions.journal.read, names))
        return [_Waiting(each, form(each)) for each in read if each and each.is_running]

    def _replay(
        self, newest: Deployment, function: FunctionId, waiting: Sequence[_Waiting], seconds: float
    ) -> dict[str, Verdict]:
        """Return what becomes of runs, by their ids."""
        if not waiting or newest.configuration.durable is None:
            return {each.run.id: _NOT_DURABLE for each in waiting}
        calls = [replayed_calls(each.run) for each in waiting]
        one = waiting[0].run  # its token shows that the platform asks
        own = {"DurableExecutionArn": one.arn, "CheckpointToken": one.replay_token}
        payload = json.dumps({**own, CHECKS: list(chain(*calls))})
        if len(payload) > MAX_BYTES and len(waiting) > 1:
            halves = waiting[: len(waiting) // 2], waiting[len(waiting) // 2 :]
            first, second = (self._replay(newest, function, half, seconds / 2) for half in halves)
            return {**first, **second}
        if len(payload) > MAX_BYTES:
            return {each.run.id: _TOO_LONG for each in waiting}
        call = _call(function, payload, str(self._system.uuid()))
        outcome = self._functions.call_revision(newest, call, within=seconds)
        answer = outcome.output if isinstance(outcome.output, dict) else {}
        if "replays" not in answer:
            error = (
                "the function could not be reached"
                if outcome.is_unreached
                else "the function's image does not support replays"
            )
            why = answer.get("unfit") or (outcome.error or {}).get("ErrorMessage") or error
            return {each.run.id: Verdict(Kind.UNCHECKED, why) for each in waiting}
        replays = iter(answer["replays"])
        return {
            each.run.id: judge(each.run, list(islice(replays, len(asked))))
            for each, asked in zip(waiting, calls, strict=True)
        }


class _Checked:
    """What becomes of a run; the run itself need not stay in memory."""

    def __init__(self, verdict: Verdict, run: Execution) -> None:
        self.verdict, self.run, self.revision = verdict, run.id, run.revisions[-1]
        self.mixed_up = mixed_up(run)


def _call(function: FunctionId, payload: str, itself: str) -> Invocation:
    meta = EventMeta(id=itself, source=str(function), type=f"{NEWER}invoke.sync", correlation_id=itself)
    return Invocation(
        meta=meta,
        function=function,
        waits=True,
        payload=JsonText(payload.encode()),
        invocation_id=itself,
        correlation_id=itself,
    )


def _sample(waiting: Sequence[_Waiting], alike: Mapping[Any, Sequence[Verdict]]) -> list[_Waiting]:
    """Return as many runs with the same steps as are still to be replayed."""
    chosen, replayed = list[_Waiting](), Counter({form: len(verdicts) for form, verdicts in alike.items()})
    for each in waiting:
        if replayed[each.form] < SAMPLE:
            replayed[each.form] += 1
            chosen.append(each)
    return chosen


def _common(verdicts: Sequence[Verdict]) -> Verdict:
    """Return the verdict of runs that were not replayed, by those of others with the same steps."""
    if not verdicts:
        return _CHANGED
    return verdicts[0] if len(set(verdicts)) == 1 else _OTHERS_DIFFER


def _listed(found: Sequence[_Checked], left: int) -> list[dict[str, Any]]:
    """Return verdicts as JSON, with the number of their runs; `left` is that of those not looked at."""
    alike = defaultdict[Verdict, list[_Checked]](list)
    for one in found:
        alike[one.verdict].append(one)
    rows = [
        {
            "verdict": verdict.kind,
            "why": verdict.why,
            "count": len(runs),
            "revisions": sorted({one.revision for one in runs}),
            "runs": [one.run for one in runs[:SAMPLE]],
            "mixed_up": any(one.mixed_up for one in runs),
        }
        for verdict, runs in sorted(alike.items(), key=lambda item: -len(item[1]))
    ]
    if left:
        rest = {"verdict": _NO_TIME.kind, "why": _NO_TIME.why, "count": left}
        rows.append({**rest, "revisions": [], "runs": [], "mixed_up": False})
    return rows
