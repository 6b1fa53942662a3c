"""Searches both queues of dead letters, for the routes that show them together with runs."""

import json
from typing import Any
from urllib.parse import urlencode

from starlette.requests import Request

from automation.adapters.http.failures import describe_response
from automation.dead_letters.filters import MAX_COUNT
from automation.dead_letters.stores import DeadLetterQueue
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.function_filter import FunctionFilter
from components.naming import stages
from service.clients.dead_letter_client import DeadLetterGateway


async def search_dead_letters(
    gateway: DeadLetterGateway, request: Request, functions: FunctionFilter, **conditions: str
) -> tuple[list[dict[str, Any]], list[str]]:
    """Return the matching dead letters, each with its `place`, and notes on what was not searched."""
    tenant, stage = functions.third_party_id, functions.stage
    if functions.function:
        tenant = functions.function.third_party_id
    elif tenant.endswith(stages.WILDCARD):  # Only a credential has such a scope, and it is forwarded.
        tenant = ""
    elif stages.stage_of(tenant) == stages.PRODUCTION:
        tenant, stage = stages.owner_of(tenant), stages.PRODUCTION
    fields = {"third_party_id": tenant, "stage": stage, "parser_id": functions.parser_id, **conditions}
    query = urlencode({name: value for name, value in fields.items() if value}, errors="replace")
    letters, notes = list[dict[str, Any]](), list[str]()
    try:
        for queue in DeadLetterQueue if gateway.is_enabled else ():
            target = f"/api/dlq/letters?{query}&count={MAX_COUNT}&place={queue}"
            response = await gateway.request(request, "GET", target)
            if response.status != 200:
                raise DependencyUnavailable(describe_response(response.status, response.body))
            page = json.loads(response.body)
            letters += ({**letter, "place": queue} for letter in page["letters"])
            if page["next"] or not page["complete"]:
                notes = ["only some dead letters were searched; for the others, list the dead-letter queue"]
    except PlatformError as error:
        notes = [f"the dead letters were not searched: {error.message}; try again"]
    return letters, notes
