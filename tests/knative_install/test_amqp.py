"""`kn-lambda env up` with `eventingDelivery: amqp`, which needs no programs of eventing-rabbitmq."""

import contextlib
import re
import shlex
import time

import pytest

from kn_lambda import Unavailable
from tests.docs.pages import blocks, read_page, section
from tests.infrastructure.layout import Layout
from tests.knative.installer import Installer
from tests.knative_install.fleet import SECONDS
from tests.knative_install.test_fleet import deploy, fleet, publish, tenant  # noqa: F401
from tests.support.waiting import eventually

pytestmark = pytest.mark.knative

CRASHING_PARSER = """\
import os


def handler(event):
    return os.environ.get("FIXED") or os._exit(3)
"""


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


def test_parser_that_always_crashes_is_cheap_and_reported(fleet, tenant):  # noqa: F811
    name, spec, events, pod_counts = f"{tenant}/parser", {"on": ["block.mined"]}, [], []
    fleet.client.deploy(name, CRASHING_PARSER, spec=spec)

    def stream(blocks):
        """Publish a block a second, and return the number of restarts so far."""
        for _ in range(blocks):
            next_at = time.monotonic() + 1
            events.append(publish(fleet, tenant))
            pod_counts.append(len(pods := fleet.list_instances(tenant)))
            time.sleep(max(0, next_at - time.monotonic()))
        return sum(
            each["restartCount"] for pod in pods for each in pod["status"].get("containerStatuses", ())
        )

    early_restarts, restarts = stream(120), stream(60)

    selector = f"--selector=third-party-id={tenant},serving.knative.dev/revision"
    log = fleet.kubectl("logs", selector, "--container=queue-proxy", "--tail=-1")
    refusals = sum("reverse proxying" in line and "connection refused" in line for line in log.splitlines())
    assert refusals <= 2 * len(events)
    assert max(pod_counts) <= 2
    assert restarts - early_restarts <= 2  # A minute may include the end of one restart, and the next.
    assert fleet.read_conditions(name)["Crashing"] == "the function keeps crashing: exit code 3"

    fleet.client.deploy(name, CRASHING_PARSER, spec=spec | {"env": {"FIXED": "ok"}})
    assert "Crashing" not in fleet.read_conditions(name)
    eventually(lambda: {each["event"]["id"] for each in fleet.outcomes if each["succeeded"]} >= {*events}, 90)


def test_events_arrive_after_rabbitmq_has_lost_its_data(fleet, tenant):  # noqa: F811
    kubectl, events = Installer(Layout.from_environment()).kubectl, set()
    pod = ("--namespace=rabbitmq-dev", "pod/rabbitmq-cluster-dev-server-0")
    (restart,) = blocks(section(read_page("operations/disaster-recovery.md"), "## Restore RabbitMQ"), "sh")
    deploy(fleet, tenant)

    def is_delivering():
        with contextlib.suppress(Unavailable):
            events.add(publish(fleet, tenant))
        return any(outcome["event"]["id"] in events for outcome in fleet.outcomes)

    for command in ("stop_app", "reset"):
        kubectl("exec", *pod, "--container=rabbitmq", "--", "rabbitmqctl", command)
    kubectl("delete", *pod, "--grace-period=1")  # Its preStop hook would wait for the stopped node.

    eventually(is_delivering, SECONDS)
    kubectl(*shlex.split(restart)[1:])
    kubectl(*shlex.split(restart.replace("restart", "status"))[1:], f"--timeout={SECONDS}s")
