"""Endpoints that retry one run, or all failures of a function.

Of several requests, only one starts a retry, also across replicas. A dead letter leaves its queue under the
queue's lock. A stored invocation is claimed with a conditional write. The retry of a Job or of a durable run
has a fixed name, which can be created once.
"""

import asyncio
import datetime
import json
import re
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from automation.adapters.http.failures import describe_response
from automation.api_types.functions import FunctionJson
from automation.api_types.runs import RetryAllJson, RetryCountsJson, RetryProblemJson
from automation.concurrency import large_payloads
from automation.dead_letters.filters import MAX_COUNT
from automation.dead_letters.stores import DeadLetterQueue, QueueInUse
from automation.errors import DependencyUnavailable, FunctionNotReady, InvalidEvent, PlatformError
from automation.events.model import FunctionId, Invocation
from automation.events.results import MIN_ERROR_STATUS
from automation.events.string_formats import Syntax
from automation.events.types import NOTIFI_TYPE_PREFIX, TYPE_PREFIX
from automation.functions.failure_groups import is_inherited, predates_function
from automation.invocations.custom_events import UNREACHABLE_STATUS
from automation.invocations.messages import has_null_payload
from automation.invocations.responses import as_entry, response_json
from automation.periodic.periodic_tasks import RUNS
from automation.runs.record import CALL, DURABLE, FAILED, RESENT, SUCCEEDED, Entry, Run, milliseconds
from automation.runs.record import run_id as derive_run_id
from automation.runs.redaction import redact_response
from automation.runs.run_texts import ALREADY_RETRIED, retry_obstacle
from automation.runs.store import MAX_LIMIT, Query
from service.clients import dead_letter_client
from service.clients.dead_letter_search import search_dead_letters
from service.http.cloudevents import STRUCTURED_HEADERS, read
from service.http.dry_runs import reject_dry_run_body
from service.http.errors import StateConflict, StillProcessing
from service.http.request_context import RequestContext
from service.http.responses import JSONResponse
from service.rest import parameters
from service.rest.functions import require_function
from service.rest.runs import RunDependencies, conflict_if_rejected, get_requested_run
from service.routes.routing import Endpoint

RETRY_SECONDS: Final = 15.0
"""A request starts no further retry after this time, because its sender is waiting."""
_REPLAY_BATCH: Final = 50
"""A replay locks the queue for all tenants, and takes a tenth of a second for each dead letter."""
_UNREAD: Final = "the dead-letter queue could not be read in time; retry later"
_INHERITED: Final = "it failed in a deleted function of the same name; retry it alone to send it to this one"
_UNREACHED: Final = ("404", "409", str(UNREACHABLE_STATUS))
"""The statuses of a dead letter whose function was missing or not deployed."""
_RUNS: Final = "runs"
_PLACES: Final = (*DeadLetterQueue, _RUNS)
_INVOKING_TYPES: Final = (f"{TYPE_PREFIX}invoke.", f"{NOTIFI_TYPE_PREFIX}job.start")
_TOKEN: Final = re.compile(rf"([0-9]{{1,13}})/({'|'.join(_PLACES)})/([!-~]{{0,200}})")
_CONTINUE: Final = Syntax("`continue` of the previous response", lambda text: bool(_TOKEN.fullmatch(text)))
_STEP: Final = Syntax("the name of a step, of up to 256 characters", lambda text: len(text) <= 256)


def endpoints(service: RunDependencies) -> list[Endpoint]:
    """Return the endpoints."""

    async def retry(request: Request) -> Response:
        run = await get_requested_run(service, request)
        parameters.validate(request.query_params, {"from": _STEP, "again": parameters.BOOLEAN})
        return JSONResponse(await retry_run(service, request, run))

    async def retry_function(request: Request) -> Response:
        function = parameters.function_from_path(request)
        values = parameters.validate(
            request.query_params, {"dry_run": parameters.BOOLEAN, "continue": _CONTINUE}
        )
        if not (dry_run := values.get("dry_run") == "true"):
            await reject_dry_run_body(request)
        after = values.get("continue", "")
        return JSONResponse(await retry_all(service, request, function, dry_run=dry_run, after=after))

    return [
        Endpoint("POST", "/runs/{run_id}/retry", retry),
        Endpoint("POST", "/functions/{third_party_id}/{parser_id}/retry", retry_function),
    ]


