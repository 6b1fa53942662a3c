"""One list of what has failed, calls and dead letters; pages that show, replay and purge letters.

The pages do not refresh themselves: while one reads the queue, its messages are hidden from others.
"""

import functools
import json
import math
import re
import time
import urllib.parse
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.dead_letters import views
from automation.dead_letters.letters import DeadLetterQueue
from automation.dead_letters.views import CAUSES, MAX_COUNT
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError, StackBusy
from automation.functions.texts import with_subject
from automation.runs.list import MAX_LIMIT, Query
from automation.runs.record import CALL, FAILED
from service.console_pages.responses import Console, redirect_to
from service.data_access import DataAccess
from service.errors import AccessDenied, NotFound
from service.routing import Endpoint
from service.sessions import SCHEME

Json = Mapping[str, Any]

PATH: Final = "/console/dead-letters"
LETTER_PATH: Final = PATH + "/{letter}"
LISTED: Final = 50
"""Rows of the list."""
MOST: Final[Mapping[str, int]] = {"replay": 100, "purge": 1000}
"""Dead letters of one request: a replay takes a tenth of a second, and the browser waits."""
_LETTER: Final = re.compile(r"[0-9a-f]{32}")
_API: Final = "/api/dlq"
_REFUSALS: Final[Mapping[int, type[PlatformError]]] = {
    400: InvalidEvent,
    403: AccessDenied,
    404: NotFound,
    409: StackBusy,
}
"""Errors by status. 401 is missing: both services read one token file, so signing in again is no remedy."""


def address(where: DeadLetterQueue, page: str = "", **query: str) -> str:
    """Return the URL of a page about the dead letters of a queue."""
    said = query if where is DeadLetterQueue.WAITING else {**query, "place": where}
    return PATH + (f"/{page}" if page else "") + (f"?{urllib.parse.urlencode(said)}" if said else "")


@dataclass(frozen=True, kw_only=True)
class Failed:
    """A row of the list: a failed call, its dead letter, or both."""

    run: Json | None = None
    letter: Json | None = None
    """It has its `place`."""

    @property
    def at(self) -> str:
        """When it failed last; empty: not known."""
        return str(self.run["ended_at"] if self.run else (self.letter or {})["kept_at"] or "")

    @property
    def address(self) -> str:
        """Its page."""
        if self.run:
            return f"/console/runs/{self.run['id']}"
        letter = self.letter or {}
        return address(letter["place"], letter["id"])


