"""Tests the consumer's timeouts, heartbeats and retry delays. tests/rabbitmq uses a real RabbitMQ."""

import asyncio
import itertools
import json
import time
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pamqp.frame
import pytest
from pamqp import commands, heartbeat

from automation.consumer.backlogs import Backlog
from automation.consumer.config import DispatcherConfig
from automation.consumer.delivery import Deliveries
from automation.consumer.dispatcher import Dispatcher
from automation.consumer.function_settings import FunctionSettings, FunctionSettingsCache
from automation.consumer.http_client import HttpResponse
from automation.consumer.intake import Intake
from automation.consumer.messages import event_attributes
from automation.consumer.received import MessageTasks, Received
from automation.consumer.replica import Replica
from automation.dead_letters import amqp_frames as frames
from automation.dead_letters.amqp_connection import AmqpConnection, PublishingBlocked
from automation.dead_letters.rabbitmq_connections import Server
from components.manifests.consumer import PREFETCH
from tests.automation.consumer.test_consumer import ROUTES, message, process
from tests.support.tinyserver import Response, TinyServer

pytestmark = pytest.mark.virtual_clock

CONFIG = DispatcherConfig(queue="events", routes=ROUTES)
LOGIN_RESPONSES = {
    "Connection.StartOk": commands.Connection.Tune(),
    "Connection.Open": commands.Connection.OpenOk(),
    "Channel.Open": commands.Channel.OpenOk(),
    "Confirm.Select": commands.Confirm.SelectOk(),
}


class SilentRabbitmq(asyncio.Protocol):
    """Accepts one login, and then sends nothing on its own."""

    def __init__(self):
        self.accepts_login, self.heartbeat_times = True, []

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        while data and self.accepts_login:
            size, channel, frame = pamqp.frame.unmarshal(data)
            data = data[size:]
            if frame.name == "Heartbeat":
                self.heartbeat_times.append(time.monotonic())
            elif frame.name == "ProtocolHeader":
                self.send(commands.Connection.Start(), channel)
            elif frame.name in LOGIN_RESPONSES:
                self.send(LOGIN_RESPONSES[frame.name], channel)

    def send(self, frame, channel=frames.CHANNEL):
        self.transport.write(pamqp.frame.marshal(frame, channel))


@pytest.fixture
async def rabbitmq(tmp_path):
    (guest := tmp_path / "guest").write_text("guest")
    rabbitmq = SilentRabbitmq()
    async with await asyncio.get_running_loop().create_server(lambda: rabbitmq, "127.0.0.1", 0) as listener:
        url = f"amqp://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
        rabbitmq.server = Server(url=url, username_file=guest, password_file=guest)
        yield rabbitmq
        rabbitmq.transport.abort()


@pytest.fixture
async def connection(rabbitmq):
    yield (connection := await AmqpConnection.open(rabbitmq.server))
    connection.abort("the test has ended")


def pauses_between(times):
    return [round(later - earlier, 2) for earlier, later in itertools.pairwise(times)]


def fail_repeatedly(error, count):
    """Return a coroutine function that raises `count` times and then succeeds, and the times of its calls."""
    times = []

    async def attempt(*arguments, **options):
        times.append(time.monotonic())
        if len(times) <= count:
            raise error

    return attempt, times


async def test_login_times_out(rabbitmq):
    rabbitmq.accepts_login, started_at = False, time.monotonic()

    with pytest.raises(TimeoutError):
        await AmqpConnection.open(rabbitmq.server)

    assert time.monotonic() - started_at == pytest.approx(5, abs=0.1)


async def test_connection_closes_after_three_missed_heartbeats(connection):
    started_at = time.monotonic()

    assert await connection.closed == "RabbitMQ stopped sending heartbeats"
    assert time.monotonic() - started_at == pytest.approx(30, abs=1.1)


async def test_heartbeats_keep_an_idle_connection_open(connection, rabbitmq):
    for _ in range(4):
        await asyncio.sleep(10)
        rabbitmq.send(heartbeat.Heartbeat(), channel=0)

    assert not connection.closed.done()
    assert set(pauses_between(rabbitmq.heartbeat_times)) == {5}


async def test_method_without_response_closes_the_connection(connection, rabbitmq):
    started_at = time.monotonic()
    asyncio.get_running_loop().call_later(15, rabbitmq.send, heartbeat.Heartbeat(), 0)

    with pytest.raises(TimeoutError):
        await connection.call(commands.Queue.Declare(queue="events"))

    assert time.monotonic() - started_at == pytest.approx(30, abs=0.1)
    assert await connection.closed == "no response to Queue.Declare"


async def test_unconfirmed_event_closes_the_connection(connection, rabbitmq):
    confirmed = connection.publish(message(), "events")
    await asyncio.sleep(4)
    rabbitmq.send(commands.Basic.Ack(1))
    await confirmed
    started_at = time.monotonic()

    with pytest.raises(ConnectionError, match="did not confirm an event within 5 seconds"):
        await connection.publish(message(), "events")

    assert time.monotonic() - started_at == pytest.approx(5, abs=1.1)


