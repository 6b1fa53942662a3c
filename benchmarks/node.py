"""Environments on a cluster whose node runs pods, with a local object store and a relay for the Broker.

Needs what the node tests need: root, buildah, mmdebstrap, and a registry that the cluster pulls from
(NODE_REGISTRY). KANIKO_IMAGE names a Kaniko there; without it the tests' own executor builds.
"""

import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3

from benchmarks.builds import object_store
from benchmarks.cluster import Cluster
from components import naming
from engine import Engine, FileBackend
from engine.kubernetes import KubernetesProviders
from tests.cluster.server import Server
from tests.node.conftest import FUNCTIONS, HOST, REGISTRY, deploy_environment, settings
from tests.node.environment import Environment
from tests.node.images import Builder
from tests.node.relay import Relay, running
from tests.node.storage import DEFAULT_BUCKETS, KEY
from tests.support.registries import serving


@dataclass(frozen=True)
class Node:
    """What environments on one cluster share."""

    requests: Path
    """The object store's request log."""
    _engine: Engine
    _kubeconfig: str
    _texts: dict[str, str]
    _relay: Relay
    _storage: Any

    @contextmanager
    def environment(self, **keys: str) -> Iterator[Environment]:
        """Create a temporary environment with these stack configuration keys."""
        server, config = Server(self._kubeconfig), {"kubernetes:kubeconfig": self._kubeconfig}
        with deploy_environment(
            {**self._texts, **keys}, self._engine, config, server, self._relay
        ) as namespace:
            yield Environment(namespace, server, self._relay, self._storage)


@contextmanager
def node(target: Cluster) -> Iterator[Node]:
    """Create temporary images and storage for environments on a cluster."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-node-")))
        # Use memory, because real S3 does not share a disk with the node that finishes a build.
        memory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-node-", dir="/dev/shm")))
        buckets, state, requests = memory / "buckets", folder / "state", memory / "requests"
        state.mkdir()
        for bucket in DEFAULT_BUCKETS:
            (buckets / bucket).mkdir(parents=True)
        keys = {"access_key": KEY["aws_access_key_id"], "secret_key": KEY["aws_secret_access_key"]}
        url, _ = stack.enter_context(object_store(buckets, requests, host=HOST, **keys))
        storage = boto3.client("s3", endpoint_url=url, **KEY)
        stack.callback(storage.close)
        builder = Builder(folder, REGISTRY)
        images = builder.build_all()
        stack.callback(builder.delete_pushed, FUNCTIONS, naming.cache_repository("dev"))
        providers = KubernetesProviders()
        stack.callback(providers.close)
        engine = Engine(FileBackend(str(state)), {"kubernetes": providers}, passphrase="bench")
        relay = stack.enter_context(running(HOST))
        registries = stack.enter_context(serving(folder, HOST))
        texts = settings(images, url, relay.url, registries)
        yield Node(requests, engine, target.kubeconfig, texts, relay, storage)
