"""Tests for deploying, updating and destroying environments on a real API server."""

import copy
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from components.platform import Platform
from components.settings import PlatformSettings
from engine import Engine, FileBackend, StackRef, UpdateFailed
from engine.kubernetes import KubernetesProviders
from tests.cluster.pods import REGISTRIES, build_objects, function_objects
from tests.cluster.secrets_operator import fake_secrets_operator
from tests.cluster.server import WITHOUT_PODS, Server, declared_objects, rejection_message
from tests.components.netpol import Address, Pod, allows
from tests.support.waiting import eventually

POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"


ELSEWHERE = {
    "storageEndpoint": "http://minio.storage.svc:9000",
    "storageExpiry": "false",
    **WITHOUT_PODS,
    "registryAddress": REGISTRIES[0],
    "allowedRegistries": ",".join(REGISTRIES),
    "buildExecutorImage": f"{REGISTRIES[0]}/kaniko:1",
}
"""These settings avoid AWS, which another module tests."""


@dataclass(frozen=True)
class Environment:
    namespace: str
    up: Callable[..., dict[str, int]]
    destroy: Callable[[], object]
    state: Path
    stack: StackRef
    own: str
    """The suffix of the environment's additional namespaces."""


@pytest.fixture(scope="module")
def authorities(server: Server) -> Iterator[str]:
    """The namespace that cert-manager would have, made by whoever installs it."""
    name = f"authorities-{uuid.uuid4().hex[:8]}"
    server.create_namespace(name)
    yield name
    server.delete(f"/api/v1/namespaces/{name}")


@pytest.fixture(scope="module", params=["stg", "prd"])
def environment(
    request: pytest.FixtureRequest,
    real_kubeconfig: str,
    server: Server,
    every_definition: None,
    authorities: str,
    shared_providers: KubernetesProviders,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Environment]:
    """Deploy an environment and destroy it afterward. Cluster singletons use separate namespaces."""
    suffix = uuid.uuid4().hex[:8]
    state = tmp_path_factory.mktemp(request.param)
    engine = Engine(FileBackend(str(state)), {"kubernetes": shared_providers})
    namespace = f"{request.param}-{suffix}"
    stack, config = StackRef("knative-lambda", request.param), {"kubernetes:kubeconfig": real_kubeconfig}

    def create_program(**settings: str) -> Callable[[], object]:
        given = PlatformSettings.parse(
            {
                "environment": request.param,
                "namespace": namespace,
                **ELSEWHERE,
                "rabbitmqNamespace": f"rabbitmq-{suffix}",
                "servingNamespace": f"serving-{suffix}",
                "knativeEventingNamespace": f"eventing-{suffix}",
                "tlsAuthorityNamespace": authorities,
                **settings,
            }
        )
        return lambda: Platform("platform", given)

    def up(**settings: str) -> dict[str, int]:
        return engine.up(stack, create_program(**settings), config=config).changes

    def destroy() -> object:
        return engine.destroy(stack, program=create_program(), config=config)

    try:
        up()
        yield Environment(namespace, up, destroy, state, stack, suffix)
    finally:  # an update that failed half way has left things as well
        destroy()


def test_objects_pass_strict_validation(server: Server, environment: Environment) -> None:
    objects = declared_objects(environment.state, environment.stack)

    assert len(objects) > 90
    for manifest in objects:
        server.accepts(manifest)


def test_builds_reach_only_the_addresses_of_the_api_server(server: Server, environment: Environment) -> None:
    service_ip = server.call("/api/v1/namespaces/default/services/kubernetes")["spec"]["clusterIP"]
    path = (
        f"/apis/networking.k8s.io/v1/namespaces/{environment.namespace}/networkpolicies/knative-lambda-builds"
    )
    policy = server.call(path)
    build = Pod(environment.namespace, policy["spec"]["podSelector"]["matchLabels"])

    assert [allows([policy], build, Address(ip), 443) for ip in (service_ip, "10.1.2.3")] == [True, False]


def test_update_is_idempotent_and_in_place(environment: Environment) -> None:
    assert environment.up().keys() == {"same"}
    # The quota; the policies of builds, the service and RabbitMQ; Knative Serving; RabbitMQ.
    changed = {
        "quotaPods": "33",
        "apiServerCidr": "10.0.0.0/24",
        "knativeIngress": "istio",
        "tlsOnly": "true",
    }
    assert environment.up(**changed) | {"same": 0} == {"same": 0, "update": 6}
    assert environment.up() | {"same": 0} == {"same": 0, "update": 6}


