"""The REST API of the dead-letter service. Every request needs a token.

  GET  /api/dlq                        number of dead letters, and state of the replay targets
  GET  /api/dlq/letters                place, after, and the fields of `dead_letters.filters`
  GET  /api/dlq/letters/{id}           one dead letter, with its body
  POST /api/dlq/letters/{id}/replay    replays it
  POST /api/dlq/replay                 {"count": 10, "filter": "category=transient", "maxAge": "24h"}
  POST /api/dlq/purge                  the same fields, and "confirm": true
  POST /dlq/process                    runs the scheduled replay now
  GET  /dlq/counts                     for the control plane: the number of each function's dead letters
  GET  /queues/{queue}                 for the control plane: the number of events in a function's queue
  POST /queues/purge                   for the control plane: {"function": "acme/echo", "queues": [...]}
  POST /outcomes/purge                 for the control plane: {"tenant": "acme", "queue": "..."}

Changes require the `operate` permission. A replay also requires the permission for its event. The control
plane forwards console requests with a session instead of a token.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final
from urllib.parse import quote

from starlette.requests import Request
from starlette.responses import Response

from automation.adapters.http.dead_letters import PREFER_TO_WAIT
from automation.dead_letters.counts import DeadLetterCounts
from automation.dead_letters.filters import MAX_COUNT, Query, parse_query
from automation.dead_letters.manager import Admit, DeadLetterManager, NotAllowed, ReplayReport
from automation.dead_letters.shares import DeadLetterShares
from automation.dead_letters.stores import DeadLetterQueue, DeadLetterStore
from automation.errors import InvalidEvent
from automation.events import stored_data
from automation.events.amqp_message import AmqpMessage
from automation.events.event_rules import is_nested
from automation.events.function_ids import NAME
from automation.events.http_binding import PREFIX, is_structured
from automation.events.http_event import structured_attributes
from automation.events.model import Event, Invocation, JobStart
from automation.events.parser import MUTATING_TYPES, is_custom_type
from components.manifests.function import START_EVENT
from components.settings.token_rules import DEPLOY, OPERATE
from service.auth.sessions import PERMISSIONS_HEADER, Sessions
from service.auth.tenant_scope import select_tenant
from service.auth.tokens import RIGHTS, Holder
from service.http.cloudevents import read as read_event
from service.http.dry_runs import reject_dry_run
from service.http.errors import AccessDenied, NotFound
from service.http.request_body import read_object
from service.http.request_context import create_request_context
from service.http.responses import JSONResponse
from service.route_policy import RoutePolicy
from service.routes import routing
from service.routes.authorization import required_permission
from service.routes.routing import Endpoint

_DEFAULT_LIST_COUNT: Final = 50
_DEFAULT_REPLAY_COUNT: Final = 10
_MAX_COPIES: Final = 100
"""An event that was delivered twice has two dead letters with one ID."""
_EXAMPLE: Final = '{"count": 10}'
_BACKLOG_EXAMPLE: Final = '{"function": "acme/echo", "queues": ["lambda-acme-echo"]}'
_OUTCOMES_EXAMPLE: Final = '{"tenant": "acme", "queue": "lambda-events-dev-backlog-of-outcomes:acme"}'
_QUEUE_NAME: Final = re.compile(r"[a-z0-9][\w.:-]{0,254}", re.ASCII)
_NOT_FOUND_MESSAGE: Final = "dead letter not found in this queue; GET /api/dlq/letters lists all dead letters"


def endpoints(
    manager: DeadLetterManager,
    background: DeadLetterManager,
    store: DeadLetterStore,
    counts: DeadLetterCounts,
    shares: DeadLetterShares,
) -> list[Endpoint]:
    """Return the endpoints. `background` may search for longer than `manager`."""

    def select_manager(request: Request) -> DeadLetterManager:
        return background if PREFER_TO_WAIT.items() <= dict(request.headers).items() else manager

    async def status(request: Request) -> Response:
        return JSONResponse(await manager.status(_parse_queue(request.query_params), select_tenant(request)))

    async def list_dead_letters(request: Request) -> Response:
        fields = dict(request.query_params)
        query = parse_query(fields, count=_DEFAULT_LIST_COUNT, also=frozenset(("place", "after")))
        query = _restrict(query, request)
        return JSONResponse(await manager.list(_parse_queue(fields), query, after=fields.get("after", "")))

    async def show(request: Request) -> Response:
        queue, letter_id = _parse_queue(request.query_params), request.path_params["letter"]
        dead_letter = await manager.show(
            queue, letter_id, select_tenant(request), with_data=_sees_data(request)
        )
        if dead_letter is None:
            raise NotFound(_NOT_FOUND_MESSAGE)
        return JSONResponse(dead_letter)

    async def replay(request: Request) -> Response:
        fields = await read_object(request, _EXAMPLE)
        query = parse_query(fields, count=_DEFAULT_REPLAY_COUNT, also=frozenset(("place", "force", "ids")))
        if (ids := fields.get("ids")) is not None:
            if not (isinstance(ids, list) and all(isinstance(letter_id, str) for letter_id in ids)):
                raise InvalidEvent("ids: must be a list of the IDs of dead letters")
            query = replace(query, ids=frozenset(ids))
        return JSONResponse((await run_replay(request, fields, query)).document())

    async def replay_one(request: Request) -> Response:
        fields = await read_object(request, _EXAMPLE)
        parse_query(fields, count=1, also=frozenset(("place", "force")))
        query = Query(ids=frozenset([request.path_params["letter"]]), count=_MAX_COPIES)
        report = await run_replay(request, fields, query)
        if report.denied:
            raise AccessDenied(report.denied[0]["error"])
        if report.is_empty:
            raise NotFound(_NOT_FOUND_MESSAGE)
        return JSONResponse(report.document())

    async def purge(request: Request) -> Response:
        await reject_dry_run(request, checks_body=False)  # Unknown fields are rejected below.
        fields = await read_object(request, _EXAMPLE)
        query = parse_query(fields, count=MAX_COUNT, also=frozenset(("place", "confirm")))
        if fields.get("confirm") is not True:
            raise InvalidEvent('purged dead letters cannot be restored; confirm with "confirm": true')
        query = _restrict(query, request)
        return JSONResponse(await select_manager(request).purge(_parse_queue(fields), query))

    async def process(request: Request) -> Response:
        return JSONResponse((await manager.replay_due(_replay_authorizer(request))).document())

    async def count_by_function(request: Request) -> Response:
        return JSONResponse(await counts.read())

    async def count_backlog(request: Request) -> Response:
        return JSONResponse({"events": await store.backlog_depth(_parse_name(request.path_params["queue"]))})

    async def purge_backlog(request: Request) -> Response:
        fields = await read_object(request, _BACKLOG_EXAMPLE)
        function, queues = fields.get("function"), fields.get("queues")
        if not (isinstance(function, str) and "/" in function and isinstance(queues, list)):
            raise InvalidEvent(f"the body must name a function and its queues, such as {_BACKLOG_EXAMPLE}")
        names = [*map(_parse_name, queues)]
        return JSONResponse(await select_manager(request).purge_backlog(function, names))

    async def purge_outcomes(request: Request) -> Response:
        fields = await read_object(request, _OUTCOMES_EXAMPLE)
        if not isinstance(tenant := fields.get("tenant"), str) or not NAME.accepts(tenant):
            raise InvalidEvent(f"the body must name a tenant and its queue, such as {_OUTCOMES_EXAMPLE}")
        count = await manager.purge_queue(_parse_name(fields.get("queue")))
        shares.outcome_purges.mark(tenant)
        await store.announce_shares(shares.build_announcement())
        return JSONResponse({"purged": count})

    async def run_replay(request: Request, fields: Mapping[str, Any], query: Query) -> ReplayReport:
        force, query = fields.get("force") is True, _restrict(query, request)
        return await manager.replay(
            _parse_queue(fields), query, admit=_replay_authorizer(request), force=force
        )

    return [
        Endpoint("GET", "/api/dlq", status),
        Endpoint("GET", "/api/dlq/letters", list_dead_letters),
        Endpoint("GET", "/api/dlq/letters/{letter}", show),
        Endpoint("POST", "/api/dlq/letters/{letter}/replay", replay_one),
        Endpoint("POST", "/api/dlq/replay", replay),
        Endpoint("POST", "/api/dlq/purge", purge),
        Endpoint("POST", "/dlq/process", process),
        Endpoint("GET", "/dlq/counts", count_by_function),
        Endpoint("GET", "/queues/{queue}", count_backlog),
        Endpoint("POST", "/queues/purge", purge_backlog),
        Endpoint("POST", "/outcomes/purge", purge_outcomes),
    ]


def create_authenticator(sessions: Sessions) -> routing.Admit:
    """Return a function that checks tokens and forwarded sessions."""

    async def admit(request: Request, policy: RoutePolicy) -> None:
        if policy.requirement not in RIGHTS:
            return
        holder = sessions.check(request.headers.get("authorization"), policy.requirement)
        if PERMISSIONS_HEADER in request.headers:
            # A forwarded session may belong to a token with more permissions than its user has.
            permissions = holder.rights & frozenset(request.headers[PERMISSIONS_HEADER].split(","))
            holder = replace(holder, rights=permissions)
        request.state.holder, request.state.context.tenant = holder, holder.tenant

    return admit


def _restrict(query: Query, request: Request) -> Query:
    """Limit a query to what the request's sender may see. Raises NotFound for another tenant."""
    select_tenant(request, query.functions.third_party_id)
    return replace(query, tenant=select_tenant(request), with_data=_sees_data(request))


