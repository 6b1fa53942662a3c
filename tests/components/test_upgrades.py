"""Tests that changes of settings avoid updates that webhooks reject.

Objects are rendered to files, so no cluster is needed. tests/cluster has a cluster that rejects updates by
the same table.
"""

import asyncio
import json
import re
import shutil
from dataclasses import replace
from unittest import mock

import pulumi
import pytest
from pulumi.output import UNKNOWN

from components.access import Access, AccessArgs
from components.broker import Broker, BrokerArgs
from components.build import BuildComponent
from components.manifests import kaniko
from components.manifests.rabbitmq_cluster import SIZES
from components.manifests.rabbitmq_topology import CREDENTIALS
from components.platform import Platform
from components.resources.immutable_fields import IMMUTABLE, changes, kind_of
from components.service import Service, ServiceArgs
from components.settings.environment_defaults import CAPACITIES
from engine import Engine, FileBackend, StackRef, UpdateFailed
from engine.kubernetes import KubernetesProviders
from tests.components.every_key import EVERY_KEY
from tests.components.examples import BUILD, ELSEWHERE, UNWATCHED
from tests.components.pulumi_mocks import environment, environment_with, name_of, parse
from tests.emulator.apiserver.server_thread import local_server
from tests.support import salts

STACK = StackRef("knative-lambda", "test")
LOSE_EVENTS = ["deadLetterUri", "rabbitmqCluster", "rabbitmqNamespace", "rabbitmqStorageClass"]


class Stack:
    def __init__(self, folder, **config):
        self.providers = KubernetesProviders()
        self.engine = Engine(FileBackend(str(folder)), {"kubernetes": self.providers})
        config = config or {"renderYamlToDirectory": str(folder / "objects")}
        self.config = {f"kubernetes:{key}": value for key, value in config.items()}

    def run(self, command, program):
        """Return the names of the resources that `up` or `preview` changes, by operation."""
        names_by_op = {}
        for step in getattr(self.engine, command)(STACK, program, config=self.config).steps:
            if step.op != "same":
                names_by_op.setdefault(step.op, set()).add(name_of(step.urn))
        return names_by_op

    def objects(self):
        return {name_of(record.urn): record.inputs for record in self.engine.resources(STACK)}


def platform(**keys):
    """Return a platform program without monitoring, which has no immutable fields."""
    settings = parse(**UNWATCHED | {"serviceImage": "registry.test/control-plane:1"} | keys)
    return lambda: Platform("platform", settings)


@pytest.fixture(scope="module", autouse=True)
def no_cluster_and_quick_keys():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", "/nowhere")
        salts.use_fast_keys(patch)
        yield


@pytest.fixture(scope="module")
def made_once(tmp_path_factory):
    folder = tmp_path_factory.mktemp("dev")
    Stack(folder).run("up", platform())
    return folder, shutil.copytree(folder, tmp_path_factory.mktemp("kept") / "dev")


@pytest.fixture
def existing(made_once):
    """A `dev` stack. The folder is part of the stack, so it is always the same."""
    folder, kept = made_once
    shutil.rmtree(folder)
    return Stack(shutil.copytree(kept, folder))


@pytest.fixture
def waits(monkeypatch):
    """Records the seconds that hooks wait, and skips the waits."""
    asked, sleep = [], asyncio.sleep

    def shortened(seconds):
        if seconds < 5:
            return sleep(seconds)
        asked.append(seconds)
        return sleep(0)

    monkeypatch.setattr(asyncio, "sleep", shortened)
    return asked


def test_ignores_changes_to_unconfigurable_broker_fields():
    ignored = environment().requests["platform-eventing-broker"].ignoreChanges
    delivery = environment()["eventing-broker"]["spec"]["delivery"]
    assert set(ignored) == {f"spec.delivery.{key}" for key in delivery if key != "deadLetterSink"}


@pytest.mark.parametrize(("new", "changed"), [([1, UNKNOWN], []), ([1, 3], ["spec"]), ([1], ["spec"])])
def test_unknown_list_items_are_not_changes(new, changed):
    assert [*changes({"spec": [1, 2]}, {"spec": new}, IMMUTABLE["rabbitmq.com/v1beta1:Binding"])] == changed


def test_component_rejects_change_that_loses_events(tmp_path):
    """A program can declare a Broker without Platform, whose own check would come first."""
    names = dict.fromkeys(("broker_name", "namespace", "rabbitmq_cluster", "rabbitmq_namespace"), "dev")
    stack, args = Stack(tmp_path), BrokerArgs(**names, event_types=())
    stack.run("up", lambda: Broker("eventing", args))
    message = re.escape(
        "spec.delivery.deadLetterSink.ref, spec.delivery.deadLetterSink.uri of Broker dev/dev "
        "cannot change in place (knative-extensions/eventing-rabbitmq, "
        "pkg/apis/eventing/v1alpha1/broker_validation.go), and a replacement would have new queues and lose "
        "all queued events; revert the change"
    )
    with pytest.raises(UpdateFailed, match=rf"{message}.* docs/operations/maintenance\.md"):
        stack.run("preview", lambda: Broker("eventing", replace(args, dead_letter_uri="https://dead.test/")))


