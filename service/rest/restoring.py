"""Endpoint that plans and does what brings a function back after a loss.

One request concerns one function, so that a restoration can be interrupted, repeated, and shared by replicas.
"""

import uuid
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from automation.background.drift import Restoration
from automation.events.field_readers import Syntax
from automation.events.model import EventMeta, FunctionId
from service.rest import parameters
from service.rest.authorization import Endpoint
from service.rest.parameters import function_of

RESTORE_PATH: Final = "/functions/{third_party_id}/{parser_id}/restore"

_PARAMETERS: Final = {"renew": Syntax("true, false", {"true", "false"}.__contains__)}


def endpoints(automation: Automation, source: str) -> list[Endpoint]:
    """Return the endpoints; `source` is the one of the events that start builds."""

    async def plan(request: Request) -> Response:
        function = function_of(request)
        return JSONResponse(shown(function, await automation.plan_restoration(function)))

    async def restore(request: Request) -> Response:
        function, context = function_of(request), request.state.context
        meta = EventMeta(
            id=str(uuid.uuid4()),
            source=source,
            type="io.knative.lambda.command.build.retry",
            subject=str(function),
            correlation_id=context.correlation_id,
            traceparent=context.traceparent,
            tracestate=context.tracestate,
            sender=context.sender,
        )
        renew = parameters.checked(request.query_params, _PARAMETERS).get("renew") == "true"
        return JSONResponse(shown(function, await automation.restore(function, meta, renew=renew)))

    return [Endpoint("GET", RESTORE_PATH, plan), Endpoint("POST", RESTORE_PATH, restore)]


def shown(function: FunctionId, found: Restoration) -> dict[str, Any]:
    """Return the body of a response."""
    return {
        "third_party_id": function.third_party_id,
        "parser_id": function.parser_id,
        **found.as_json(),
    }
