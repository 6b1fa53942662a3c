"""A function's kind follows its code and its specification, and the platform's paths follow its kind."""

import pytest

from automation.errors import InvalidEvent, ReplicaOutdated
from automation.events.configuration import Configuration, Durable
from components.manifests.function import METRICS_PATH
from tests.automation.builds.test_named_handlers import built, called

FLASK = b"app = Flask(__name__)\n"
OF_EVENTS = ("/health", None)
OF_WEB = ("/_knative-lambda/health", "/_knative-lambda/metrics")


def paths(world):
    template = world.cluster.the("Service")["spec"]["template"]
    probe = template["spec"]["containers"][0]["readinessProbe"]
    return probe["httpGet"]["path"], template["metadata"]["annotations"].get(METRICS_PATH)


async def test_the_kind_is_that_of_each_revisions_code(world):
    assert (await built(world, world.build_start()), paths(world)) == ("parser.handler", OF_EVENTS)
    world.ready()
    world.put(FLASK)

    assert (await built(world, world.build_start()), paths(world)) == ("web:parser.app", OF_WEB)
    await world.send(world.function_deploy(has_source=False, handler="parser.app"))
    assert called(world) == "web:parser.app"
    await world.send(world.rollback())
    assert (called(world), paths(world)) == ("parser.handler", OF_EVENTS)


async def test_a_handler_answers_requests_by_a_word_without_a_build(world):
    await world.deploy()

    await world.send(world.function_deploy(has_source=False, configuration=Configuration(http=True)))

    assert (called(world), paths(world)) == ("web:parser.handler", OF_WEB)


async def test_a_durable_function_answers_no_requests(world):
    both = Configuration(http=True, durable=Durable())

    with pytest.raises(InvalidEvent, match="a durable function answers no requests"):
        await world.send(world.function_deploy(configuration=both))


async def test_a_web_application_waits_for_the_end_of_an_upgrade(world):
    world.services.earlier = "knative-lambda-builder-1"
    world.put(FLASK)

    with pytest.raises(ReplicaOutdated, match="a web application: the service's pod"):
        await world.send(world.build_start())
