"""Endpoints for functions: their list; one of them, also as soon as it changes; its drift, trial and loss."""

import asyncio
import hashlib
import time
import uuid
from collections.abc import Awaitable, Callable, Container, Mapping
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.background.drift import Restoration
from automation.events.field_readers import NAME, OBJECT_NAME, Syntax
from automation.events.model import EventMeta, FunctionId
from automation.function_stacks.function_list import DEFAULT_LIMIT, MAX_LIMIT, Query
from automation.functions.state import Phase
from service.data_access import DataAccess
from service.errors import NotFound
from service.parts import Service
from service.responses import JSONResponse
from service.rest import parameters
from service.rest.parameters import function_of
from service.routing import Endpoint

FUNCTION_PATH: Final = "/functions/{third_party_id}/{parser_id}"

LONGEST_WAIT: Final = 30
"""Seconds: proxies end connections that are quiet for a minute."""
PAUSE_SECONDS: Final = 0.25
"""Between two reads of a function's record, while only one client waits."""
MAX_READS: Final = 20
"""Reads of functions' records per second, for all waiting clients together."""

PHASES: Final = tuple(phase.value for phase in Phase)

_LIST_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": NAME,
    "q": Syntax("1 to 127 characters", lambda text: 0 < len(text) < 128),
    "phase": Syntax(", ".join(PHASES), PHASES.__contains__),
    "limit": parameters.up_to(MAX_LIMIT),
    "continue": Syntax("the `continue` token of the previous page", OBJECT_NAME.accepts),
}
_WAIT_PARAMETERS: Final = {"wait": parameters.up_to(LONGEST_WAIT, least=0)}

Describe = Callable[[FunctionId], Awaitable[Mapping[str, Any] | None]]

RESTORE_PATH: Final = f"{FUNCTION_PATH}/restore"

_RENEWING: Final = {"renew": Syntax("true, false", {"true", "false"}.__contains__)}


def endpoints(service: Service) -> list[Endpoint]:
    """Return the endpoints."""
    automation = service.automation
    waiting = Waiting(lambda function: automation.describe(function), lambda: service.health.draining)

    async def functions(request: Request) -> Response:
        page = await automation.list_functions(query_of(request.query_params))
        summaries = await DataAccess.of(automation, request).summaries(page.functions)
        return parameters.page("functions", summaries, page.after)

    async def function(request: Request) -> Response:
        # Other parameters have always been ignored; clients may use them to bypass a cache.
        given = [
            (name, text) for name, text in request.query_params.multi_items() if name in _WAIT_PARAMETERS
        ]
        seconds = int(parameters.checked(QueryParams(given), _WAIT_PARAMETERS).get("wait", 0))
        request.scope["untimed"] = seconds > 0
        tags = request.headers.get("if-none-match", "").split(",")
        known = {tag.strip().removeprefix("W/") for tag in tags}
        found = await waiting.changed(function_of(request), known, seconds)
        if _etag(found) in known:
            return Response(status_code=304, headers={"etag": _etag(found)})
        return await with_status(request, found)

    async def drift(request: Request) -> Response:
        return await with_status(request, await described(function_of(request), automation.check_drift))

    async def trial(request: Request) -> Response:
        found = await described(function_of(request), automation.describe)
        return JSONResponse(await trial_of(automation, request, found))

    async def with_status(request: Request, found: Mapping[str, Any]) -> Response:
        access = DataAccess.of(automation, request)
        visible, status = await access.description(found), await access.status(found)
        return JSONResponse({**visible, "status": status.as_json()}, headers={"etag": _etag(found)})

    async def unknown(request: Request) -> Response:
        """Name the functions that are in the cluster, while the state does not know them."""
        return JSONResponse({"functions": [vars(one) for one in sorted(automation.health_monitor.unknown)]})

    async def plan_restoration(request: Request) -> Response:
        function = function_of(request)
        return JSONResponse(shown(function, await automation.plan_restoration(function)))

    async def restore(request: Request) -> Response:
        """Bring one function back: so a restoration can be interrupted, repeated, and shared by replicas."""
        function, context = function_of(request), request.state.context
        meta = EventMeta(
            id=str(uuid.uuid4()),
            source=service.settings.source,
            type="io.knative.lambda.command.build.retry",
            subject=str(function),
            sender=context.sender,
            **context.ids,
        )
        renew = parameters.checked(request.query_params, _RENEWING).get("renew") == "true"
        return JSONResponse(shown(function, await automation.restore(function, meta, renew=renew)))

    return [
        Endpoint("GET", "/functions", functions),
        Endpoint("GET", FUNCTION_PATH, function),
        Endpoint("GET", f"{FUNCTION_PATH}/trial", trial),
        Endpoint("POST", f"{FUNCTION_PATH}/drift", drift),
        Endpoint("GET", "/unknown-functions", unknown),
        Endpoint("GET", RESTORE_PATH, plan_restoration),
        Endpoint("POST", RESTORE_PATH, restore),
    ]


async def trial_of(automation: Automation, request: Request, found: Mapping[str, Any]) -> dict[str, Any]:
    """Return the latest trial of a described function, with how each call fared. Raises NotFound."""
    function, trial = function_of(request), found["trial"]
    if trial is None:
        raise NotFound(f"{function} has no replay test; deploy it with --try, or set `try: true` in spec")
    calls = await automation.replay_test_results(
        function, trial["id"], with_data=request.state.holder.sees_data
    )
    return {**trial, "calls": calls}


def query_of(asked: QueryParams) -> Query:
    """Return the query of the parameters. Raises InvalidEvent."""
    given = parameters.paged(asked, _LIST_PARAMETERS, DEFAULT_LIMIT)
    return Query(text=given.pop("q", ""), **given)


class Waiting:
    """Long polling: clients wait until a function changes, without a thread for each. For one event loop.

    Other replicas change functions, too, so the records are polled, at most MAX_READS times a second in
    total.
    """

    def __init__(self, describe: Describe, draining: Callable[[], bool]) -> None:
        self._describe = describe
        self._draining = draining
        self._readers = 0

    async def changed(self, function: FunctionId, known: Container[str], seconds: float) -> Mapping[str, Any]:
        """Return a function once its ETag is not in `known`, or after so many seconds. Raises NotFound."""
        deadline = time.monotonic() + seconds
        self._readers += 1
        try:
            found = await described(function, self._describe)
            while _etag(found) in known and not self._draining():
                left = deadline - time.monotonic()
                if left <= 0:
                    break
                await asyncio.sleep(min(left, max(PAUSE_SECONDS, self._readers / MAX_READS)))
                found = await described(function, self._describe)
            return found
        finally:
            self._readers -= 1


async def described(function: FunctionId, describe: Describe) -> Mapping[str, Any]:
    """Return a function's description. Raises NotFound."""
    found = await describe(function)
    if found is None:
        raise NotFound(f"there is no function {function}; GET /functions lists all functions")
    return found


def _etag(found: Mapping[str, Any]) -> str:
    """Return a function's ETag. Replicas may learn at different times, or never, that a process ended."""
    body = JSONResponse({name: value for name, value in found.items() if name != "ended"}).body
    return f'"{hashlib.sha256(body).hexdigest()[:32]}"'


def shown(function: FunctionId, found: Restoration) -> dict[str, Any]:
    """Return what brings a function back after a loss, as JSON."""
    return {**vars(function), **found.as_json()}
