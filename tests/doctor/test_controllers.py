"""Tests that the doctor finds controllers whose pods run, but which process nothing."""

import pytest

from doctor.environment import check_objects
from doctor.operators import check_operators
from tests.doctor.test_checks import BROKER, SERVICE, cluster, format_findings, make_object, running

CONFIG = ("eventing.knative.dev/v1alpha1", "RabbitmqBrokerConfig")


def controllers(eventing, rabbitmq):
    return [
        running("knative-eventing/eventing-controller", f"controller:{eventing}"),
        running("knative-eventing/rabbitmq-broker-controller", f"controller:{rabbitmq}"),
    ]


@pytest.mark.parametrize(
    ("eventing", "rabbitmq", "state"),
    [
        ("1.23.0", "v1.22.1", "missing"),
        ("1.22.2", "v1.22.1", "ok"),
        ("1.22.2", "v1.23.0", "ok"),
        ("1.23.0", "v1.23.0", "ok"),
        ("1.23.0", "devel", "ok"),
    ],
)
def test_eventing_rabbitmq_must_not_be_older_than_its_service_account(eventing, rabbitmq, state):
    there = cluster(BROKER, CONFIG, deployments=controllers(eventing, rabbitmq))

    *_, finding = check_operators(there, frozenset({BROKER, CONFIG}))

    assert (finding.name, finding.state) == ("eventing-rabbitmq", state)
    assert ("knative-v1.23.0/rabbitmq-broker.yaml" in finding.remedy) == (state == "missing")


def test_broker_without_a_status_names_the_controller_of_its_class():
    broker, config = make_object("own/events", BROKER), make_object("own/events", CONFIG)
    deployments = [
        SERVICE | running("own/knative-lambda-builder", "builder"),
        *controllers("1.23.0", "1.23.0"),
    ]
    there = cluster(BROKER, CONFIG, deployments=deployments, brokers=[broker], rabbitmqbrokerconfigs=[config])

    assert format_findings(check_objects(there, [broker, config])) == (
        "missing: Broker events has no status, so its controller has not processed it"
        " → kubectl -n knative-eventing logs deployment/rabbitmq-broker-controller"
    )
