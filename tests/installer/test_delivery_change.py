"""Tests which changes of the delivery mode `env up` accepts."""

import pytest

from engine.cli.exit_codes import CliError
from installer.delivery_change import check_delivery_change

BROKER = {"inputs": {"kind": "Broker", "metadata": {"name": "broker"}}}
CONSUMER = {"inputs": {"kind": "Deployment", "metadata": {"name": "knative-lambda-consumer"}}}
COMPONENT = {"type": "knative-lambda:index:Platform"}


@pytest.mark.parametrize(
    ("resources", "mode", "switch"),
    [
        ([], "amqp", ""),
        ([BROKER], "", ""),
        ([BROKER], "amqp", "true"),
        ([CONSUMER], "AMQP", ""),
        ([CONSUMER], "amqp", "true"),
        *(
            ([BROKER, CONSUMER], mode, switch)
            for mode in ("amqp", "triggers")
            for switch in ("true", "false")
        ),
    ],
)
def test_accepts_the_documented_steps(resources, mode, switch):
    assert check_delivery_change([COMPONENT, *resources], mode, switch) is None


@pytest.mark.parametrize(
    ("resource", "mode", "switch", "remedy"),
    [
        (BROKER, "amqp", "", "add --config eventingSwitch=true"),
        (BROKER, "amqp", "false", "add --config eventingSwitch=true"),
        (CONSUMER, "", "", "first update with --config eventingDelivery=amqp"),
        (CONSUMER, "triggers", "true", "first update with --config eventingDelivery=amqp"),
    ],
)
def test_rejects_a_skipped_step(resource, mode, switch, remedy):
    with pytest.raises(CliError, match=remedy):
        check_delivery_change([resource], mode, switch)
