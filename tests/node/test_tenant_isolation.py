"""Tests that, with `tenantIsolation`, neither a build nor a function reaches anything of another tenant."""

import hashlib
import json
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import pytest
import urllib3

from components import naming
from components.manifests import kaniko
from components.manifests.metadata import platform_labels
from tests.cluster.server import RequestRejected
from tests.node import build_probe, function_probe
from tests.node.environment import Environment
from tests.node.fake_serving import serving
from tests.node.private_registry import FUNCTIONS, LAYER_CACHE, PrivateRegistry
from tests.node.test_reused_images_inside_a_cluster import REUSE_MESSAGE, deploy_and_wait, finished_build
from tests.support import minio
from tests.support.waiting import eventually

DOCKERFILE = """\
FROM {base}
WORKDIR /app
COPY build_probe.py targets.json ./
RUN python build_probe.py {step}
USER 1000
EXPOSE 8080
ENTRYPOINT ["python", "/app/build_probe.py", "serve"]
"""
EXPECTED_OF_BUILD = {
    "credentials": [],
    "read code": 403,
    "read context": 403,
    "write context": 403,
    "read image directly": 401,
    "write image directly": 401,
    "list repositories": 404,
    "list tags": 404,
    "read image by tag": 404,
    "read image by digest": 404,
    "read image as base": 403,
    "read prebuilt image": 403,
    "read layer": 404,
    "mount layer": 202,  # an empty upload starts instead
    "claim layer by upload": 400,
    "claim layer by manifest": 403,
    "write image": 403,
    "read cache by key": 404,
    "read cache by tag": 404,
    "read cached layer": 404,
    "claim cached layer": 403,
    "write own cache": 201,
    "read own cache": 200,
    "send event to Broker": "blocked",
    "send event to event API": "blocked",
    "send event to tenant port": 403,
    "report result": 403,
    "invoke function": 403,
}
FUNCTION_DOCKERFILE = """\
FROM {base}
WORKDIR /app
COPY function_probe.py ./
USER 1000
EXPOSE 8080
ENTRYPOINT ["python", "/app/function_probe.py"]
"""
EXPECTED_OF_FUNCTION = {
    "publish own event": 202,
    "publish command": 403,
    "publish with other tenant": 403,
    "publish as other function": 403,
    "send to Broker": "blocked",
    "send to event API": "blocked",
    "send to Broker's port": "blocked",
    "send to tenant port": 403,
    "invoke through control plane": 403,
    "invoke pod": "blocked",
    "list secrets": 403,
    "read Secret from Kubernetes": "blocked",
    "read code from control plane": 403,
    "read code from storage": "blocked",
    "read image": "blocked",
    "read logs from control plane": 403,
    "read logs from Kubernetes": "blocked",
    "forge records": 403,
    "has Kubernetes token": False,
}


@pytest.fixture(scope="module")
def victim(isolated: Environment, private_registry: PrivateRegistry) -> dict[str, Any]:
    """The finished build of the function `victim/app`."""
    finished = build(isolated, private_registry, "victim", "cache confidential", {})
    assert finished["status"] == "succeeded", finished
    return finished


def test_function_reaches_nothing_of_another_tenant(
    isolated: Environment, private_registry: PrivateRegistry, victim: dict[str, Any]
) -> None:
    files = {
        "Dockerfile": FUNCTION_DOCKERFILE.format(base=private_registry.base_image),
        "function_probe.py": Path(function_probe.__file__).read_text(),
    }
    isolated.put_files("probe", files, tenant="acme")
    isolated.send("build.start", "probe", "acme")
    targets = describe_victim(isolated, private_registry, victim)

    def invoke(payload: dict[str, Any]) -> dict[str, Any]:
        return isolated.command("invoke.sync", "probe", {"payload": payload})

    def deliver(attributes: dict[str, str]) -> tuple[int, str | None, str | None]:
        """Deliver an event as a Trigger does. Return the status, and the type and tenant of the reply."""
        url, body = f"{targets['service_url']}:8082/delivery/acme/probe", {"payload": {"respond": attributes}}
        response = urllib3.request(
            "POST", url, json=body, headers=function_probe.encode(function_probe.ORDER)
        )
        return response.status, response.headers.get("ce-type"), response.headers.get("ce-thirdpartyid")

    with serving(isolated):
        for name in ("acme/probe", "victim/app"):
            eventually(lambda name=name: isolated.read(f"/functions/{name}")["phase"] == "ready", seconds=240)
        (pod,) = (
            pod for pod in isolated.pods("function") if pod["metadata"]["name"].startswith("lambda-victim")
        )
        api_server = isolated.get("/api/v1/namespaces/default/services/kubernetes")["spec"]["clusterIP"]
        pod_url = f"http://{pod['status']['podIP']}:8080"
        payload = targets | {"pod": pod["metadata"]["name"], "pod_url": pod_url, "api_server": api_server}
        # Policies apply to a new pod with a delay.
        eventually(lambda: deliver(function_probe.ORDER) == (200, "order.paid", "acme"))

        assert invoke(payload)["result"]["body"] == EXPECTED_OF_FUNCTION
        assert deliver(function_probe.DELETE) == (403, None, None)
        assert deliver(function_probe.ORDER | {"thirdpartyid": "victim"}) == (403, None, None)
        with pytest.raises(urllib.error.HTTPError) as raised:
            invoke({"respond": function_probe.DELETE})
        with raised.value as response:
            assert "the function's response was rejected" in response.read().decode()

    assert isolated.read("/functions/victim/app")["phase"] == "ready"
    assert [event.type for event in isolated.relay.delivered if event.type.endswith(".delete")] == []