def _sees_data(request: Request) -> bool:
    """Whether the user has `data`. The token of a forwarded session may lack it, although the user has it."""
    holder: Holder = request.state.holder
    if (permissions := request.headers.get(PERMISSIONS_HEADER)) is not None:
        holder = replace(holder, rights=frozenset(permissions.split(",")))
    return holder.sees_data


def _replay_authorizer(request: Request) -> Admit:
    """Return a function that checks whether the request's sender may replay an event."""
    holder: Holder = request.state.holder

    def admit(event: AmqpMessage) -> None:
        try:
            holder.require(replay_permission(event))
            if holder.tenant:
                _require_tenant_replay(event, holder.tenant)
        except AccessDenied as error:
            raise NotAllowed(error.message) from None

    return admit


def _parse_queue(fields: Mapping[str, Any]) -> DeadLetterQueue:
    text = fields.get("place", DeadLetterQueue.WAITING)
    if text not in set(DeadLetterQueue):
        raise InvalidEvent(f"place: {str(text)[:80]!a} is not allowed; allowed: {', '.join(DeadLetterQueue)}")
    return DeadLetterQueue(text)


def _parse_name(queue: object) -> str:
    if not (isinstance(queue, str) and _QUEUE_NAME.fullmatch(queue)):
        raise InvalidEvent(f"queue: {str(queue)[:80]!a} is not allowed; allowed: a-z, 0-9, dots and hyphens")
    return queue


