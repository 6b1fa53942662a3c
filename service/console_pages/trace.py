"""The page of a trace: the tree of its runs, and their log lines."""

import asyncio
import datetime
import math
from dataclasses import replace
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.events.function_filter import FunctionFilter
from automation.logs.event_logs import LogSearch
from automation.logs.invocation_lines import is_uncertain
from automation.logs.lines import SECOND
from components.naming.stages import exact_scope, split_tenant
from service.console.scope import Scope
from service.console.trace_bars import build_chart
from service.console_pages.function_log import to_log_line
from service.console_pages.responses import Console
from service.http.errors import NotFound
from service.rest.runs import get_requested_run
from service.rest.traces import describe_trace
from service.routes.routing import Endpoint

_BEFORE: Final = datetime.timedelta(minutes=10)
_AFTER: Final = datetime.timedelta(hours=1)
"""The time window around a run in which correlated log lines are searched."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def show(request: Request) -> Response:
        run, now = await get_requested_run(console.run_api, request), datetime.datetime.now(datetime.UTC)
        if not run.entry.correlation_id:
            raise NotFound("this run has no correlation ID")
        times = (run.began_at - _BEFORE, run.ended_at + _AFTER)
        since, until = (int(time.timestamp()) * SECOND for time in times)
        access = console.data_access(request)
        stage = FunctionFilter(third_party_id=exact_scope(run.function.third_party_id))
        search = LogSearch(functions=stage, correlation_id=run.entry.correlation_id, since=since, until=until)
        trace, correlated = await asyncio.gather(
            describe_trace(console.run_api, console.find_trace, request, run),
            access.search_logs(search),
        )
        return console.page(
            request,
            "trace",
            place="runs",
            scope=Scope(run.function.third_party_id),
            run=run.as_json(),
            stage=split_tenant(run.function.third_party_id)[1],
            trace=trace,
            chart=build_chart(trace["runs"], now),
            lines=[
                replace(
                    to_log_line(function, line),
                    is_uncertain=is_uncertain(line.text, run.entry.correlation_id),
                )
                for function, line in correlated.steps
            ],
            has_all_lines=correlated.complete,
            hours=math.ceil((now - times[0]) / datetime.timedelta(hours=1)),
        )

    return [Endpoint("GET", "/console/runs/{run_id}/way", show)]
