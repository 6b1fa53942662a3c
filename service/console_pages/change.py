"""Shows the plan for a console action, and then sends its event.

The event keeps the ID that it had in the plan, so that a second click is recognised as a duplicate.
"""

import datetime
import json
import urllib.parse
import uuid
from collections.abc import Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent, PlanOutdated
from automation.events.field_readers import format_value
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.json_text import encode
from automation.events.types import TYPES
from service.console_pages.responses import Console, redirect_to
from service.console_pages.scopes import enter_stage
from service.events.event_handler import EventResponse
from service.http import strict_json
from service.http.cloudevents import STRUCTURED_HEADERS
from service.routes.routing import Endpoint

SOURCE: Final = "console"
"""The `source` attribute of events from the console."""

_PATH: Final = "/console/changes"
_SHOWN_ON_PAGE: Final = frozenset(
    {"service_created", "updated", "rolled_back", "promoted", "deleted", "cancelled", "held"}
)
"""Reply statuses whose result is shown on the function's page."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint. The required permission depends on the event."""

    async def change(request: Request) -> Response:
        fields = await console.form(request)
        event = event_from_form(fields)
        if fields.get("do") != "send":
            return await plan_page(console, request, event)
        return await confirm_plan(console, request, event, fields.get("plan"))

    return [Endpoint("POST", _PATH, change)]


async def confirm_plan(
    console: Console, request: Request, event: dict[str, Any], plan_id: str | None, **page_options: Any
) -> Response:
    """Send an event, or show its new plan if the confirmed one is outdated. Raises PlatformError."""
    try:
        reply = await send_for_reply(console, request, {**event, **({"planid": plan_id} if plan_id else {})})
    except PlanOutdated:
        return await plan_page(console, request, event, outdated=True, **page_options)
    return result_page(console, request, event, reply)


def event_from_form(fields: Mapping[str, str]) -> dict[str, Any]:
    """Build an event from a form with `type`, `subject` and JSON `data`. Raises InvalidEvent."""
    try:
        data = strict_json.loads(fields.get("data", "").strip() or "{}")
    except strict_json.InvalidJson as error:
        raise InvalidEvent(f"data: {error}") from None
    return {
        "specversion": "1.0",
        "id": fields.get("id") or str(uuid.uuid4()),
        "source": SOURCE,
        "type": fields.get("type", ""),
        **({"subject": fields["subject"]} if fields.get("subject") else {}),
        "datacontenttype": "application/json",
        "data": data,
    }


async def plan_page(
    console: Console,
    request: Request,
    event: dict[str, Any],
    *,
    edited: bool = False,
    outdated: bool = False,
    action: str = _PATH,
) -> Response:
    """Render an event's plan, with a button that sends the event. Raises PlatformError.

    `edited` means that the event's code comes from the editor and not from a form. `action` is the URL that
    the button posts to.
    """
    if event["type"] not in TYPES:
        raise InvalidEvent(f"type: unknown event type {format_value(event['type'])}")
    plan = await send_for_reply(console, request, {**event, "dryrun": True})
    if plan.get("third_party_id"):  # The data can name the function in place of the subject.
        enter_stage(request, plan["third_party_id"], "subject")
    return console.page(
        request,
        "change",
        event=event,
        plan=plan,
        edited=edited,
        outdated=outdated,
        action=action,
    )


async def send_for_reply(console: Console, request: Request, event: Mapping[str, Any]) -> dict[str, Any]:
    """Send an event, and return the reply's data. Raises PlatformError."""
    return reply_data(await send_event(console, request, event))


def reply_data(response: EventResponse) -> dict[str, Any]:
    """Return the data of a reply. A function's own response may be arbitrary text."""
    try:
        data = json.loads(response.body)
    except ValueError:
        data = response.body.decode("utf-8", "replace")
    return data if isinstance(data, dict) else {"result": {"statusCode": response.status, "body": data}}


async def send_event(console: Console, request: Request, event: Mapping[str, Any]) -> EventResponse:
    """Send an event for the signed-in user, and return the reply. Raises PlatformError."""
    field = TENANT_ATTRIBUTE if TENANT_ATTRIBUTE in event else "subject"
    enter_stage(request, event.get(field, ""), field)
    now = datetime.datetime.now(datetime.UTC).isoformat()
    message = encode({**event, "time": now})
    return await console.cloud_events.handle(STRUCTURED_HEADERS, message, request.state.context)


def result_page(console: Console, request: Request, event: dict[str, Any], reply: dict[str, Any]) -> Response:
    """Redirect to the plan, build or function that shows the result, or else show the reply."""
    # The fragment tells the browser to discard its draft of this function's code, or which event decides it.
    name = urllib.parse.quote(event.get("subject", ""))
    fragment = f"#deployed={name}" if _has_source(event) else ""
    if reply.get("status") == "parked":
        pending = fragment and f"{fragment}&pending={urllib.parse.quote(event['id'])}"
        return redirect_to(f"/console/plans/{reply['plan_id']}{pending}")
    if reply.get("status") in ("started", "queued"):
        return redirect_to(f"/console/builds/{urllib.parse.quote(reply['build_id'])}{fragment}")
    if reply.get("status") in _SHOWN_ON_PAGE and name:
        return redirect_to(f"/console/functions/{name}{fragment}")
    return console.page(request, "change_answer", event=event, answer=reply)


def _has_source(event: Mapping[str, Any]) -> bool:
    spec = event["data"].get("spec") if isinstance(event["data"], dict) else None
    return isinstance(spec, dict) and "source" in spec
