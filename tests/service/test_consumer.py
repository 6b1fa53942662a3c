"""Tests the consumer program: its ingress, probes, metrics and settings."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from automation.errors import DependencyUnavailable, Saturated
from automation.functions.waiting_outcomes import WaitingOutcomes
from service.config.variables import SettingsError
from service.consumer import __main__ as consumer
from service.consumer.settings import read
from tests.service.clients import Client
from tests.service.messages import TRACE, binary, structured
from tests.service.server_process import RABBITMQ

REQUIRED_VARIABLES = RABBITMQ | {"EVENTS_QUEUE": "events", "SUBSCRIBER_URL": "http://service.test"}


async def test_event_is_queued_before_response(monkeypatch):
    take = AsyncMock(side_effect=[None, *[DependencyUnavailable("RabbitMQ did not take it")] * 2])
    monkeypatch.setattr(consumer.Ingress, "publish", take)
    client = Client(consumer.create_app(read(REQUIRED_VARIABLES)))

    assert [(await client.post_event(binary())).status_code for _ in range(2)] == [202, 503]
    assert take.await_args.args[0].attributes["id"] == "event-1"


@pytest.mark.parametrize("mode", [binary, structured])
async def test_small_and_large_events_get_the_same_response(monkeypatch, mode):
    monkeypatch.setattr(consumer.Ingress, "publish", publish := AsyncMock())
    client = Client(consumer.create_app(read(REQUIRED_VARIABLES)))
    events = [mode(data="x" * size, correlationid="order-17", traceparent=TRACE) for size in (1, 20_000)]

    small, large = [await client.post_event(event) for event in events]

    assert (small.status_code, dict(small.headers)) == (large.status_code, dict(large.headers))
    assert small.headers["x-correlation-id"] == "order-17"
    assert [call.args[0].body for call in publish.await_args_list] == [event["content"] for event in events]
    assert 'http_requests_total{method="POST",path="/",status="202"} 2.0' in await client.scrape()


async def test_small_and_large_events_get_the_same_429(monkeypatch):
    monkeypatch.setattr(consumer.Ingress, "publish", AsyncMock(side_effect=Saturated("the backlog is full")))
    client = Client(consumer.create_app(read(REQUIRED_VARIABLES)))
    events = [binary(data="x" * size, correlationid="order-17", traceparent=TRACE) for size in (1, 20_000)]

    small, large = [await client.post_event(event) for event in events]

    assert (small.status_code, small.headers["retry-after"]) == (429, "5")
    assert (small.json()["error"], dict(small.headers)) == (large.json()["error"], dict(large.headers))
    assert 'http_requests_total{method="POST",path="/",status="429"} 2.0' in await client.scrape()


async def test_probes_and_metrics_follow_dispatcher(monkeypatch):
    dispatcher, arguments = SimpleNamespace(consuming=True, in_flight=2, replicas=1, stalled_seconds=0), []
    dispatcher.describe_outcomes, dispatcher.deliveries = WaitingOutcomes, SimpleNamespace(outbox=None)
    monkeypatch.setattr(consumer, "Dispatcher", lambda *parts: arguments.extend(parts) or dispatcher)
    client, metrics = Client(consumer.create_app(read(REQUIRED_VARIABLES))), arguments[0].metrics
    value, delivered = metrics.registry.get_sample_value, {"receiver": "service", "outcome": "delivered"}
    assert (await client.status("/ready"), value("knative_lambda_consuming")) == (200, 1)
    assert value("knative_lambda_deliveries_total", delivered) == 0

    metrics.count_delivery("service", "delivered", 0.1)
    dispatcher.consuming, dispatcher.in_flight = False, 3

    assert "not consuming events from RabbitMQ" in (await client.get("/ready")).text
    assert (await client.status("/health"), value("knative_lambda_deliveries_under_way")) == (200, 3)
    assert value("knative_lambda_deliveries_total", delivered) == 1


def test_defaults_and_missing_settings():
    settings = read(REQUIRED_VARIABLES)

    assert (settings.route.prefetch, settings.route.retries, settings.exchange) == (10, 5, "cloud-events")
    assert settings.route.routes.namespace == "knative-lambda-dev"
    with pytest.raises(SettingsError) as raised:
        read({})
    assert {problem.partition(":")[0] for problem in raised.value.problems} == set(REQUIRED_VARIABLES)
