"""Tests the image of `engine: automation-api` as a pod, with the stack's RBAC and limits, and state in S3."""

import shutil
import urllib.error
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.infrastructure import pulumi_cli
from tests.node.conftest import REGISTRY, Make
from tests.node.environment import DEPLOYER, IDS, Environment
from tests.node.images import RUN_PREFIX, Builder, Images
from tests.support.waiting import eventually

SERVICES = "/apis/serving.knative.dev/v1/namespaces/{}/services"
TRIGGERS = "/apis/eventing.knative.dev/v1/namespaces/{}/triggers"
COLLECTIONS = (
    SERVICES,
    TRIGGERS,
    "/api/v1/namespaces/{}/configmaps",
    "/api/v1/namespaces/{}/serviceaccounts",
)
COUNT_OOM_KILLS = """
import pathlib, re
files = (pathlib.Path("/sys/fs/cgroup", name) for name in ("memory.events", "memory/memory.oom_control"))
print(re.search(r"oom_kill (\\d+)", next(file for file in files if file.exists()).read_text())[1])
"""


@pytest.fixture(scope="module")
def environment(make: Make, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Environment]:
    builder = Builder(folder := tmp_path_factory.mktemp("automation-api"), REGISTRY)
    image = builder.build_automation_api(
        pulumi_cli.build(pulumi_cli.DEFAULT_FOLDER.expanduser(), plugin=True)
    )
    sources = f"{REGISTRY}/{RUN_PREFIX}/tests"
    with make(engine="automation-api", serviceImage=image, functionImageSources=sources) as environment:
        yield environment
    builder.delete_pushed()
    shutil.rmtree(folder)


def deploy(environment: Environment, name: str, image: str) -> None:
    """Send a deployment once. One that waits for long continues after its response."""
    repository, _, digest = image.partition("@")
    source = {"type": "image", "image": {"repository": repository, "digest": digest}}
    data = {"metadata": {"namespace": "acme", "name": name}, "spec": {"source": source}}
    try:
        environment.command("command.function.deploy", name, data)
    except urllib.error.HTTPError as error:
        with error:
            if b"processing continues" not in error.read():
                raise


def wait_until_deployed(environment: Environment, name: str) -> None:
    eventually(lambda: environment.exists(f"{TRIGGERS}/lambda-acme-{name}"), seconds=600)
    eventually(lambda: not list_locks(environment, name), seconds=120)
    assert environment.read(f"/functions/acme/{name}")["revision"] == 1


def list_objects(environment: Environment, name: str) -> list[dict[str, Any]]:
    return [
        item
        for path in COLLECTIONS
        for item in environment.get(f"{path}?labelSelector={IDS}%3D{name}")["items"]
    ]


def list_locks(environment: Environment, name: str) -> set[str]:
    listing = environment.storage.list_objects_v2(Bucket=environment.buckets.state, Prefix=".pulumi/locks/")
    return {item["Key"] for item in listing.get("Contents", ()) if f"-{name}/" in item["Key"]}


def test_next_pod_finishes_the_deletion_of_a_killed_pod(environment: Environment, images: Images) -> None:
    deploy(environment, "killed", images.base)
    wait_until_deployed(environment, "killed")
    assert environment.read("/functions/acme/killed/drift", "POST", DEPLOYER)["drift"] is None
    trigger = TRIGGERS.format(environment.namespace) + "/lambda-acme-killed"
    # The finalizer holds the update at its first deletion.
    environment.server.merge(trigger, {"metadata": {"finalizers": ["test.test/hold"]}})
    with ThreadPoolExecutor() as threads:
        threads.submit(environment.send, "service.delete", "killed", "acme")
        eventually(lambda: environment.get(trigger)["metadata"].get("deletionTimestamp"), seconds=120)
        locks = list_locks(environment, "killed")
        environment.kill_service()
    environment.server.merge(trigger, {"metadata": {"finalizers": None}})

    assert locks
    eventually(lambda: not locks & list_locks(environment, "killed"), seconds=60)
    eventually(lambda: not list_objects(environment, "killed"), seconds=240)


def test_twenty_deployments_fit_into_the_memory_limit(environment: Environment, images: Images) -> None:
    names = [f"f{number}" for number in range(20)]
    with ThreadPoolExecutor(len(names)) as threads:
        list(threads.map(lambda name: deploy(environment, name, images.base), names))
    for name in names:
        wait_until_deployed(environment, name)

    assert [len(list_objects(environment, name)) for name in names] == [len(COLLECTIONS)] * len(names)
    (pod,) = environment.pods("service")
    assert pod["status"]["containerStatuses"][0]["restartCount"] == 0
    assert environment.run_in(pod, COUNT_OOM_KILLS) == 0
