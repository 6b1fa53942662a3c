"""Keeps a request that asks for a dry run in an unsupported way from deleting anything.

Clients of Kubernetes send `dryRun` in the body of a deletion, so users try that here too. Any other body is
ignored.
"""

import re
from typing import Final

from starlette.requests import Request

from automation.errors import InvalidEvent
from service.http.request_body import read_small_body

_DRY_RUN: Final = re.compile(rb"dry[-_]?run\b(?![\"']?\s*[:=]\s*\"?(?:false|null)\b)", re.IGNORECASE)
"""Matches every spelling of the option, in JSON or in a form, unless it is turned off."""


async def reject_dry_run_body(request: Request) -> None:
    """Raise InvalidEvent if the body asks for a dry run. Also raises the errors of `read_body`."""
    if _DRY_RUN.search(await read_small_body(request)):
        raise InvalidEvent(
            "body: dry_run is a query parameter; add ?dry_run=true to the URL; nothing was changed"
        )


async def reject_dry_run(request: Request, *, checks_body: bool = True) -> None:
    """Raise InvalidEvent if a request asks for a dry run, for a route that has none."""
    body = await read_small_body(request) if checks_body else b""
    if _DRY_RUN.search(request.scope["query_string"]) or _DRY_RUN.search(body):
        raise InvalidEvent("this route has no dry run; nothing was deleted; to delete, remove dry_run")
