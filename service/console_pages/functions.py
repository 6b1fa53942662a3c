"""The page with all functions: first those that need a person, each with the reason."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final, Self

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.calls.statistics import DailyCounts, HourlyCounts
from automation.errors import PlatformError
from automation.function_stacks.function_list import Query
from automation.functions.status import Level
from components import naming
from service.console_pages.responses import Console, Shared, filled, page_after
from service.data_access import DataAccess
from service.rest import functions
from service.routing import Endpoint

PATH: Final = "/console"
SHOWN: Final = 100
"""Functions on a page besides those that need a person."""
LISTED: Final = 5000
"""Functions that are looked through."""
_AFTER: Final = "after"


@dataclass(frozen=True)
class Row:
    """A function in the list, from its summary."""

    summary: Mapping[str, Any]

    @property
    def why(self) -> Mapping[str, Any] | None:
        """Its worst condition, if that needs a person."""
        first = next(iter(self.summary["status"]["conditions"]), None)
        return first if first and first["level"] != Level.WAITS else None

    @property
    def address(self) -> str:
        """The page that tells more of that."""
        pages = (one["page"] for one in (self.why or {}).get("remedies", ()))
        return "/console/" + next(
            (one for one in pages if one and not one.endswith("/code")), f"functions/{self.name}"
        )

    @property
    def name(self) -> str:
        """Third party and parser."""
        return f"{self.summary['third_party_id']}/{self.summary['parser_id']}"

    def has(self, text: str) -> bool:
        """Return whether a text is in its name, its last change or its error, or is the name of a person."""
        deployed, conditions = self.summary["deployed"] or {}, self.summary["status"]["conditions"]
        texts = self.name, deployed.get("by"), deployed.get("change"), *(one["line"] for one in conditions)
        return any(text.casefold() in each.casefold() for each in texts if each)


def hours_of(row: Row, day: DailyCounts) -> HourlyCounts:
    """Return a function's calls in the last day."""
    name = naming.function_name(row.summary["third_party_id"], row.summary["parser_id"])
    return day.functions.get(name) or HourlyCounts()


@dataclass(frozen=True, kw_only=True)
class Listed:
    """Functions in the order in which they are shown."""

    wrong: Sequence[Row]
    """Those that need a person."""
    busy: Sequence[Row]
    """Those with a build or a revision under way."""
    fine: Sequence[Row]
    """One page of the others."""
    others: int
    """Number of all others."""
    after: str = ""
    """Name after which the next page begins; empty: there is none."""
    gone: Sequence[Row] = ()
    """Those that were deleted in the last day."""

    @classmethod
    def of(
        cls, summaries: Iterable[Mapping[str, Any]], *, text: str = "", after: str = "", limit: int
    ) -> Self:
        """Return what fits to a text."""
        rows = sorted((row for row in map(Row, summaries) if row.has(text)), key=lambda row: row.name)
        gone = [row for row in rows if row.summary["phase"] == "deleted"]
        wrong = [row for row in rows if row.why]
        well = [row for row in rows if not row.why and row not in gone]
        busy = [row for row in well if row.summary["status"]["conditions"]]
        fine = [row for row in well if not row.summary["status"]["conditions"]]
        following = [row for row in fine if row.name > after]
        page = following[:limit]
        return cls(
            wrong=sorted(wrong, key=lambda row: bool(row.why and row.why["level"] == Level.ASKS))
            if not after
            else (),
            busy=busy if not after else (),
            fine=page,
            others=len(fine),
            after=page[-1].name if len(following) > limit else "",
            gone=gone if not after else (),
        )


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""
    automation = console.automation

    async def read(asked: Query) -> Sequence[Mapping[str, Any]]:
        found: list[Mapping[str, Any]] = []
        while len(found) < LISTED:
            page = await automation.list_functions(asked)
            found += page.functions
            if not page.after:
                break
            asked = replace(asked, after=page.after)
        return found

    lists = Shared(read)

    async def list_functions(request: Request) -> Response:
        given = dict(filled(request.query_params))
        after = given.pop(_AFTER, "")
        asked = functions.query_of(QueryParams(given))
        summaries, day, conditions = await asyncio.gather(
            lists.get(replace(asked, text="", after="", limit=LISTED)),
            day_of(automation),
            console.conditions(),
        )
        summaries = await DataAccess.of(automation, request).summaries(summaries)
        found = Listed.of(
            summaries, text=asked.text, after=after, limit=asked.limit if "limit" in given else SHOWN
        )
        return console.page(
            request,
            "functions",
            found=found,
            conditions=conditions,
            day=day,
            hours_of=hours_of,
            asked=asked,
            begins=not after,
            empty=not summaries,
            first=page_after(PATH, given, "", name=_AFTER),
            following=page_after(PATH, given, found.after, name=_AFTER),
        )

    return [Endpoint("GET", PATH, list_functions)]


async def day_of(automation: Automation) -> DailyCounts | None:
    """Return the calls of all functions in the last day; None if they are not known. Raises nothing."""
    try:
        return await automation.calls.day()
    except PlatformError:
        return None