def test_preview_rejects_smaller_rabbitmq_volumes(existing, monkeypatch):
    monkeypatch.setitem(SIZES, "dev", replace(SIZES["dev"], storage="5Gi"))
    with pytest.raises(UpdateFailed, match="cannot shrink from 10Gi to 8Gi"):
        existing.run("preview", platform(rabbitmqVolumeGib="8"))


@pytest.mark.parametrize(
    ("key", "name", "field"),
    [
        ("rabbitmqCluster", "topology-events-queue", "spec.rabbitmqClusterReference.name"),
        ("rabbitmqNamespace", "topology-events-queue", "spec.rabbitmqClusterReference.namespace"),
        ("rabbitmqStorageClass", "rabbitmq-cluster", "spec.persistence.storageClassName"),
    ],
)
def test_rabbitmq_keys_change_guarded_fields(key, name, field):
    old, new, name = environment(), environment_with(key), f"platform-backing-{name}"
    assert field in changes(old[name], new[name], IMMUTABLE[kind_of(new[name])])
    assert f"{name} cannot change" in new.requests[name].hooks.before_update


@pytest.mark.parametrize("keys", [{}, {"tenantIsolation": "true", "mesh": "", "functionOwnSecrets": ""}])
def test_other_keys_replace_no_queue(keys, existing):
    left_out = {"namespace", "environment", "secretsStore", *ELSEWHERE, *LOSE_EVENTS}
    others = {key: text for key, text in EVERY_KEY.items() if key not in left_out}
    # These keys need other settings: a secret or an allowed registry.
    allowed = "registry.test,registry.test:5000,registry.example,ghcr.io"
    others |= {"gitopsEnabled": "false", "storageAccessKeyId": "", "allowedRegistries": allowed}
    steps = existing.run("preview", platform(**others | keys))
    queues = ("platform-eventing", "platform-backing-topology", "platform-backing-rabbitmq")
    assert "platform-service-deployment" in steps["update"]
    assert [name for name in steps["replace"] | steps["delete"] if name.startswith(queues)] == []


@pytest.mark.long
def test_secrets_store_replaces_only_source(existing, waits):
    steps = existing.run("up", platform(secretsStore="vault"))
    permissions = [
        manifest["metadata"]
        for manifest in existing.objects().values()
        if manifest.get("kind") == "Permission"
    ]
    assert (steps["replace"], steps.get("delete")) == ({"platform-backing-topology-source"}, None)
    assert all(CREDENTIALS in metadata["annotations"] for metadata in permissions)
    assert len(permissions) == len(waits) + 1, "the source's user is new"
    assert (existing.run("up", platform(secretsStore="vault")), len(waits)) == ({}, 2)


def test_upgrade_keeps_started_build(tmp_path):
    """A replacement Job would build again."""
    stack, job = Stack(tmp_path), kaniko.job(BUILD)
    del job["spec"]["podFailurePolicy"]
    job["spec"]["backoffLimit"] = 0
    with mock.patch.object(kaniko, "job", return_value=job):
        stack.run("up", lambda: BuildComponent("build", BUILD))
    assert stack.run("up", lambda: BuildComponent("build", replace(BUILD, begun=True))) == {}


@pytest.fixture
def on_a_cluster(tmp_path):
    """A stack on the local platform's API server, which gives Secrets versions."""
    with local_server() as running:
        stack = Stack(tmp_path, kubeconfig=json.dumps(running.server.kubeconfig()))
        yield stack
        stack.providers.close()


NAMES = "image broker_name registry repository cache_repository source_bucket context_bucket state_url"


def service(passphrase, key, tokens):
    def program():
        secret = pulumi.Output.secret
        keys = AccessArgs(namespace="default", access_key_id="id", secret_access_key=secret(key))
        given = dict.fromkeys(NAMES.split(), "x")
        given |= {"passphrase": secret(passphrase), "api_tokens": secret(tokens)}
        given |= {
            "namespace": "default",
            "environment": "dev",
            "capacity": CAPACITIES["dev"],
            "wait_for_ready": False,
        }
        Service("s", ServiceArgs(**given, secret_versions=Access("a", keys).secret_versions))

    return program


@pytest.mark.long
def test_pods_restart_only_for_startup_secrets(on_a_cluster, waits):
    def changed(command, *secrets):
        return set().union(*on_a_cluster.run(command, service(*secrets)).values())

    changed("up", "p1", "k1", "t1")
    assert changed("up", "p1", "k1", "t1") == set()
    assert changed("preview", "p2", "k1", "t1") == {"s-state", "s-deployment"}
    assert changed("up", "p2", "k1", "t1") == {"s-state", "s-deployment"}
    assert changed("up", "p2", "k2", "t1") == {"a-storage", "s-deployment"}
    # The service reloads the token file after the kubelet has updated it.
    pods, waited = on_a_cluster.objects()["s-deployment"]["spec"]["template"], [*waits]
    assert changed("up", "p2", "k2", "t2") == {"s-tokens", "s-deployment"}
    assert (on_a_cluster.objects()["s-deployment"]["spec"]["template"], waited, waits) == (pods, [], [90])
