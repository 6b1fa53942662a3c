"""The list of all functions. Functions that need attention come first, each with a reason."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final, Self

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionSummaryJson
from automation.api_types.status import ConditionJson
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.function_stacks.function_list import Query
from automation.functions.conditions import Level
from automation.invocations.statistics import DailyCounts, HourlyCounts
from service.console_pages.responses import Console, SharedQuery, page_after, without_empty
from service.rest import functions
from service.routes.routing import Endpoint

PATH: Final = "/console"
PAGE_SIZE: Final = 100
"""Functions per page, in addition to those that need attention."""
MAX_FUNCTIONS: Final = 5000
"""Maximum number of functions that are loaded."""
_AFTER: Final = "after"


@dataclass(frozen=True)
class Row:
    """A function in the list, from its summary."""

    summary: FunctionSummaryJson

    @property
    def why(self) -> ConditionJson | None:
        """The function's most severe condition, if it needs attention."""
        first = next(iter(self.summary["status"]["conditions"]), None)
        return first if first and first["level"] != Level.WAITS else None

    @property
    def address(self) -> str:
        """The URL of the page with details about that condition."""
        pages = (remedy["page"] for remedy in (self.why["remedies"] if self.why else ()))
        return "/console/" + next(
            (page for page in pages if page and not page.endswith("/code")), f"functions/{self.name}"
        )

    @property
    def name(self) -> str:
        """The full name, including the tenant."""
        return f"{self.summary['third_party_id']}/{self.summary['parser_id']}"

    def matches(self, text: str) -> bool:
        """Return whether the function's name, author, last change or conditions contain a string."""
        deployed, conditions = self.summary["deployed"], self.summary["status"]["conditions"]
        texts = (
            self.name,
            *((deployed["by"], deployed["change"]) if deployed else ()),
            *(condition["line"] for condition in conditions),
        )
        return any(text.casefold() in field.casefold() for field in texts if field)


def hours_of(row: Row, day: DailyCounts) -> HourlyCounts:
    """Return a function's hourly invocations in the last day."""
    return day.functions.get(FunctionId.from_json(row.summary).name) or HourlyCounts()


@dataclass(frozen=True, kw_only=True)
class FunctionGroups:
    """Functions in the order in which they are shown."""

    wrong: Sequence[Row]
    """Functions that need attention."""
    busy: Sequence[Row]
    """Functions with a build or a rollout in progress."""
    fine: Sequence[Row]
    """One page of healthy functions."""
    others: int
    """Total number of healthy functions."""
    after: str = ""
    """The name after which the next page starts. Empty on the last page."""
    gone: Sequence[Row] = ()
    """Functions that were deleted in the last 24 hours."""

    @classmethod
    def of(
        cls, summaries: Iterable[FunctionSummaryJson], *, text: str = "", after: str = "", limit: int
    ) -> Self:
        """Group the functions that match a search string."""
        rows = sorted((row for row in map(Row, summaries) if row.matches(text)), key=lambda row: row.name)
        deleted = [row for row in rows if row.summary["phase"] == "deleted"]
        failing = [row for row in rows if row.why]
        working = [row for row in rows if not row.why and row not in deleted]
        busy = [row for row in working if row.summary["status"]["conditions"]]
        healthy = [row for row in working if not row.summary["status"]["conditions"]]
        remaining = [row for row in healthy if row.name > after]
        page = remaining[:limit]
        return cls(
            wrong=sorted(failing, key=lambda row: bool(row.why and row.why["level"] == Level.ASKS))
            if not after
            else (),
            busy=busy if not after else (),
            fine=page,
            others=len(healthy),
            after=page[-1].name if len(remaining) > limit else "",
            gone=deleted if not after else (),
        )


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""

    async def read(query: Query) -> Sequence[FunctionSummaryJson]:
        summaries: list[FunctionSummaryJson] = []
        while len(summaries) < MAX_FUNCTIONS:
            page = await console.live_status.page(query)
            summaries += page.functions
            if not page.after:
                break
            query = replace(query, after=page.after)
        return summaries

    lists = SharedQuery(read)

    async def list_functions(request: Request) -> Response:
        parameters = dict(without_empty(request.query_params))
        after = parameters.pop(_AFTER, "")
        query = functions.parse_query(request, QueryParams(parameters))
        summaries, day, conditions = await asyncio.gather(
            lists.get(replace(query, text="", after="", limit=MAX_FUNCTIONS)),
            load_day_statistics(console),
            console.conditions(request.state.holder.tenant),
        )
        summaries = await console.data_access(request).summaries(summaries)
        groups = FunctionGroups.of(
            summaries, text=query.text, after=after, limit=query.limit if "limit" in parameters else PAGE_SIZE
        )
        return console.page(
            request,
            "functions",
            found=groups,
            conditions=conditions,
            day=day,
            hours_of=hours_of,
            asked=query,
            begins=not after,
            empty=not summaries,
            first=page_after(PATH, parameters, "", name=_AFTER),
            following=page_after(PATH, parameters, groups.after, name=_AFTER),
        )

    return [Endpoint("GET", PATH, list_functions)]


async def load_day_statistics(console: Console) -> DailyCounts | None:
    """Return the last 24 hours of invocation counts, or None if they are unavailable."""
    try:
        return await console.require_statistics().day()
    except PlatformError:
        return None
