"""Updates, drains and a power loss, each under a stream of requests. No accepted event may be lost."""

import time

import pytest

from components.manifests import job_run
from tests.infrastructure.layout import NODE_NAME
from tests.infrastructure.workers import Worker
from tests.production.environment import NAMESPACE, SECONDS, WORKERS
from tests.production.stream import Stream
from tests.support.waiting import eventually

pytestmark = [pytest.mark.knative, pytest.mark.production]

UPDATE = ("env", "up", "--yes", "--skip-test")


@pytest.fixture(autouse=True)
def healthy_environment(environment):
    environment.wait_for_replicas()


def test_environment_can_be_updated(environment, workstation):
    stream = Stream(environment)

    with stream.sending():
        workstation.run(*UPDATE, "--refresh", "--expect-no-changes")
        workstation.run(*UPDATE, "--config=functionJobLimit=7")

    deployment = environment.server.call(
        f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/knative-lambda-builder"
    )
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert {"name": "FUNCTION_JOB_LIMIT", "value": "7"} in container["env"]
    assert stream.list_failures() == []


def test_rabbitmqctl_lists_the_queues_of_all_nodes(environment):
    for number in range(3):
        pod = ("--namespace=rabbitmq-prd", f"rabbitmq-cluster-prd-server-{number}", "--container=rabbitmq")
        assert "lambda-events-prd" in environment.kubectl("exec", *pod, "--", "rabbitmqctl", "list_queues")


@pytest.mark.parametrize("node", [f"node{number}" for number in WORKERS])
def test_drain_causes_no_failure(environment, workstation, node):
    def list_job_states():
        return {run["state"] for run in workstation.query("runs", "ls", "batch", "--output=json")}

    environment.move_instance("single", node)
    with environment.scheduling_on(node):
        workstation.run("invoke", "batch", "{}", "--job")
        eventually(lambda: environment.list_ready_pods("batch", job_run.RUN), SECONDS)
    stream = Stream(environment)

    with stream.sending():
        try:
            environment.kubectl(
                "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", f"--timeout={SECONDS}s"
            )
        finally:
            environment.kubectl("uncordon", node)
        environment.wait_for_replicas()

    assert stream.list_failures() == []
    eventually(lambda: stream.count_missing_schedules() == 0, 120)
    assert eventually(list_job_states, SECONDS, until={"succeeded", "failed"}.issuperset) == {"succeeded"}


def test_function_returns_after_a_power_loss(environment, workstation):
    worker = Worker(environment.layout, WORKERS[0])
    environment.move_instance("single", worker.name)
    environment.move_instance("front", NODE_NAME)
    stream = Stream(environment)

    try:
        with stream.sending():
            worker.power_off()
            eventually(lambda: not environment.list_nodes("single"), SECONDS)
            eventually(
                lambda: (
                    f"its node {worker.name} is not ready" in str(workstation.query("ls", "--output=json"))
                )
            )
            eventually(lambda: environment.list_nodes("single"), SECONDS)
            outage_seconds = time.time() - stream.started_at
            print(f"the function returned after {outage_seconds:.0f} s")  # noqa: T201
            eventually(lambda: stream.has_recovered(30), SECONDS)
        for command in (["doctor"], ["env", "doctor"]):
            assert f"the node {worker.name} is not ready" in workstation.run(*command, check=False)
    finally:
        worker.boot()

    environment.wait_for_replicas()
    assert outage_seconds < 90
