"""Fixtures for an environment on a cluster that runs pods: images, storage and a Broker relay."""

import base64
import contextlib
import os
import shutil
import tempfile
import urllib.request
import uuid
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path

import pulumi
import pytest

from components import naming
from components.manifests.service import TLS_SECRET
from components.platform import Platform
from components.settings import PlatformSettings
from components.settings.stack_configuration import KEYS
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from tests.cluster.server import Server
from tests.node import diagnostics, servers
from tests.node.environment import DEPLOYER, TOKEN, Environment
from tests.node.images import RUN_PREFIX, TOOLS, Builder, Images
from tests.node.private_registry import PrivateRegistry
from tests.node.private_registry import running as run_private_registry
from tests.node.relay import DEAD_LETTERS, Relay, ready_triggers, running
from tests.node.storage import KEY, Storage
from tests.node.storage import running as run_storage
from tests.support import certificate_authority
from tests.support.registries import Registries, serving
from tests.support.waiting import eventually

REGISTRY = os.environ.get("NODE_REGISTRY", "10.200.0.1:5000")
"""A plain HTTP registry, at the address by which pods reach this machine."""
HOST = REGISTRY.rpartition(":")[0]
REAL_EXECUTOR = os.environ.get("KANIKO_IMAGE", "")
"""A Kaniko image in the registry. If set, it replaces the fake executor."""
FUNCTIONS = f"{RUN_PREFIX}/functions"
"""The repository of what is built in the cluster."""


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Describe the environments of a failed test in its report."""
    report = yield
    if report.failed and report.when != "teardown":
        for value in item.funcargs.values():
            if isinstance(value, Environment):
                report.sections.extend(diagnostics.describe(value))
    return report


@pytest.fixture(scope="session")
def server(real_kubeconfig: str, every_definition: None) -> Server:
    """The API server of a cluster with a node; skipped where there is none, or nothing makes images."""
    server = Server(real_kubeconfig)
    if not server.call("/api/v1/nodes")["items"]:
        pytest.skip("the cluster has no node; add one with `make cluster-up NODE=1`")
    missing = [tool for tool in TOOLS if not shutil.which(tool)]
    if missing or os.geteuid() != 0:
        pytest.skip(f"images are made as root with {' and '.join(TOOLS)}; install the Debian packages")
    try:
        urllib.request.urlopen(f"http://{REGISTRY}/v2/", timeout=5).close()
    except OSError as error:
        pytest.skip(f"no registry at {REGISTRY} ({error}); NODE_REGISTRY names another")
    return server


@pytest.fixture(scope="session")
def images(server: Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Images]:
    folder = tmp_path_factory.mktemp("images")
    builder = Builder(folder, REGISTRY)
    yield builder.build_all()
    builder.delete_pushed(FUNCTIONS, naming.cache_repository("dev"))
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def storage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Storage]:
    folder = tmp_path_factory.mktemp("storage")
    with run_storage(folder, HOST) as running_storage:
        yield running_storage
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def registries(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Registries]:
    """The package registries for builds."""
    with serving(tmp_path_factory.mktemp("packages"), HOST) as package_registries:
        yield package_registries


@pytest.fixture(scope="session")
def programs(server: Server, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder on this machine, which is the node, with a DNS server and databases."""
    if not shutil.which("micromamba"):
        pytest.skip("micromamba is not here, which installs a DNS and databases for pods")
    (node, *_) = server.call("/api/v1/nodes")["items"]
    if HOST not in {address["address"] for address in node["status"]["addresses"]}:
        pytest.skip("pods get a DNS and databases from this machine's disk, and the node is another one")
    folder = tmp_path_factory.mktemp("programs") / "installed"
    servers.install(folder, *servers.PROGRAMS)
    return folder


@pytest.fixture(scope="session")
def names(server: Server, images: Images, request: pytest.FixtureRequest) -> Iterator[None]:
    """Ensures that pods can resolve Services by name."""
    if server.exists("/api/v1/namespaces/kube-system/services/kube-dns"):
        yield
        return
    with servers.resolving(server, images.base, request.getfixturevalue("programs")):
        yield


Make = Callable[..., AbstractContextManager[Environment]]


@pytest.fixture(scope="session")
def make(
    server: Server,
    images: Images,
    names: None,
    storage: Storage,
    registries: Registries,
    real_kubeconfig: str,
    shared_providers: KubernetesProviders,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Make]:
    """Creates environments with the given stack keys and a ready control plane.

    Each is a `dev` environment with a random namespace, and its own relay and buckets. It is destroyed in the
    background, because deleting a namespace is slow.
    """
    ends: list[Future[None]] = []

    @contextlib.contextmanager
    def create_environment(**keys: str) -> Iterator[Environment]:
        folder = tmp_path_factory.mktemp("platform")
        engine = Engine(FileBackend(str(folder)), {"kubernetes": shared_providers}, passphrase="tests")
        config, cleanup = {"kubernetes:kubeconfig": real_kubeconfig}, contextlib.ExitStack()
        try:
            relay = cleanup.enter_context(running(HOST))
            texts = settings(images, storage.url, relay.url, registries)
            buckets = storage.create_buckets(texts["namespace"])
            texts |= buckets.stack_keys() | keys
            namespace = cleanup.enter_context(deploy_environment(texts, engine, config, server, relay))
            yield Environment(namespace, server, relay, storage.client, buckets)
        finally:
            ends.append(threads.submit(cleanup.close))

    with ThreadPoolExecutor() as threads:
        yield create_environment
    for end in ends:
        end.result()


