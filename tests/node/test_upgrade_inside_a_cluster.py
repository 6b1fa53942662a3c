"""Tests that the upgrade of an environment without isolation isolates its running functions."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from engine import Engine, FileBackend
from engine.kubernetes import KubernetesProviders
from tests.cluster.server import Server
from tests.node import apply_stack
from tests.node.conftest import HOST, REGISTRY, create_tls_secret, is_reachable, settings
from tests.node.environment import TOKEN, Environment, is_ready
from tests.node.fake_serving import serving
from tests.node.images import ROOT, Builder, Images
from tests.node.relay import ready_triggers, running
from tests.node.storage import KEY, Storage
from tests.support.registries import Registries
from tests.support.releases import PREVIOUS, extract_release
from tests.support.waiting import eventually

SECRETS = {
    "storageSecretAccessKey": KEY["aws_secret_access_key"],
    "servicePassphrase": "open sesame",
    "serviceApiTokens": TOKEN,
}
PUBLISHER = """
import json, os, urllib.request

def handler(event):
    url = os.environ["BROKER_URL"]
    if event:
        headers = {"Content-Type": "application/cloudevents+json"}
        urllib.request.urlopen(urllib.request.Request(url, json.dumps(event).encode(), headers), timeout=10)
    return url
"""

Update = Callable[..., None]


@pytest.fixture
def release(tmp_path: Path) -> Path:
    """The source tree of the release."""
    return extract_release(PREVIOUS, tmp_path / "release")


@pytest.fixture
def release_image(release: Path, images: Images, tmp_path: Path) -> Iterator[str]:
    (folder := tmp_path / "images").mkdir()
    builder = Builder(folder, REGISTRY)
    yield builder.build_platform("tests/release", release)
    builder.delete_pushed()
    shutil.rmtree(folder)


@pytest.fixture
def stack(
    server: Server,
    images: Images,
    storage: Storage,
    registries: Registries,
    shared_providers: KubernetesProviders,
    tmp_path: Path,
) -> Iterator[tuple[Environment, Update]]:
    """An environment that is not deployed yet, and a function that updates it from a source tree."""
    backend = tmp_path / "state"
    backend.mkdir()
    with running(HOST) as relay:
        keys = settings(images, storage.url, relay.url, registries)
        buckets = storage.create_buckets(keys["namespace"])
        keys |= buckets.stack_keys()

        def update(source: Path, **changes: str) -> None:
            request = {"backend": str(backend), "kubeconfig": server.kubeconfig}
            request_text = json.dumps(request | {"keys": keys | changes, "secrets": SECRETS})
            command = [sys.executable, "-P", apply_stack.__file__, request_text]
            subprocess.run(command, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True)

        yield Environment(keys["namespace"], server, relay, storage.client, buckets), update
        providers = {"kubernetes": shared_providers}
        engine = Engine(FileBackend(str(backend)), providers, passphrase=apply_stack.PASSPHRASE)
        engine.destroy(apply_stack.STACK, config={"kubernetes:kubeconfig": server.kubeconfig})


@pytest.mark.timeout(900)
def test_upgrade_isolates_its_running_function(
    release: Path, release_image: str, stack: tuple[Environment, Update], names: None
) -> None:
    environment, update = stack
    relay = environment.relay
    update(release, serviceImage=release_image, tenantIsolation="false")
    create_tls_secret(environment.server, environment.namespace)
    address = environment.get("/api/v1/namespaces/{}/services/knative-lambda-builder")["spec"]["clusterIP"]
    relay.target = f"http://{address}"
    eventually(lambda: is_reachable(f"{relay.target}/ready"), seconds=120)

    def invoke(payload: dict[str, str]) -> str:
        response = environment.command("invoke.sync", "legacy", {"payload": payload})
        return str(response["result"]["body"])

    def is_serving() -> bool:
        return environment.read("/functions/acme/legacy")["phase"] == "ready"

    with ready_triggers(environment.server, environment.namespace), serving(environment, drain_seconds=10):
        key = "global/parser/legacy/parser.py"
        environment.storage.put_object(Bucket=environment.buckets.source, Key=key, Body=PUBLISHER.encode())
        environment.send("build.start", "legacy", "acme")
        eventually(is_serving, seconds=240)
        assert invoke({}) == relay.url

        update(ROOT)
        wait_for_new_control_plane(environment)
        eventually(lambda: invoke({}).endswith(":8081/publish/acme/legacy"), seconds=120)
        invoke({"specversion": "1.0", "id": "1", "source": "legacy", "type": "order.paid"})

    (published,) = [event.data for event in relay.delivered if event.type == "order.paid"]
    assert published["thirdpartyid"] == "acme"


def wait_for_new_control_plane(environment: Environment) -> None:
    """Return once the rolling update of the control plane is complete."""

    def is_updated() -> bool:
        deployment = environment.get("/apis/apps/v1/namespaces/{}/deployments/knative-lambda-builder")
        status, pods = deployment["status"], environment.pods("service")
        is_current = status["observedGeneration"] == deployment["metadata"]["generation"]
        return is_current and status.get("updatedReplicas") == len(pods) == 1 and is_ready(pods[0])

    eventually(is_updated, seconds=180)
