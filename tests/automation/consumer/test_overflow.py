"""An event that finds its backlog full is overflow, however many retries it has had."""

import asyncio
import time
from collections import Counter
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation.consumer.config import DispatcherConfig
from automation.consumer.delivery import Deliveries
from automation.consumer.function_settings import FunctionSettings
from automation.consumer.http_client import HttpResponse
from automation.consumer.intake import Intake
from automation.consumer.messages import Progress, copy_for_route
from automation.consumer.received import MessageTasks, Received
from automation.consumer.replica import Replica
from automation.consumer.routes import COMMANDS, FUNCTION
from automation.dead_letters.model import WAITING_KEY
from automation.dead_letters.shares import QueueUsage
from automation.dead_letters.stores import DeadLetterQueue
from automation.dead_letters.views import describe
from automation.events.outcome_events import SUCCESS
from components.manifests.broker import RETRIES
from tests.automation.consumer.test_consumer import ROUTES, START, message

CONFIG = DispatcherConfig(
    queue="events",
    routes=replace(ROUTES, service_types=frozenset({SUCCESS})),
    reply_exchange="replies",
)
OUTCOME = {"type": SUCCESS, "thirdpartyid": "acme"}


@pytest.fixture
def replica():
    replica = Replica(Mock(), CONFIG, Mock())
    replica.publisher = AsyncMock()
    return replica


async def receive(replica, attributes, route, retries, *, has_slot=False):
    """Process an event, and return what is published. Its backlog is full, and its receiver returns 429."""
    event = message(headers={f"ce-{name}": value for name, value in attributes.items()})
    copy = copy_for_route(event, route, time.time(), Progress(retries, time.time()))
    deliveries, tasks, connection = Deliveries(replica), MessageTasks(), Mock(closed=asyncio.Future())
    deliveries.settings.get = deliveries.settings.refresh = AsyncMock(
        return_value=FunctionSettings(has_default_name=True)
    )
    deliveries.slots.try_acquire = Mock(return_value=has_slot)
    deliveries.attempts.post = AsyncMock(return_value=HttpResponse(429, {}, b""))
    intake = Intake(replica, deliveries, tasks)
    intake.leader = Mock(add=AsyncMock(return_value=False))
    intake.start(Received(connection, "events", 7, copy))
    await asyncio.wait(tasks.running)
    connection.acknowledge.assert_called_once_with(7)
    return [call.args[0] for call in replica.publisher.publish.await_args_list]


@pytest.mark.parametrize("retries", [0, RETRIES - 1, RETRIES, RETRIES + 1])
@pytest.mark.parametrize("replays", [0, CONFIG.most_replays])
async def test_overflow_is_neither_a_failure_nor_poison(replica, retries, replays):
    [letter] = await receive(replica, START | {"replaycount": str(replays)}, FUNCTION, retries)

    assert describe(letter, most_replays=CONFIG.most_replays).is_overflow
    assert letter.routing_key.startswith(WAITING_KEY)


@pytest.mark.parametrize("retries", [0, 1, RETRIES])
async def test_429_of_a_receiver_is_a_failure(replica, retries):
    replica.config = replace(CONFIG, retries=retries)

    outcome, letter = await receive(replica, START, FUNCTION, retries, has_slot=True)

    assert outcome.routing_key == "io.knative.lambda.response.error"
    assert not describe(letter, most_replays=CONFIG.most_replays).is_overflow


@pytest.mark.parametrize("retries", [0, RETRIES])
async def test_share_discards_no_outcome_whose_queue_refuses_it(replica, retries):
    replica.shares.update({DeadLetterQueue.WAITING: QueueUsage(lengths=Counter(acme=30_000))}, time.time())

    assert len(await receive(replica, OUTCOME, COMMANDS, retries)) == 1
    replica.metrics.count_discard.assert_not_called()