def test_external_secrets_replace_secrets(server: Server, environment: Environment) -> None:
    stored = {"secretsStore": "vault", "secretsStored": "storage,state,registry,rabbitmq"}
    with fake_secrets_operator(server, environment.namespace):
        environment.up(**stored)
    objects = declared_objects(environment.state, environment.stack)
    environment.up()

    for manifest in objects:
        server.accepts(manifest)
    kinds = [manifest["kind"] for manifest in objects]
    assert kinds.count("ExternalSecret") == 7
    secrets = [manifest["metadata"]["name"] for manifest in objects if manifest["kind"] == "Secret"]
    assert secrets == ["knative-lambda-api-tokens"]


def test_switches_to_triggers_and_back(server: Server, environment: Environment) -> None:
    environment.up(eventingSwitch="true")
    environment.up(eventingSwitch="true", eventingDelivery="triggers")
    environment.up(eventingDelivery="triggers")
    for manifest in declared_objects(environment.state, environment.stack):
        server.accepts(manifest)

    with pytest.raises(UpdateFailed, match="set eventingSwitch to true"):
        environment.up()

    environment.up(eventingSwitch="true")
    assert environment.up()["delete"]


def test_amqp_delivery_omits_knative_eventing(environment: Environment) -> None:
    objects = declared_objects(environment.state, environment.stack)

    eventing = ("eventing.knative.dev/", "sources.knative.dev/")
    assert [one["kind"] for one in objects if one["apiVersion"].startswith(eventing)] == []
    assert "KnativeEventing" not in {one["kind"] for one in objects}
    assert "knative-lambda-consumer" in {
        one["metadata"]["name"] for one in objects if one["kind"] == "Deployment"
    }


def test_environment_admits_platform_pods(server: Server, environment: Environment) -> None:
    """Quota, defaults, pod security level and admission policies together, on pods as Knative makes them."""
    namespace = environment.namespace
    manifest = copy.deepcopy(function_objects(namespace)[1])
    manifest["spec"]["serviceAccountName"] = "default"

    eventually(lambda: rejection_message(server, manifest) == "")
    assert rejection_message(server, build_objects(namespace)[1]) == ""
    sidecar = server.would_create(manifest)["spec"]["containers"][1]["resources"]
    assert sidecar == {
        "limits": {"cpu": "500m", "memory": "128Mi"},
        "requests": {"cpu": "25m", "memory": "64Mi"},
    }


def test_rejects_load_balancers(server: Server, environment: Environment) -> None:
    namespace = environment.namespace
    exposed = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "open", "namespace": namespace},
        "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
    }

    assert "exceeded quota: knative-lambda-quota" in eventually(lambda: rejection_message(server, exposed))


def test_destroy_leaves_nothing(server: Server, environment: Environment) -> None:
    """Also recreate the environment, because the other tests need it."""
    namespace = environment.namespace
    left = [f"/api/v1/namespaces/{namespace}"]
    left += [f"/api/v1/namespaces/{made}-{environment.own}" for made in ("rabbitmq", "serving")]
    left += [f"/apis/cert-manager.io/v1/clusterissuers/{namespace}"]
    left += [
        f"{path}/{namespace}-{name}"
        for path in (POLICIES, BINDINGS)
        for name in ("functions", "builds", "labels", "secrets", "pods")
    ]
    assert all(server.exists(path) for path in left)

    environment.destroy()

    remaining = [path for path in left if server.exists(path)]
    environment.up()
    assert remaining == []


def test_rejects_function_over_quota(server: Server, environment: Environment) -> None:
    namespace = environment.namespace
    service = copy.deepcopy(function_objects(namespace)[0])
    service["spec"]["template"]["spec"]["serviceAccountName"] = "default"  # Knative looks for it in dry runs
    environment.up(quotaFunctions="1")
    server.call(f"/apis/serving.knative.dev/v1/namespaces/{namespace}/services", service)
    second = {**service, "metadata": {**service["metadata"], "name": "second"}}

    refused = eventually(lambda: rejection_message(server, second))

    assert "exceeded quota: knative-lambda-quota" in refused
    assert "count/services.serving.knative.dev" in refused
    environment.up()
    assert eventually(lambda: rejection_message(server, second) == "")
