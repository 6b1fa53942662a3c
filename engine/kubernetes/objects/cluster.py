"""An API server with its known kinds, and the address of one object on it.

Provider instances with the same kubeconfig, context and cluster share one Cluster across threads.
"""

import threading
from dataclasses import dataclass, field
from typing import Any

from engine.kubernetes.objects.kinds import Kind, builtin_kind
from engine.provider import ProviderError
from kn_common.kubernetes_client.kubeconfig import ConfigError
from kn_common.kubernetes_client.rest import Client, NotFound, Response

Json = dict[str, Any]


class ClusterClient(Client):
    """A client that raises ProviderError if its configuration is unusable."""

    def request(self, *args: Any, **kwargs: Any) -> Response:
        """Send a request as Client does, but raise ProviderError for configuration errors."""
        try:
            return super().request(*args, **kwargs)
        except ConfigError as error:
            raise ProviderError(str(error)) from error


class Cluster:
    """An API server and its kinds.

    Found kinds are cached. Missing ones are looked up again, because CRDs may be added.
    """

    def __init__(self, client: Client) -> None:
        self.client = client
        self._lock = threading.Lock()
        self._kinds: dict[tuple[str, str], Kind] = {}

    def kind(self, api_version: str, kind: str) -> Kind | None:
        """Return the kind, or None if the server does not have it.

        Requests only one group/version (some KB, 1 ms) instead of the aggregated discovery document, because
        a stack uses few.
        """
        cached = self._kinds.get((api_version, kind)) or builtin_kind(api_version, kind)
        return cached or self._discover(api_version).get(kind)

    def namespace(self) -> str:
        """Return the namespace of the kubeconfig's context, or `default`."""
        return self.client.connection.namespace

    def _discover(self, api_version: str) -> dict[str, Kind]:
        root = "/apis/" if "/" in api_version else "/api/"
        try:
            resources = self.client.get(root + api_version)["resources"]
        except NotFound:
            return {}
        kinds = {
            item["kind"]: Kind(api_version, item["kind"], item["name"], item["namespaced"])
            for item in resources
            if "/" not in item["name"]  # skip subresources
        }
        with self._lock:
            self._kinds.update({(api_version, name): kind for name, kind in kinds.items()})
        return kinds

    def close(self) -> None:
        """Close the connections."""
        self.client.close()


@dataclass(frozen=True)
class Target:
    """An object by kind, namespace (None for cluster-scoped kinds) and name."""

    cluster: Cluster
    kind: Kind
    namespace: str | None
    name: str
    canceled: threading.Event = field(default_factory=threading.Event, compare=False)
    """Set when all waits must stop."""

    @property
    def path(self) -> str:
        """The object's URL path."""
        return self.kind.path(self.namespace, self.name)

    @property
    def collection(self) -> str:
        """The URL path of the object's collection."""
        return self.kind.path(self.namespace)

    @property
    def id(self) -> str:
        """The resource's id: `namespace/name`, or `name` for cluster-scoped kinds."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    def get(self) -> Json:
        """Read the object. Raises NotFound."""
        return self.cluster.client.get(self.path)

    def __str__(self) -> str:
        return f"{self.kind.kind} {self.id}"


def split_id(id: str) -> tuple[str | None, str]:
    """Return (namespace, name) of a resource id."""
    namespace, _, name = id.rpartition("/")
    return namespace or None, name


def recorded_id(document: Json) -> str:
    """Return the resource id of a document with its defaults."""
    metadata = document["metadata"]
    return "/".join(filter(None, (metadata.get("namespace"), metadata.get("name"))))
