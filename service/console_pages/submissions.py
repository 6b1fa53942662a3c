"""Processes each submitted form once, and redirects to its result, so that reloading repeats nothing."""

import asyncio
import hashlib
import json
import time
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import PlatformError
from automation.tenants.form_results import Submission
from service.auth.sessions import SESSION_SECONDS
from service.console.forms import SUBMISSION, identify_forms
from service.console_pages.responses import CONSOLE_HEADERS, Console, error_page, redirect_to, user_of
from service.http.responses import HTMLResponse
from service.routes.routing import Endpoint, Handle

PATH: Final = "/console/result"
STORAGE_SECONDS: Final = 3.0
"""How long a form waits for the bucket, before and after its action."""
WAIT_SECONDS: Final = 60.0
"""How long a page waits for a result. The replica that processes the form may have stopped."""


async def submit_once(console: Console, request: Request, handle: Handle) -> Response:
    """Process a form unless it was submitted before, and redirect. Raises PlatformError."""
    fields = await console.form(request)
    if SUBMISSION not in fields:  # A script cannot reload, and wants the result itself.
        return await handle(request)
    content = json.dumps([request.url.path, request.url.query, fields])
    submission = _select_submission(console, request, hashlib.sha256(content.encode()).hexdigest())
    to_result = redirect_to(f"{PATH}?key={submission.key}")
    try:
        slot = await asyncio.wait_for(console.readers.call(submission.claim), STORAGE_SECONDS)
    except (PlatformError, TimeoutError):
        # Someone on call must be able to act while the bucket is down. The page's script ignores a double
        # click, and the browser asks before a reload submits the form again.
        return await handle(request)
    if slot is None:
        return to_result
    try:
        response = await handle(request)
    except PlatformError as error:
        request.state.context.add_error(error)
        response = error_page(console, request, error)
    location = response.headers.get("location")
    result = json.dumps([response.status_code, location, bytes(response.body).decode()]).encode()
    stage = request.state.scope.tenant_id or submission.tenant
    try:
        await asyncio.wait_for(console.readers.call(submission.store, slot, stage, result), STORAGE_SECONDS)
    except (PlatformError, TimeoutError):  # The user must still see the result. The claim prevents a repeat.
        return response
    return response if location else to_result


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""

    async def show_result(request: Request) -> Response:
        submission = _select_submission(console, request, request.query_params.get("key", ""))
        claim = await console.readers.call(submission.find_claim)
        if claim and "stage" not in claim:
            is_recent = time.time() - claim["at"] < WAIT_SECONDS
            return console.page(request, "no_result", state="pending" if is_recent else "unknown")
        if not (claim and (result := await console.readers.call(submission.load, claim, SESSION_SECONDS))):
            return console.page(request, "no_result", state="expired")
        status, location, page = json.loads(result)
        if location:
            return redirect_to(location)
        return HTMLResponse(identify_forms(page), status, CONSOLE_HEADERS)

    return [Endpoint("GET", PATH, show_result)]


def _select_submission(console: Console, request: Request, key: str) -> Submission:
    return Submission(console.objects, request.state.holder.tenant, user_of(request), key)