def rows_of(runs: Iterable[Json], letters: Iterable[Json]) -> list[Failed]:
    """Return letters, each with its failed call, then the calls without a letter."""
    failed = {one["id"]: one for one in runs}
    pairs = ((failed.get(views.run_of(one)), one) for one in letters)
    rows = [Failed(run=with_subject(run, letter) if run else None, letter=letter) for run, letter in pairs]
    paired = {row.run["id"] for row in rows if row.run}
    return [*rows, *(Failed(run=one) for one in failed.values() if one["id"] not in paired)]


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints; the path of a single letter matches any word, so it comes last."""

    def page(
        request: Request, template: str, where: DeadLetterQueue = DeadLetterQueue.WAITING, **values: Any
    ) -> Response:
        own: dict[str, Any] = {
            "poison": where is DeadLetterQueue.POISON,
            "to": functools.partial(address, where),
            "to_queue": address,
        }
        return console.page(request, template, place="failed", **own, **values)

    async def failed_runs(request: Request) -> list[Json]:
        found = await console.automation.runs.list(Query(limit=MAX_LIMIT))
        failed = [run for run in found.runs if run.state == FAILED]
        return [run.as_json() for run in await DataAccess.of(console.automation, request).runs(failed)]

    async def look(request: Request) -> Response:
        if request.query_params.get("cause"):
            return await of_cause(request)
        runs, problem = await failed_runs(request), None
        found: dict[DeadLetterQueue, Json] = {}
        try:
            for where in DeadLetterQueue if console.letters.are_kept else ():
                found[where] = await _letters(console, request, where, count=MAX_COUNT)
        except PlatformError as error:  # failed calls are worth showing without their letters
            problem = error
        letters = [one for each in found.values() for one in each["letters"]]
        rows = sorted(rows_of(runs, letters), key=lambda row: row.at, reverse=True)
        return page(
            request,
            "failed",
            error=problem,
            problem=problem and problem.message,
            rows=rows[:LISTED],
            more=len(rows) > LISTED,
            causes=Counter((one["place"], one["cause"]) for one in letters).most_common(),
            complete=all(each["complete"] and not each["next"] for each in found.values()),
        )

    async def of_cause(request: Request) -> Response:
        asked = request.query_params
        where, (_, cause), after = _place(asked), _filter_of(asked), asked.get("after", "")
        found = await _letters(console, request, where, filter=f"cause={cause}", after=after)
        rows = [row for row in rows_of(await failed_runs(request), found["letters"]) if row.letter]
        return page(request, "dead_letters_of_cause", where, cause=cause, found=found, rows=rows, after=after)

    async def show(request: Request) -> Response:
        _, letter = _filter_of(request.path_params)
        where = _place(request.query_params)
        found = await _ask(console, request, "GET", f"/letters/{letter}", place=where)
        run = await console.automation.runs.find(views.run_of(found)) if views.run_of(found) else None
        # Only the page of a call that has failed offers what can be done with its letter.
        if run and (run.kind, run.state, run.has_event, run.next_try_at) == (CALL, FAILED, False, None):
            return redirect_to(f"/console/runs/{run.id}")
        return page(request, "dead_letter", where, letter=found)

    def doing(action: str) -> list[Endpoint]:
        path = f"{PATH}/{action}"

        async def ask(request: Request) -> Response:
            """Show the number of dead letters, and ask for confirmation."""
            key, value = _filter_of(request.query_params)
            where, looked = _place(request.query_params), math.ceil(time.time())
            found = await _letters(console, request, where, filter=f"{key}={value}", count=1)
            count = min(found["total"], MOST[action])
            chosen = {"action": action, "key": key, "value": value, "looked": looked, "count": count}
            return page(request, "dead_letters_confirmation", where, **chosen, total=found["total"])

        async def act(request: Request) -> Response:
            fields = await console.form(request)
            key, value = _filter_of(fields)
            where = _place(fields)
            meant: dict[str, object] = {"place": where, "filter": f"{key}={value}"}
            meant["count"] = fields.get("count", "")
            if key == "cause":
                # Leave out dead letters that arrived after the confirmed number was shown.
                meant["minAge"] = f"{_seconds_since(fields.get('looked', ''))}s"
            if action == "purge":
                meant["confirm"] = True
            report = await _ask(console, request, "POST", f"/{action}", **meant)
            done = {"action": action, "key": key, "value": value, "report": report}
            return page(request, "dead_letters_report", where, **done)

        return [Endpoint("GET", path, ask), Endpoint("POST", path, act)]

    return [
        Endpoint("GET", PATH, look),
        *(endpoint for action in MOST for endpoint in doing(action)),
        Endpoint("GET", LETTER_PATH, show),
    ]


async def _letters(console: Console, request: Request, where: DeadLetterQueue, **query: object) -> Json:
    """Return a page of a queue's letters, each with its `place`. Raises PlatformError."""
    found = await _ask(console, request, "GET", "/letters", place=where, **query)
    return {**found, "letters": [{**one, "place": where} for one in found["letters"]]}


def _filter_of(fields: Mapping[str, Any]) -> tuple[str, str]:
    """Return the filter's key and value. Raises NotFound."""
    cause, letter = fields.get("cause", ""), fields.get("letter", "")
    if cause in CAUSES:
        return "cause", cause
    if _LETTER.fullmatch(letter):
        return "letter", letter
    raise NotFound("no matching dead letters found")


def _place(fields: Mapping[str, str]) -> DeadLetterQueue:
    is_poison = fields.get("place") == DeadLetterQueue.POISON
    return DeadLetterQueue.POISON if is_poison else DeadLetterQueue.WAITING


def _seconds_since(moment: str) -> int:
    return max(0, int(time.time()) - int(moment)) if re.fullmatch("[0-9]{1,12}", moment) else 0


async def _ask(console: Console, request: Request, method: str, path: str, **fields: object) -> Any:
    """Return what the dead letter service answers the user of a request. Raises PlatformError."""
    if request.state.handed_on == SCHEME:
        raise AccessDenied(
            "the dead-letter service requires a token, but no token in API_TOKENS_FILE has this permission"
        )
    if method == "GET":
        answer = await console.letters.ask(request, method, f"{_API}{path}?{urllib.parse.urlencode(fields)}")
    else:
        answer = await console.letters.ask(request, method, _API + path, json.dumps(fields).encode())
    try:
        said = json.loads(answer.body)
    except ValueError:
        said = {}
    if answer.status == 200 and said:
        return said
    message = said.get("error") or f"returned status {answer.status}"
    raise _REFUSALS.get(answer.status, DependencyUnavailable)(f"dead-letter service: {message}")
