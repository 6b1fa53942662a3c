"""Follows the events of the Notifi guide from RabbitMQ's exchange to the scheduler's callback.

RabbitMQ, the consumer, the control plane and the function are real. The local platform replaces the cluster.
"""

import asyncio
import contextlib
import json

import aio_pika
import httpx
import pytest

from components.manifests.rabbitmq_topology import EVENTS, PUBLISHER_USER
from components.settings import EVENT_TYPES, RESPONSES
from kn_common.ports import reserve_port
from local.client import presign
from local.emulator.addresses import NAMESPACE
from local.processes import Session
from tests.docs.pages import blocks, read_page
from tests.e2e.conftest import Scheduler
from tests.rabbitmq.conftest import PASSWORD
from tests.support.waiting import eventually_async

GUIDE = read_page("guides/notifi.md")


@pytest.fixture
async def scheduler():
    scheduler = Scheduler()
    await scheduler.start()
    yield scheduler
    await scheduler.stop()


@pytest.fixture
async def platform(isolation, scheduler, replica, tmp_path):
    """A local platform whose events all go through the consumer."""
    async with contextlib.AsyncExitStack() as stack:
        port = stack.enter_context(reserve_port())
        variables = {
            "BROKER_URL": f"http://127.0.0.1:{port}",
            "FUNCTION_NOTIFI_NAMESPACE": "notifi",
            "SCHEDULER_URL": scheduler.url,
            "TENANT_ISOLATION": isolation,
        }
        session = Session(data=tmp_path / "run", cache=tmp_path / "cache", service_environment=variables)
        stack.push_async_callback(session.stop)
        addresses = await session.start()
        replica(
            PORT=str(port),
            SUBSCRIBER_URL=f"{addresses.service}/",
            SUBSCRIBER_TYPES=",".join((*EVENT_TYPES, *RESPONSES)),
            FUNCTION_URL=addresses.gateway.replace("127.0.0.1", f"{{name}}.{NAMESPACE}.localhost"),
            DELIVERY_RETRIES="12",
            TENANT_ISOLATION=isolation,
        )
        yield session


@pytest.fixture
async def exchange(rabbit, vhost):
    """The exchange for events, with the scheduler's permissions."""
    url = f"amqp://{PUBLISHER_USER}:{PASSWORD}@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
    async with await aio_pika.connect(url) as connection:
        yield await (await connection.channel()).get_exchange(EVENTS, ensure=False)


@pytest.mark.parametrize(("isolation", "folder"), [("false", "global"), ("true", "third-party/acme")])
async def test_scheduler_builds_and_runs_a_parser(platform, exchange, scheduler, look, folder):
    _, list_dead_letters = look

    async def request_callback(event):
        message = aio_pika.Message(
            json.dumps(event).encode(),
            content_type="application/cloudevents+json",
            delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
        )
        scheduler.failures_left = 1
        await exchange.publish(message, event["type"])
        await eventually_async(scheduler.callbacks.qsize, 300, describe=list_dead_letters)
        return scheduler.callbacks.get_nowait()

    (code,) = blocks(GUIDE, "python")
    build_start, build_result, parser_start, parser_result = map(json.loads, blocks(GUIDE, "json"))
    url = presign(platform.addresses, "PUT", f"/{folder}/parser/blocks/parser.py")
    (await asyncio.to_thread(httpx.put, url, content=code, timeout=60, trust_env=False)).raise_for_status()

    assert await request_callback(build_start) == build_result
    assert await request_callback(parser_start) == parser_result

    invalid_data = {"contextId": "run-2", "parameters": {"blockId": "latest"}}
    failure = await request_callback(parser_start | {"id": "event-3", "data": invalid_data})
    assert (failure["contextId"], failure["succeeded"]) == ("run-2", False)
    assert failure["errorMessage"].startswith("ValueError")
