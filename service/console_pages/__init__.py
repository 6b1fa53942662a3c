"""The pages of the console, one a module: their requests, data and limits.

The HTML of a page is the template of the same name in `console/templates`.
"""

import asyncio
import contextlib
from dataclasses import replace
from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from automation.errors import PlatformError
from automation.pending_plans import MAX_LIMIT, Query
from service.console_pages import (
    build,
    call,
    change,
    code,
    dead_letters,
    events,
    failed_calls,
    function,
    functions,
    new_function,
    plans,
    platform,
    runs,
    sign_in,
    static_files,
    trial,
)
from service.console_pages.responses import Console as Console
from service.console_pages.responses import is_opened, refusing
from service.console_pages.shared_queries import Shared
from service.errors import NotFound
from service.rate_limits import ReadRate
from service.rest.authorization import Endpoint
from service.sessions import Sessions

_PATIENCE_SECONDS: Final = 0.5


def endpoints(console: Console, sessions: Sessions, rate: ReadRate) -> list[Endpoint]:
    """Return the endpoints. Errors are answered with pages."""
    modules = (
        *(build, call, change, code, dead_letters, events, failed_calls, function, functions, new_function),
        *(plans, platform, runs, trial),
    )
    waiting = Shared(lambda: _undecided(console))
    found = [
        *(_counting(waiting, one) for module in modules for one in module.endpoints(console)),
        *sign_in.endpoints(sessions, rate, console.read),
        *static_files.endpoints(),
        Endpoint("GET", "/console/{rest:path}", _not_found),
    ]
    return [replace(one, wrap=refusing) for one in found]


def _counting(waiting: Shared[int], endpoint: Endpoint) -> Endpoint:
    """Return the endpoint, for which the plans are counted that wait: each page says how many.

    A page that refreshes itself does so without its navigation, and needs no count.
    """

    async def handle(request: Request) -> Response:
        request.state.undecided = 0
        if is_opened(request):
            with contextlib.suppress(TimeoutError):
                request.state.undecided = await asyncio.wait_for(waiting.get(), _PATIENCE_SECONDS)
        return await endpoint.handle(request)

    return replace(endpoint, handle=handle)


async def _undecided(console: Console) -> int:
    try:
        return len((await console.automation.list_plans(Query(limit=MAX_LIMIT))).plans)
    except PlatformError:
        return 0


async def _not_found(request: Request) -> Response:
    if not request.path_params["rest"]:
        return RedirectResponse(functions.PATH)
    raise NotFound("the console has no such page")
