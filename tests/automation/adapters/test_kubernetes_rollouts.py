"""Functions' Services and pods, read from an API server."""

import contextlib

import pytest

from automation.adapters.kubernetes import KubernetesRollouts
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from components.manifests.function import MIN_SCALE, PENDING, ROLLOUT
from components.manifests.metadata import function_labels, platform_labels
from kubernetes_client.kubeconfig import Source, connect
from kubernetes_client.rest import Client
from tests.automation.environments import settings


def test_a_cluster_that_cannot_be_reached_is_an_unavailable_dependency(tmp_path):
    functions = KubernetesRollouts(settings(kubeconfig=str(tmp_path / "absent")))

    with pytest.raises(DependencyUnavailable):
        functions.pending()
    functions.close()


def test_services_with_a_pending_rollout_are_listed(cluster, put):
    spec = {"template": {"spec": {"containers": [{"image": "registry.test/x"}]}}}
    for name, rollout in (("lambda-acme-new", {ROLLOUT: PENDING}), ("lambda-acme-old", {})):
        labels = {"metadata": {"labels": function_labels("acme", name, "function") | rollout}}
        put("serving.knative.dev/v1", "services", "Service", name, spec=spec, **labels)
    functions = KubernetesRollouts(cluster)

    assert [one["metadata"]["name"] for one in functions.pending()] == ["lambda-acme-new"]
    assert functions.service(FunctionId("acme", "old"))["metadata"]["name"] == "lambda-acme-old"
    assert functions.service(FunctionId("acme", "nobody")) is None
    functions.close()


@pytest.mark.parametrize(
    ("ports", "phase", "lacks"),
    [
        (["http"], "Running", {"durable", "broker"}),
        (["http"], "Failed", set()),
        (["http", "durable"], "Running", {"broker"}),
        (["http", "durable", "broker"], "Running", set()),
    ],
)
def test_replicas_that_cannot_read_newer_records_are_told_by_their_ports(cluster, put, ports, phase, lacks):
    container = {"name": "service", "image": "registry.test/x"}
    container["ports"] = [{"name": name, "containerPort": 8080 + i} for i, name in enumerate(ports)]
    meta, status = {"labels": platform_labels("service")}, {"phase": phase}
    put("v1", "pods", "Pod", "replica", metadata=meta, spec={"containers": [container]}, status=status)
    functions = KubernetesRollouts(cluster)

    assert {port for port in ("durable", "broker") if functions.earlier_replica(port) == "replica"} == lacks
    functions.close()


def test_revisions_at_rest_keep_no_pods(cluster, put):
    spec = {"containers": [{"image": "registry.test/x"}]}
    labels = function_labels("acme", "sum", "function")
    for name, least in (("sum-1", "2"), ("sum-2", "2"), ("sum-3", "0")):
        meta = {"labels": labels, "annotations": {MIN_SCALE: least}}
        put("serving.knative.dev/v1", "revisions", "Revision", name, metadata=meta, spec=spec)
    functions = KubernetesRollouts(cluster)

    functions.rest(FunctionId("acme", "sum"), {"sum-1", "sum-3"})

    with contextlib.closing(Client(lambda: connect(Source(kubeconfig=cluster.kubeconfig)))) as client:
        found = client.list(f"/apis/serving.knative.dev/v1/namespaces/{cluster.namespace}/revisions")["items"]
    assert {one["metadata"]["name"]: one["metadata"]["annotations"][MIN_SCALE] for one in found} == {
        "sum-1": "0",
        "sum-2": "2",
        "sum-3": "0",
    }
    functions.close()
