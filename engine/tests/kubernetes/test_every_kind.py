"""The engine creates, updates, replaces and deletes every kind, with no unnecessary writes."""

import functools
import json
import re
import secrets
from collections import Counter

import pulumi
import pytest

from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from engine.kubernetes.objects.kinds import builtin_kind
from engine.kubernetes.yaml.components import type_token
from kn_common.kubernetes_client.rest import NotFound
from local.emulator.apiserver.kinds import KINDS
from tests.emulator.apiserver.conftest import running  # noqa: F401 (a fixture)
from tests.support import external_data
from tests.support.waiting import eventually

from .every_kind import POD_ACCOUNT, builtin, custom, definition
from .recorder import Recorder

pytestmark = pytest.mark.long

STACK = StackRef("kinds", "all")
SKIP_AWAIT = "pulumi.com/skipAwait"
GONE_SECONDS = 60.0


class Thing(pulumi.CustomResource):
    """A resource of any type, with a document for its inputs."""

    def __init__(self, token, name, document, **options):
        super().__init__(token, name, document, pulumi.ResourceOptions(**options))


class KindsStack:
    """Programs with one resource of each kind, run on one cluster; every write to it is counted."""

    def __init__(self, folder, kubeconfig, kinds, defined=()):
        """`defined` are names of kinds that the program defines itself, with their scopes."""
        self.providers = KubernetesProviders()
        self.engine = Engine(FileBackend(folder), {"kubernetes": self.providers}, passphrase="p")
        self.kubeconfig = kubeconfig
        self.prefix = f"kinds-{secrets.token_hex(3)}"
        self.defined = dict(defined)
        group = f"{self.prefix}.example.com"
        self.own = {
            f"{group}/{version}/{kind}": ({"spec": {"a": 1}}, scope == "Namespaced")
            for kind, scope in self.defined.items()
            for version in ("v1", "v2")
        }
        self.kinds = [*kinds, *self.own]

    def documents(self, edition, labels):
        """Return all objects by kind. Another `edition` is another object; `labels` only change it."""
        name = f"{self.prefix}-{edition}"
        bodies = builtin(self.prefix, name, edition)
        bodies |= {key: body for key, (body, _) in {**custom_kinds(), **self.own}.items()}
        return {key: self._document(key, bodies[key], name, edition, labels) for key in self.kinds}

    def shared(self):
        """Yield the objects' prerequisites: their namespace, the Pod's account, and custom definitions."""
        yield {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.prefix}}
        account = {"name": POD_ACCOUNT, "namespace": self.prefix}
        yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account}
        for kind, scope in self.defined.items():
            name = f"{kind.lower()}s.{self.prefix}.example.com"
            head = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
            yield {**head, "metadata": {"name": name}, **definition(self.prefix, kind, scope)}

    def _document(self, key, body, name, edition, labels):
        api_version, _, kind = key.rpartition("/")
        if kind == "CustomResourceDefinition":
            name = f"nones.{name}.example.com"
        elif kind == "IPAddress":
            name = f"10.99.{int(self.prefix[-2:], 16)}.{edition + 10}"
        else:
            # Versions of a kind are views of one object, and Endpoints of a Service's name belong to that.
            name = f"{name}-{re.sub('[/.]', '-', api_version)}" + "-own" * (kind == "Endpoints")
        metadata = {"name": name, "labels": labels, "annotations": {SKIP_AWAIT: "true"}}
        if self.is_namespaced(key):
            metadata["namespace"] = self.prefix
        return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **body}

    def up(self, edition=0, **labels):
        """Bring the cluster to the documents and return the writes."""
        documents = self.documents(edition, labels)

        def program():
            needed = []
            for prerequisite in self.shared():
                name = prerequisite["metadata"]["name"]
                needed.append(Thing(token(prerequisite), name, prerequisite, depends_on=needed[:1]))
            for key, document in documents.items():
                Thing(token(document), key, document, depends_on=needed)

        return self._record_writes(self.engine.up, program)

    def refresh(self):
        return self._record_writes(self.engine.refresh)

    def destroy(self):
        return self._record_writes(self.engine.destroy)

    def wait_for_deletion(self, edition):
        """Wait for the objects of an edition to be deleted."""
        provider = self.providers()
        provider.configure({"kubeconfig": self.kubeconfig})
        cluster = provider._addressing.cluster()
        documents = self.documents(edition, {})
        eventually(
            lambda: [kind for kind, document in documents.items() if self._exists(cluster, document)],
            GONE_SECONDS,
            until=lambda remaining: not remaining,
        )

    def _exists(self, cluster, document):
        kind = cluster.kind(document["apiVersion"], document["kind"])
        if kind is None:
            return False
        try:
            cluster.client.get(kind.path(self.prefix, document["metadata"]["name"]))
        except NotFound:
            return False
        return True

    def is_namespaced(self, key):
        api_version, _, kind = key.rpartition("/")
        known = builtin_kind(api_version, kind)
        return known.namespaced if known else {**custom_kinds(), **self.own}[key][1]

    def _record_writes(self, operation, *arguments):
        with Recorder() as recorder:
            operation(STACK, *arguments, config={"kubernetes:kubeconfig": self.kubeconfig})
        return [(method, path) for method, path, _ in recorder.calls if method != "GET"]


