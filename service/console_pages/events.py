"""Pages that send events: invocations, custom events and platform events.

Each platform event has a form that is generated from its schema. Its plan is shown before it is sent.
"""

import contextlib
import json
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation import schemas
from automation.concurrency import large_payloads
from automation.errors import InvalidEvent, PlatformError
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.json_members import read_members
from automation.events.json_text import JsonText, encode
from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES, is_custom_type
from automation.events.results import MIN_ERROR_STATUS
from automation.events.size_limits import MAX_EVENT_BYTES
from automation.events.types import NOTIFI_TYPE_PREFIX, TYPE_PREFIX, TYPES
from automation.function_stacks.function_list import MAX_LIMIT, Query
from automation.invocations.event_routes import parse_event_types
from automation.runs.record import run_id
from service.console.event_form import Form, fields_of
from service.console.json_layout import indent_json
from service.console_pages.change import event_from_form, plan_page, reply_data, send_event, send_for_reply
from service.console_pages.responses import INVOCATION_PATH, Console, problems_of
from service.console_pages.scopes import scope_of
from service.http import strict_json
from service.http.errors import NotFound
from service.http.request_body import too_large_error
from service.routes.routing import Endpoint

PATH: Final = "/console/events"
FIELDS: Final = "fields"
JSON: Final = "json"
"""Values of the `as` field, which switches between the form and JSON views without planning."""
_MAX_SHOWN_BYTES: Final = 64 * 1024
"""A larger payload does not fit on a command line, and is not repeated below the response."""


def title_of(event_type: str) -> str:
    """Return the description of an event type."""
    title: str = schemas.document(event_type, TYPES[event_type].versions[0])["title"]
    return title.partition(";")[0]


def _with_prefix(*names: str) -> tuple[str, ...]:
    return tuple(TYPE_PREFIX + name for name in names)


_FUNCTIONS: Final = _with_prefix(
    "command.function.deploy",
    "command.service.update",
    "command.build.start",
    "command.function.rollback",
    "command.function.promote",
    "command.service.delete",
)
_INVOCATIONS: Final = _with_prefix("invoke.sync", "invoke.async")
_BUILDS: Final = _with_prefix("command.build.retry", "command.build.cancel")
_OTHER_TYPES: Final = [name for name in ACCEPTED_TYPES if name not in {*_FUNCTIONS, *_INVOCATIONS, *_BUILDS}]

_GROUPS: Final[Mapping[str, Sequence[str]]] = {
    "Functions": _FUNCTIONS,
    "Invocations": _INVOCATIONS,
    "Builds": _BUILDS,
    "Sent by platform components": [name for name in _OTHER_TYPES if not name.startswith(NOTIFI_TYPE_PREFIX)],
    "Notifi event types": [name for name in _OTHER_TYPES if name.startswith(NOTIFI_TYPE_PREFIX)],
}
"""All accepted event types."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def show(request: Request) -> Response:
        fields = request.query_params
        if not fields.get("type"):
            return _render_custom_form(console, request, fields)
        return await _render_form(console, request, {**fields, "as": FIELDS})

    async def send(request: Request) -> Response:
        fields = await console.form(request)
        if "type" not in fields:
            return await _send_custom_event(console, request, fields)
        if fields.get("as") in (FIELDS, JSON):
            return await _render_form(console, request, fields)
        try:
            return await plan_page(console, request, event_from_form({**fields, "data": _form_data(fields)}))
        except PlatformError as error:
            return await _render_form(console, request, fields, error)

    def invocation_form(request: Request, fields: Mapping[str, str], **values: Any) -> Response:
        inputs = {name: fields.get(name, "") for name in ("function", "payload")}
        request.state.scope = scope_of(request, inputs["function"]) or request.state.scope
        return console.page(request, "call", **{"answer": None, **inputs, **values})

    async def show_invocation_form(request: Request) -> Response:
        return invocation_form(request, request.query_params)

    async def invoke(request: Request) -> Response:
        fields = await console.form(request)
        event = event_from_form({"type": f"{TYPE_PREFIX}invoke.sync", "subject": fields.get("function", "")})
        try:
            event["data"] = encode({"payload": await _read_json(fields, "payload", "{}")})
            started_at = time.perf_counter()
            response = await send_event(console, request, event)
        except PlatformError as error:
            return invocation_form(request, fields, error=error)
        answer, is_recorded = reply_data(response), response.status >= MIN_ERROR_STATUS
        return invocation_form(
            request,
            fields,
            status_code=response.status if is_recorded else _handler_status(answer) or response.status,
            milliseconds=1000 * (time.perf_counter() - started_at),
            answer=answer,
            body=_format_result(response.body),
            event=encode(event).decode() if len(event["data"]) <= _MAX_SHOWN_BYTES else "",
            run=answer.get("run_id") or (_run_id(event) if is_recorded else ""),
        )

    return [
        Endpoint("GET", PATH, show),
        Endpoint("POST", PATH, send),
        Endpoint("GET", INVOCATION_PATH, show_invocation_form),
        Endpoint("POST", INVOCATION_PATH, invoke),
    ]


async def _send_custom_event(console: Console, request: Request, fields: Mapping[str, str]) -> Response:
    """Send a custom event, and show its subscribers."""
    try:
        if not is_custom_type(event_type := fields.get("own", "").strip()):
            raise InvalidEvent(
                'type: this is a platform event type; use its form under "Platform events" below'
            )
        event = event_from_form({"type": event_type, "subject": fields.get("subject", "")})
        event |= {
            TENANT_ATTRIBUTE: fields.get("team", "").strip(),
            "data": await _read_json(fields, "data", "{}"),
        }
        reply = await send_for_reply(console, request, event)
    except PlatformError as error:
        return _render_custom_form(console, request, fields, error=error)
    correlation_id = request.state.context.correlation_id
    return _render_custom_form(
        console, request, fields, answer=reply, event_id=event["id"], correlation_id=correlation_id
    )


async def _read_json(fields: Mapping[str, str], name: str, default: str) -> JsonText:
    """Return a field's JSON as it was typed, so that numbers keep their digits. Raises InvalidEvent."""
    text = JsonText((fields.get(name, "").strip() or default).encode())
    if len(text) > MAX_EVENT_BYTES:
        raise too_large_error(MAX_EVENT_BYTES)
    try:
        await large_payloads.run(len(text), strict_json.check_syntax, text)
    except strict_json.InvalidJson as error:
        raise InvalidEvent(f'{name}: {error}; strings must be quoted, as in "Ada"') from None
    return text


