"""`kn-lambda env up` with `eventingDelivery: amqp`, which needs no programs of eventing-rabbitmq."""

import re

import pytest

pytestmark = pytest.mark.knative


def test_one_command_ends_with_a_response(workstation, installation, empty_cluster):
    assert re.findall(r"^ok +(\w+)", installation, re.M)[-6:] == [
        "deploy",
        "invoke",
        "event",
        "logs",
        "network",
        "delete",
    ]
    assert "no functions found" in workstation.run("ls")
    assert not empty_cluster.exists("/api/v1/namespaces/knative-eventing")


def test_refresh_finds_no_change(workstation, installation):
    output = workstation.run("env", "up", "--yes", "--skip-test", "--refresh", "--expect-no-changes")

    assert "The environment is ready" in output