@pytest.fixture(scope="session")
def environment(make: Make) -> Iterator[Environment]:
    """An environment as it is by default."""
    with make() as environment:
        yield environment


@pytest.fixture(scope="module")
def private_registry(images: Images, tmp_path_factory: pytest.TempPathFactory) -> Iterator[PrivateRegistry]:
    """A registry that requires credentials, with the base image of Python functions."""
    folder = tmp_path_factory.mktemp("registry")
    with run_private_registry(folder, HOST) as registry:
        registry.copy_base_image(images.base)
        yield registry
    shutil.rmtree(folder)


@pytest.fixture(scope="module")
def isolated(make: Make, private_registry: PrivateRegistry) -> Iterator[Environment]:
    """An environment whose registry requires credentials, so that its builds are isolated too."""
    with make(**private_registry.stack_keys(REGISTRY)) as environment:
        yield environment


@contextlib.contextmanager
def deploy_environment(
    texts: dict[str, str], engine: Engine, config: dict[str, str], server: Server, relay: Relay
) -> Iterator[str]:
    """Deploy a stack, point the relay at its ready control plane, and yield the namespace."""
    namespace, stack = texts["namespace"], StackRef("knative-lambda", "node")

    def program() -> None:
        secrets = {
            "storageSecretAccessKey": KEY["aws_secret_access_key"],
            "servicePassphrase": "open sesame",
            "serviceApiTokens": f"{TOKEN}\n{DEPLOYER} name=ann rights=deploy,approve",
        }
        secrets |= {key: text for key, text in texts.items() if key in KEYS and KEYS[key].is_secret}
        plain = {key: text for key, text in texts.items() if key not in secrets}
        Platform(
            "platform",
            PlatformSettings.parse(plain, {key: pulumi.Output.secret(text) for key, text in secrets.items()}),
        )

    try:
        engine.up(stack, program, config=config)
        create_tls_secret(server, namespace)
        service = server.call(f"/api/v1/namespaces/{namespace}/services/knative-lambda-builder")
        relay.target = f"http://{service['spec']['clusterIP']}"
        eventually(lambda: is_reachable(f"{relay.target}/ready"), seconds=120)
        with ready_triggers(server, namespace):
            yield namespace
    finally:
        engine.destroy(stack, config=config)
    assert not server.exists(f"/api/v1/namespaces/{namespace}")


def settings(images: Images, storage: str, relay: str, registries: Registries) -> dict[str, str]:
    """The stack's configuration."""
    namespace = f"node-{uuid.uuid4().hex[:8]}"
    return {
        "environment": "dev",
        "namespace": namespace,
        "allowedRegistries": REGISTRY,
        "registryAddress": REGISTRY,
        "registryRepository": FUNCTIONS,
        "registryInsecure": "true",
        "serviceImage": images.platform,
        "buildExecutorImage": REAL_EXECUTOR or images.executor,
        "buildPythonImage": images.base,
        "buildNodejsImage": images.nodejs,
        "buildGoImage": images.executor,
        "buildGoRunImage": images.base,
        "buildPythonIndexUrl": registries.mirror("python"),
        "buildNpmRegistryUrl": registries.mirror("nodejs"),
        "buildGoProxy": registries.mirror("go"),
        "storageEndpoint": storage,
        "storageExpiry": "false",
        "storageAccessKeyId": KEY["aws_access_key_id"],
        "brokerUri": relay,
        # Their operators are not installed, and nothing waits for their resources.
        "waitForReady": "false",
        "deadLetterUri": f"{relay}{DEAD_LETTERS}",
        "rabbitmqManaged": "false",
        "rabbitmqNamespace": namespace,
        "knativeManaged": "false",
        "tlsIssuer": "tests",
    }


def create_tls_secret(server: Server, namespace: str) -> None:
    """Create the control plane's certificate Secret, as cert-manager would."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        certificate_authority.issue(folder, f"knative-lambda-builder.{namespace}.svc")
        files = {file_name: folder / file_name for file_name in ("tls.crt", "tls.key", "ca.crt")}
        data = {file_name: base64.b64encode(file.read_bytes()).decode() for file_name, file in files.items()}
    secret = {"metadata": {"name": TLS_SECRET}, "type": "kubernetes.io/tls", "data": data}
    server.call(f"/api/v1/namespaces/{namespace}/secrets", {"apiVersion": "v1", "kind": "Secret", **secret})


def is_reachable(url: str) -> bool:
    """Return whether a GET of the URL succeeds."""
    try:
        with urllib.request.urlopen(url, timeout=5):
            return True
    except OSError:
        return False
