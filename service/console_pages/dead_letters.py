"""The list of failed invocations and dead letters, and pages to show, replay and purge them.

These pages do not refresh automatically, because reading the queue hides its messages from other readers.
"""

import asyncio
import datetime
import functools
import json
import math
import re
import time
import urllib.parse
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.runs import RunJson
from automation.dead_letters import display
from automation.dead_letters.filters import MAX_COUNT
from automation.dead_letters.stores import DeadLetterQueue
from automation.dead_letters.views import CAUSES
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError, StackBusy
from automation.events.function_ids import NAME
from automation.runs.record import CALL, FAILED, Run
from automation.runs.run_texts import with_subject
from automation.runs.search import RunFilter
from automation.runs.store import Page, Query
from service.auth.sessions import SCHEME
from service.console.scope import format_url
from service.console_pages.filters import list_function_names
from service.console_pages.responses import Console, redirect_to
from service.http.errors import AccessDenied, NotFound
from service.routes.routing import Endpoint

Json = Mapping[str, Any]

PATH: Final = "/console/dead-letters"
LETTER_PATH: Final = PATH + "/{letter}"
PAGE_SIZE: Final = 50
REPLAYS_PER_STEP: Final = 50
"""How many dead letters a request replays before the page shows the progress. Each takes 100 ms."""
_LETTER_ID: Final = re.compile(r"[0-9a-f]{32}")
_API: Final = "/api/dlq"
_ERRORS_BY_STATUS: Final[Mapping[int, type[PlatformError]]] = {
    400: InvalidEvent,
    403: AccessDenied,
    404: NotFound,
    409: StackBusy,
}
"""401 is omitted: both services read the same token file, so signing in again would not help."""


def page_url(queue: DeadLetterQueue, page: str = "", /, **query: str) -> str:
    """Return the URL of a page about the dead letters of a queue."""
    parameters = query if queue is DeadLetterQueue.WAITING else {**query, "place": queue}
    return format_url(PATH + (f"/{page}" if page else ""), **parameters)


@dataclass(frozen=True, kw_only=True)
class FailureRow:
    """A row of the list: a failed invocation, its dead letter, or both."""

    run: RunJson | None = None
    letter: Json | None = None
    """The dead letter, with its queue in `place`."""

    @property
    def at(self) -> str:
        """The time of the last failure, or an empty string if it is unknown."""
        return str(self.run["ended_at"] if self.run else (self.letter or {})["kept_at"] or "")

    @property
    def address(self) -> str:
        """Return the URL of the row's page."""
        if self.run:
            return f"/console/runs/{self.run['id']}"
        letter = self.letter or {}
        return page_url(letter["place"], letter["id"])


