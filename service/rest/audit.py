"""The endpoint that lists audit events."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from automation.events.field_readers import TIME, parse_time
from automation.events.function_ids import TENANT_ID
from automation.events.string_formats import Syntax
from automation.outbox.audit_log import AuditLog
from automation.outbox.audit_store import AuditQuery
from service.dependencies import ServiceDependencies
from service.http.errors import StateConflict
from service.rest import parameters
from service.routes.routing import Endpoint

_MAX_LIMIT: Final = 100
_PARAMETERS: Final = {
    "user": Syntax("the name of a token or a person", lambda text: 0 < len(text) <= 1000),
    "third_party_id": TENANT_ID,
    "since": TIME,
    "until": TIME,
    "limit": parameters.integer_range(_MAX_LIMIT),
    "continue": parameters.CONTINUE_TOKEN,
}


def endpoints(service: ServiceDependencies, audit_log: AuditLog) -> list[Endpoint]:
    """Return the endpoints."""

    async def list_events(request: Request) -> Response:
        values = parameters.validate_paged(request.query_params, _PARAMETERS, _MAX_LIMIT)
        query = AuditQuery(**values | {name: parse_time(values.get(name)) for name in ("since", "until")})
        if query.since and query.until and query.since >= query.until:
            raise InvalidEvent("invalid query: since must be earlier than until")
        if not audit_log.is_enabled:  # An empty list would say that nothing has happened.
            raise StateConflict("audit events are off; add `audit` to the stack key `emits`")
        return parameters.page_response("events", *await service.readers.call(audit_log.store.read, query))

    return [Endpoint("GET", "/audit-events", list_events)]
