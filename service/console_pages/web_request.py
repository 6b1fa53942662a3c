"""The page that sends an HTTP request to a web function, and shows the response as text."""

import shlex
import time
from collections.abc import Mapping
from email.message import Message
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent, PlatformError
from automation.invocations.responses import FunctionResponse
from automation.invocations.web_requests import METHODS, WebRequest
from service.console.json_layout import indent_json
from service.console_pages.function_heading import FUNCTION_PATH, load_heading
from service.console_pages.responses import Console
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

PATH: Final = f"{FUNCTION_PATH}/request"
MAX_SHOWN_BYTES: Final = 64 * 1024


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    def render(request: Request, **values: Any) -> Response:
        return console.page(request, "web_request", methods=METHODS, **{"response": None, **values})

    async def show(request: Request) -> Response:
        return render(request, **await load_heading(console, request))

    async def send(request: Request) -> Response:
        function, heading = function_from_path(request), await load_heading(console, request)
        fields = await console.form(request)
        try:
            outgoing = _parse_request(fields)
            if request.state.holder.tenant:  # The same quota as for an invocation.
                console.event_quota.charge(function.third_party_id)
            started_at = time.perf_counter()
            response = await console.invoker.send_request(function, outgoing)
        except PlatformError as error:
            return render(request, error=error, **heading)
        return render(
            request,
            **heading,
            response=response,
            milliseconds=1000 * (time.perf_counter() - started_at),
            body=_format_body(response),
            is_cut=len(response.body) > MAX_SHOWN_BYTES,
            curl=_format_curl(outgoing, heading["found"].get("public_url") or heading["found"]["url"]),
        )

    return [Endpoint("GET", PATH, show), Endpoint("POST", PATH, send)]


def _parse_request(fields: Mapping[str, str]) -> WebRequest:
    """Return the request in a form. Raises InvalidEvent."""
    headers, body = [], fields.get("body", "")
    for number, line in enumerate(fields.get("headers", "").splitlines(), 1):
        name, colon, value = line.partition(":")
        if colon:
            headers.append((name.strip().lower(), value.strip()))
        elif line.strip():
            raise InvalidEvent(f"headers: line {number} has no ':'; write one `Name: value` per line")
    if body and "content-type" not in dict(headers):
        headers.append(("content-type", "application/json"))
    method, path = fields.get("method", "GET"), fields.get("path", "/").strip()
    return WebRequest(method=method, path=path, headers=headers, body=body.encode())


def _format_body(response: FunctionResponse) -> str | None:
    """Return the start of a body as text in its charset, with JSON indented, or None if it is binary."""
    body, headers = response.body[:MAX_SHOWN_BYTES], Message()
    headers["content-type"] = response.headers.get("content-type", "")
    try:
        text = body.decode(headers.get_content_charset("utf-8"), "replace")
    except (LookupError, ValueError):  # The charset is unknown.
        text = body.decode(errors="replace")
    return None if "\0" in text else indent_json(text)


def _format_curl(request: WebRequest, address: str) -> str:
    method = ["--head"] if request.method == "HEAD" else ["-X", request.method]
    headers = (word for name, value in request.headers for word in ("-H", f"{name}: {value}"))
    body = ["--data-raw", request.body.decode()] if request.body else []
    return shlex.join(["curl", *method, address + request.path, *headers, *body])
