"""Fixtures for an environment on real Knative Serving and RabbitMQ's operators.

Knative Eventing is not installed, because `eventingDelivery: amqp` must work without it.
"""

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pulumi
import pytest

from components import naming
from components.platform import Platform
from components.settings import PlatformSettings
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from tests.cluster.server import Server
from tests.infrastructure import cluster, debian
from tests.infrastructure.commands import require_program, require_root
from tests.infrastructure.layout import HOST_IP, REGISTRY, Layout
from tests.infrastructure.processes import Supervisor
from tests.knative import cert_manager, gateway, kaniko, language_images, rabbitmq, serving
from tests.knative.functions import API_HOST, DOMAIN, TENANT, Function
from tests.knative.installer import Installer
from tests.knative.language_images import LanguageImages
from tests.node import servers
from tests.node.conftest import FUNCTIONS, is_reachable, registries, settings  # noqa: F401
from tests.node.environment import DEPLOYER, TOKEN, Environment
from tests.node.images import TOOLS, Builder, Images
from tests.node.relay import Relay
from tests.node.storage import DEFAULT_BUCKETS
from tests.support import minio
from tests.support.registries import Registries
from tests.support.waiting import eventually


@pytest.fixture(scope="session")
def prerequisites(pytestconfig: pytest.Config) -> None:
    if "knative" not in pytestconfig.option.markexpr:  # a plain `pytest` must not install operators
        pytest.skip("these tests run only with `make test-knative`")
    require_root("run the Knative tests")
    for program in ("go", "micromamba"):
        require_program(program, "run the Knative tests")
    debian.install({tool: tool for tool in TOOLS})


@pytest.fixture(scope="session")
def layout(prerequisites: None) -> Iterator[Layout]:
    """The test cluster with a node and network policies. It is removed unless it was already running."""
    layout = Layout.from_environment()
    was_running = Supervisor(layout.run).find("kube-apiserver")
    cluster.up(layout, with_policies=True)
    yield layout
    if not was_running:
        cluster.down(layout)


@pytest.fixture(scope="session")
def server(layout: Layout) -> Server:
    return Server(str(layout.kubeconfig))


@pytest.fixture(scope="session")
def images(layout: Layout, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Images]:
    folder = tmp_path_factory.mktemp("images")
    builder = Builder(folder, REGISTRY)
    yield builder.build_for_python(kaniko.import_executor(layout, f"{REGISTRY}/tests/kaniko:1"))
    builder.delete_pushed(FUNCTIONS, naming.cache_repository("dev"))
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def languages(layout: Layout, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LanguageImages]:
    folder = tmp_path_factory.mktemp("languages")
    builder = Builder(folder, REGISTRY)
    yield language_images.build(builder, folder)
    builder.delete_pushed()
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def conda_prefix(prerequisites: None, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("conda") / "installed"
    servers.install(folder, "coredns", "minio-server")
    return folder


@pytest.fixture(scope="session")
def dns(server: Server, images: Images, conda_prefix: Path) -> Iterator[None]:
    with servers.resolving(server, images.base, conda_prefix):
        yield


@pytest.fixture(scope="session")
def storage_url(conda_prefix: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The address of a MinIO with the environment's buckets."""
    program = str(conda_prefix / "bin" / "minio")
    with minio.running(
        tmp_path_factory.mktemp("minio"), *DEFAULT_BUCKETS, host=HOST_IP, program=program
    ) as url:
        yield url


@pytest.fixture(scope="session")
def installer(layout: Layout, server: Server, images: Images, dns: None) -> Iterator[Installer]:
    """The installer of a cluster whose operators are ready."""
    installer = Installer(layout)
    cert_manager.install(installer)
    serving.install(installer, cert_manager.ISSUER)
    gateway.install(installer, images.base)
    rabbitmq.install(installer)
    for namespace in (serving.NAMESPACE, rabbitmq.NAMESPACE):
        installer.wait_for_deployments(namespace)
    with cert_manager.issuing(server):
        yield installer


@pytest.fixture(scope="session")
def storage_class(server: Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The storage class of one volume for RabbitMQ. The cluster has no provisioner."""
    folder = tmp_path_factory.mktemp("rabbitmq")
    folder.chmod(0o777)  # the kubelet does not apply fsGroup to a hostPath
    spec = {
        "capacity": {"storage": "20Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "tests",
        "hostPath": {"path": str(folder)},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "rabbitmq"}, "spec": spec}
    with servers.applied(server, [volume]):
        yield "tests"


@pytest.fixture(scope="session")
def stack_config(
    images: Images,
    languages: LanguageImages,
    storage_url: str,
    registries: Registries,  # noqa: F811
    storage_class: str,
) -> dict[str, str]:
    """The node tests' configuration, with RabbitMQ and the consumer instead of their relay."""
    config = settings(images, storage_url, "", registries)
    for key in ("brokerUri", "deadLetterUri", "rabbitmqManaged", "tlsIssuer"):
        del config[key]
    return config | {
        "eventingDelivery": "amqp",
        "rabbitmqNamespace": f"{config['namespace']}-rabbitmq",
        "rabbitmqStorageClass": storage_class,
        "functionDomain": DOMAIN,
        "serviceHost": API_HOST,
        "tlsEnabled": "false",
        "observabilityEnabled": "false",
        "scanImage": images.scanner,
        "buildGoImage": languages.go,
        # Everything must fit on a node with two cores.
        "buildRequestsMillicores": "100",
        "buildRequestsMib": "256",
    }


@pytest.fixture(scope="session")
def environment(
    installer: Installer,
    server: Server,
    stack_config: dict[str, str],
    shared_providers: KubernetesProviders,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Environment]:
    """A ready environment. Destroying it must remove its namespaces."""
    secrets = {
        "storageSecretAccessKey": minio.SECRET,
        "servicePassphrase": "open sesame",
        "serviceApiTokens": f"{TOKEN}\n{DEPLOYER} name=ann rights=read,deploy,operate",
    }

    def program() -> None:
        outputs = {key: pulumi.Output.secret(text) for key, text in secrets.items()}
        Platform("platform", PlatformSettings.parse(stack_config, outputs))

    backend = FileBackend(str(tmp_path_factory.mktemp("platform")))
    engine = Engine(backend, {"kubernetes": shared_providers}, passphrase="tests")
    stack, config = StackRef("knative-lambda", "knative"), {"kubernetes:kubeconfig": server.kubeconfig}
    namespace = stack_config["namespace"]
    try:
        engine.up(stack, program, config=config)
        installer.wait_for_deployments(namespace, seconds=900)
        service = server.call(f"/api/v1/namespaces/{namespace}/services/knative-lambda-builder")
        url = f"http://{service['spec']['clusterIP']}"
        eventually(lambda: is_reachable(f"{url}/ready"), seconds=120)
        yield Environment(namespace, server, Relay(target=url), storage=None)
    finally:
        engine.destroy(stack, config=config)
    for name in (namespace, stack_config["rabbitmqNamespace"]):
        assert not server.exists(f"/api/v1/namespaces/{name}")


@pytest.fixture
def create_function(environment: Environment) -> Iterator[Callable[..., Function]]:
    """Returns clients for functions, and deletes those functions after the test."""
    functions: list[Function] = []

    def create(name: str, tenant: str = TENANT) -> Function:
        functions.append(Function(environment, name, tenant))
        return functions[-1]

    yield create
    for function in functions:
        function.delete()


def pytest_itemcollected(item: pytest.Item) -> None:
    """The first test's setup may have to build the operators. Each wait has its own, shorter limit."""
    item.add_marker(pytest.mark.timeout(3600))
