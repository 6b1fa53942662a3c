"""Endpoints to list, get, watch and restore functions, purge backlogs, and read drift and replay tests."""

import asyncio
import hashlib
import time
import uuid
from collections import Counter
from collections.abc import Awaitable, Callable, Container, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionJson
from automation.api_types.rollouts import ReplayTestJson
from automation.api_types.runs import ColdStartsJson
from automation.concurrency.requesters import requester
from automation.errors import PlatformError
from automation.events.field_readers import format_value
from automation.events.function_ids import TENANT_ID
from automation.events.model import EventMeta, FunctionId
from automation.events.string_formats import ATTRIBUTE, OBJECT_NAME, PRINTABLE, Syntax
from automation.function_stacks.function_list import DEFAULT_LIMIT, MAX_LIMIT, Page, Query
from automation.functions.deployment_status import IN_PROGRESS
from automation.functions.duplicates import MAX_HANDLED
from automation.functions.state import Phase
from automation.functions.status import status_of
from automation.outbox.audit_log import AuditEntry, AuditLog
from automation.repair.restoration import Restoration, Restorer
from automation.runs.invocation_history import InvocationHistory
from automation.status.backlogs import Backlogs, Purged
from automation.status.health_monitor import HealthMonitor
from automation.status.live_status import LiveStatus
from service.auth.tenant_scope import select_tenant
from service.auth.token_creators import UNNAMED
from service.dependencies import ServiceDependencies
from service.http.dry_runs import reject_dry_run
from service.http.errors import NotFound
from service.http.responses import JSONResponse
from service.http.throttle import Throttle
from service.rest import parameters
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

FUNCTION_PATH: Final = "/functions/{third_party_id}/{parser_id}"

MAX_WAIT_SECONDS: Final = 30
"""Maximum long-poll duration. Proxies close connections that are idle for a minute."""
POLL_SECONDS: Final = 0.25
"""Interval between reads of a function's record while only one client waits."""
MAX_READS_PER_SECOND: Final = 20
"""Limit for reads of function records, for all waiting clients of a tenant together."""

PHASES: Final = tuple(phase.value for phase in Phase)

_LIST_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": TENANT_ID,
    "q": Syntax("1 to 127 characters", lambda text: 0 < len(text) < 128),
    "application": PRINTABLE,
    "phase": Syntax(", ".join(PHASES), PHASES.__contains__),
    "limit": parameters.integer_range(MAX_LIMIT),
    "continue": Syntax("the `continue` token of the previous page", OBJECT_NAME.accepts),
}
_GET_PARAMETERS: Final = {
    "wait": parameters.integer_range(MAX_WAIT_SECONDS, minimum=0),
    "cold_starts": parameters.BOOLEAN,
    "live_status": parameters.BOOLEAN,
    "deployment": ATTRIBUTE,
}

Describe = Callable[[FunctionId], Awaitable[FunctionJson | None]]

RESTORE_PATH: Final = f"{FUNCTION_PATH}/restore"

_RESTORE_PARAMETERS: Final = {"renew": parameters.BOOLEAN}


