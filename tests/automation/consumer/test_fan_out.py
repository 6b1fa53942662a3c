"""How the consumer routes a large custom event, and the responses of its many subscribers."""

import asyncio
import json
from unittest.mock import AsyncMock, Mock

import pytest

from automation.consumer import messages
from automation.consumer.attempts import Attempts
from automation.consumer.backlogs import Backlog, Subscriber
from automation.consumer.config import DispatcherConfig
from automation.consumer.http_client import HttpResponse
from automation.consumer.replica import Replica
from automation.consumer.subscriptions import Subscriptions, parse_routable
from automation.events.field_readers import header_attributes
from automation.events.http_binding import STRUCTURED
from automation.events.http_event import parse_http_event
from automation.events.model import FunctionId
from automation.events.outcome_events import SUCCESS
from automation.invocations.routing_decisions import (
    MEDIA_TYPE,
    NO_SUBSCRIBERS_HEADER,
    Audience,
    RoutingDecision,
)
from automation.invocations.start_events import TraceContext, start_events
from kn_common.system import REAL
from tests.automation.consumer.test_consumer import ROUTES, message

FUNCTIONS = (FunctionId("acme", "parser"),)
ATTRIBUTES = {
    "specversion": "1.0",
    "id": ',"data":',
    "source": "chain",
    "type": "block",
    "correlationid": "c",
}
DATA = {"logs": "x" * 60_000, "data": 1, "subject": "other"}


@pytest.mark.parametrize(
    ("headers", "document"),
    [
        ({"content-type": STRUCTURED}, {"data": DATA, **ATTRIBUTES}),
        ({f"ce-{name}": value for name, value in ATTRIBUTES.items()}, DATA),
    ],
)
def test_start_event_equals_that_of_the_control_plane_and_is_routed_without_its_data(headers, document):
    body, trace = (
        json.dumps(document).encode(),
        TraceContext(correlation_id="c", traceparent=None, tracestate=""),
    )
    (expected,) = start_events(parse_http_event(headers.items(), body), FUNCTIONS, trace)

    (start,) = Subscriptions(REAL).start_messages(parse_routable(headers, body), Audience(FUNCTIONS))

    assert messages.event_attributes(start) == header_attributes(expected.headers)
    assert start.content_type == expected.content_type == "application/json"
    assert start.body == expected.body == json.dumps(DATA).encode()
    assert messages.parsing_cost(start) == 0
    question = parse_routable(headers, body).build_routing_request()
    assert len(question[1]) < 1000
    assert parse_http_event(question[0].items(), question[1]).attributes.items() >= ATTRIBUTES.items()


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    ("headers", "seconds", "requests"),
    [({NO_SUBSCRIBERS_HEADER: "true"}, 0.01, 1), ({}, 0.01, 20), ({NO_SUBSCRIBERS_HEADER: "true"}, 30, 20)],
)
async def test_simultaneous_responses_share_only_a_quick_decision_that_nothing_subscribes(
    headers, seconds, requests
):
    http = Mock(request=Mock(side_effect=lambda *_: asyncio.sleep(seconds, HttpResponse(202, headers, b""))))
    config = DispatcherConfig(queue="events", routes=ROUTES, reply_exchange="replies")
    attempts = Attempts(Replica(Mock(), config, Mock()), http, Mock(), Mock())
    events = (message(headers={"ce-type": SUCCESS, "ce-source": f"f{number}"}) for number in range(20))

    responses = await asyncio.gather(*(attempts.post(event, ROUTES.custom_events) for event in events))

    assert ({response.status for response in responses}, http.request.call_count) == ({202}, requests)


@pytest.mark.parametrize(
    ("tenant", "subscribers", "is_paused"),
    [("acme", ("acme", "acme"), True), ("", ("acme", "other"), False), ("", ("acme",), True)],
    ids=["own event", "shared event", "shared event whose only subscriber is full"],
)
async def test_full_subscriber_pauses_the_senders_of_its_own_tenant(tenant, subscribers, is_paused):
    functions = tuple(FunctionId(name, f"f{number}") for number, name in enumerate(subscribers))
    decision = HttpResponse(
        200, {"content-type": MEDIA_TYPE}, RoutingDecision(Audience(functions), True).encode()
    )
    replica = Replica(
        Mock(), DispatcherConfig(queue="events", routes=ROUTES, reply_exchange="replies"), Mock()
    )
    replica.backlogs.replace([Backlog(subscriber=Subscriber(functions[0].name, functions[0]), is_full=True)])
    attempts = Attempts(replica, Mock(request=AsyncMock(return_value=decision)), AsyncMock(), Mock())

    await attempts.post(message(headers={"ce-thirdpartyid": tenant} if tenant else {}), ROUTES.custom_events)

    assert replica.backlogs.is_full(("order.paid", "shop", tenant)) == is_paused
