import pytest

from automation.consumer import Routes
from components.broker import Broker, BrokerArgs
from components.settings import EVENT_TYPES
from tests.components.declaring import declare, environment


@pytest.mark.parametrize("event_type", EVENT_TYPES)
def test_the_service_gets_every_event_that_it_serves(platform, event_type):
    spec = platform.inputs(f"platform-eventing-{event_type}-trigger")["spec"]

    # Of all PingSources it gets those of functions' schedules; others may be of somebody's own.
    ours = {"knativelambda": "schedule"} if event_type == "dev.knative.sources.ping" else {}
    assert spec["filter"] == {"attributes": {"type": event_type, **ours}}
    assert spec["subscriber"]["ref"]["name"] == "knative-lambda-builder"
    assert "delivery" not in spec, "its own would cost another dispatcher; the Broker's holds"


SERVICE = "http://knative-lambda-builder.knative-lambda-dev.svc.cluster.local"


def variables(platform, deployment):
    (container,) = platform.inputs(deployment)["spec"]["template"]["spec"]["containers"]
    return {each["name"]: each.get("value", "") for each in container["env"]}


@pytest.mark.parametrize("delivery", ["triggers", "amqp"])
@pytest.mark.parametrize("given", [{}, {"subscriberUri": "http://elsewhere.test/"}])
def test_events_that_functions_take_come_to_the_port_that_only_the_broker_reaches(given, delivery):
    platform = environment(eventingDelivery=delivery, **given)
    url = f"{SERVICE}:8082/foreign-events"

    if delivery == "triggers":
        trigger = platform.inputs("platform-eventing-foreign-events-trigger")
        assert trigger["spec"]["subscriber"] == {"uri": url}
    else:
        given = variables(platform, "platform-consumer-deployment")
        routes = Routes(
            service_url=given["SUBSCRIBER_URL"],
            service_types=frozenset({"some"}),
            foreign_events_url=given["FOREIGN_EVENTS_URL"],
        )
        assert [destination.url for destination in routes.of({"type": "order.paid"})] == [url]
    assert variables(platform, "platform-service-deployment")["BROKER_PORT"] == "8082"


def test_a_broker_alone_finds_the_same_port_but_for_a_service_elsewhere():
    def subscriber(**given):
        args = {"broker_name": "b", "rabbitmq_cluster": "r", "rabbitmq_namespace": "r", "event_types": ()}
        made = declare(lambda: Broker("b", BrokerArgs(namespace="ns", **args, **given)))
        return made.inputs("b-foreign-events-trigger")["spec"]["subscriber"]["uri"]

    assert subscriber() == "http://knative-lambda-builder.ns.svc.cluster.local:8082/foreign-events"
    assert subscriber(subscriber_uri="http://elsewhere.test/") == "http://elsewhere.test/foreign-events"


def test_events_that_functions_refuse_for_good_reach_the_dead_letter_sink(platform):
    spec = platform.inputs("platform-eventing-refused-trigger")["spec"]

    assert spec["filter"]["attributes"] == {
        "type": "io.knative.lambda.response.error",
        "deadletter": "true",
    }
    assert spec["subscriber"]["ref"]["name"] == "knative-lambda-dlq-handler"


def test_addresses_of_subscriber_and_dead_letter_sink_replace_services():
    """The dead letter sink knows whole letters only, and gets none of the events that functions refuse."""
    platform = environment(
        subscriberUri="http://127.0.0.1:1/", deadLetterUri="http://127.0.0.1:2/dead-letters"
    )
    names = {name for _, name, _ in platform.identities()}
    trigger = platform.inputs("platform-eventing-network.notifi.lambda.build.start-trigger")
    broker = platform.inputs("platform-eventing-broker")

    assert trigger["spec"]["subscriber"] == {"uri": "http://127.0.0.1:1/"}
    assert broker["spec"]["delivery"]["deadLetterSink"] == {"uri": "http://127.0.0.1:2/dead-letters"}
    assert platform.outputs["platform"]["dead_letter_sink"] == "http://127.0.0.1:2/dead-letters"
    assert not [name for name in names if name.startswith("platform-dead-letters")]
    assert "platform-eventing-refused-trigger" not in names
    assert "FUNCTION_REPORT_REFUSED" not in str(platform.inputs("platform-service-deployment"))


def test_answers_of_functions_reach_the_service_where_a_scheduler_waits_for_them(configured):
    for end in ("success", "error", "timeout"):
        event_type = f"io.knative.lambda.response.{end}"
        spec = configured.inputs(f"platform-eventing-{event_type}-trigger")["spec"]
        assert spec["filter"] == {"attributes": {"type": event_type}}
