"""Tests for a run's Job when its node is unreachable."""

import uuid
from collections.abc import Iterator

import pytest

from automation.functions.job_status import has_unreachable_pod, job_end
from components.manifests import job_run
from components.manifests.function import FunctionArgs
from tests.cluster.server import Server
from tests.support.waiting import eventually


@pytest.fixture
def namespace(real_kubeconfig: str) -> Iterator[tuple[Server, str]]:
    server, name = Server(real_kubeconfig), f"silent-{uuid.uuid4().hex[:8]}"
    server.create_namespace(name)
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "lambda-tp-p"}}
    server.call(f"/api/v1/namespaces/{name}/serviceaccounts", account)
    try:
        yield server, name
    finally:
        for pod in server.call(f"/api/v1/namespaces/{name}/pods")["items"]:
            server.delete(f"/api/v1/namespaces/{name}/pods/{pod['metadata']['name']}?gracePeriodSeconds=0")
        server.delete(f"/api/v1/namespaces/{name}")


def test_run_fails_when_pod_cannot_be_terminated(namespace: tuple[Server, str]) -> None:
    server, name = namespace
    function = FunctionArgs(
        function_name="lambda-tp-p",
        namespace=name,
        third_party_id="tp",
        parser_id="p",
        image="registry.test/i:1",
        broker="broker",
        broker_url="http://broker",
    )
    job = job_run.job(
        job_run.RunArgs(
            name="run",
            run_id="r",
            function=function,
            event="{}",
            number=1,
            last=3,
            asked_at="",
            timeout_seconds=60,
            cpu="1",
            memory="1Gi",
            monitor_image="registry.test/m:1",
        )
    )
    job["spec"]["template"]["spec"]["nodeName"] = "nobody"
    jobs, pods = f"/apis/batch/v1/namespaces/{name}/jobs", f"/api/v1/namespaces/{name}/pods"
    server.call(jobs, job)
    (pod,) = eventually(lambda: server.call(pods)["items"])

    server.delete(f"{pods}/{pod['metadata']['name']}")  # as Kubernetes does after five minutes

    assert eventually(lambda: job_end(server.call(f"{jobs}/run")))["reason"] == "BackoffLimitExceeded"
    assert has_unreachable_pod(server.call(f"{jobs}/run"))
    assert server.call(pods)["items"], "nobody has ended it"