def _format_result(response: bytes) -> str | None:
    """Return the handler's return value as JSON, or None if the response has none."""
    value = response
    with contextlib.suppress(ValueError):  # It is not an object.
        value = read_members(value).get("result", b"")
        value = read_members(value).get("body", value)
    return indent_json(value.decode(errors="replace")) if value else None


def _handler_status(answer: Mapping[str, Any]) -> object:
    """Return the status in a result, if any. A handler's own status does not become that of the response."""
    result = answer.get("result")
    return result.get("statusCode") if isinstance(result, dict) else None


def _render_custom_form(
    console: Console, request: Request, fields: Mapping[str, str], **values: Any
) -> Response:
    """Render the custom event form with the submitted values, and the subscribers of each type."""
    subscribers: dict[tuple[str, str], list[FunctionId]] = {}
    holder, scope = request.state.holder, request.state.scope
    for function, declaration in sorted(console.subscribers.subscriptions.items()):
        if not (holder.may_access(function.third_party_id) and scope.includes(function.third_party_id)):
            continue
        for name in dict.fromkeys(
            filter(is_custom_type, parse_event_types(declaration.on, declaration.answers).takes)
        ):
            subscribers.setdefault((name, function.third_party_id), []).append(function)
    return console.page(
        request,
        "events",
        place="events",
        groups=_GROUPS,
        title_of=title_of,
        takers=sorted(subscribers.items()),
        given={
            "team": scope.tenant_id or next((tenant for _, tenant in subscribers), holder.tenant),
            **fields,
        },
        **{"answer": None, **values},
    )


def _form_for_type(fields: Mapping[str, str]) -> Form:
    """Return the form for a type's data. Raises NotFound."""
    event_type = fields.get("type", "")
    if event_type not in ACCEPTED_TYPES:
        raise NotFound("the event type does not exist or cannot be sent by users")
    # The console's events have no dataschema, which means the first version.
    return Form(fields_of(schemas.document(event_type, TYPES[event_type].versions[0])), strict_json.loads)


def _form_data(fields: Mapping[str, str]) -> str:
    """Return the form's data as JSON. Raises InvalidEvent."""
    if "data" in fields:
        return fields["data"]
    data, problems = _form_for_type(fields).read(fields)
    if problems:
        raise InvalidEvent(problems[0], details=tuple(problems))
    return json.dumps(data, ensure_ascii=False)


async def _render_form(
    console: Console, request: Request, fields: Mapping[str, str], error: PlatformError | None = None
) -> Response:
    """Render the form with the submitted values, converting between JSON and fields if asked."""
    form = _form_for_type(fields)
    problems: Iterable[str] = problems_of(error)
    texts: Mapping[str, str] | None = fields
    text = fields.get("data")
    if fields.get("as") == JSON and text is None:
        data, problems = form.read(fields)
        text = None if problems else json.dumps(data, ensure_ascii=False, indent=2)
    elif fields.get("as") == FIELDS and text is not None:
        texts, problems = _json_to_fields(form, text)
        text = text if texts is None else None
    return console.page(
        request,
        "event_form",
        error,
        place="events",
        type=fields["type"],
        title=title_of(fields["type"]),
        subject=fields.get("subject", ""),
        form=form.data,
        texts=texts,
        text=text,
        problems=form.group_errors(problems, whole=text is not None),
        functions=await _function_names(console, request),
    )


async def _function_names(console: Console, request: Request) -> list[str]:
    """Return the function names to suggest. Errors are ignored, because users can type a name."""
    scope = request.state.scope
    tenant = scope.tenant_id or request.state.holder.tenant
    try:
        page = await console.live_status.page(Query(third_party_id=tenant, limit=MAX_LIMIT))
    except PlatformError:
        return []
    functions = map(FunctionId.from_json, page.functions)
    return [str(function) for function in functions if scope.includes(function.third_party_id)]


def _json_to_fields(form: Form, text: str) -> tuple[dict[str, str] | None, list[str]]:
    """Convert JSON to form field values. Return None and the errors if it does not fit the form."""
    try:
        data: Any = strict_json.loads(text.strip() or "{}")
    except strict_json.InvalidJson as error:
        return None, [f"data: {error}"]
    texts = form.written(data)
    return texts, [] if texts is not None else ["data: contains values that the form cannot show"]


def _run_id(event: Mapping[str, Any]) -> str:
    """Return the run ID under which a failed invocation is recorded, or "" without a tenant."""
    names = event["subject"].split("/")
    return run_id(FunctionId(*names), event["source"], event["id"]) if len(names) == 2 else ""