def merge_rows(runs: Iterable[RunJson], letters: Iterable[Json]) -> list[FailureRow]:
    """Return the dead letters with their failed invocations, then the invocations without one."""
    failed = {entry["id"]: entry for entry in runs}
    pairs = ((failed.get(display.run_of(entry)), entry) for entry in letters)
    rows = [
        FailureRow(run=with_subject(run, letter) if run else None, letter=letter) for run, letter in pairs
    ]
    paired = {row.run["id"] for row in rows if row.run}
    return [*rows, *(FailureRow(run=entry) for entry in failed.values() if entry["id"] not in paired)]


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints. The route for a single dead letter matches any segment, so it is last."""

    def page(
        request: Request, template: str, queue: DeadLetterQueue = DeadLetterQueue.WAITING, **values: Any
    ) -> Response:
        wanted = _parse_search(request)
        common: dict[str, Any] = {
            "poison": queue is DeadLetterQueue.POISON,
            "wanted": wanted,
            "to": functools.partial(page_url, queue, **wanted),
            "to_queue": functools.partial(page_url, **wanted),
        }
        return console.page(request, template, place="failed", **common, **values)

    async def find_failed_runs(request: Request) -> Page:
        scope, holder, wanted = request.state.scope, request.state.holder, _parse_search(request)
        name, text = wanted.get("parser_id", ""), wanted.get("text", "")
        tenant = scope.tenant_id if name else scope.as_filter(holder.tenant)
        query = Query(third_party_id=tenant, parser_id=name, limit=PAGE_SIZE + 1)
        run_filter = RunFilter(with_data=holder.sees_data, text=text, states=frozenset({FAILED}))
        return await console.readers.call(console.run_api.run_search.find_stored, query, run_filter)

    async def build_rows(request: Request, runs: Sequence[Run], letters: Sequence[Json]) -> list[FailureRow]:
        """Return the rows of runs and dead letters. The run of a dead letter need not be among the runs."""
        missing = set(filter(None, map(display.run_of, letters))) - {run.id for run in runs}
        failed = [
            run for run in (*runs, *await console.run_api.runs.find_all(missing)) if run.state == FAILED
        ]
        return merge_rows((run.as_json() for run in console.data_access(request).runs(failed)), letters)

    async def list_failures(request: Request) -> Response:
        if request.query_params.get("cause"):
            return await list_by_cause(request)
        failed, problem = await find_failed_runs(request), None
        pages: dict[DeadLetterQueue, Json] = {}
        try:
            for queue in DeadLetterQueue if console.letters.is_enabled else ():
                pages[queue] = await _fetch_dead_letters(console, request, queue, {}, count=MAX_COUNT)
        except PlatformError as error:  # Failed invocations are still shown without their dead letters.
            problem = error
        letters = [letter for queue_page in pages.values() for letter in queue_page["letters"]]
        latest = sorted(letters, key=lambda letter: letter["kept_at"] or "", reverse=True)[: PAGE_SIZE + 1]
        rows = sorted(await build_rows(request, failed.runs, latest), key=lambda row: row.at, reverse=True)
        return page(
            request,
            "failed",
            error=problem,
            problem=problem and problem.message,
            rows=rows[:PAGE_SIZE],
            functions=await _list_functions(console, request, letters),
            more=len(rows) > PAGE_SIZE,
            has_older_runs=bool(failed.after),
            causes=Counter((letter["place"], letter["cause"]) for letter in letters).most_common(),
            complete=all(queue_page["complete"] and not queue_page["next"] for queue_page in pages.values()),
        )

    async def list_by_cause(request: Request) -> Response:
        query = request.query_params
        queue, (_, cause), after = _selected_queue(query), _parse_filter(query), query.get("after", "")
        result = await _fetch_dead_letters(console, request, queue, {"cause": cause}, after=after)
        rows = await build_rows(request, (), result["letters"])
        return page(
            request,
            "dead_letters_of_cause",
            queue,
            cause=cause,
            found=result,
            rows=rows,
            after=after,
            functions=await _list_functions(console, request, result["letters"]),
        )

    async def show(request: Request) -> Response:
        _, letter_id = _parse_filter(request.path_params)
        queue = _selected_queue(request.query_params)
        dead_letter = await _request_dlq(console, request, "GET", f"/letters/{letter_id}", place=queue)
        run = (
            await console.run_api.runs.find(display.run_of(dead_letter))
            if display.run_of(dead_letter)
            else None
        )
        # Only a failed invocation's page offers the actions for its dead letter.
        if run and (run.kind, run.state, run.has_event, run.next_try_at) == (CALL, FAILED, False, None):
            return redirect_to(f"/console/runs/{run.id}")
        return page(request, "dead_letter", queue, letter=dead_letter)

    def action_endpoints(action: str) -> list[Endpoint]:
        path = f"{PATH}/{action}"

        async def confirm(request: Request) -> Response:
            """Show how many dead letters each function has, and ask for confirmation."""
            key, value = _parse_filter(request.query_params)
            queue, counted_at = _selected_queue(request.query_params), math.ceil(time.time())
            shown_at = datetime.datetime.now(datetime.UTC).isoformat()
            result = await _fetch_dead_letters(console, request, queue, {key: value}, count=MAX_COUNT)
            letters = result["letters"]
            in_steps = (action, key) == ("replay", "cause")
            return page(
                request,
                "dead_letters_confirmation",
                queue,
                action=action,
                key=key,
                value=value,
                looked=counted_at,
                count=result["total"] if in_steps else len(letters),
                total=result["total"],
                complete=result["complete"],
                # A long queue is not read oldest first.
                until=shown_at if in_steps else (result["next"] and letters[-1]["kept_at"]) or "",
                counts=sorted(Counter(map(_name_owner, letters)).items()),
            )

        async def perform(request: Request) -> Response:
            fields = {**request.query_params, **await console.form(request)}
            key, value = _parse_filter(fields)
            queue = _selected_queue(fields)
            selection: dict[str, object] = {"place": queue, **_select(request, {key: value})}
            selection["count"] = fields.get("count", "")
            if key == "cause":
                # Exclude dead letters that arrived after the confirmation page was shown.
                selection["minAge"] = f"{_seconds_since(fields.get('looked', ''))}s"
            if until := fields.get("until"):
                selection["until"] = until
            if (action, key) == ("replay", "cause"):
                selection["count"] = REPLAYS_PER_STEP
                # Dead letters have times in whole seconds. One that fails again must get one after `until`.
                await asyncio.sleep(0 if _seconds_since(fields.get("looked", "")) else 1)
            if action == "purge":
                selection["confirm"] = True
            report = await _request_dlq(console, request, "POST", f"/{action}", **selection)
            summary = {"action": action, "key": key, "value": value, "report": report}
            return page(request, "dead_letters_report", queue, **summary)

        return [Endpoint("GET", path, confirm), Endpoint("POST", path, perform)]

    return [
        Endpoint("GET", PATH, list_failures),
        *(endpoint for action in ("replay", "purge") for endpoint in action_endpoints(action)),
        Endpoint("GET", LETTER_PATH, show),
    ]


async def _fetch_dead_letters(
    console: Console, request: Request, queue: DeadLetterQueue, conditions: Mapping[str, str], **query: object
) -> Json:
    """Return a page of a queue's dead letters, each with its `place`. Raises PlatformError."""
    query |= _select(request, conditions)
    result = await _request_dlq(console, request, "GET", "/letters", place=queue, **query)
    return {**result, "letters": [{**letter, "place": queue} for letter in result["letters"]]}


