"""Tests for admission policies on a real API server.

The namespace has a random name and no Pod Security level, so only these policies reject pods.
All pods but one are dry runs. That one is deleted with the namespace.
"""

import copy
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from components.manifests.function import FunctionArgs
from components.manifests.job_run import RunArgs
from components.manifests.job_run import job as run_job
from components.manifests.mesh import LINKERD, MESHES
from engine import Engine, FileBackend
from engine.kubernetes import KubernetesProviders
from tests.cluster.conftest import guards
from tests.cluster.pods import (
    build_objects,
    changed,
    function_objects,
    relabelled,
    rescan_objects,
    schedule_objects,
    with_linkerd,
)
from tests.cluster.server import Manifest, RequestRejected, Server, rejection_message
from tests.support.waiting import eventually


def of_first(change: Callable[[Manifest], object]) -> Callable[[Manifest], object]:
    return lambda spec: change(spec["containers"][0])


def of_second(change: Callable[[Manifest], object]) -> Callable[[Manifest], object]:
    return lambda spec: change(spec["containers"][1])


def security(**values: Any) -> Callable[[Manifest], object]:
    return lambda container: container["securityContext"].update(values)


def add_volume(**source: Any) -> Callable[[Manifest], object]:
    return lambda spec: spec["volumes"].append({"name": "extra", **source})


def init_container(spec: Manifest) -> None:
    extra = {**copy.deepcopy(spec["containers"][0]), "name": "first", "image": "registry.evil/x:1"}
    spec["initContainers"] = [{key: value for key, value in extra.items() if key != "readinessProbe"}]


FUNCTION, BUILD = "function", "build"
TOKEN = {"sources": [{"serviceAccountToken": {"path": "token"}}]}
REJECTED = [
    pytest.param(
        FUNCTION,
        lambda spec: spec.update(hostNetwork=True, hostIPC=True),
        "function pod: host namespaces: hostNetwork, hostIPC; host namespaces are not allowed; remove",
        id="host-namespaces",
    ),
    pytest.param(
        BUILD, lambda spec: spec.update(hostPID=True), "host namespaces: hostPID;", id="build-host-pid"
    ),
    pytest.param(
        FUNCTION,
        add_volume(hostPath={"path": "/var/run"}),
        "hostPath volumes: extra=/var/run; hostPath volumes are not allowed; use an emptyDir",
        id="host-path",
    ),
    pytest.param(
        BUILD,
        add_volume(hostPath={"path": "/"}),
        "build pod: hostPath volumes: extra=/;",
        id="build-host-path",
    ),
    pytest.param(
        FUNCTION,
        of_first(lambda container: container.update(image="docker.io/library/python:3.11")),
        "images from disallowed registries: function=docker.io/library/python:3.11;"
        " allowed registries: registry.test; push the image to one of them, or add its registry",
        id="foreign-registry",
    ),
    pytest.param(
        FUNCTION,
        of_first(lambda container: container.update(image="registry.test.evil/x:1")),
        "function=registry.test.evil/x:1",
        id="registry-that-begins-alike",
    ),
    pytest.param(
        FUNCTION,
        of_first(lambda container: container.update(image="python:3.11")),
        "disallowed registries: function=python:3.11",
        id="image-without-a-registry",
    ),
    pytest.param(
        BUILD, init_container, "disallowed registries: first=registry.evil/x:1", id="init-container"
    ),
    pytest.param(
        FUNCTION,
        of_first(lambda container: container["resources"]["limits"].pop("memory")),
        "containers without limits: function; every container must set resources.limits for cpu and memory",
        id="no-memory-limit",
    ),
    pytest.param(
        BUILD,
        of_second(lambda container: container.update(resources={})),
        "containers without limits: cloudevents-sidecar;",
        id="no-limits",
    ),
    pytest.param(
        FUNCTION,
        of_first(security(privileged=True, allowPrivilegeEscalation=True)),
        "privileged containers: function; "
        "privileged containers are not allowed; remove securityContext.privileged",
        id="privileged",
    ),
    pytest.param(
        BUILD,
        of_first(security(privileged=True, allowPrivilegeEscalation=True)),
        "build pod: privileged containers: kaniko;",
        id="privileged-executor",
    ),
    pytest.param(
        FUNCTION,
        of_first(security(allowPrivilegeEscalation=True)),
        "allow privilege escalation: function; set securityContext.allowPrivilegeEscalation to false",
        id="escalation",
    ),
    pytest.param(
        BUILD,
        of_first(lambda container: container["securityContext"].pop("allowPrivilegeEscalation")),
        "allow privilege escalation: kaniko;",
        id="escalation-left-open",
    ),
    pytest.param(
        FUNCTION,
        of_first(security(capabilities={"add": ["CHOWN"]})),
        "added capabilities: function=CHOWN; no capabilities may be added; remove the disallowed ones",
        id="capability",
    ),
    pytest.param(
        BUILD,
        of_first(security(capabilities={"add": ["CHOWN", "SYS_ADMIN", "NET_RAW"]})),
        "capabilities: kaniko=SYS_ADMIN+NET_RAW; "
        "only the container kaniko may add capabilities, and only CHOWN",
        id="capability-beyond-kanikos",
    ),
    pytest.param(
        BUILD,
        of_second(security(capabilities={"add": ["CHOWN"]})),
        "added capabilities: cloudevents-sidecar=CHOWN",
        id="kanikos-capability-elsewhere",
    ),
    pytest.param(
        FUNCTION,
        of_first(security(runAsUser=0, runAsNonRoot=False)),
        "containers that may run as root: function; set runAsNonRoot: true and a runAsUser other than 0",
        id="root",
    ),
    pytest.param(
        FUNCTION,
        of_first(lambda container: container.update(securityContext={"allowPrivilegeEscalation": False})),
        "may run as root: function;",
        id="root-left-open",
    ),
    pytest.param(
        BUILD,
        of_second(security(runAsUser=0, runAsNonRoot=False)),
        "may run as root: cloudevents-sidecar; set runAsNonRoot: true and a runAsUser other than 0 in all"
        " containers except kaniko",
        id="root-beside-the-executor",
    ),
    pytest.param(
        FUNCTION,
        lambda spec: spec.pop("automountServiceAccountToken"),
        "pod: automountServiceAccountToken: true; tokens may not be mounted automatically; set it to false",
        id="token",
    ),
    pytest.param(
        BUILD,
        lambda spec: spec.update(automountServiceAccountToken=True),
        "build pod: automountServiceAccountToken: true;",
        id="build-token",
    ),
    pytest.param(
        FUNCTION,
        add_volume(projected=TOKEN),
        "volumes with a service account token: extra; functions may not access the Kubernetes API",
        id="projected-token",
    ),
    pytest.param(
        BUILD,
        lambda spec: spec.update(serviceAccountName="knative-lambda-builder"),
        "build pod: service account: knative-lambda-builder; "
        "builds must set serviceAccountName to kaniko-builder",
        id="services-account",
    ),
]