async def retry_run(
    service: RunDependencies, request: Request, run: Run, *, is_one_of_all: bool = False
) -> dict[str, Any]:
    """Resend a run's event to the current revision, and return the result. Raises PlatformError.

    With `is_one_of_all`, nobody has chosen a step, so a durable run resumes where it failed.
    """
    again, by = request.query_params.get("again") == "true", request.state.holder.name
    if obstacle := retry_obstacle(run.as_details_json(), again=again):
        raise StateConflict(obstacle)
    # Take the time first: a fast function can fail again before the replay request returns.
    entry = _retry_entry(run, by)
    message = await service.runs.event(run.id) if run.kind == CALL else b""
    if message is None:
        await dead_letter_client.replay(service.letters, request, run)  # A replay has its own audit event.
        if await service.runs.find_all([entry.run_id]):  # No index would lead to an entry without its run.
            await service.runs.add(entry)
        return _accepted(run.id, "the event was resent")
    async with service.audit("retry", run, by):
        if run.kind == CALL:
            context = replace(request.state.context, log={}) if is_one_of_all else request.state.context
            return await _invoke(service, run, entry, message, context)
        if run.kind == DURABLE:
            step = None if is_one_of_all else request.query_params.get("from", "")
            retry_id = await conflict_if_rejected(
                service.durable_runs.retry_run(run.id, step, by, again=again)
            )
            return _accepted(retry_id, f"the run is being retried as {retry_id}")
        if not await service.readers.call(service.job_runs.retry, run, by):
            raise StateConflict("this run is already being retried: wait until it finishes")
    service.periodic_tasks.trigger(RUNS)
    return _accepted(run.id, "the run is being retried")


async def _invoke(
    service: RunDependencies, run: Run, entry: Entry, message: bytes, context: RequestContext
) -> dict[str, Any]:
    """Repeat a synchronous invocation. If this replica dies meanwhile, the retry counts as running."""
    context.is_null_data = has_null_payload(message)
    incoming = await large_payloads.run(len(message), read, STRUCTURED_HEADERS, message, context)
    if not await service.runs.claim_retry(run, entry):
        raise StateConflict(ALREADY_RETRIED)
    try:
        event, reply = await service.cloud_events.process(incoming, context, again=True)
    except StillProcessing:
        return _accepted(run.id, "the retry is still running")
    except PlatformError:  # The handler has not run.
        await service.runs.release_retry(run)
        raise
    await service.runs.add(entry)
    if reply.answer is None or not isinstance(event, Invocation):
        return _accepted(run.id, reply.message)
    await service.runs.add(as_entry(event, reply.answer, _time_after(entry.at)))
    status = "failed" if reply.answer.status >= MIN_ERROR_STATUS else "succeeded"
    result = redact_response(response_json(reply.answer)) if run.is_redacted else response_json(reply.answer)
    return {"run_id": run.id, "status": status, "message": reply.message, "result": result}


def _accepted(run_id: str, message: str) -> dict[str, Any]:
    return {"run_id": run_id, "status": "accepted", "message": message, "result": None}


def _retry_entry(run: Run, by: str) -> Entry:
    at = _time_after(run.history[-1].at)
    return Entry(
        kind=RESENT, function=run.function, event=run.entry.event, at=at, by=by, revision=run.entry.revision
    )


def _time_after(earlier: datetime.datetime) -> datetime.datetime:
    """Return the current time, or a later one if the clock that gave `earlier` is ahead."""
    return max(datetime.datetime.now(datetime.UTC), earlier + datetime.timedelta(milliseconds=1))


async def retry_all(
    service: RunDependencies,
    request: Request,
    function: FunctionId,
    *,
    dry_run: bool = False,
    after: str = "",
    seconds: float | None = None,
) -> RetryAllJson:
    """Replay a function's dead letters, and retry its failed runs that have none. Raises PlatformError.

    `after` is `continue` of an earlier response. It excludes what has failed since the first request.
    `seconds` replaces RETRY_SECONDS.
    """
    description = await require_function(function, service.live_status.describe)
    token = _TOKEN.fullmatch(after)
    until_ms, place, cursor = token.groups() if token else (int(time.time() * 1000), _PLACES[0], "")
    retry = _FunctionRetry(
        service,
        request,
        function,
        description,
        dry_run,
        int(until_ms),
        place,
        cursor,
        seconds or RETRY_SECONDS,
    )
    return await retry.run()


