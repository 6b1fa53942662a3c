"""`env up` checks the present state of the image and of the control plane, not the stack's record."""

import copy
from types import SimpleNamespace

import pytest

from engine.cli.exit_codes import CliError
from installer import readiness
from installer.service_image import ImageBuild
from kn_common.kubernetes_client.rest import Forbidden, NotFound
from tests.support.tinyserver import Response, TinyServer

IMAGE = f"registry.test/builder:1@sha256:{'a' * 64}"
JOB = "/apis/batch/v1/namespaces/own/jobs/build"
POD = "/api/v1/namespaces/own/pods/check"
DEPLOYMENT = "/apis/apps/v1/namespaces/own/deployments/knative-lambda-builder"
SPEC = {"template": {"spec": {"nodeSelector": {"kubernetes.io/arch": "arm64"}}}}
RESOURCES = [
    {"urn": "image", "type": "knative-lambda:components:ServiceImage", "outputs": {"image": IMAGE}},
    {
        "urn": "job",
        "type": "kubernetes:batch/v1:Job",
        "parent": "image",
        "id": "own/build",
        "inputs": {"spec": SPEC},
    },
]


class Client:
    """Returns an object's next status at each request, and then repeats the last one."""

    def __init__(self, statuses):
        self.statuses, self.pods = copy.deepcopy(statuses), []

    def get(self, path):
        if not (statuses := self.statuses.get(path)):
            raise NotFound(404, "NotFound", path)
        return {"metadata": {"uid": "1"}, "status": statuses.pop(0) if statuses[1:] else statuses[0]}

    def create(self, path, pod):
        self.pods.append(pod)
        return {"metadata": {"name": "check"}}

    def delete(self, path, options):
        del self.statuses[path]

    def pages(self, path, **selectors):
        return []


def find_build(client, resources=RESOURCES):
    return ImageBuild.find(SimpleNamespace(client=client), resources)


def waiting(reason, **fields):
    return {"phase": "Pending", "containerStatuses": [{"state": {"waiting": {"reason": reason, **fields}}}]}


@pytest.mark.parametrize(
    ("last_status", "error"),
    [
        ({"phase": "Succeeded"}, ""),
        (waiting("ErrImagePull", message="not found"), "not found"),
        (waiting("ImagePullBackOff"), "ImagePullBackOff"),
        (waiting("ContainerCreating"), ""),
    ],
)
def test_image_is_lost_if_a_node_cannot_pull_it(last_status, error):
    client = Client({JOB: [{}], POD: [{"phase": "Pending"}, last_status]})

    assert find_build(client).find_pull_error(sleep=lambda _: None) == error

    (container,) = client.pods[0]["spec"]["containers"]
    assert (container["image"], container["imagePullPolicy"]) == (IMAGE, "Always")
    assert client.pods[0]["spec"]["nodeSelector"] == {"kubernetes.io/arch": "arm64"}
    assert POD not in client.statuses


def test_rejected_pod_does_not_stop_the_update():
    def reject(path, pod):
        raise Forbidden(403, "Forbidden", "exceeded quota")

    client = Client({JOB: [{}]})
    client.create = reject

    assert find_build(client).find_pull_error() == ""


def test_stack_with_its_own_image_has_no_build():
    assert find_build(Client({}), RESOURCES[1:]) is None


def test_running_build_is_kept_only_if_it_is_still_declared():
    client = Client({JOB: [{"active": 1}] * 3 + [{"succeeded": 1}]})
    build = find_build(client)

    assert build.is_running()
    assert [build.is_declared_in([{"kind": "Job", "spec": spec}]) for spec in (SPEC, {})] == [True, False]
    build.wait(sleep=lambda _: None)
    assert client.statuses[JOB] == [{"succeeded": 1}]


def test_waits_for_a_ready_pod():
    lines, client = [], Client({DEPLOYMENT: [{}, {}, {"availableReplicas": 1}]})

    readiness.wait_for_control_plane(client, "own", lines.append, sleep=lambda _: None)

    assert lines == ["Waiting up to 120 s for the control plane"]


@pytest.mark.parametrize(
    ("statuses", "message"),
    [({DEPLOYMENT: [{}]}, "no pod of the control plane is ready"), ({}, "is missing; .* with --refresh")],
)
def test_control_plane_that_does_not_run_is_an_error(statuses, message):
    with pytest.raises(CliError, match=message):
        readiness.wait_for_control_plane(Client(statuses), "own", lambda _: None, sleep=lambda _: None)


@pytest.mark.parametrize(
    ("status", "state", "problem"),
    [(200, "ok", ""), (200, "no response", "storage: no response"), (503, "ok", "GET /ready returned 503")],
)
def test_only_a_ready_response_counts(monkeypatch, status, state, problem):
    with TinyServer() as server:
        server.answers.append(Response(status, {"dependencies": {"storage": state}}))
        tunnel = SimpleNamespace(url=server.url, close=lambda: None)
        monkeypatch.setattr(readiness, "Tunnel", lambda kube, notify, target: tunnel)

        assert readiness.request_readiness({}) == problem
