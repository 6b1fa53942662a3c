"""Looks at what a function's record cannot tell, for the one judgement in `automation.functions.status`."""

import asyncio
import contextlib
import datetime
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Any, Final, TypeVar

from automation.calls.calls import ProcessEnds
from automation.calls.jobs import JobRuns
from automation.durable.runs import DurableRuns
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.function_stacks.function_list import Page, Query
from automation.functions import approvals, public
from automation.functions.address_status import AddressProblem
from automation.functions.description import describe
from automation.functions.failed_calls import was_refused
from automation.functions.program import trial_job_name
from automation.functions.rollouts import USUAL_START
from automation.functions.state import BuildStatus, FunctionState, Phase
from automation.functions.status import Observed, Status, add_address_problem, status_of
from automation.parts import Parts
from automation.runs.list import MAX_LIMIT, Failures, Runs
from automation.runs.record import DURABLE, JOB, RUNNING, SUCCEEDED, WAITING, Run
from automation.threads import BoundedExecutor
from components import naming
from components.settings.delivery import EVENT_TYPES

Json = Mapping[str, Any]
_T = TypeVar("_T")

LOOKED_AT: Final = 50
"""Functions of one page that get a closer look; others are judged by their records alone."""
_TOGETHER: Final = 4
_SURVEY_SECONDS: Final = 1.0
"""How long a list waits for its functions' Triggers to be read. Later results show in the next list."""
_UNDER_WAY: Final = (Phase.BUILDING, Phase.UPDATING)


