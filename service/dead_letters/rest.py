"""API of the dead letter service. Every request needs a token.

GET  /api/dlq                        number of dead letters, and state of the replays' receivers
GET  /api/dlq/letters                filter, maxAge, minAge, count, place, after
GET  /api/dlq/letters/{id}           one dead letter, with its body
POST /api/dlq/letters/{id}/replay    replays it
POST /api/dlq/replay                 {"count": 10, "filter": "category=transient", "maxAge": "24h"}
POST /api/dlq/purge                  the same fields, and "confirm": true
POST /dlq/process                    runs the scheduled replay now

Changes need the right `operate`, and a replay the right that its event needs. The automation service forwards
requests of its console with a session in place of a token.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final
from urllib.parse import quote

from starlette.requests import Request
from starlette.responses import Response

from automation.dead_letters.letters import DeadLetterQueue, Message, structured_attributes
from automation.dead_letters.replays import Admit, DeadLetterManager, NotAllowed, ReplayReport
from automation.dead_letters.views import MAX_COUNT, Query, parse_query
from automation.errors import InvalidEvent
from automation.events.http_binding import PREFIX, is_structured
from automation.events.parser import MUTATING_TYPES
from components.settings.token_rules import DEPLOY, OPERATE
from service import routing
from service.authorization import needed
from service.cloudevents import read as read_event
from service.doors import Door
from service.errors import AccessDenied, NotFound
from service.request_body import read_object
from service.request_context import begin
from service.responses import JSONResponse
from service.routing import Endpoint
from service.sessions import RIGHTS_HEADER, Sessions
from service.tokens import RIGHTS, Holder

_LISTED: Final = 50
_REPLAYED: Final = 10
_EXAMPLE: Final = '{"count": 10}'
_NO_LETTER: Final = "dead letter not found in this queue; GET /api/dlq/letters lists all dead letters"

_EVENTS: Final = "application/cloudevents"
"""How the content types of events begin, alone and in batches."""


def endpoints(manager: DeadLetterManager) -> list[Endpoint]:
    """Return the endpoints."""

    async def status(request: Request) -> Response:
        return JSONResponse(await manager.status(_place(request.query_params)))

    async def listed(request: Request) -> Response:
        fields = dict(request.query_params)
        query = parse_query(fields, count=_LISTED, also=frozenset(("place", "after")))
        return JSONResponse(await manager.list(_place(fields), query, after=fields.get("after", "")))

    async def show(request: Request) -> Response:
        found = await manager.show(_place(request.query_params), request.path_params["letter"])
        if found is None:
            raise NotFound(_NO_LETTER)
        return JSONResponse(found)

    async def replay(request: Request) -> Response:
        fields = await read_object(request, _EXAMPLE)
        query = parse_query(fields, count=_REPLAYED, also=frozenset(("place", "force")))
        return JSONResponse((await replayed(request, fields, query)).document())

    async def replay_one(request: Request) -> Response:
        fields = await read_object(request, _EXAMPLE)
        parse_query(fields, count=1, also=frozenset(("place", "force")))
        wanted = Query(wanted={"letter": request.path_params["letter"]}, count=1)
        report = await replayed(request, fields, wanted)
        if report.denied:
            raise AccessDenied(report.denied[0]["error"])
        if report.is_empty:
            raise NotFound(_NO_LETTER)
        return JSONResponse(report.document())

    async def purge(request: Request) -> Response:
        fields = await read_object(request, _EXAMPLE)
        query = parse_query(fields, count=MAX_COUNT, also=frozenset(("place", "confirm")))
        if fields.get("confirm") is not True:
            raise InvalidEvent('purged dead letters cannot be restored; confirm with "confirm": true')
        return JSONResponse(await manager.purge(_place(fields), query))

    async def process(request: Request) -> Response:
        return JSONResponse((await manager.replay_due(_admission(request))).document())

    async def replayed(request: Request, fields: Mapping[str, Any], query: Query) -> ReplayReport:
        force = fields.get("force") is True
        return await manager.replay(_place(fields), query, admit=_admission(request), force=force)

    return [
        Endpoint("GET", "/api/dlq", status),
        Endpoint("GET", "/api/dlq/letters", listed),
        Endpoint("GET", "/api/dlq/letters/{letter}", show),
        Endpoint("POST", "/api/dlq/letters/{letter}/replay", replay_one),
        Endpoint("POST", "/api/dlq/replay", replay),
        Endpoint("POST", "/api/dlq/purge", purge),
        Endpoint("POST", "/dlq/process", process),
    ]


def admitting(sessions: Sessions) -> routing.Admit:
    """Return the check of tokens and forwarded sessions."""

    async def admit(request: Request, door: Door) -> None:
        if door.wants not in RIGHTS:
            return
        holder = sessions.check(request.headers.get("authorization"), door.wants)
        if RIGHTS_HEADER in request.headers:
            # A forwarded session may be that of a token with more rights than its user has.
            held = holder.rights & frozenset(request.headers[RIGHTS_HEADER].split(","))
            holder = replace(holder, rights=held)
        request.state.holder = holder

    return admit


def _admission(request: Request) -> Admit:
    """Return what checks whether the sender of a request may send the event of a dead letter."""
    holder: Holder = request.state.holder

    def admit(event: Message) -> None:
        try:
            holder.require(right_for(event))
        except AccessDenied as error:
            raise NotAllowed(error.message) from None

    return admit


def _place(fields: Mapping[str, Any]) -> DeadLetterQueue:
    text = fields.get("place", DeadLetterQueue.WAITING)
    if text not in set(DeadLetterQueue):
        raise InvalidEvent(f"place: {str(text)[:80]!a} is not allowed; allowed: {', '.join(DeadLetterQueue)}")
    return DeadLetterQueue(text)


def right_for(event: Message) -> str:
    """Return the right that it takes to replay an event, as the service will read it.

    Only events that may change a function are parsed: calls may be long, and this program has little memory.
    """
    content_type = event.content_type or ""
    data_type = (
        structured_attributes(event.body).get("datacontenttype", "")
        if is_structured(content_type)
        else content_type
    )
    if data_type.strip().lower().startswith(_EVENTS):
        return DEPLOY  # the Broker delivers data of this type as events of their own
    if event.routing_key not in MUTATING_TYPES:
        return OPERATE
    attributes = {name: text for name, text in event.headers.items() if name.startswith(PREFIX)}
    headers = {name: quote(str(text)) for name, text in attributes.items()} | {"content-type": content_type}
    try:
        found = read_event(headers.items(), event.body, begin({})).event
    except InvalidEvent as error:
        found = error
    # What cannot be read here may be carried out by a service of another version.
    return DEPLOY if isinstance(found, InvalidEvent) else needed(found, again=True)
