"""The start page: a stage's functions, its last release and its event flow, or the functions of all stages.

Functions that need attention come first, each with a reason. Everything comes from one list of functions,
whose entries are cached, so the page reads no further records.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, Self

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionSummaryJson
from automation.api_types.status import ConditionJson
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.function_stacks.function_list import Query
from automation.functions import releases
from automation.functions.conditions import Level, Reason
from automation.functions.remedies import explains_condition
from automation.invocations.statistics import DailyCounts, HourlyCounts
from service.console import event_flow
from service.console.scope import ALL, PARAMETER, Scope
from service.console_pages.responses import Console, SharedQuery, is_navigation, page_after, without_empty
from service.console_pages.scopes import scope_of
from service.rest import functions
from service.routes.routing import Endpoint

PATH: Final = "/console"
PAGE_SIZE: Final = 100
"""Functions per page, in addition to those that need attention."""
MAX_FUNCTIONS: Final = 5000
"""Maximum number of functions that are loaded."""
_AFTER: Final = "after"
_LAST_STAGE_COOKIE: Final = "console-stage"
_LAST_STAGE_SECONDS: Final = 365 * 24 * 3600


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
    def suspension(self) -> ConditionJson | None:
        """The condition of a paused function or a suspended tenant, which a failure would hide."""
        conditions = self.summary["status"]["conditions"]
        return next((condition for condition in conditions if condition["reason"] == Reason.SUSPENDED), None)

    @property
    def address(self) -> str:
        """The URL of the page with details about that condition."""
        pages = (remedy["page"] for remedy in (self.why["remedies"] if self.why else ()))
        return "/console/" + next(filter(explains_condition, pages), f"functions/{self.name}")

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


def map_problems(rows: Iterable[Row]) -> dict[str, ConditionJson]:
    """Return why functions of one stage need attention, by their names."""
    return {row.summary["parser_id"]: row.why for row in rows if row.why}


def _order(name: str) -> tuple[tuple[str, bool, str], str, str]:
    """Return the sort key of a full name."""
    tenant_id, _, function = name.partition("/")
    return Scope(tenant_id).order, tenant_id, function


def hours_of(row: Row, day: DailyCounts) -> HourlyCounts:
    """Return a function's hourly invocations in the last day."""
    return day.select(FunctionId.from_json(row.summary).name, row.summary.get("history_since"))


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
        rows = sorted(
            (row for row in map(Row, summaries) if row.matches(text)), key=lambda row: _order(row.name)
        )
        deleted = [row for row in rows if row.summary["phase"] == "deleted"]
        failing = [row for row in rows if row.why]
        working = [row for row in rows if not row.why and row not in deleted]
        busy = [row for row in working if row.summary["status"]["conditions"]]
        healthy = [row for row in working if not row.summary["status"]["conditions"]]
        remaining = [row for row in healthy if _order(row.name) > _order(after)]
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
    lists = SharedQuery(partial(read_summaries, console))

    async def list_functions(request: Request) -> Response:
        parameters = dict(without_empty(request.query_params))
        after, is_selected = parameters.pop(_AFTER, ""), parameters.pop(PARAMETER, "")
        query = functions.parse_query(request, QueryParams(parameters))
        # A search without a stage covers all stages.
        chooses_stage = not (is_selected or parameters or after or request.state.scope)
        remembered = request.cookies.get(_LAST_STAGE_COOKIE, "")
        scope: Scope = request.state.scope
        # The other stages of the tenant are listed anyway, because their stacks have the same prefix.
        listed = (
            scope.tenant if scope and request.state.holder.may_access(scope.tenant) else query.third_party_id
        )
        summaries, day = await asyncio.gather(lists.get(listed, query.phase), load_day_statistics(console))
        if chooses_stage:
            scope = _choose_stage(summaries, scope_of(request, remembered))
        own = [summary for summary in summaries if scope.includes(summary["third_party_id"])]
        own = console.data_access(request).summaries(own)
        groups = FunctionGroups.of(
            own,
            text=query.text.strip(),
            after=after,
            limit=query.limit if "limit" in parameters else PAGE_SIZE,
        )
        parameters[PARAMETER] = scope.tenant_id or ALL
        conditions = await console.conditions(query.third_party_id, scope.tenant_id)
        has_overview = scope and own and not (query.text or query.phase or after)
        response = console.page(
            request,
            "functions",
            scope=scope,
            expires_at=await console.read_expiry(scope),
            found=groups,
            conditions=conditions,
            other_conditions=[
                each for each in await console.conditions(query.third_party_id, "") if each not in conditions
            ],
            other_stages=_count_problems_in_other_stages(summaries, scope),
            overview=_describe_stage(console, scope, own, day) if has_overview else None,
            day=day,
            hours_of=hours_of,
            asked=query,
            begins=not after,
            empty=not own,
            # Without any function, there is no stage to choose yet.
            current=page_after(PATH, parameters, after, name=_AFTER) if summaries else "",
            first=page_after(PATH, parameters, "", name=_AFTER),
            following=page_after(PATH, parameters, groups.after, name=_AFTER),
        )
        if scope and is_selected and is_navigation(request):
            response.set_cookie(
                _LAST_STAGE_COOKIE,
                scope.tenant_id,
                _LAST_STAGE_SECONDS,
                path=PATH,
                secure=True,
                httponly=True,
            )
        return response

    return [Endpoint("GET", PATH, list_functions)]