def _select(request: Request, conditions: Mapping[str, str]) -> dict[str, str]:
    """Return the API's parameters for a list or a bulk action. Both cover the selected stage and search."""
    scope = request.state.scope
    stage = {"third_party_id": scope.tenant_id, "stage": scope.stage} if scope else {}
    pairs = ",".join(f"{key}={value}" for key, value in conditions.items())
    return {**stage, **_parse_search(request), "filter": pairs}


def _parse_search(request: Request) -> dict[str, str]:
    """Return the filters in a URL. Only a stage has one for functions, whose names repeat in others."""
    values = {name: request.query_params.get(name, "").strip() for name in ("parser_id", "text")}
    if (name := values["parser_id"]) and not (request.state.scope and NAME.accepts(name)):
        raise InvalidEvent("parser_id: select a stage, and then one of its functions")
    return {name: text for name, text in values.items() if text}


async def _list_functions(
    console: Console, request: Request, letters: Iterable[Json]
) -> list[tuple[str, str]]:
    """Return the choices of the function filter. Dead letters can outlive their function."""
    names = await list_function_names(console, request.state.scope.tenant_id)
    names |= {_name_owner(letter)[1] for letter in letters}
    return [(name, name) for name in sorted({*names, _parse_search(request).get("parser_id", "")}) if name]


def _name_owner(letter: Json) -> tuple[str, str]:
    """Return a dead letter's tenant ID and function. Either is empty if its event names none."""
    tenant_id, _, name = display.function_of(letter).partition("/")
    return tenant_id or letter.get("tenant") or "", name


def _parse_filter(fields: Mapping[str, Any]) -> tuple[str, str]:
    """Return the filter's key and value. Raises NotFound."""
    cause, letter = fields.get("cause", ""), fields.get("letter", "")
    if cause in CAUSES:
        return "cause", cause
    if _LETTER_ID.fullmatch(letter):
        return "letter", letter
    raise NotFound("no matching dead letters found")


def _selected_queue(fields: Mapping[str, str]) -> DeadLetterQueue:
    is_poison = fields.get("place") == DeadLetterQueue.POISON
    return DeadLetterQueue.POISON if is_poison else DeadLetterQueue.WAITING


def _seconds_since(timestamp: str) -> int:
    return max(0, int(time.time()) - int(timestamp)) if re.fullmatch("[0-9]{1,12}", timestamp) else 0


async def _request_dlq(console: Console, request: Request, method: str, path: str, **fields: object) -> Any:
    """Call the dead-letter service as the request's user. Raises PlatformError."""
    if request.state.handed_on == SCHEME:
        raise AccessDenied(
            "the dead-letter service requires a token, but no token in API_TOKENS_FILE has this permission"
        )
    if method == "GET":
        response = await console.letters.request(
            request, method, f"{_API}{path}?{urllib.parse.urlencode(fields)}"
        )
    else:
        response = await console.letters.request(request, method, _API + path, json.dumps(fields).encode())
    try:
        body = json.loads(response.body)
    except ValueError:
        body = {}
    if response.status == 200 and body:
        return body
    message = body.get("error") or f"returned status {response.status}"
    raise _ERRORS_BY_STATUS.get(response.status, DependencyUnavailable)(f"dead-letter service: {message}")