@pytest.mark.parametrize(("kind", "change", "message"), REJECTED)
def test_rejects_noncompliant_pod(
    server: Server, guarded: str, kind: str, change: Callable[[Manifest], object], message: str
) -> None:
    (_, manifest) = function_objects(guarded) if kind == FUNCTION else build_objects(guarded)

    assert message in rejection_message(server, changed(manifest, change))


@pytest.mark.parametrize("make", [function_objects, build_objects, rescan_objects])
def test_admits_platform_pods(
    server: Server, guarded: str, make: Callable[[str], tuple[Manifest, Manifest]]
) -> None:
    assert rejection_message(server, changed(make(guarded)[1], lambda spec: None)) == ""


@pytest.fixture(scope="module")
def meshed(
    real_kubeconfig: str,
    server: Server,
    shared_providers: KubernetesProviders,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[str]:
    """A namespace whose pods are in Linkerd's mesh."""
    engine = Engine(FileBackend(str(tmp_path_factory.mktemp("m"))), {"kubernetes": shared_providers})
    with guards(engine, real_kubeconfig, server, MESHES[LINKERD]) as namespace:
        yield namespace


def test_admits_sidecar_of_configured_mesh(server: Server, guarded: str, meshed: str) -> None:
    for make in (function_objects, build_objects):
        assert rejection_message(server, with_linkerd(make(meshed)[1])) == ""
        assert "disallowed registries: linkerd-network-validator" in rejection_message(
            server, with_linkerd(make(guarded)[1])
        )
    stolen = changed(function_objects(meshed)[1], add_volume(projected=TOKEN))
    assert "volumes with a service account token: extra" in rejection_message(server, stolen)


def test_policies_ignore_other_pods_and_namespaces(server: Server, guarded: str) -> None:
    bad = changed(function_objects(guarded)[1], lambda spec: spec.update(hostPID=True))
    unlabelled = {**bad, "metadata": {**bad["metadata"], "labels": {}}}
    elsewhere = {**bad, "metadata": {**bad["metadata"], "namespace": "default"}}
    elsewhere["spec"] = {**bad["spec"], "serviceAccountName": "default"}

    assert "function pod" in rejection_message(server, bad)
    assert rejection_message(server, unlabelled) == ""
    assert rejection_message(server, elsewhere) == ""


def test_existing_pod_allows_only_metadata_updates(server: Server, guarded: str) -> None:
    """Removing a finalizer is an update, so updates that keep the spec must pass."""
    manifest = changed(
        function_objects(guarded)[1], lambda spec: spec["containers"][0].update(image="evil/x:1")
    )
    path = f"/api/v1/namespaces/{guarded}/pods"
    name = f"old-{uuid.uuid4().hex[:8]}"
    server.call(path, {**manifest, "metadata": {"name": name, "namespace": guarded}})

    server.patch(f"{path}/{name}", {"metadata": {"labels": manifest["metadata"]["labels"]}})
    server.patch(f"{path}/{name}", {"metadata": {"annotations": {"touched": "yes"}}})
    another = {"spec": {"containers": [{"name": "function", "image": "evil/x:2"}]}}
    with pytest.raises(RequestRejected, match="disallowed registries: function=evil/x:2"):
        server.patch(f"{path}/{name}", another)


def test_control_plane_cannot_bypass_policies_with_labels(server: Server, guarded: str) -> None:
    token = server.token(guarded, "knative-lambda-builder")
    service, job = function_objects(guarded)[0], build_objects(guarded)[0]
    message = "pods labelled app.kubernetes.io/component: {}; knative-lambda-builder may only create Jobs"

    assert rejection_message(server, service, token) == ""
    assert rejection_message(server, job, token) == ""
    assert rejection_message(server, rescan_objects(guarded)[0], token) == ""
    assert rejection_message(server, relabelled(job, "function"), token) == "", "as the Jobs of runs are"
    assert message.format("other") in rejection_message(server, relabelled(job, "other"), token)
    assert message.format("other") in rejection_message(server, relabelled(service, "other"), token)
    unlabelled = copy.deepcopy(job)
    unlabelled["spec"]["template"]["metadata"] = {}
    assert message.format("none") in rejection_message(server, unlabelled, token)
    assert rejection_message(server, relabelled(job, "other")) == ""


def test_control_plane_writes_only_the_secrets_of_functions(server: Server, guarded: str) -> None:
    token = server.token(guarded, "knative-lambda-builder")

    def secret(name: str, secret_type: str = "Opaque") -> Manifest:
        metadata = {"name": name, "namespace": guarded}
        return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": secret_type}

    eventually(lambda: "Secret: name: other;" in rejection_message(server, secret("other"), token))
    assert "Secret: type: custom;" in rejection_message(server, secret("function-a-b", "custom"), token)
    assert rejection_message(server, secret("function-a-b"), token) == ""
    assert rejection_message(server, secret("other")) == ""


def test_cron_jobs_of_the_control_plane_are_guarded(server: Server, guarded: str) -> None:
    token = server.token(guarded, "knative-lambda-builder")
    cron_job, sender = schedule_objects(guarded)
    assert rejection_message(server, cron_job, token) == ""
    assert rejection_message(server, sender) == ""

    sender["spec"]["containers"][0]["image"] = "other.test/x:1"
    assert "disallowed registries" in rejection_message(server, sender)
    cron_job["spec"]["jobTemplate"]["spec"]["template"]["metadata"] = {}
    assert "CronJobs labelled schedule" in rejection_message(server, cron_job, token)


def test_admits_function_job_pod(server: Server, guarded: str) -> None:
    args = RunArgs(
        name="run-1",
        run_id="1",
        function=FunctionArgs(
            function_name="f",
            namespace=guarded,
            third_party_id="t",
            parser_id="p",
            image="registry.test/f:1",
            broker="b",
            broker_url="http://b",
        ),
        event="{}",
        number=1,
        last=1,
        asked_at="2026-01-31T12:00:00Z",
        timeout_seconds=60,
        cpu="1",
        memory="1Gi",
        monitor_image="registry.test/service:1",
    )
    template = run_job(args)["spec"]["template"]
    metadata = {**template["metadata"], "name": "run-1", "namespace": guarded}
    template["spec"]["serviceAccountName"] = "default"

    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}
    assert rejection_message(server, manifest) == ""
