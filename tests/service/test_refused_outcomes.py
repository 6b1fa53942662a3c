"""An outcome that a callback's receiver does not accept, from the Broker's request to the dead letter."""

import asyncio

import pytest

from automation.dead_letters import display
from automation.events.outcome_events import SUCCESS
from automation.outbox.sinks import EventNotAccepted, EventRejected
from tests.automation.fakes import Broker
from tests.service.clients import Client
from tests.service.messages import binary
from tests.service.rest_harness import client_of


@pytest.mark.parametrize(
    ("error", "statuses", "category"),
    [
        (EventRejected("gone", 410), [400], "permanent"),
        (EventRejected("too large", 413), [503, *[409] * 24, 202], "permanent"),
        (EventNotAccepted("NUL", 500), [503, *[409] * 24, 202], "transient"),
    ],
)
async def test_refused_outcome_is_listed_under_its_function(make, program, error, statuses, category):
    backend = Broker()
    world = make(
        dead_letters_url=program.url, refused_events_url=program.url, parts={"outcome_sink": backend}
    )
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


@pytest.mark.virtual_clock
@pytest.mark.parametrize("status", [400, 401, 403, 500])
async def test_doctor_explains_an_outage(make, terminal, status):
    world = make(parts={"outcome_sink": (backend := Broker())}, holder="rights=deploy,operate")
    backend.error = (EventRejected if status == 400 else EventNotAccepted)(f"{status} no", status)
    event = binary(type=SUCCESS, data={}, source="function", thirdpartyid="tp1")

    for _ in range(4):
        assert (await Client(world.app).post_event(event)).status_code == 503
        await asyncio.sleep(21)
    diagnosed = "".join((await (await terminal(world))("doctor"))[1:])

    assert f"outcomeCallbackUri has an outage: the callback failed with status {status}" in diagnosed
    assert ("outcomeCallbackKey" in diagnosed, "clock" in diagnosed) == (status != 500,) * 2
