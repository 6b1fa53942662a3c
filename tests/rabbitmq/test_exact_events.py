"""Sends generated values and attributes through the consumer, and compares what arrives."""

import asyncio

from tests.rabbitmq.chain import SPEC, start_chain
from tests.support.values import ECHOES, TYPES, Sender, generate_values


async def test_events_arrive_as_they_were_sent(rabbit, tmp_path, monkeypatch):
    async with start_chain(rabbit, tmp_path, monkeypatch) as chain:
        environment = chain.environment
        deploy, spec = environment.background_client.deploy, SPEC | {"on": TYPES}
        await asyncio.to_thread(deploy, "acme/python", ECHOES["python"], spec=spec)
        await chain.wait_for_subscriber("acme/python", TYPES[0])

        def list_outcomes():
            return [outcome for outcomes in list(chain.outcomes.values()) for outcome in outcomes]

        sender = Sender(environment.client, chain.url, chain.token, ["python"], list_outcomes)
        await asyncio.to_thread(sender.check_all, generate_values())
