"""A function's run from its scheduler's event to the callback."""

import asyncio

import pytest
import pytest_asyncio

from emulator.addresses import BROKER, NAMESPACE
from local.client import TRIGGERS
from local.deploy import LEGACY_TYPE_PREFIX, TENANT

pytestmark = pytest.mark.asyncio(loop_scope="session")


@pytest_asyncio.fixture(loop_scope="session")
async def answers(client, session):
    """What brings functions' answers to the service, as an environment has it where `schedulerUri` is set."""
    triggers = [trigger(end, session.addresses.service) for end in ("success", "error", "timeout")]
    for each in triggers:
        await client.api("POST", TRIGGERS, each)
    yield
    for each in triggers:
        await client.api("DELETE", f"{TRIGGERS}/{each['metadata']['name']}")


def trigger(end, url):
    spec = {
        "broker": BROKER,
        "filter": {"attributes": {"type": f"io.knative.lambda.response.{end}"}},
        "subscriber": {"uri": f"{url}/"},
        "delivery": {"retry": 5, "backoffPolicy": "exponential", "backoffDelay": "PT0.1S"},
    }
    metadata = {"name": f"answers-{end}", "namespace": NAMESPACE}
    return {"apiVersion": "eventing.knative.dev/v1", "kind": "Trigger", "metadata": metadata, "spec": spec}


@pytest.mark.long
async def test_the_scheduler_hears_how_each_run_ended_also_when_it_was_away(
    function, client, scheduler, answers
):
    good, bad = {"do": "parse", "block": 7}, {"do": "fail"}
    for data in ({"contextId": "good", **good}, {"contextId": "bad", **bad}, good):
        await client.send(
            LEGACY_TYPE_PREFIX + "parser.start", third_party_id=TENANT, parser_id=function.id, data=data
        )
    async with asyncio.timeout(60):
        told = [await scheduler.told.get() for _ in range(2)]

    assert sorted(told, key=lambda run: run["contextId"]) == [
        {
            "contextId": "bad",
            "succeeded": False,
            "eventEntries": [],
            "errorMessage": "ValueError: on purpose",
        },
        {"contextId": "good", "succeeded": True, "eventEntries": [7], "errorMessage": ""},
    ]
