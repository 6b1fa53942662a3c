"""The pages of the console: their requests, data and limits. Their HTML is in `console/templates`."""

import asyncio
import contextlib
from dataclasses import replace
from functools import partial
from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from automation.errors import PlatformError
from automation.pending_plans import MAX_LIMIT, Query
from console.rendering import ASSETS, PREFIX
from service.console_pages import (
    change,
    code,
    dead_letters,
    events,
    function,
    functions,
    plans,
    platform,
    runs,
    sign_in,
)
from service.console_pages.responses import Console as Console
from service.console_pages.responses import Shared, is_opened, refusal
from service.errors import NotFound
from service.rate_limits import ReadRate
from service.routing import Endpoint
from service.sessions import Sessions

_PATIENCE_SECONDS: Final = 0.5


def endpoints(console: Console, sessions: Sessions, rate: ReadRate) -> list[Endpoint]:
    """Return the endpoints. Errors are answered with pages."""
    modules = (change, code, dead_letters, events, function, functions, plans, platform, runs)
    waiting = Shared(lambda: _undecided(console))
    found = [
        *(_counting(waiting, one) for module in modules for one in module.endpoints(console)),
        *sign_in.endpoints(console, sessions, rate),
        Endpoint("GET", f"{PREFIX}{{name}}", _static_file),
        Endpoint("GET", "/console/{rest:path}", _not_found),
    ]
    return [replace(one, refuse=partial(refusal, console)) for one in found]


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
    raise NotFound("the console has no page at this URL")


async def _static_file(request: Request) -> Response:
    found = ASSETS.get(request.path_params["name"])
    if found is None:
        raise NotFound("file not found")
    # A URL with `v` holds the content's digest and may be cached for good.
    kept = "public, max-age=31536000, immutable" if "v" in request.query_params else "no-store"
    return Response(found.content, media_type=found.media_type, headers={"cache-control": kept})
