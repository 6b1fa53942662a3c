"""Tests that invocations published to RabbitMQ run, wherever their content type is set."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.knative import PROGRAMS, Broker
from tests.rabbitmq.test_knative_eventing import trigger_for_type
from tests.runtimes.process import FunctionProcess
from tests.runtimes.toolchains import toolchains

START = "network.notifi.lambda.parser.start"
EVENT = {"ce-specversion": "1.0", "ce-source": "network.notifi.acme", "ce-subject": "p1", "ce-type": START}
FOLDER = Path(os.environ.get(PROGRAMS, "/nowhere"))
JSON = "application/json"
CONTENT_TYPE_LOCATIONS = {
    "property": ({}, {"content_type": JSON}),
    "header": ({"content-type": JSON}, {}),
    "both": ({"content-type": JSON}, {"content_type": JSON}),
    "nowhere": ({}, {}),
}


@pytest.fixture(scope="module", params=["python", "nodejs", "go"])
def function(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[FunctionProcess]:
    runtime = toolchains(tmp_path_factory.mktemp("runtimes"), [])[request.param]
    if runtime.missing():
        pytest.skip(runtime.missing())
    function = runtime.start("actions", {})
    try:
        yield function.started()
    finally:
        function.close()


@pytest.fixture
def triggers(rabbit, vhost, function, tmp_path) -> Iterator[None]:
    """Knative's source, ingress and dispatcher bring events to the function."""
    (tmp_path / "logs").mkdir()
    broker = Broker(rabbit, vhost, FOLDER, tmp_path / "logs")
    try:
        once = {"retry": 1, "backoffPolicy": "linear", "backoffDelay": "PT1S", "timeout": "PT30S"}
        broker.deliver(once, "http://127.0.0.1:1")
        broker.subscribe(trigger_for_type("function", START), f"http://127.0.0.1:{function.port}")
        broker.consume_from(ARGS.events_queue)
        yield
    finally:
        broker.close()


@pytest.fixture
def amqp(start, as_consumer, function) -> None:
    """The consumer without Knative brings events to the function."""
    start(**as_consumer, SUBSCRIBER_URL=f"http://127.0.0.1:{function.port}/")


WITH_KNATIVE = pytest.mark.skipif(
    not (FOLDER / "receive_adapter").exists(),
    reason=f"{PROGRAMS} names no folder with `receive_adapter` of eventing-rabbitmq",
)


@pytest.mark.parametrize("delivery", [pytest.param("triggers", marks=WITH_KNATIVE), "amqp"])
def test_runs_with_any_content_type_location(
    request: pytest.FixtureRequest, rabbit, vhost, function, delivery: str
) -> None:
    request.getfixturevalue(delivery)
    for number, (headers, properties) in enumerate(
        CONTENT_TYPE_LOCATIONS.values(), 1 if delivery == "amqp" else 11
    ):
        message = {
            "routing_key": START,
            "payload": json.dumps({"do": "log", "n": number}),
            "payload_encoding": "string",
            "properties": {"headers": {**EVENT, "ce-id": f"e-{number}", **headers}, **properties},
        }
        assert rabbit.call("POST", f"exchanges/{vhost}/cloud-events/publish", message)["routed"]

        assert function.wait_for_record(message="logged", n=number)
