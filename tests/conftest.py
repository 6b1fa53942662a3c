"""Shared test setup, including an optional real API server with the operators' CRDs."""

import fcntl
import gc
import os
import signal
from collections.abc import Generator, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import HealthCheck, settings

from components.sources import service_sources
from kn_lambda import redaction
from tests.infrastructure.kubeconfig import NO_CLUSTER, find_kubeconfig
from tests.support import external_data
from tests.support.hypothesis_budget import IS_LONG_PROFILE, examples
from tests.support.servers import nobody  # noqa: F401 - a fixture
from tests.support.waiting import eventually

if TYPE_CHECKING:  # each fixture imports it itself: it takes time, and most tests need none
    from engine.kubernetes import KubernetesProviders

# An example's duration depends on machine load, so there is no deadline.
settings.register_profile(
    "quick",
    parent=settings(),
    deadline=None,
    max_examples=examples(30),
    suppress_health_check=[HealthCheck.too_slow],
    derandomize=not IS_LONG_PROFILE,  # random examples are only for exploratory runs
)
settings.load_profile("quick")

# Background jobs ignore Ctrl-C, and `nohup` ignores hangups. The programs under test would inherit that,
# but they do not inherit a handler.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)
if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
    signal.signal(signal.SIGHUP, lambda *_: None)

# Go programs, such as the compiler and Pulumi's CLI, start a fifth faster if they collect garbage less often.
os.environ.setdefault("GOGC", "400")

_DEFAULT_GC_THRESHOLD = gc.get_threshold()
gc.set_threshold(100_000)  # else collecting the tests spends a tenth of its time on looking for cycles

CRDS = (
    "knative-serving-service",
    "knative-eventing-trigger",
    "knative-eventing-broker",
    "knative-rabbitmq-brokerconfig",
    "rabbitmq-rabbitmqcluster",
    "rabbitmq-queues",
    "monitoring-servicemonitors",
    "monitoring-podmonitors",
    "monitoring-prometheusrules",
    "flux-notification-receivers",
)

PING_SOURCE = Path(__file__).parent / "cluster" / "pingsources.yaml"
"""A CRD that is not in the test data."""

MARKED_FOLDERS = {
    Path(__file__).parent / mark: mark
    for mark in ("browser", "cluster", "kind", "knative", "node", "rabbitmq")
}
"""Each test in one of these folders has the mark of its name."""


def pytest_itemcollected(item: pytest.Item) -> None:
    if mark := MARKED_FOLDERS.get(item.path.parent):
        item.add_marker(mark)
    if item.get_closest_marker("downloads"):
        item.add_marker(pytest.mark.flaky(reruns=1))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Skip folders whose tests are all deselected. Their libraries take seconds to compile."""
    mark, expression = MARKED_FOLDERS.get(collection_path), config.option.markexpr
    return True if mark and f"not {mark}" in expression.split(" and ") and " or " not in expression else None


def pytest_collection_finish() -> None:
    """Exclude everything that was collected from later garbage collections."""
    gc.freeze()
    # Fewer collections save a tenth of the CPU time.
    gc.set_threshold(10 * _DEFAULT_GC_THRESHOLD[0], *_DEFAULT_GC_THRESHOLD[1:])


@pytest.hookimpl(wrapper=True)
def pytest_report_to_serializable() -> Generator[None, Any, Any]:
    """Escape lone surrogates, which some tests log. pytest-xdist aborts the run on a report that has one."""
    report = yield
    # Nothing reads the keywords of a report, and they are half of what a worker sends.
    return _escape_surrogates(report and report | {"keywords": {}})


def _escape_surrogates(value: Any) -> Any:
    if isinstance(value, str):
        return value.encode(errors="backslashreplace").decode()
    if isinstance(value, dict):
        return {key: _escape_surrogates(item) for key, item in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(_escape_surrogates, value))
    return value


@pytest.fixture(scope="session", autouse=True)
def no_waiting_for_the_disk() -> Iterator[None]:
    """Leave files to the kernel: without fsync they survive a killed process, and no test cuts the power.

    An update writes its state several times. With fsync that takes a tenth of the CPU time.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", lambda descriptor: None)
        yield


