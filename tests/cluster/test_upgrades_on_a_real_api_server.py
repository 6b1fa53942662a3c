"""An environment that exists is brought up to date, where webhooks refuse what may not change.

The webhooks are stood in for by admission policies, made of the table that the program has of them.
"""

import contextlib
import functools
import itertools
import json
import uuid
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from unittest import mock

import pytest

from components import kubernetes_objects
from components.immutable_fields import IMMUTABLE
from components.platform import Platform
from components.settings import PlatformSettings
from engine import Engine, FileBackend, StackRef, UpdateFailed
from engine.kubernetes import KubernetesProviders
from tests.cluster.secrets_operator import making_secrets
from tests.cluster.server import Manifest, Refused, Server, collection_of, eventually, path_of, plural_of

MADE = Path(__file__).parents[1] / "components" / "golden" / "made"

PROBE, AT_WORK = "probe", "the stand-in is at work"

SETTINGS = {
    "environment": "dev",
    "storageEndpoint": "http://minio.storage.svc:9000",
    "registryAddress": "registry.test",
    "knativeManaged": "false",
    "tlsEnabled": "false",
}


@pytest.fixture
def namespace(every_definition: None) -> str:
    """The name of an environment's namespace, and the end of that of its RabbitMQ."""
    return f"upgrade-{uuid.uuid4().hex[:8]}"


@contextlib.contextmanager
def registered(server: Server, policies: Iterable[tuple[Manifest, Manifest]]) -> Iterator[None]:
    """Have policies and their bindings on the server."""
    with contextlib.ExitStack() as left:
        for one in itertools.chain.from_iterable(policies):
            server.call(collection_of(one), one)
            left.callback(server.delete, path_of(one))
        yield


@pytest.fixture
def nothing_changes_that_cannot(server: Server, namespace: str) -> Iterator[None]:
    with registered(server, stand_ins(namespace)):
        yield


@pytest.fixture
def users_need_secrets(server: Server, namespace: str) -> Iterator[None]:
    """No User is taken while the namespace has no Secret that RabbitMQ's topology operator reads.

    So does its webhook (internal/webhook/v1beta1/label_validation.go), which looks for just the User's.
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


def stand_ins(namespace: str) -> Iterator[tuple[Manifest, Manifest]]:
    """Yield a policy and its binding for each kind of the table."""
    probed = {"expression": f"!('{PROBE}' in object.metadata.?annotations.orValue({{}}))", "message": AT_WORK}
    for key, known in IMMUTABLE.items():
        api_version, kind = key.split(":")
        policy, binding = policy_for(kind.lower(), namespace, api_version, kind, "UPDATE")
        places = [field.replace(".", ".?") for field in known.fields]
        same = [f"object.?{place} == oldObject.?{place}" for place in places]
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
    with making_secrets(server, namespace):
        yield


@pytest.fixture
def up(
    real_kubeconfig: str, shared_providers: KubernetesProviders, namespace: str, tmp_path: Path
) -> Iterator[Callable[..., dict[str, int]]]:
    """Brings the environment to what the program says; destroyed afterwards."""
    engine = Engine(FileBackend(str(tmp_path)), {"kubernetes": shared_providers})
    stack, config = StackRef("knative-lambda", "dev"), {"kubernetes:kubeconfig": real_kubeconfig}
    own = {"namespace": namespace, "rabbitmqNamespace": f"rabbitmq-{namespace}"}

    def bring(**values: str) -> dict[str, int]:
        settings = PlatformSettings.parse({**SETTINGS, **own, **values})
        return engine.up(stack, lambda: Platform("platform", settings), config=config).changes

    yield bring
    engine.destroy(stack, config=config)


@pytest.mark.parametrize("commit", ["45d6c23", "e2de68c"])
def test_an_environment_of_an_earlier_version_is_upgraded_and_gets_a_store_of_secrets(
    server: Server,
    namespace: str,
    nothing_changes_that_cannot: None,
    up: Callable[..., dict[str, int]],
    secrets_operator: None,
    commit: str,
) -> None:
    made = earlier(commit, namespace)
    with declared_as(made):
        up()
    for manifest in {one["kind"]: one for one in made.values()}.values():
        eventually(functools.partial(refuses, server, manifest))
    broker = path_of(made["platform-eventing-broker"])
    with pytest.raises(Refused, match="Immutable fields changed"):
        server.merge(f"{broker}?dryRun=All", {"spec": {"delivery": {"retry": 4}}})

    assert up().keys() <= {"same", "update"}
    assert up(secretsStore="vault")["replace"] == 1
    with pytest.raises(UpdateFailed, match="cannot change in place"):
        up(deadLetterUri="http://letters.test")


def test_an_upgrade_that_a_webhook_cut_short_is_finished(
    server: Server, namespace: str, nothing_changes_that_cannot: None, up: Callable[..., dict[str, int]]
) -> None:
    """So 45d6c23 left environments that were older: half upgraded, with the refused Broker on record."""
    made = earlier("e2de68c", namespace)
    with declared_as(made):
        up()
    eventually(functools.partial(refuses, server, made["platform-eventing-broker"]))
    with (
        mock.patch.object(kubernetes_objects, "immutability", return_value=None),
        pytest.raises(UpdateFailed),
    ):
        up()

    assert up().keys() <= {"same", "update"}
    assert up().keys() == {"same"}


def earlier(commit: str, namespace: str) -> dict[str, Manifest]:
    """Return the objects of the kinds in IMMUTABLE that a commit declared, by resource."""
    text = (MADE / f"{commit}.json").read_text().replace('"knative-lambda-dev"', f'"{namespace}"')
    return dict(json.loads(text.replace('"rabbitmq-dev"', f'"rabbitmq-{namespace}"')))


def declared_as(made: dict[str, Manifest]) -> contextlib.AbstractContextManager[object]:
    """Have the program declare these in the place of its own."""
    now = kubernetes_objects.KubernetesObject
    return mock.patch.object(
        kubernetes_objects,
        "KubernetesObject",
        lambda name, manifest, opts: now(name, made.get(name, manifest), opts),
    )


def test_a_first_update_with_a_store_of_secrets_succeeds(
    users_need_secrets: None, up: Callable[..., dict[str, int]], secrets_operator: None
) -> None:
    assert up(secretsStore="vault").keys() == {"create"}
    assert up(secretsStore="vault").keys() == {"same"}


def refuses(server: Server, manifest: Manifest) -> bool:
    """Say whether the stand-in for its kind is at work."""
    try:
        server.merge(f"{path_of(manifest)}?dryRun=All", {"metadata": {"annotations": {PROBE: "yes"}}})
    except Refused as error:
        return AT_WORK in str(error)
    return False
