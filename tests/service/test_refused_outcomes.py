"""An outcome that a callback's receiver does not accept, from the Broker's request to the dead letter."""

import pytest

from automation.dead_letters import display
from automation.events.outcome_events import SUCCESS
from automation.outbox.sinks import CircuitBreaker, EventNotAccepted, EventRejected, OutcomeSink
from tests.automation.fakes import Broker
from tests.automation.outbox_harness import NEVER_OPEN
from tests.service.clients import Client
from tests.service.messages import binary
from tests.service.rest_harness import client_of


@pytest.mark.parametrize(
    ("error", "statuses", "category"),
    [
        (EventRejected("too large", 413), [400], "permanent"),
        (EventNotAccepted("NUL", 500), [503, *[409] * 24, 202], "transient"),
    ],
)
async def test_refused_outcome_is_listed_under_its_function(make, program, error, statuses, category):
    sink = OutcomeSink(backend := Broker(), CircuitBreaker(NEVER_OPEN))
    world = make(dead_letters_url=program.url, refused_events_url=program.url, parts={"outcome_sink": sink})
    await world.deploy()

    async def deliver(event_id, response, tenant="tp1"):
        backend.error, source = response, f"io.knative.lambda/{world.function.name}"
        event = binary(type=SUCCESS, data={}, id=event_id, source=source, thirdpartyid=tenant)
        return (await Client(world.app).post_event(event)).status_code

    for number, status in enumerate(statuses):
        assert await deliver(str(number), error) == status
        assert await deliver("other", None, tenant="") == 200

    (letter,) = (await client_of(world).json("/api/dlq/letters"))["letters"]
    assert (display.function_of(letter), letter["cause"], letter["category"]) == (
        "tp1/p1",
        "refused",
        category,
    )
    assert display.describe_cause(letter) == f"The callback's receiver responded with {error.response_status}"
    assert (await client_of(world).json("/api/dlq/letters?filter=tenant=tp1"))["total"] == 1
