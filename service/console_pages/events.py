"""Pages that send events: a call of a function, one's own, and those of the platform.

Each of these has a form that is made from its schema, and its plan is shown before it is sent.
"""

import json
import time
import uuid
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation import schemas
from automation.calls.subscribers import parse_event_types
from automation.errors import InvalidEvent, PlatformError
from automation.events.field_readers import TENANT_ATTRIBUTE
from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES, is_custom_type
from automation.events.types import LEGACY, NEWER, TYPES
from automation.function_stacks.function_list import MAX_LIMIT, Query
from automation.runs.record import run_id
from console.event_form import Form, fields_of, invocation_data
from service import strict_json
from service.console_pages.change import answer_to, event_of, planned, said, sent
from service.console_pages.responses import Console, problems_of
from service.errors import NotFound
from service.routing import Endpoint

PATH: Final = "/console/events"
FIELDS: Final = "fields"
JSON: Final = "json"
"""Values of the field `as`: show the data as form fields or as JSON, instead of planning."""


def title_of(event_type: str) -> str:
    """Return the description of an event type."""
    title: str = schemas.document(event_type, TYPES[event_type].versions[0])["title"]
    return title.partition(";")[0]


def _newer(*names: str) -> tuple[str, ...]:
    return tuple(NEWER + name for name in names)


_FUNCTIONS: Final = _newer(
    "command.function.deploy",
    "command.service.update",
    "command.build.start",
    "command.function.rollback",
    "command.function.promote",
    "command.service.delete",
)
_CALLS: Final = _newer("invoke.sync", "invoke.async")
_BUILDS: Final = _newer("command.build.retry", "command.build.cancel")
_LATER: Final = [name for name in ACCEPTED_TYPES if name not in {*_FUNCTIONS, *_CALLS, *_BUILDS}]

_GROUPS: Final[Mapping[str, Sequence[str]]] = {
    "Functions": _FUNCTIONS,
    "Invocations": _CALLS,
    "Builds": _BUILDS,
    "Sent by platform components": [name for name in _LATER if not name.startswith(LEGACY)],
    "Legacy event types": [name for name in _LATER if name.startswith(LEGACY)],
}
"""All accepted event types."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def show(request: Request) -> Response:
        given = request.query_params
        if not given.get("type"):
            return _own_form(console, request, given)
        return await _form(console, request, {**given, "as": FIELDS})

    async def send(request: Request) -> Response:
        given = await console.form(request)
        if "type" not in given:
            return await _send_own(console, request, given)
        if given.get("as") in (FIELDS, JSON):
            return await _form(console, request, given)
        try:
            return await planned(console, request, event_of({**given, "data": _data(given)}))
        except PlatformError as error:
            return await _form(console, request, given, error)

    def call_form(request: Request, given: Mapping[str, str], **values: Any) -> Response:
        typed = {name: given.get(name, "") for name in ("function", "payload")}
        return console.page(request, "call", **{"answer": None, **typed, **values})

    async def show_call(request: Request) -> Response:
        return call_form(request, request.query_params)

    async def call(request: Request) -> Response:
        given = await console.form(request)
        try:
            data = invocation_data(given.get("payload", "null"), strict_json.loads)
            event = event_of(
                {"type": f"{NEWER}invoke.sync", "subject": given.get("function", ""), "data": data}
            )
            began = time.perf_counter()
            answer = await sent(console, request, event)
        except PlatformError as error:
            return call_form(request, given, error=error)
        told = {"status_code": answer.status, "milliseconds": 1000 * (time.perf_counter() - began)}
        return call_form(request, given, answer=said(answer), event=event, run=_run_of(event), **told)

    return [
        Endpoint("GET", PATH, show),
        Endpoint("POST", PATH, send),
        Endpoint("GET", "/console/call", show_call),
        Endpoint("POST", "/console/call", call),
    ]


async def _send_own(console: Console, request: Request, given: Mapping[str, str]) -> Response:
    """Send an event that functions take by their `on`, and say which of them do."""
    try:
        if not is_custom_type(own := given.get("own", "").strip()):
            raise InvalidEvent('this is a platform event type; use its form under "Platform events" below')
        event = event_of({**given, "type": own}) | {TENANT_ATTRIBUTE: given.get("team", "").strip()}
        answer = await answer_to(console, request, event)
    except PlatformError as error:
        return _own_form(console, request, given, error=error)
    return _own_form(
        console, request, given, answer=answer, correlation_id=request.state.context.correlation_id
    )


def _own_form(console: Console, request: Request, given: Mapping[str, str], **values: Any) -> Response:
    """Answer with the form as it was filled in, and who takes which type."""
    takers: dict[tuple[str, str], list[FunctionId]] = {}
    for function, says in sorted(console.automation.subscribers.subscriptions.items()):
        for name in dict.fromkeys(filter(is_custom_type, parse_event_types(*says).takes)):
            takers.setdefault((name, function.third_party_id), []).append(function)
    return console.page(
        request,
        "events",
        place="events",
        groups=_GROUPS,
        title_of=title_of,
        takers=sorted(takers.items()),
        given={"team": next((team for _, team in takers), ""), **given},
        event_id=uuid.uuid4(),  # so that a second click is recognised
        **{"answer": None, **values},
    )


def _form_of(given: Mapping[str, str]) -> Form:
    """Return the form for a type's data. Raises NotFound."""
    event_type = given.get("type", "")
    if event_type not in ACCEPTED_TYPES:
        raise NotFound("the event type does not exist or cannot be sent by users")
    # The console's events have no dataschema, which means the first version.
    return Form(fields_of(schemas.document(event_type, TYPES[event_type].versions[0])), strict_json.loads)


