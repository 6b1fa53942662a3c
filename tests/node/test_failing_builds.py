"""Tests each kind of build failure with real pods: its reason and its message.

Each tenant may run one build at a time, and each failure has its own tenant. The registry and the storage are
real, behind fault-injecting proxies.
"""

import contextlib
import gzip
import io
import json
import tarfile
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

import pytest

from tests.automation.failing_proxy import Proxy, proxy
from tests.node.conftest import FUNCTIONS, HOST, REGISTRY, Make
from tests.node.environment import Environment
from tests.node.executor import Registry
from tests.node.relay import Delivered
from tests.node.storage import Storage
from tests.support.waiting import eventually

DEADLINE_SECONDS = 100
CODE = {"parser.py": "def handler(event):\n    return 1\n"}
_PROJECT = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'


def installing(program: str) -> dict[str, str]:
    """Return a function with a local package that runs a program during installation."""
    package = {"local/pyproject.toml": _PROJECT, "local/backend.py": program}
    return {**CODE, **package, "requirements.txt": "./local\n"}


SLOW = installing("import time\ntime.sleep(3600)\n")


@dataclass(frozen=True)
class Failure:
    """A kind of failure, and how it must be reported."""

    reason: str
    reported: str
    """In the message."""
    files: Mapping[str, str] = field(default_factory=lambda: CODE)
    waiting: Mapping[str, Any] = field(default_factory=dict)
    """A patch for its pod template while the build is queued."""
    then: Callable[[Environment, str], None] | None = None
    """What happens to its pod once there is one."""
    events: str = ""
    """Text that must be among the pod's events."""


def evict(environment: Environment, name: str) -> None:
    """Evict a build's pod and its replacement."""
    for _ in range(2):
        pod = running_pod(environment, name)["metadata"]["name"]
        metadata = {"name": pod, "namespace": environment.namespace}
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata}
        environment.server.call(f"{environment.path_of_pod(pod)}/eviction", body)


def kill(environment: Environment, name: str) -> None:
    pod = running_pod(environment, name)["metadata"]["name"]
    environment.server.delete(environment.path_of_pod(pod))


def set_missing_image(environment: Environment, name: str) -> None:
    """Changing a pod's image terminates a container unless the pod is not scheduled yet."""
    (pod,) = eventually(lambda: environment.pods("build", name))
    absent = {"name": "kaniko", "image": f"{REGISTRY}/tests/absent:1"}
    spec = {"containers": [absent], "schedulingGates": None}
    environment.server.patch(environment.path_of_pod(pod["metadata"]["name"]), {"spec": spec})


FAILURES = {
    "locked": Failure("s3_access", "AccessDenied"),
    "garbled": Failure("dockerfile", "unknown instruction: FORM"),
    "refused": Failure("registry_access", "failed to push"),
    "dropped": Failure("registry_access", "failed to push"),
    "missing": Failure(
        "dependency_install",
        "No matching distribution found for there-is-no-such-package",
        {**CODE, "requirements.txt": "there-is-no-such-package==0\n"},
    ),
    "greedy": Failure("oom", "out of memory", installing("hoard = b'x' * 2**30\n")),
    "evicted": Failure("evicted", "twice", SLOW, then=evict),
    "absent": Failure(
        "image_pull",
        "tests/absent:1",
        waiting={"schedulingGates": [{"name": "tests/image"}]},
        then=set_missing_image,
        events="Failed to pull image",
    ),
    "crowded": Failure(
        "never_scheduled",
        "nodes are available",
        waiting={"nodeSelector": {"kubernetes.io/hostname": "nowhere"}},
        events="FailedScheduling: 0/",
    ),
    "killed": Failure("error", "the Job failed", SLOW, then=kill),
    "endless": Failure("deadline", f"within {DEADLINE_SECONDS} s", SLOW),
}


def start_failing_build(environment: Environment, name: str) -> dict[str, Any]:
    """Start a failing build for the tenant and function of this name, and return the response."""
    failure = FAILURES[name]
    environment.put_files(name, failure.files, name)
    started = (
        start_queued_build(environment, name)
        if failure.waiting
        else environment.send("build.start", name, name)
    )
    if failure.then:
        failure.then(environment, name)
    return started


def start_queued_build(environment: Environment, name: str) -> dict[str, Any]:
    """Queue a build behind another one, patch its pod template, then cancel the other one."""
    environment.put_files(f"{name}-before", SLOW, name)
    before = environment.send("build.start", f"{name}-before", name)
    started = environment.send("build.start", name, name)
    job = f"/apis/batch/v1/namespaces/{environment.namespace}/jobs/{started['job_name']}"
    eventually(lambda: position(environment, name) == 1)  # 2 until the other build starts
    assert environment.server.call(job)["spec"]["suspend"]
    environment.server.patch(job, {"spec": {"template": {"spec": FAILURES[name].waiting}}})
    environment.read(f"/builds/{before['build_id']}/cancel", "POST")
    return started


def position(environment: Environment, name: str) -> int | None:
    """Return a queued build's position."""
    queue = environment.read(f"/functions/{name}/{name}")["build"].get("queue")
    return queue and queue["position"]


def running_pod(environment: Environment, name: str) -> dict[str, Any]:
    """The pod of a build, once its containers run."""

    def find_running() -> dict[str, Any] | None:
        for pod in environment.pods("build", name):
            states = [status["state"] for status in pod["status"].get("containerStatuses", ())]
            is_terminating = "deletionTimestamp" in pod["metadata"]
            if states and not is_terminating and all("running" in state for state in states):
                return pod
        return None

    return eventually(find_running)