async def test_dispatcher_reconnects_with_backoff(monkeypatch):
    connect, times = fail_repeatedly(ConnectionRefusedError(), 100)
    monkeypatch.setattr(AmqpConnection, "open", connect)
    dispatcher = Dispatcher(Replica(Mock(), CONFIG, Mock()))
    asyncio.get_running_loop().call_later(100, dispatcher.stop)

    await dispatcher.run(grace_seconds=10)

    assert pauses_between(times) == [1, 2, 4, 8, 16, 30, 30]


@pytest.mark.parametrize("status", [503, 400], ids=["retry", "dead letter"])
async def test_publishing_is_tried_with_backoff_while_rabbitmq_is_unreachable(status):
    publish, times = fail_repeatedly(ConnectionError("reset"), 7)

    with TinyServer() as subscriber:
        subscriber.handler = lambda request: Response(status)
        routes = replace(ROUTES, service_url=subscriber.url, service_types=frozenset())
        await process(message(), routes, Mock(publish=publish))

    assert pauses_between(times) == [1, 2, 4, 8, 16, 30, 30]


async def test_alarm_fails_publications_at_once_and_keeps_the_connection(connection, rabbitmq):
    unconfirmed = connection.publish(message(), "events")
    rabbitmq.send(commands.Connection.Blocked("low on memory"), channel=0)

    with pytest.raises(PublishingBlocked, match="low on memory"):
        await unconfirmed
    await asyncio.sleep(20)
    with pytest.raises(PublishingBlocked):
        connection.publish(message(), "events")
    rabbitmq.send(commands.Connection.Unblocked(), channel=0)
    await asyncio.sleep(1)
    confirmed = connection.publish(message(), "events")
    rabbitmq.send(commands.Basic.Ack(1))
    rabbitmq.send(commands.Basic.Ack(2))

    await confirmed


def settings_response(concurrency):
    return HttpResponse(200, {}, json.dumps({"concurrency": concurrency, "durable": False}).encode())


@pytest.mark.parametrize(
    ("first_response", "seconds", "concurrency", "reads"),
    [
        pytest.param(settings_response(1), 14, 1, 1, id="fresh"),
        pytest.param(settings_response(1), 16, 1, 2, id="used while it is read again"),
        pytest.param(settings_response(1), 76, 2, 2, id="too old to use"),
        pytest.param(HttpResponse(503, {}, b""), 0.5, FunctionSettings().concurrency, 1, id="unknown"),
        pytest.param(
            HttpResponse(503, {}, b""), 1.5, FunctionSettings().concurrency, 2, id="unknown for long"
        ),
    ],
)
async def test_function_settings_expire(first_response, seconds, concurrency, reads):
    http = Mock(request=AsyncMock(side_effect=[first_response, settings_response(2)]))
    cache = FunctionSettingsCache(http)
    await cache.get("http://service.test/settings")
    await asyncio.sleep(seconds)

    settings = await cache.get("http://service.test/settings")
    await asyncio.sleep(0.1)

    assert settings.concurrency == concurrency
    assert http.request.await_count == reads


FULL = {"is_full": True, "is_overflowing": True}
LONG = {"size_bytes": CONFIG.backlog_bytes * 0.6}


@pytest.mark.parametrize(
    ("backlog", "events_per_second", "free_after_seconds", "delivered", "seconds"),
    [
        pytest.param(FULL, 100, 1, 30, 1, id="full"),
        pytest.param(FULL, 100, 10, 0, 3, id="no longer fast"),
        pytest.param(FULL, 99, 1, 0, 0, id="slow"),
        pytest.param(LONG, 100, 1, 25, 1, id="long"),
        pytest.param({"size_bytes": CONFIG.backlog_bytes * 0.4}, 100, 1, 0, 0, id="short"),
    ],
)
async def test_events_wait_only_for_a_fast_subscriber_with_a_long_backlog(
    backlog, events_per_second, free_after_seconds, delivered, seconds
):
    config = replace(CONFIG, routes=replace(ROUTES, service_types=frozenset()), prefetch=PREFETCH)
    replica, tasks = Replica(Mock(), config, Mock()), MessageTasks()
    replica.publisher, deliveries = AsyncMock(), Deliveries(replica)
    (destination,) = config.routes.destinations(event_attributes(message()))
    target = await deliveries.resolve(destination)
    replica.backlogs.replace([Backlog(subscriber=target.subscriber, **backlog)])
    slots, name = deliveries.slots, target.subscriber.name
    deliveries.deliver = AsyncMock(side_effect=lambda *arguments: slots.release(name))
    for _ in range(events_per_second):
        slots.try_acquire(name, target.limit)
        slots.release(name)
    while slots.try_acquire(name, target.limit):
        pass
    asyncio.get_running_loop().call_later(free_after_seconds, slots.release, name)
    intake, started_at = Intake(replica, deliveries, tasks), time.monotonic()

    for tag in range(30):
        intake.start(Received(Mock(closed=asyncio.Future()), "events", tag, message()))
    await asyncio.wait(tasks.running)

    assert time.monotonic() - started_at == pytest.approx(seconds, abs=0.1)
    assert deliveries.deliver.await_count == delivered
    assert replica.publisher.publish.await_count == 30 - delivered