def replay_permission(event: AmqpMessage) -> str:
    """Return the permission required to replay an event, parsed as the control plane would parse it.

    Only events that can change a function are parsed, because invocations can be large and this process has
    little memory.
    """
    if _contains_events(event):
        return DEPLOY
    if event.routing_key not in MUTATING_TYPES:
        return OPERATE
    parsed = _parse_event(event)
    # Another version of the control plane may process an event that cannot be parsed here.
    return DEPLOY if parsed is None else required_permission(parsed, again=True)


def _require_tenant_replay(event: AmqpMessage, tenant: str) -> None:
    """Allow only invocations of the tenant's functions and its custom events. Raises AccessDenied.

    A replay passes through the Broker, so the control plane does not apply the tenant's restrictions to it.
    """
    is_allowed = event.routing_key == START_EVENT or is_custom_type(event.routing_key)
    if not is_allowed:
        parsed = _parse_event(event)  # Its data may name another function than its attributes do.
        is_allowed = isinstance(parsed, Invocation | JobStart) and parsed.function.matches(tenant)
    if not is_allowed or _contains_events(event):
        raise AccessDenied(
            f"a credential of tenant {tenant} can replay only its invocations and custom events; send this "
            "event to the control plane again instead"
        )


def _contains_events(event: AmqpMessage) -> bool:
    """Return whether the Broker would deliver an event's data as separate events."""
    content_type = event.content_type or ""
    data_type = (
        structured_attributes(event.body).get("datacontenttype", "")
        if is_structured(content_type)
        else content_type
    )
    is_reference = content_type == stored_data.CONTENT_TYPE and event.routing_key == START_EVENT
    return is_nested(data_type) and not is_reference


def _parse_event(event: AmqpMessage) -> Event | None:
    """Parse an event as the control plane would. Return None if it is invalid."""
    headers = {name: quote(str(text)) for name, text in event.headers.items() if name.startswith(PREFIX)}
    headers["content-type"] = event.content_type or ""
    try:
        parsed = read_event(headers.items(), event.body, create_request_context({})).event
    except InvalidEvent:
        return None
    return None if isinstance(parsed, InvalidEvent) else parsed