class Observations:
    """For one event loop. What cannot be seen now is left out: a function is worth showing without it."""

    def __init__(
        self, parts: Parts, runs: Runs, durable: DurableRuns, jobs: JobRuns, ends: ProcessEnds
    ) -> None:
        self._parts = parts
        self._runs = runs
        self._durable = durable
        self._jobs = jobs
        self._ends = ends
        self._readers = BoundedExecutor(system=parts.system)

    async def describe(self, function: FunctionId) -> Json | None:
        """Return a function's record as JSON, with what it waits for; None: it has none.

        Raises PlatformError.
        """
        return await self._readers.run(lambda: self.described(function))

    def described(self, function: FunctionId) -> Json | None:
        """Return the same as `describe`, in this thread."""
        found = self._describe_without_address(function)
        if found is None or "public_url" not in found:
            return found
        with contextlib.suppress(PlatformError):
            problems = self._parts.addresses.find_problems({function}, self._parts.clock())
            if function in problems:
                problem = problems[function]
                found["address_problem"] = problem.as_json() if problem else None
        return found

    def _describe_without_address(self, function: FunctionId) -> dict[str, Any] | None:
        parts = self._parts
        record, now = records.read(parts.stacks, function), parts.clock()
        if not record.is_known:
            return None
        state = approvals.with_expiry(record.state, now)
        name = function.name
        found = {**describe(state), "url": parts.settings.url_of(name) if state.deployment else None}
        if address := public.url(state, parts.settings):
            found["public_url"] = address
        build = found["build"]
        if build and build["status"] == BuildStatus.QUEUED and (queue := parts.build_queue.limited()):
            build["queue"] = queue.place(build["job_name"])
        with contextlib.suppress(PlatformError):
            self._add_waits(found, state, now)
        # Knative goes on for minutes with the pods of a replaced revision that never started.
        newest: Json = {} if found["rollout"] else next(iter(found["revisions"]), {})
        end = self._ends.before(name, self._parts.system.now(), newest.get("knative_revision") or "")
        # A change may have mended what ended the process before.
        if end and end.at.isoformat() > (found["desired_at"] or ""):
            found["ended"] = {"at": end.at.isoformat(), "why": end.why}
        return found

    async def status(self, found: Json) -> Status:
        """Return how a function is now; `found` is its description."""
        function = FunctionId(found["third_party_id"], found["parser_id"])
        failures, asking = await asyncio.gather(
            _or(self._runs.failures(function), {}), _or(self._durable.asking(function), {})
        )
        failed = await _or(self._runs.failed(failures.get(function), fresh=True), ())
        return await self._judged(found, failed, failures.get(function), asking.get(function, ()), look=True)

    async def page(self, query: Query) -> Page:
        """Return one page of the list of functions, each with its status. Raises PlatformError."""
        page = await self._readers.run(lambda: self._parts.directory.page(query))
        failures, asking = await asyncio.gather(
            _or(self._runs.failures(), {}), _or(self._durable.asking(), {})
        )
        listed = {FunctionId(one["third_party_id"], one["parser_id"]): one for one in page.functions}
        rows = {name: {**one, **_counted(failures.get(name), ())} for name, one in listed.items()}
        ready = [name for name, one in listed.items() if one["phase"] == Phase.READY]
        with contextlib.suppress(PlatformError, TimeoutError):
            survey = self._readers.run(partial(self._parts.triggers.survey, ready, LOOKED_AT))
            await asyncio.wait_for(survey, _SURVEY_SECONDS)
        doubted, turn = self._parts.triggers.doubted, asyncio.Semaphore(_TOGETHER)

        async def look(name: FunctionId) -> None:
            async with turn:
                if found := await _or(self._readers.run(partial(self._describe_without_address, name)), None):
                    own = failures.get(name)
                    failed = await _or(self._runs.failed(own), ())
                    status = await self._judged(found, failed, own, asking.get(name, ()), name in doubted)
                    rows[name] |= {"status": status.as_json(), **_counted(own, failed)}

        odd = [name for name in listed if name in failures or name in asking or name in doubted]
        odd += [name for name, one in listed.items() if one["phase"] in _UNDER_WAY]
        await asyncio.gather(*map(look, islice(dict.fromkeys(odd), LOOKED_AT)))
        for name, problem in (await self._find_address_problems(listed)).items():
            if problem:
                rows[name]["status"] = add_address_problem(rows[name]["status"], str(name), problem.as_json())
        return replace(page, functions=tuple(rows.values()))

    async def _find_address_problems(
        self, summaries: Mapping[FunctionId, Json]
    ) -> Mapping[FunctionId, AddressProblem | None]:
        """Return the problems of a page's public addresses, with one request for all of them."""
        functions = {function for function, summary in summaries.items() if public.INSTANCES in summary}
        find = partial(self._parts.addresses.find_problems, functions, self._parts.clock())
        return await _or(self._readers.run(find), {}) if functions else {}

    async def runs(self, runs: Sequence[Run], most: int = MAX_LIMIT) -> list[dict[str, Any]]:
        """Return runs as JSON; the first `most` that have begun with what they wait for."""
        begun = [run for run in runs if run.state == RUNNING][:most]
        standings = dict(await self._durable.standings([run.id for run in begun if run.kind == DURABLE]))
        for run in (run for run in begun if run.kind == JOB):
            if why := await _or(self._readers.run(partial(self._jobs.obstacle, run.entry.pod)), ""):
                standings[run.id] = {"state": WAITING, "obstacle": why}
        return [{**run.as_json(), **standings.get(run.id, {})} for run in runs]

    async def backlog(self) -> Mapping[str, int]:
        """Return the events that wait, where they are many: by function, else by Trigger."""

        def count() -> dict[str, int]:
            counts, named = self._parts.call_counts, self._parts.directory.named
            found = counts.backlog() if counts else {}
            return {str(named(trigger) or trigger): events for trigger, events in found.items()}

        return await _or(self._readers.run(count), {})

    async def find_unready_triggers(self) -> list[str]:
        """Return what is wrong with each of the platform's own Triggers that is missing or not ready."""
        # Triggers for responses are optional: the service can have a scheduler that its stack does not name.
        names = [naming.FOREIGN_EVENTS_TRIGGER, *map(naming.event_trigger_name, EVENT_TYPES)]
        return await _or(self._readers.run(partial(self._parts.triggers.find_unready, names)), [])

    def close(self) -> None:
        """Accept no more requests."""
        self._readers.close()

    async def _judged(
        self, found: Json, failed: Sequence[Run], own: Failures | None, asking: Sequence[str], look: bool
    ) -> Status:
        """Return a function's status; with `look` its Triggers are looked at."""
        function = FunctionId(found["third_party_id"], found["parser_id"])
        seen = Observed(
            now=self._parts.system.now(),
            failed=[run.as_json() for run in failed],
            has_more=own is not None and own.has_more,
            asking=await self._durable.questions(function, asking),
            undelivered=await _or(self._readers.run(lambda: self._undelivered(found)), "") if look else "",
        )
        return status_of(found, seen)

    def _undelivered(self, found: Json) -> str:
        """Return why no events reach a function that runs; a rollout looks for itself until it is ready."""
        if found["phase"] != Phase.READY:
            return ""
        function = FunctionId(found["third_party_id"], found["parser_id"])
        takes_others = bool(found["revisions"][0]["configuration"].get("on"))
        seen = self._parts.triggers.undelivered(function, takes_others=takes_others)
        return seen.why if seen else ""

    def _add_waits(self, found: dict[str, Any], state: FunctionState, now: datetime.datetime) -> None:
        """Add what the newest revision and the build wait for, such as a node, if that takes long."""
        rollout, build = state.rollout, state.build
        if rollout and rollout.is_starting and now - rollout.began_at >= USUAL_START:
            seen = self._parts.rollouts.look(state.function)
            if seen and seen.message and state.deployment and seen.number == state.deployment.number:
                found["rollout"]["waits"] = seen.message
        is_slow = (
            build and build.status is BuildStatus.RUNNING and now - (build.started_at or now) >= USUAL_START
        )
        if build and is_slow and state.has_job and (why := self._jobs.obstacle(build.job_name)):
            found["build"]["waits"] = why
        is_waiting = state.trial and state.trial.is_running and now - state.trial.began_at >= USUAL_START
        if is_waiting and (why := self._jobs.obstacle(trial_job_name(state))):
            found["trial"]["waits"] = why


def _counted(own: Failures | None, failed: Sequence[Run]) -> dict[str, Any]:
    """Return the failed calls of the last day, without those that succeeded at last or were refused."""
    if own is None:
        return {"failed_calls": 0, "last_failure": None}
    over = sum(run.state == SUCCEEDED or was_refused(run.as_json()) for run in failed)
    return {"failed_calls": own.count - over, "last_failure": own.runs[0]}


async def _or(looking: Awaitable[_T], instead: _T) -> _T:
    try:
        return await looking
    except PlatformError:
        return instead
