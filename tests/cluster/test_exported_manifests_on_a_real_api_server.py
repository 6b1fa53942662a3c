"""Tests that exported manifests create the same objects as the stack."""

import copy
import uuid
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml
from pulumi import ResourceOptions

from components.access import Access, AccessArgs
from components.admission import Admission, AdmissionArgs
from components.broker import Broker, BrokerArgs
from components.function import FunctionArgs, FunctionComponent
from components.network import Network, NetworkArgs
from components.quotas import Quotas, QuotasArgs
from components.resources.kubernetes_objects import kubernetes_object
from components.settings import EVENT_TYPES
from components.settings.environment_defaults import CAPACITIES
from engine import Engine, FileBackend, Options, StackRef
from engine.kubernetes import KubernetesProviders
from engine.kubernetes.objects import creation_id
from engine.kubernetes.yaml.export import KUSTOMIZATION, export
from tests.cluster.pods import REGISTRIES
from tests.cluster.server import Manifest, Server, path_of


def environment(namespace: str) -> None:
    """What every environment has: accounts, quotas, policies of all kinds, the Broker with its Triggers."""
    Access("access", AccessArgs(namespace=namespace))
    triggers = len(EVENT_TYPES)
    Quotas("quotas", QuotasArgs(namespace=namespace, capacity=CAPACITIES["dev"], triggers=triggers))
    Network("network", NetworkArgs(namespace=namespace, broker_name="b", rabbitmq_namespace="r"))
    Admission("admission", AdmissionArgs(namespace=namespace, allowed_registries=REGISTRIES))
    broker = BrokerArgs(
        wait_for_ready=False,
        shares_triggers=False,  # The Bindings of shared ones need the Broker's UID, which no file has.
        broker_name="b",
        namespace=namespace,
        rabbitmq_cluster="c",
        rabbitmq_namespace="r",
        event_types=EVENT_TYPES,
    )
    Broker("broker", broker)


def function(namespace: str) -> None:
    """A function as its own stack has it."""
    digest = "a" * 64
    args = FunctionArgs(
        function_name="lambda-tp-p",
        namespace=namespace,
        third_party_id="tp",
        parser_id="p",
        image=f"registry.test/knative-lambdas@sha256:{digest}",
        broker="b",
        broker_url="http://b",
        schedules=(("nightly", "0 3 * * *", "", "null"),),
    )
    FunctionComponent("function", args)


def namespace_of(name: str) -> Manifest:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def declared_content(live: Manifest) -> Manifest:
    """Return the declared content of an object, without its status and the metadata of its creation."""
    content = copy.deepcopy(
        {key: value for key, value in creation_id.remove(live).items() if key != "status"}
    )
    for key in ("uid", "resourceVersion", "creationTimestamp", "managedFields", "generation"):
        content["metadata"].pop(key, None)
    return content


@pytest.mark.parametrize(("declare", "count"), [(environment, 54), (function, 5)])
def test_exported_manifests_match_stack_objects(
    real_kubeconfig: str,
    server: Server,
    shared_providers: KubernetesProviders,
    tmp_path: Path,
    declare: Callable[[str], None],
    count: int,
) -> None:
    namespace = f"exported-{uuid.uuid4().hex[:8]}"
    engine = Engine(FileBackend(str(tmp_path)), {"kubernetes": shared_providers})
    config = {"kubernetes:kubeconfig": real_kubeconfig}
    space, stack = StackRef("exported", "space"), StackRef("exported", "dev")

    def program() -> None:
        declare(namespace)

    engine.up(
        space, lambda: kubernetes_object("space", namespace_of(namespace), ResourceOptions()), config=config
    )
    engine.up(stack, program, config=config)
    recorded = engine.export(stack)
    exported = export(recorded["deployment"], stack="dev")
    documents = [yaml.safe_load(text) for name, text in exported.files.items() if name != KUSTOMIZATION]
    by_the_stack = [declared_content(server.call(path_of(document))) for document in documents]
    engine.destroy(stack, config=config)

    engine.import_deployment(stack, recorded)
    try:
        for document in documents:
            server.apply(document, "gitops")
        by_the_manifests = [declared_content(server.call(path_of(document))) for document in documents]
        refreshed = engine.refresh(stack, config=config).changes
        after = engine.up(stack, program, config=config).changes
    finally:
        engine.destroy(stack, config=config, options=Options(refresh=True))
        engine.destroy(space, config=config)

    assert exported.left_out == ()
    assert len(documents) == count
    assert by_the_manifests == by_the_stack
    assert after.keys() == {"same"}
    assert "delete" not in refreshed
    assert not server.exists(f"/api/v1/namespaces/{namespace}")
