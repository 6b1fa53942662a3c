"""Tests for updating an environment when webhooks reject changes to immutable fields.

Admission policies generated from IMMUTABLE replace the webhooks.
"""

import contextlib
import functools
import itertools
import uuid
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import pytest

from components.platform import Platform
from components.resources.immutable_fields import IMMUTABLE, kind_of
from components.settings import PlatformSettings
from engine import Engine, FileBackend, StackRef, UpdateFailed
from engine.kubernetes import KubernetesProviders
from tests.cluster.secrets_operator import fake_secrets_operator
from tests.cluster.server import (
    WITHOUT_PODS,
    Manifest,
    RequestRejected,
    Server,
    collection_of,
    declared_objects,
    path_of,
    plural_of,
)
from tests.support.waiting import eventually

PROBE, AT_WORK = "probe", "the stand-in is at work"

SETTINGS = {
    "environment": "dev",
    "storageEndpoint": "http://minio.storage.svc:9000",
    "storageExpiry": "false",
    **WITHOUT_PODS,
    "registryAddress": "registry.test",
    "knativeManaged": "false",
    "tlsEnabled": "false",
}


@pytest.fixture
def namespace(every_definition: None) -> str:
    """Return a namespace name. It is also the suffix of the RabbitMQ namespace."""
    return f"upgrade-{uuid.uuid4().hex[:8]}"


@contextlib.contextmanager
def registered(server: Server, policies: Iterable[tuple[Manifest, Manifest]]) -> Iterator[None]:
    """Create policies and their bindings, and delete them afterward."""
    with contextlib.ExitStack() as cleanup:
        for manifest in itertools.chain.from_iterable(policies):
            server.call(collection_of(manifest), manifest)
            cleanup.callback(server.delete, path_of(manifest))
        yield


@pytest.fixture
def nothing_changes_that_cannot(server: Server, namespace: str) -> Iterator[None]:
    with registered(server, immutability_policies(namespace)):
        yield


@pytest.fixture
def users_need_secrets(server: Server, namespace: str) -> Iterator[None]:
    """Reject Users until the namespace has a Secret for RabbitMQ's topology operator.

    The real webhook (internal/webhook/v1beta1/label_validation.go) checks the User's own Secret.
    """
    policy, binding = policy_for("users-secrets", namespace, "rabbitmq.com/v1beta1", "User", "CREATE")
    policy["spec"] |= {
        "paramKind": {"apiVersion": "v1", "kind": "Secret"},
        "validations": [{"expression": "true"}],
    }
    label = {"matchLabels": {"rabbitmq.com/topology-operator": "true"}}
    binding["spec"]["paramRef"] = {"selector": label, "parameterNotFoundAction": "Deny"}
    with registered(server, [(policy, binding)]):
        yield


def immutability_policies(namespace: str) -> Iterator[tuple[Manifest, Manifest]]:
    """Yield a policy and its binding for each kind of the table."""
    probed = {"expression": f"!('{PROBE}' in object.metadata.?annotations.orValue({{}}))", "message": AT_WORK}
    for key, known in IMMUTABLE.items():
        api_version, kind = key.split(":")
        policy, binding = policy_for(kind.lower(), namespace, api_version, kind, "UPDATE")
        paths = [field.replace(".", ".?") for field in known.fields]
        same = [f"object.?{place} == oldObject.?{place}" for place in paths]
        refusals = [{"expression": text, "message": "Immutable fields changed"} for text in same]
        policy["spec"]["validations"] = [probed, *refusals]
        yield policy, binding


def policy_for(
    name: str, namespace: str, api_version: str, kind: str, operation: str
) -> tuple[Manifest, Manifest]:
    """Return a policy, still without rules, for a kind in the environment's namespaces, and its binding."""
    group, version = api_version.split("/")
    spaces = [namespace, f"rabbitmq-{namespace}"]
    selector = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": spaces}
    rule = {"apiGroups": [group], "apiVersions": [version], "resources": [plural_of(kind)]}
    matched = {
        "namespaceSelector": {"matchExpressions": [selector]},
        "resourceRules": [{**rule, "operations": [operation]}],
    }
    shared = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "metadata": {"name": f"{namespace}-{name}"},
    }
    bound = {"policyName": f"{namespace}-{name}", "validationActions": ["Deny"]}
    return (
        {**shared, "kind": "ValidatingAdmissionPolicy", "spec": {"matchConstraints": matched}},
        {**shared, "kind": "ValidatingAdmissionPolicyBinding", "spec": bound},
    )


@pytest.fixture
def secrets_operator(server: Server, namespace: str) -> Iterator[None]:
    with fake_secrets_operator(server, namespace):
        yield


@pytest.fixture
def up(
    real_kubeconfig: str, shared_providers: KubernetesProviders, namespace: str, tmp_path: Path
) -> Iterator[Callable[..., dict[str, int]]]:
    """Yield a function that updates the environment. Destroy the environment afterward."""
    engine = Engine(FileBackend(str(tmp_path)), {"kubernetes": shared_providers})
    stack, config = StackRef("knative-lambda", "dev"), {"kubernetes:kubeconfig": real_kubeconfig}
    own = {"namespace": namespace, "rabbitmqNamespace": f"rabbitmq-{namespace}"}

    def update(**values: str) -> dict[str, int]:
        settings = PlatformSettings.parse({**SETTINGS, **own, **values})
        return engine.up(stack, lambda: Platform("platform", settings), config=config).changes

    yield update
    engine.destroy(stack, config=config)


def test_adds_secret_store(
    server: Server,
    namespace: str,
    nothing_changes_that_cannot: None,
    up: Callable[..., dict[str, int]],
    secrets_operator: None,
    tmp_path: Path,
) -> None:
    up()
    objects = declared_objects(tmp_path, StackRef("knative-lambda", "dev"))
    manifests = {one["kind"]: one for one in objects if kind_of(one) in IMMUTABLE}
    for manifest in manifests.values():
        eventually(functools.partial(policy_is_active, server, manifest))
    broker = path_of(manifests["Broker"])
    with pytest.raises(RequestRejected, match="Immutable fields changed"):
        server.merge(f"{broker}?dryRun=All", {"spec": {"delivery": {"retry": 4}}})

    assert up().keys() == {"same"}
    assert up(secretsStore="vault")["replace"] == 1
    with pytest.raises(UpdateFailed, match="deadLetterUri has changed"):
        up(deadLetterUri="http://letters.test")


def test_first_update_with_secret_store_succeeds(
    users_need_secrets: None, up: Callable[..., dict[str, int]], secrets_operator: None
) -> None:
    assert up(secretsStore="vault").keys() == {"create"}
    assert up(secretsStore="vault").keys() == {"same"}


def policy_is_active(server: Server, manifest: Manifest) -> bool:
    """Return whether the admission policy for the object's kind is active."""
    try:
        server.merge(f"{path_of(manifest)}?dryRun=All", {"metadata": {"annotations": {PROBE: "yes"}}})
    except RequestRejected as error:
        return AT_WORK in str(error)
    return False