def token(document):
    return type_token(document["apiVersion"], document["kind"])


@functools.cache
def custom_kinds():
    """Return the operators' kinds, or none without the test data."""
    folder = external_data.find(external_data.CRDS)
    return custom(sorted(folder.glob("*.yaml")) if folder else [])


def all_kinds():
    return [*sorted(builtin("n", "n", 0)), *sorted(custom_kinds())]


@pytest.fixture
def world_on(tmp_path):
    worlds = []

    def world_on(*arguments):
        worlds.append(KindsStack(tmp_path / "state", *arguments))
        return worlds[-1]

    yield world_on
    for world in worlds:
        world.providers.close()


def by_method(writes):
    return Counter(method for method, _ in writes)


def assert_changed(requests, count, definitions, *, writes):
    """Checks the number of writes per object. Concurrent controller writes may add a few."""
    assert set(by_method(requests)) == {"PATCH"} | ({"PUT"} if definitions else set())
    by_object = Counter(path for _, path in requests)
    assert len(by_object) == count
    assert max(by_object.values()) <= writes + 2
    assert sum(by_object.values()) <= writes * count * 1.25


def run_lifecycle(world):
    """Create, change, replace and delete everything; check what each run writes."""
    count, shared = len(world.kinds), len(list(world.shared()))
    definitions = sum(key.endswith("/CustomResourceDefinition") for key in world.kinds)
    try:
        assert by_method(world.up()) == {"POST": count + shared}
        assert world.up() == []
        assert_changed(world.up(tier="one"), count, definitions, writes=2)
        assert world.up(tier="one") == []
        assert_changed(world.up(tier="two"), count, definitions, writes=1)
        assert world.up(tier="two") == []
        assert world.refresh() == []
        assert world.up(tier="two") == []
        assert by_method(world.up(1, tier="two")) == {"POST": count, "DELETE": count}
        world.wait_for_deletion(0)
        assert world.up(1, tier="two") == []
    finally:
        deleted = world.destroy()
    assert by_method(deleted) == {"DELETE": count + shared}
    world.wait_for_deletion(1)


@pytest.mark.cluster
def test_a_hundred_kinds_on_a_real_cluster(real_kubeconfig, every_definition, world_on):
    world = world_on(
        real_kubeconfig, all_kinds(), {"Zone": "Namespaced", "Region": "Cluster", "Moon": "Cluster"}
    )

    assert len(world.kinds) >= 100
    run_lifecycle(world)


def test_every_kind_of_the_local_platform(running, world_on):  # noqa: F811
    known = [key for key in all_kinds() if tuple(key.rsplit("/", 1)) in KINDS]

    run_lifecycle(world_on(json.dumps(running.server.kubeconfig()), known))