@dataclass
class _FunctionRetry:
    """One request's part of the work. It can be repeated, because nothing is selected after its retry."""

    service: RunDependencies
    request: Request
    function: FunctionId
    description: FunctionJson
    dry_run: bool
    until_ms: int
    place: str
    """One of _PLACES, or empty at the end."""
    cursor: str
    seconds: float
    report: RetryCountsJson = field(
        default_factory=lambda: RetryCountsJson(dead_letters=0, runs=0, failures=[], skipped=[], stopped=None)
    )
    deadline: float = 0.0
    with_letter: set[str] = field(default_factory=set)
    """The IDs of the runs whose dead letters were seen."""

    @property
    def token(self) -> str | None:
        return f"{self.until_ms}/{self.place}/{self.cursor}" if self.place else None

    async def run(self) -> RetryAllJson:
        first_token = self.token
        if not self.dry_run:
            # Dead letters have times in whole seconds. One that fails again must get a later one.
            await asyncio.sleep(min(1, self.until_ms // 1000 + 1 - time.time()))
        self.deadline = time.monotonic() + self.seconds
        while self.place and not self.report["stopped"] and time.monotonic() < self.deadline:
            try:
                cursor = await (self._retry_runs() if self.place == _RUNS else self._replay_letters())
            except PlatformError as error:
                if self.dry_run:
                    raise
                if not isinstance(error, QueueInUse):  # The attempt has waited for the lock.
                    self.report["stopped"] = error.message
                continue
            if cursor is None:
                self.place = (*_PLACES, "")[_PLACES.index(self.place) + 1]
            self.cursor = cursor or ""
        token = first_token if self.dry_run else self.token
        return {**self.report, "complete": not self.place, "continue": token}

    async def _replay_letters(self) -> str | None:
        """Replay a page of dead letters. Return the cursor to continue with, or None at the end."""
        if not self.service.letters.is_enabled:
            return None
        until = datetime.datetime.fromtimestamp(self.until_ms / 1000, datetime.UTC).isoformat()
        tenant, name = self.function.third_party_id, self.function.parser_id
        selection = {"place": self.place, "third_party_id": tenant, "parser_id": name, "until": until}
        query = {**selection, "count": MAX_COUNT if self.dry_run else _REPLAY_BATCH, "after": self.cursor}
        page = await self._ask("GET", f"letters?{urlencode(query)}")
        if not page["complete"]:
            raise DependencyUnavailable(_UNREAD)
        failed = list(filter(_is_failed_invocation, page["letters"]))
        letters = [letter for letter in failed if not self._is_inherited(letter)]
        run_ids = {letter["id"]: self._find_run_id(letter) for letter in letters}
        self.with_letter.update(map(self._find_run_id, failed))
        if self.dry_run:
            self.report["dead_letters"] += len(letters)
        elif letters and not await self._replay(selection, run_ids):
            return self.cursor
        self.report["skipped"] += [
            {"run_id": self._find_run_id(letter), "event_id": letter["event_id"], "message": _INHERITED}
            for letter in filter(self._is_inherited, failed)
        ]
        return str(page["next"] or "") or None

    def _is_inherited(self, letter: Mapping[str, Any]) -> bool:
        """Whether it failed in a deleted function. An event that no function got may be for this one."""
        if not (letter["call"] and letter["kept_at"]) or letter["error_code"] in _UNREACHED:
            return False
        stored_before = datetime.datetime.fromisoformat(letter["kept_at"]) + datetime.timedelta(seconds=1)
        return predates_function(stored_before, self.description)

    def _find_run_id(self, letter: Mapping[str, Any]) -> str:
        return derive_run_id(self.function, letter["source"] or "", letter["event_id"] or "")

    async def _replay(self, selection: Mapping[str, str], run_ids: Mapping[str, str]) -> bool:
        """Replay dead letters, given with their runs' IDs. Return whether all of them were attempted."""
        runs = [run for run in await self.service.runs.find_all(set(run_ids.values())) if run.kind == CALL]
        skipped = {
            run.id: _describe_problem(run, reason) for run in runs if (reason := _replay_obstacle(run))
        }
        entries = {run.id: _retry_entry(run, self.request.state.holder.name) for run in runs}
        ids = [letter_id for letter_id, run_id in run_ids.items() if run_id not in skipped]
        # The count leaves room for further copies of these events, which may be on later pages.
        result = await self._ask("POST", "replay", {**selection, "ids": ids, "count": 4 * _REPLAY_BATCH})
        self.report["dead_letters"] += result["replayed"]
        replayed = {run_ids[letter["id"]] for letter in result["letters"]}
        await self.service.runs.add_all([entries[run_id] for run_id in replayed & entries.keys()])
        stopped = result["stopped"] or (None if result["complete"] else _UNREAD)
        if stopped and replayed:
            return False
        self.report["stopped"] = stopped
        self.report["failures"] += [
            {"run_id": run_ids[failure["id"]], "event_id": failure["event_id"], "message": failure["error"]}
            for failure in result["failures"]
        ]
        self.report["skipped"] += skipped.values()
        return not stopped

    async def _ask(self, method: str, target: str, body: object = None) -> Any:
        """Return a response of the dead-letter service. Raises PlatformError."""
        content = json.dumps(body).encode() if body else b""
        response = await self.service.letters.request(self.request, method, f"/api/dlq/{target}", content)
        if response.status != 200:
            error = QueueInUse if response.status == 409 else DependencyUnavailable
            raise error(f"cannot access dead letters: {describe_response(response.status, response.body)}")
        return json.loads(response.body)

    async def _retry_runs(self) -> str | None:
        """Retry a page of runs, oldest first. Return the cursor to continue with, or None at the end."""
        tenant, name = self.function.third_party_id, self.function.parser_id
        query = Query(third_party_id=tenant, parser_id=name, limit=MAX_LIMIT, after=self.cursor)
        notes = list[str]()
        if not self.dry_run:  # An earlier request may have left dead letters, and has reported them.
            letters, notes = await search_dead_letters(self.service.letters, self.request, query)
            self.with_letter.update(map(self._find_run_id, filter(_is_failed_invocation, letters)))
        page = await self.service.runs.list(query)
        skipped = list[RetryProblemJson]()
        for run in self.service.data_access(self.request).runs([*filter(self._is_selected, page.runs[::-1])]):
            is_lost = not (run.has_event or run.next_try_at)
            if not is_lost and is_inherited(run.as_json(), self.description):
                skipped.append(_describe_problem(run, _INHERITED))
            elif is_lost and notes:
                skipped.append(_describe_problem(run, f"it may have a dead letter, but {notes[0]}"))
            elif reason := "its event is not stored" if is_lost else retry_obstacle(run.as_details_json()):
                skipped.append(_describe_problem(run, reason))
            elif self.dry_run:
                self.report["runs"] += 1
            else:
                try:
                    await self._retry(run)
                except (StateConflict, FunctionNotReady, InvalidEvent) as error:
                    skipped.append(_describe_problem(run, error.message))
                    continue
                if time.monotonic() > self.deadline:  # Checked afterwards, so each request makes progress.
                    return self.cursor
        self.report["skipped"] += skipped
        return page.after or None

    def _is_selected(self, run: Run) -> bool:
        """Whether a run has failed, or is an invocation whose retry has no result, which must be named."""
        if milliseconds(run.history[-1].at) > self.until_ms:
            return False
        if run.kind != CALL:  # The replay of its dead letter is a duplicate, which starts nothing.
            return run.state == FAILED
        return run.id not in self.with_letter and (
            run.state == FAILED or (run.state == RESENT and run.has_event)
        )

    async def _retry(self, run: Run) -> None:
        reply = await retry_run(self.service, self.request, run, is_one_of_all=True)
        self.report["runs"] += 1
        if reply["status"] == "failed":
            error = reply["result"].get("error")
            message = error.get("message", "") if isinstance(error, dict) else ""
            self.report["failures"].append(_describe_problem(run, f"failed again: {message}"))


def _is_failed_invocation(letter: Mapping[str, Any]) -> bool:
    """Overflow has not failed, and replays itself."""
    is_invocation = letter["call"] or (letter["type"] or "").startswith(_INVOKING_TYPES)
    return bool(is_invocation) and not letter["is_overflow"]


def _replay_obstacle(run: Run) -> str:
    """Return why an invocation's dead letter must stay, or "". Its stored event may have been retried."""
    if run.state == SUCCEEDED:
        return "it has succeeded since; purge its dead letter"
    return ALREADY_RETRIED if run.state == RESENT and run.has_event else ""


def _describe_problem(run: Run, message: str) -> RetryProblemJson:
    return {"run_id": run.id, "event_id": run.entry.event.id, "message": message}
