"""The doctor names the tenants whose outcomes were discarded, and a metric has the time of each loss."""

import asyncio
import datetime
import time

import pytest

from automation.events.outcome_events import SUCCESS
from automation.functions.lost_outcomes import LostOutcomes
from components.manifests.function import START_EVENT
from tests.automation.tables import cases
from tests.service.clients import Client
from tests.service.messages import binary
from tests.service.rest_harness import client_of
from tests.service.test_backlogs import deployed as deployed
from tests.service.test_backlogs import neighbours as neighbours
from tests.support.waiting import eventually_async

METRIC = "dlq_outcome_discarded_timestamp_seconds"


@pytest.fixture
def world(make, program):
    return make(dead_letters_url=program.url, holder="rights=deploy,operate")


async def list_tenants(world, program):
    """Return the tenants in the dead-letter service's metric, once it has counted its queue."""

    async def is_counted():
        return (await world.automation.backlogs.observe_dead_letters()).functions

    await eventually_async(is_counted)
    return [line.split('"')[1] for line in await Client(program.app).scrape() if line.startswith(METRIC)]


def store_invocation(program):
    program.store_dead_letter("failed", type=START_EVENT, source="network.notifi.acme", subject="parser")


@cases(gone=("400", 0), waiting=("503", 1))
async def test_share_discards_only_an_outcome_that_its_receiver_never_wants(status, kept, world, program):
    program.configure(DLQ_MAX_LENGTH="3")
    store_invocation(program)
    program.store_dead_letter("custom", type="order.paid", thirdpartyid="acme")
    assert await list_tenants(world, program) == []

    letter = binary(SUCCESS, {}, source="function", thirdpartyid="acme..staging", knativeerrorcode=status)
    assert (await Client(program.app).post_event(letter, "/")).status_code == 202

    assert (len(list(program.folder.glob("*.json"))), await list_tenants(world, program)) == (2 + kept, [])


@cases(
    about_to_expire=(SUCCESS, datetime.timedelta(days=7, minutes=-5), ["acme"]),
    younger=(SUCCESS, datetime.timedelta(days=6), []),
    custom_event=("order.paid", datetime.timedelta(days=7, minutes=-5), []),
)
async def test_expiry_of_an_outcome_is_a_loss(kind, age, tenants, world, program):
    stored_at = (datetime.datetime.now(datetime.UTC) - age).isoformat()
    program.store_dead_letter("old", at=stored_at, type=kind, subject="function", thirdpartyid="acme")
    store_invocation(program)

    assert await list_tenants(world, program) == tenants


async def test_status_shows_the_losses_of_the_consumer_of_the_last_day(deployed, neighbours):
    world = await deployed()
    now = world.automation.deps.system.time()
    neighbours.progress["lost_outcomes"] = {"earlier": now - 60, "latest": now, "old": now - 2 * 86_400}

    conditions = (await client_of(world).json("/status"))["conditions"]

    (condition,) = (each for each in conditions if each["reason"] == "OutcomesDiscarded")
    assert condition["title"] == "Outcomes of tenants latest, earlier were discarded"


@pytest.mark.virtual_clock
async def test_loss_is_forgotten_after_a_day_although_replicas_repeat_it():
    first, second = LostOutcomes(), LostOutcomes()
    first.merge({"acme": (lost_at := time.time())})
    second.merge({"acme": lost_at - 60})

    for _ in range(23):
        first.merge(second.read())
        second.merge(first.read())
        await asyncio.sleep(3600)
    assert first.read() == second.read() == {"acme": lost_at}

    await asyncio.sleep(3601)
    assert first.read() == second.read() == {}