def garbled_context() -> bytes:
    """Return a corrupted build context."""
    text = b"FORM python\n"
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w") as archive:
        entry = tarfile.TarInfo("Dockerfile")
        entry.size = len(text)
        archive.addfile(entry, io.BytesIO(text))
    return gzip.compress(raw.getvalue())


@pytest.fixture(scope="module")
def registry() -> Iterator[tuple[Proxy, str]]:
    """A proxy for the cluster's registry that rejects, throttles and drops requests, and its address."""
    with proxy(f"http://{REGISTRY}", HOST) as (faults, url):
        denied = b'{"errors":[{"code":"DENIED","message":"requested access to the resource is denied"}]}'
        busy = b'{"errors":[{"code":"TOOMANYREQUESTS","message":"pull rate limit"}]}'
        faults.fail("PUT", "/manifests/refused-", faults.respond_with(403, denied))
        faults.fail("PUT", "/manifests/dropped-", faults.drop)
        faults.fail("PUT", "/manifests/throttled-", faults.respond_with(429, busy, Retry_After="1"), times=2)
        yield faults, url.removeprefix("http://")


@pytest.fixture(scope="module")
def store(storage: Storage) -> Iterator[str]:
    """A proxy for the storage that denies one build its context and corrupts another's."""
    with proxy(storage.url, HOST) as (faults, url):
        faults.fail("GET", "/build-context/locked/", faults.s3_error(403, "AccessDenied"))
        faults.fail("GET", "/build-context/garbled/", faults.respond_with(200, garbled_context()))
        yield url


@pytest.fixture(scope="module")
def environment(make: Make, registry: tuple[Proxy, str], store: str) -> Iterator[Environment]:
    """An environment with small builds and short timeouts."""
    keys = {
        "allowedRegistries": f"{REGISTRY},{registry[1]}",
        "registryAddress": registry[1],
        "storageEndpoint": store,
        "buildDeadlineSeconds": str(DEADLINE_SECONDS),
        "buildStartGraceSeconds": "30",  # it also applies to the builds that must start
        "buildRequestsMillicores": "10",
        "buildRequestsMib": "64",
        "buildLimitsMib": "512",
        "buildThirdPartyLimit": "1",
        "quotaBuilds": "20",
    }
    with make(**keys) as environment:
        yield environment


@pytest.fixture(scope="module")
def failed_builds(environment: Environment) -> dict[str, Future[tuple[dict[str, Any], Delivered]]]:
    """Each failure's build.start response and report. The builds run together, because most only wait."""

    def fail(name: str) -> tuple[dict[str, Any], Delivered]:
        started = start_failing_build(environment, name)
        return started, eventually(lambda: environment.reported("build.failed", name), DEADLINE_SECONDS + 60)

    with ThreadPoolExecutor(len(FAILURES)) as threads:
        return {name: threads.submit(fail, name) for name in FAILURES}


@pytest.mark.real_time  # the pods must start within the grace period, and fail before the deadline
@pytest.mark.parametrize("name", FAILURES)
def test_failed_build_reports_its_reason(
    environment: Environment, failed_builds: dict[str, Future[tuple[dict[str, Any], Delivered]]], name: str
) -> None:
    failure, (started, reported) = FAILURES[name], failed_builds[name].result()

    assert (reported.status, reported.data["reason"]) == (200, failure.reason), reported.data
    assert failure.reported in reported.data["message"]
    build = environment.read(f"/builds/{started['build_id']}")
    assert (build["status"], build["reason"]) == ("failed", failure.reason)
    assert build["exit_code"] == reported.data["exit_code"]
    assert failure.events in "\n".join(build["pod_events"] or ())
    eventually(lambda: not environment.pods("build", name))


def test_throttled_push_is_retried(environment: Environment, registry: tuple[Proxy, str]) -> None:
    environment.put_files("throttled", CODE, "throttled")
    started = environment.send("build.start", "throttled", "throttled")
    reported = eventually(lambda: environment.reported("build.complete", "throttled"), seconds=120)

    build = environment.read(f"/builds/{started['build_id']}")
    assert build["status"] == "succeeded"
    pushes = [
        request for request in registry[0].requests if request.startswith("PUT") and "/throttled-" in request
    ]
    assert len(pushes) == 3, "two were throttled"
    digest = reported.data["image_digest"]
    manifest = Registry(f"{REGISTRY}/{FUNCTIONS}@{digest}").manifest()
    assert build["image_bytes"] == sum(blob["size"] for blob in (manifest["config"], *manifest["layers"]))


def test_log_streams_until_build_is_cancelled(
    environment: Environment,
) -> None:
    environment.put_files("cancelled", SLOW, "cancelled")
    build = environment.send("build.start", "cancelled", "cancelled")["build_id"]

    with contextlib.closing(environment.follow(build)) as events:
        command = "RUN cd code && python ../wrapper/install_packages.py requirements.txt"
        seen = next(event for event in events if command in event.get("data", ""))
        assert environment.read(f"/builds/{build}")["status"] == "running"
    with contextlib.closing(environment.follow(build, after=seen["id"])) as events:
        environment.read(f"/builds/{build}/cancel", "POST")
        rest = list(events)

    numbers = [int(event["id"]) for event in rest if "id" in event and event.get("event") != "end"]
    assert all(number > int(seen["id"]) for number in numbers)
    assert rest[-1]["event"] == "end"
    assert json.loads(rest[-1]["data"])["reason"] == "cancelled"
    eventually(lambda: not environment.pods("build", "cancelled"))