def endpoints(
    service: ServiceDependencies,
    *,
    live_status: LiveStatus,
    check_drift: Describe,
    backlogs: Backlogs,
    audit_log: AuditLog,
    history: InvocationHistory,
    health_monitor: HealthMonitor,
    restorer: Restorer,
    restore_function: Callable[..., Awaitable[Restoration]],
) -> list[Endpoint]:
    """Return the endpoints."""
    long_poll = LongPoll(live_status.describe, lambda: service.health.draining, service.throttle)

    async def list_functions(request: Request) -> Response:
        query = parse_query(request, request.query_params)
        page = await (
            _list_with_own_cursor(live_status, query)
            if request.state.holder.tenant
            else live_status.page(query)
        )
        summaries = service.data_access(request).summaries(page.functions)
        names = sorted({stack.format_name(query.third_party_id) for stack in page.unreadable})
        omitted = {"unreadable": names} if names else {}
        return parameters.page_response("functions", summaries, page.after, **omitted)

    async def get_function(request: Request) -> Response:
        values = parameters.validate(request.query_params, _GET_PARAMETERS)
        seconds = int(values.get("wait", 0))
        request.scope["untimed"] = seconds > 0
        tags = request.headers.get("if-none-match", "").split(",")
        etags = {tag.strip().removeprefix("W/") for tag in tags}
        function = function_from_path(request)
        if event_id := values.get("deployment"):
            description = await long_poll.wait_for_deployment(function, event_id, seconds)
        else:
            description = await long_poll.changed(function, etags, seconds)
        if _etag(description) in etags:
            return Response(status_code=304, headers={"etag": _etag(description)})
        if values.get("cold_starts") == "true" and (
            summary := await load_cold_starts(service, history, function)
        ):
            description = {**description, "cold_starts": summary}
        return await with_status(request, description, is_live=values.get("live_status") != "false")

    async def drift(request: Request) -> Response:
        return await with_status(request, await require_function(function_from_path(request), check_drift))

    async def delete_backlog(request: Request) -> Response:
        await reject_dry_run(request)
        description = await require_function(function_from_path(request), live_status.describe)
        function = FunctionId.from_json(description)
        queued, overflow, complete = await purge_backlog(backlogs, audit_log, request, function)
        return JSONResponse({"purged": queued + overflow, "overflow": overflow, "complete": complete})

    async def replay_test(request: Request) -> Response:
        description = await require_function(function_from_path(request), live_status.describe)
        return JSONResponse(await get_replay_test(service, history, request, description))

    async def with_status(request: Request, description: FunctionJson, *, is_live: bool = True) -> Response:
        access = service.data_access(request)
        visible = access.description(description)
        status = await access.status(description) if is_live else status_of(visible)
        body: FunctionJson = {**visible, "status": status.as_json()}
        return JSONResponse(body, headers={"etag": _etag(description)})

    async def list_unknown(request: Request) -> Response:
        """List the functions that are in the cluster but not in the state."""
        unknown, holder = sorted(health_monitor.unknown), request.state.holder
        visible = [vars(function) for function in unknown if holder.may_access(function.third_party_id)]
        return JSONResponse({"functions": visible})

    async def plan_restoration(request: Request) -> Response:
        function_id = function_from_path(request)
        restoration = await service.readers.call(restorer.plan, function_id)
        return JSONResponse(restoration_json(function_id, restoration))

    async def restore(request: Request) -> Response:
        """Restore one function.

        Because each request restores one function, a full restore can be interrupted, repeated and
        load-balanced.
        """
        function_id, context = function_from_path(request), request.state.context
        meta = EventMeta(
            id=str(uuid.uuid4()),
            source=service.settings.source,
            type="io.knative.lambda.command.build.retry",
            subject=str(function_id),
            sender=context.sender,
            **context.ids,
        )
        renew = parameters.validate(request.query_params, _RESTORE_PARAMETERS).get("renew") == "true"
        return JSONResponse(
            restoration_json(function_id, await restore_function(function_id, meta, renew=renew))
        )

    return [
        Endpoint("GET", "/functions", list_functions),
        Endpoint("GET", FUNCTION_PATH, get_function),
        Endpoint("GET", f"{FUNCTION_PATH}/trial", replay_test),
        Endpoint("POST", f"{FUNCTION_PATH}/drift", drift),
        Endpoint("DELETE", f"{FUNCTION_PATH}/backlog", delete_backlog),
        Endpoint("GET", "/unknown-functions", list_unknown),
        Endpoint("GET", RESTORE_PATH, plan_restoration),
        Endpoint("POST", RESTORE_PATH, restore),
    ]


async def get_replay_test(
    service: ServiceDependencies, history: InvocationHistory, request: Request, description: FunctionJson
) -> ReplayTestJson:
    """Return a function's latest replay test, with each invocation's result. Raises NotFound."""
    function, replay_test = function_from_path(request), description["trial"]
    if replay_test is None:
        raise NotFound(f"{function} has no replay test; set spec.replayTest (CLI: deploy with --replay-test)")
    with_data = request.state.holder.sees_data
    invocations = await service.readers.call(history.report, function, replay_test["id"], with_data=with_data)
    return {**replay_test, "calls": invocations}


async def load_cold_starts(
    service: ServiceDependencies, history: InvocationHistory, function: FunctionId
) -> ColdStartsJson | None:
    """Return the summary of a function's cold starts, or None if its history cannot be read."""
    try:
        return await service.readers.call(history.summarize_cold_starts, function)
    except PlatformError:
        return None


