"""The consumer delivers to a default name only if it cannot be another function's."""

from dataclasses import replace
from unittest.mock import AsyncMock

from automation.consumer.backlogs import Backlog, Subscriber
from automation.consumer.delivery import Deliveries
from automation.consumer.messages import read_progress
from automation.events.model import FunctionId
from components.manifests.function import START_EVENT, start_source
from components.manifests.rabbitmq_topology import ORDERED_EVENTS
from tests.automation.colliding_ids import PRODUCTION
from tests.automation.consumer.test_consumer import ROUTES, create_replica, message, process
from tests.automation.tables import cases
from tests.support.tinyserver import Response, TinyServer

SETTINGS = {"concurrency": 10, "durable": False}
FALLBACK = PRODUCTION.renamed().name


@cases(
    default=(PRODUCTION, Response(200, SETTINGS), PRODUCTION.name),
    renamed=(PRODUCTION, Response(200, SETTINGS | {"renamed_to": FALLBACK}), FALLBACK),
    no_such_function=(PRODUCTION, Response(404), FALLBACK),
    unavailable=(PRODUCTION, Response(503), None),
    saturated=(PRODUCTION, Response(429), None),
    plain_name=(FunctionId("acme", "hello"), Response(503), "lambda-acme-hello"),
)
async def test_name_that_receives_an_event(function, settings, name):
    attributes = {"type": START_EVENT, "source": start_source(function.third_party_id)}
    headers = {f"ce-{key}": value for key, value in (attributes | {"subject": function.parser_id}).items()}
    paths, publisher = [], AsyncMock()

    def respond(request):
        paths.append(request.path)
        return settings if request.method == "GET" else Response(204)

    with TinyServer() as server:
        server.handler = respond
        urls = {"custom_events_url": server.url, "function_url": f"{server.url}/{{name}}"}
        routes = replace(ROUTES, service_url=server.url, **urls)
        await process(message(headers=headers), routes, publisher)

    assert [path for path in paths if path.startswith("/lambda-")] == ([f"/{name}"] if name else [])
    postponed = [read_progress(call.args[0], 0).retries for call in publisher.publish.call_args_list]
    assert postponed == ([] if name else [0])


async def test_event_of_a_renamed_ordered_function_stays_out_of_the_queue_of_its_default_name():
    own, other = (
        Subscriber(ORDERED_EVENTS + FALLBACK, PRODUCTION),
        Subscriber(ORDERED_EVENTS + PRODUCTION.name, FunctionId("other", "parser")),
    )
    publisher = AsyncMock()
    with TinyServer() as server:
        server.handler = lambda _: Response(200, SETTINGS | {"renamed_to": FALLBACK, "ordered": True})
        urls = {"custom_events_url": server.url, "function_url": f"{server.url}/{{name}}"}
        routes = replace(ROUTES, service_url=server.url, **urls)
        replica = create_replica(routes, publisher)
        replica.backlogs.replace([Backlog(subscriber=own), Backlog(subscriber=other)])
        deliveries = Deliveries(replica)
        target = await deliveries.resolve(routes.function_destination(PRODUCTION))
        assert await deliveries.skip(message(), target)
        deliveries.close()

    assert publisher.publish.call_args.args[0].routing_key == replica.queues.backlog(own.name)