def _data(given: Mapping[str, str]) -> str:
    """Return the form's data as JSON. Raises InvalidEvent."""
    if "data" in given:
        return given["data"]
    data, problems = _form_of(given).read(given)
    if problems:
        raise InvalidEvent(problems[0], details=tuple(problems))
    return json.dumps(data, ensure_ascii=False)


async def _form(
    console: Console, request: Request, given: Mapping[str, str], error: PlatformError | None = None
) -> Response:
    """Answer with the form as it was filled in, or with its data converted to JSON or to fields."""
    form = _form_of(given)
    problems: Iterable[str] = problems_of(error)
    texts: Mapping[str, str] | None = given
    text = given.get("data")
    if given.get("as") == JSON and text is None:
        data, problems = form.read(given)
        text = None if problems else json.dumps(data, ensure_ascii=False, indent=2)
    elif given.get("as") == FIELDS and text is not None:
        texts, problems = _written(form, text)
        text = text if texts is None else None
    return console.page(
        request,
        "event_form",
        error,
        place="events",
        type=given["type"],
        title=title_of(given["type"]),
        subject=given.get("subject", ""),
        form=form.data,
        texts=texts,
        text=text,
        problems=form.group_errors(problems, whole=text is not None),
        functions=await _functions(console),
    )


async def _functions(console: Console) -> list[str]:
    """Return the names that the form suggests; on an error none, as users can still type one."""
    try:
        found = await console.automation.list_functions(Query(limit=MAX_LIMIT))
    except PlatformError:
        return []
    return [f"{one['third_party_id']}/{one['parser_id']}" for one in found.functions]


def _written(form: Form, text: str) -> tuple[dict[str, str] | None, list[str]]:
    """Return JSON as texts of the form's fields, or None and the problems if the fields cannot hold it."""
    try:
        data: Any = strict_json.loads(text)
    except strict_json.InvalidJson as error:
        return None, [f"data: {error}"]
    texts = form.written(data)
    return texts, [] if texts is not None else ["data: contains values that the form cannot show"]


def _run_of(event: Mapping[str, Any]) -> str:
    """Return the id of the run that a failed call is kept as; empty if its function has no third party."""
    names = event["subject"].split("/")
    return run_id(FunctionId(*names), event["source"], event["id"]) if len(names) == 2 else ""