async def _list_with_own_cursor(live_status: LiveStatus, query: Query) -> Page:
    """Return a page whose cursor is one of its functions, and never the stack of another tenant."""
    page = await live_status.page(query)
    while page.after and not page.functions:
        following = await live_status.page(replace(query, after=page.after))
        page = replace(following, unreadable=page.unreadable + following.unreadable)
    if not page.after:
        return page
    last = page.functions[-1]
    return replace(page, after=FunctionId.from_json(last).stack)


def parse_query(request: Request, query_params: QueryParams) -> Query:
    """Parse the query parameters, and restrict them to the request's tenant. Raises PlatformError."""
    values = parameters.validate_paged(query_params, _LIST_PARAMETERS, DEFAULT_LIMIT)
    values["third_party_id"] = select_tenant(request, values.get("third_party_id", ""))
    return Query(text=values.pop("q", ""), **values)


class LongPoll:
    """Lets clients wait until a function changes, without a thread for each. Not thread-safe.

    Other replicas also change functions, so the records are polled, at most MAX_READS_PER_SECOND times a
    second for each tenant.
    """

    def __init__(
        self,
        describe: Callable[..., Awaitable[FunctionJson | None]],
        draining: Callable[[], bool],
        throttle: Throttle,
    ) -> None:
        self._describe = describe
        self._draining = draining
        self._throttle = throttle
        self._readers = Counter[str]()

    async def changed(self, function: FunctionId, etags: Container[str], seconds: float) -> FunctionJson:
        """Return a function once its ETag is not in `etags`, or after `seconds`. Raises NotFound."""
        return await self._poll(function, self._describe, lambda found: _etag(found) in etags, seconds)

    async def wait_for_deployment(self, function: FunctionId, event_id: str, seconds: float) -> FunctionJson:
        """Return a function once a deployment has an outcome, or after `seconds`. Raises NotFound."""

        def is_in_progress(description: FunctionJson) -> bool:
            if "deployment" not in description:
                raise NotFound(
                    f"{function} has no deployment {format_value(event_id)}; allowed: the ID of one of its "
                    f"last {MAX_HANDLED} events within 24 hours, if that event has deployed it"
                )
            return description["deployment"]["state"] == IN_PROGRESS

        return await self._poll(function, partial(self._describe, event_id=event_id), is_in_progress, seconds)

    async def _poll(
        self,
        function: FunctionId,
        describe: Describe,
        should_wait: Callable[[FunctionJson], bool],
        seconds: float,
    ) -> FunctionJson:
        deadline, tenant = time.monotonic() + seconds, requester()
        self._readers[tenant] += 1
        try:
            description = await require_function(function, describe)
            while should_wait(description) and not self._draining():
                remaining = deadline - time.monotonic()
                if remaining <= 0:
                    break
                interval = max(POLL_SECONDS, self._readers[tenant] / MAX_READS_PER_SECOND)
                await asyncio.sleep(min(remaining, interval))
                await self._throttle.pause()
                description = await require_function(function, describe)
            return description
        finally:
            self._readers -= Counter([tenant])  # This also removes a count of zero.


async def purge_backlog(
    backlogs: Backlogs, audit_log: AuditLog, request: Request, function: FunctionId
) -> Purged:
    """Delete the events that wait for a function, with an audit event. Raises PlatformError."""
    entry = AuditEntry(
        action="backlog.purge",
        resource_name=str(function),
        tenant=function.third_party_id,
        user=request.state.holder.name or UNNAMED,
    )
    async with audit_log.record(entry):
        return await backlogs.purge(function)


async def require_function(function: FunctionId, describe: Describe) -> FunctionJson:
    """Return a function's description. Raises NotFound."""
    description = await describe(function)
    if description is None:
        raise NotFound.for_unknown_function(function)
    return description


def _etag(description: FunctionJson) -> str:
    """Return a function's ETag. It excludes what replicas learn at different times."""
    recorded = {name: value for name, value in description.items() if name not in ("ended", "cold_starts")}
    body = JSONResponse(recorded).body
    return f'"{hashlib.sha256(body).hexdigest()[:32]}"'


def restoration_json(function: FunctionId, restoration: Restoration) -> dict[str, Any]:
    """Return a function's restore plan as JSON."""
    return {**vars(function), **restoration.as_json()}
