"""The final outcome of a purged or expired dead letter reaches its receiver in both delivery modes."""

import asyncio
import datetime
import json

import aio_pika
import pytest

from automation.dead_letters.manager import EXPIRY_SECONDS
from automation.dead_letters.rabbitmq import to_pika_message
from components.manifests.function import START_EVENT
from components.manifests.rabbitmq_topology import DEAD_LETTERS, internal_queue
from tests.automation.dead_letters.test_dead_letters import binary, stored
from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.sinks import list_dead_letters
from tests.support.waiting import eventually


@pytest.fixture
def old_dead_letter(rabbit, vhost):
    """Stores an invocation that is not replayable, because a tenant cannot publish its content type."""

    async def store():
        stored_at = datetime.datetime.now(datetime.UTC) - datetime.timedelta(seconds=EXPIRY_SECONDS + 60)
        headers = {"content-type": "application/cloudevents-batch+json"}
        letter = binary(
            b"[]", headers, type=START_EVENT, subject="pay", thirdpartyid="acme", knativeerrorcode="500"
        )
        message = stored(letter, stored_at)
        url = f"amqp://guest:guest@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
        async with await aio_pika.connect(url) as connection:
            exchange = await (await connection.channel()).get_exchange(DEAD_LETTERS)
            await exchange.publish(to_pika_message(message), message.routing_key)

    asyncio.run(store())


@pytest.mark.parametrize("has_consumer", [False, True])
@pytest.mark.parametrize(
    ("path", "body", "ending"),
    [("/dlq/process", {}, "expired"), ("/api/dlq/purge", {"confirm": True}, "purged")],
)
def test_final_outcome_replaces_the_dead_letter(
    request, start, old_dead_letter, has_consumer, path, body, ending
):
    variables = {"REPLAY_INTERVAL_SECONDS": "300"}
    if has_consumer:
        subscriber = request.getfixturevalue("subscriber")
        request.getfixturevalue("replica")(SUBSCRIBER_TYPES="io.knative.lambda.response.error")
        variables["INTERNAL_QUEUE"] = internal_queue(ARGS.events_queue)
    else:
        taker = request.getfixturevalue("taker")
    sink = start(**variables)

    assert sink.api_request("POST", path, json=body).is_success

    # The consumer also asks for the outcome's subscribers, without a body.
    bodies = eventually(
        lambda: [seen[3] for seen in subscriber.seen if seen[3]] if has_consumer else [m.body for m in taker]
    )
    (outcome,) = map(json.loads, set(bodies))
    assert (outcome["invocationId"], outcome["willReplay"]) == ("e-1", False)
    assert ending in outcome["error"]["message"]
    assert list_dead_letters(sink)["total"] == 0
