"""Page with the platform's state: event queue, builds and dependencies."""

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import PlatformError
from automation.functions.build_queue import BuildQueue
from service import VERSION
from service.console_pages.function_list import load_day_statistics
from service.console_pages.responses import Console
from service.routes.routing import Endpoint


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""

    async def platform(request: Request) -> Response:
        build_queue, problem = await _load_build_queue(console)
        return console.page(
            request,
            "platform",
            place="platform",
            dependencies=await console.health.recent_states(),
            conditions=await console.conditions(request.state.holder.tenant, ""),
            draining=console.health.draining,
            since=console.health.since.isoformat(),
            version=VERSION,
            stats=console.event_queues.stats,
            outcomes=console.metrics.outcomes(),
            day=await load_day_statistics(console),
            line=build_queue,
            line_problem=problem,
        )

    return [Endpoint("GET", "/console/platform", platform)]


async def _load_build_queue(console: Console) -> tuple[BuildQueue | None, str]:
    """Return the build queue, or an error message so that the rest of the page still renders."""
    try:
        return await console.readers.call(console.build_queue.read), ""
    except PlatformError as error:
        return None, error.message