async def read_summaries(console: Console, scope: str, phase: str = "") -> Sequence[FunctionSummaryJson]:
    """Return the list entries of up to MAX_FUNCTIONS functions. Raises PlatformError."""
    query = Query(third_party_id=scope, phase=phase, limit=MAX_FUNCTIONS)
    summaries: list[FunctionSummaryJson] = []
    while len(summaries) < MAX_FUNCTIONS:
        page = await console.live_status.page(query)
        summaries += page.functions
        if not page.after:
            break
        query = replace(query, after=page.after)
    return summaries


def _choose_stage(summaries: Iterable[FunctionSummaryJson], remembered: Scope) -> Scope:
    """Return the stage that the browser showed last if it still has functions, or else a production."""
    tenant_ids = {summary["third_party_id"] for summary in summaries if summary["phase"] != "deleted"}
    if remembered.tenant_id in tenant_ids:
        return remembered
    return min(
        map(Scope, sorted(tenant_ids)),
        key=lambda scope: (scope.tenant != remembered.tenant, not scope.is_production),
        default=Scope(),
    )


def _count_problems_in_other_stages(summaries: Iterable[FunctionSummaryJson], scope: Scope) -> Counter[Scope]:
    """Count the functions that need attention in each other stage of the scope's tenant."""
    others = (Scope(summary["third_party_id"]) for summary in summaries if Row(summary).why)
    return Counter(other for other in others if other.tenant == scope.tenant and other != scope)


def _describe_stage(
    console: Console, scope: Scope, summaries: Sequence[FunctionSummaryJson], day: DailyCounts | None
) -> dict[str, Any]:
    """Return a stage's last release, its traffic and its event flow."""
    rows = [Row(summary) for summary in summaries]
    counts = [hours_of(row, day) for row in rows] if day else []
    subscriptions = sorted(
        entry
        for entry in console.subscribers.subscriptions.items()
        if scope.includes(entry[0].third_party_id) and (entry[1].on or entry[1].answers)
    )
    is_too_large = len(subscriptions) > event_flow.MAX_FUNCTIONS
    return {
        "release": releases.merge_last_release(
            summary["last_release"] for summary in summaries if "last_release" in summary
        ),
        "calls": tuple(map(sum, zip(*(each.calls for each in counts), strict=True))),
        "errors": tuple(map(sum, zip(*(each.errors for each in counts), strict=True))),
        "flow": None if is_too_large else event_flow.draw_event_flow(tuple(subscriptions)),
        "is_flow_too_large": is_too_large,
        "problems": map_problems(rows),
    }


async def load_day_statistics(console: Console) -> DailyCounts | None:
    """Return the last 24 hours of invocation counts, or None if they are unavailable."""
    try:
        return await console.require_statistics().day()
    except PlatformError:
        return None
