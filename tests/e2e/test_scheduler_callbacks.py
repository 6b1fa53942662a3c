"""Tests a run from the scheduler's event to its callback."""

import asyncio

import pytest
import pytest_asyncio

from local.client import TRIGGERS
from local.deploy import NOTIFI_TYPE_PREFIX, TENANT
from local.emulator.addresses import BROKER, NAMESPACE

pytestmark = pytest.mark.asyncio(loop_scope="session")


@pytest_asyncio.fixture(loop_scope="session")
async def answers(client, session):
    """Triggers that deliver function responses to the control plane, as with `schedulerUri`."""
    triggers = [trigger(end, session.addresses.service) for end in ("success", "error", "timeout")]
    for manifest in triggers:
        await client.api("POST", TRIGGERS, manifest)
    yield
    for manifest in triggers:
        await client.api("DELETE", f"{TRIGGERS}/{manifest['metadata']['name']}")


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
async def test_scheduler_gets_callbacks_despite_outage(function, client, scheduler, answers):
    good, bad = {"do": "parse", "block": 7}, {"do": "fail"}
    for data in ({"contextId": "good", **good}, {"contextId": "bad", **bad}, good):
        await client.send(
            NOTIFI_TYPE_PREFIX + "parser.start", third_party_id=TENANT, parser_id=function.id, data=data
        )
    async with asyncio.timeout(60):
        callbacks = [await scheduler.callbacks.get() for _ in range(2)]

    assert sorted(callbacks, key=lambda run: run["contextId"]) == [
        {
            "contextId": "bad",
            "succeeded": False,
            "eventEntries": [],
            "errorMessage": "ValueError: on purpose",
        },
        {"contextId": "good", "succeeded": True, "eventEntries": [7], "errorMessage": ""},
    ]
