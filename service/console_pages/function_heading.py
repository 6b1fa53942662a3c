"""The heading and the tabs that all pages of a function share."""

import asyncio
from typing import Any, Final

from starlette.requests import Request

from service.console_pages.responses import Console
from service.rest.functions import require_function
from service.rest.parameters import function_from_path

FUNCTION_PATH: Final = "/console/functions/{third_party_id}/{parser_id}"


async def load_heading(console: Console, request: Request) -> dict[str, Any]:
    """Return what each page of a function shows above its tabs. Raises NotFound."""
    function = function_from_path(request)
    description, expires_at = await asyncio.gather(
        require_function(function, console.live_status.describe), console.read_expiry(request.state.scope)
    )
    visible = console.data_access(request).description(description)
    return {"name": str(function), "found": visible, "expires_at": expires_at}