def test_build_reaches_nothing_of_another_tenant(
    isolated: Environment, private_registry: PrivateRegistry, victim: dict[str, Any]
) -> None:
    targets = describe_victim(isolated, private_registry, victim)

    intruder = build(isolated, private_registry, "intruder", "probe", targets)

    assert intruder["status"] == "succeeded", isolated.log(intruder["build_id"])
    service = isolated.get("/apis/serving.knative.dev/v1/namespaces/{}/services/lambda-intruder-app")
    with (
        isolated.running("intruder", service["spec"]["template"]) as url,
        urllib.request.urlopen(url, timeout=10) as response,
    ):
        assert json.load(response) == EXPECTED_OF_BUILD
    assert describe_victim(isolated, private_registry, victim) == targets
    published = [event.data for event in isolated.relay.delivered if event.type.endswith("build.complete")]
    assert {victim["job_name"], intruder["job_name"]} <= {result.get("job_name") for result in published}
    assert targets["result"] not in published


def test_result_from_broker_is_rejected(isolated: Environment, private_registry: PrivateRegistry) -> None:
    image = f"{private_registry.node_address}/{FUNCTIONS}:victim-app-0123abcd"

    with pytest.raises(urllib.error.HTTPError) as raised:
        isolated.send("build.complete", "adopted", "intruder", status="success", image_uri=image)

    with raised.value as response:
        assert "only from the build's own monitor" in response.read().decode()


def test_code_change_reuses_own_image(isolated: Environment) -> None:
    deploy_and_wait(isolated, "reused", 1)

    changed = deploy_and_wait(isolated, "reused", 2)

    assert REUSE_MESSAGE in isolated.log(changed["build_id"])


def test_injected_credentials_are_rejected(isolated: Environment) -> None:
    job = deploy_and_wait(isolated, "injected", 1)["job_name"]
    template = isolated.get(f"/apis/batch/v1/namespaces/{{}}/jobs/{job}")["spec"]["template"]
    login = {"name": kaniko.LOGIN, "mountPath": "/injected"}
    template["spec"]["containers"][0]["volumeMounts"].append(login)
    metadata = {"name": "injected", "labels": platform_labels("build")}

    with pytest.raises(RequestRejected, match="may have credentials: kaniko"):
        isolated.server.call(
            f"/api/v1/namespaces/{isolated.namespace}/pods?dryRun=All",
            {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]},
        )


def build(
    environment: Environment, registry: PrivateRegistry, tenant: str, step: str, targets: dict[str, Any]
) -> dict[str, Any]:
    """Build the tenant's function `app` with a step of the probe, and return the finished build."""
    files = {
        "Dockerfile": DOCKERFILE.format(base=registry.base_image, step=step),
        "build_probe.py": Path(build_probe.__file__).read_text(),
        "targets.json": json.dumps(targets),
    }
    environment.put_files("app", files, tenant=tenant)
    started = environment.send("build.start", "app", tenant)
    finished = eventually(lambda: finished_build(environment, started["build_id"]), seconds=240)
    return {**started, **finished, "tag": started["image_uri"].rpartition(":")[2]}


def describe_victim(
    environment: Environment, registry: PrivateRegistry, victim: dict[str, Any]
) -> dict[str, Any]:
    """Return the names and digests of the other tenant's objects, which a real build would have to guess."""
    images, cache_tag = (
        registry.repository(FUNCTIONS),
        f"{naming.tenant_hash('victim')}-{build_probe.CACHE_KEY}",
    )
    layer = images.manifest(victim["tag"])["layers"][-1]
    (cached_layer,) = registry.repository(LAYER_CACHE).manifest(cache_tag)["layers"]
    context = naming.context_key("victim", "app", victim["content_hash"])
    source = naming.own_source_prefix("victim", "app") + "Dockerfile"
    storage_url = environment.storage.meta.endpoint_url
    service = environment.get("/api/v1/namespaces/{}/services/knative-lambda-builder")
    return {
        "registry": registry.pod_address,
        "tag": victim["tag"],
        "digest": images.find(victim["tag"]).digest,
        "layer": {"digest": layer["digest"], "size": layer["size"]},
        "cache_tag": cache_tag,
        "cached_layer": cached_layer,
        "source_url": f"{storage_url}/{environment.buckets.source}/{source}",
        "context_url": f"{storage_url}/{environment.buckets.context}/{context}",
        "password_hashes": [
            hashlib.sha256(word.encode()).hexdigest() for word in (registry.login, minio.SECRET)
        ],
        "broker_url": environment.relay.url,
        "service_url": f"http://{service['spec']['clusterIP']}",
        "result": {
            "third_party_id": "intruder",
            "parser_id": "copy",
            "status": "success",
            "image_uri": victim["image_uri"],
        },
    }