@pytest.fixture(scope="session", autouse=True)
def pack_equal_sources_once() -> Iterator[None]:
    """Reuse the archive of the platform's sources. Compressing it is half the cost of declaring a stack."""
    pack_sources, archives = service_sources.pack_sources, {}

    def pack_once(sources: Mapping[str, bytes]) -> bytes:
        digest = service_sources.hash_sources(sources)
        if digest not in archives:
            archives[digest] = pack_sources(sources)
        return archives[digest]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(service_sources, "pack_sources", pack_once)
        yield


@pytest.fixture(autouse=True)
def forget_tokens() -> Iterator[None]:
    """Keep the tokens that one test has used from being masked in the messages of later tests."""
    count = len(redaction._known_tokens)
    yield
    del redaction._known_tokens[count:]


@pytest.fixture
def fast_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    """Derive keys from passphrases in one round. The engine's tests of secrets cover the real derivation."""
    from tests.support import salts

    salts.use_fast_keys(monkeypatch)


@pytest.fixture(scope="session")
def minio_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The address of a real MinIO with two buckets; without one the test is skipped."""
    from tests.support import minio

    with minio.running(tmp_path_factory.mktemp("minio"), "states", "contexts") as address:
        yield address


@pytest.fixture(scope="session")
def real_kubeconfig() -> str:
    """The path of a real API server's kubeconfig; without one the test is skipped."""
    return find_kubeconfig() or pytest.skip(NO_CLUSTER)


@pytest.fixture(scope="session")
def shared_providers() -> "Iterator[KubernetesProviders]":
    """Kubernetes providers with one pool for the whole session."""
    from engine.kubernetes import KubernetesProviders

    providers = KubernetesProviders()
    yield providers
    providers.close()


@pytest.fixture(scope="session")
def crds(real_kubeconfig: str, shared_providers: "KubernetesProviders") -> None:
    """The operators' CRDs in CRDS, established on the real API server (and left there)."""
    folder = external_data.require(external_data.CRDS)
    files = [folder / f"{name}.yaml" for name in CRDS]
    _install([*files, PING_SOURCE], real_kubeconfig, shared_providers)


@pytest.fixture(scope="session")
def every_definition(real_kubeconfig: str, shared_providers: "KubernetesProviders") -> None:
    """All CRDs of the test data, established on the real API server (and left there)."""
    folder = external_data.require(external_data.CRDS)
    _install([*folder.glob("*.yaml"), PING_SOURCE], real_kubeconfig, shared_providers)


def _install(files: Iterable[Path], kubeconfig: str, providers: "KubernetesProviders") -> None:
    """Create the missing CRDs. One test process does this while the others wait."""
    from engine.kubernetes.yaml.manifests import decode

    provider = providers()
    provider.configure({"kubeconfig": kubeconfig})
    urn = "urn:pulumi:t::t::kubernetes:apiextensions.k8s.io/v1:CustomResourceDefinition::crd"
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    with open(kubeconfig) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        client = provider._addressing.cluster().client
        installed = {item["metadata"]["name"] for item in client.list(path)["items"]}
        for file in files:
            (document,) = decode(file.read_text())
            if document["metadata"]["name"] not in installed:
                provider.create(urn=urn, inputs=document, timeout=30)
        _wait_for_quota_controller(client)


def _wait_for_quota_controller(client: Any) -> None:
    """Wait until quotas count Knative Services.

    The controller discovers kinds every 30 seconds. A quota that is older than that discovery rejects the
    kind until the controller's next resync, five minutes later.
    """
    path, counted = "/api/v1/namespaces/kube-public/resourcequotas", "count/services.serving.knative.dev"

    def is_counted() -> bool:
        quota = client.create(
            path, {"metadata": {"generateName": "probe-"}, "spec": {"hard": {counted: "1"}}}
        )
        quota_path = f"{path}/{quota['metadata']['name']}"
        try:
            return counted in eventually(lambda: client.get(quota_path).get("status")).get("used", {})
        finally:
            client.delete(quota_path, {})

    eventually(is_counted, 120)
