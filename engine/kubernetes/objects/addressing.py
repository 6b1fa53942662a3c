"""Finds the kind, scope, namespace and URL of a resource."""

import threading
import time
from dataclasses import dataclass
from typing import Any

from engine.kubernetes.objects.cluster import Cluster, Target, split_id
from engine.kubernetes.objects.error_messages import provider_error
from engine.kubernetes.objects.kinds import Kind, builtin_kind, custom_kind, is_builtin, parse_token
from engine.provider import ProviderError
from engine.values.model import unwrap
from kn_common.kubernetes_client.kubeconfig import ConfigError
from kn_common.kubernetes_client.rest import ApiError, Unreachable

Json = dict[str, Any]

KIND_RETRY_DELAYS = (0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0)
"""Delays between lookups of a kind that the server does not serve yet, in seconds."""

_PATCH = "Patch"


@dataclass(frozen=True)
class Identity:
    """A resource's apiVersion and kind, and whether it is a patch of an object that is managed elsewhere."""

    api_version: str
    kind: str
    patch: bool = False

    @classmethod
    def of(cls, token: str, document: Json) -> "Identity":
        """Return the identity from the document's apiVersion and kind, or else from the type token.

        It is a patch if the token is the document's kind followed by `Patch`. Without a document, a built-in
        kind is never a patch.
        """
        api_version, name = parse_token(token)
        api_version = str(unwrap(document.get("apiVersion")) or api_version)
        kind = str(unwrap(document.get("kind")) or "")
        if kind:
            return cls(api_version, kind, name == kind + _PATCH)
        patch = name.endswith(_PATCH) and builtin_kind(api_version, name) is None
        return cls(api_version, name.removesuffix(_PATCH) if patch else name, patch)


class Addressing:
    """Finds kinds and objects for one provider instance.

    `cluster` is None without a usable configuration, and `problem` is then the reason.
    """

    def __init__(
        self, cluster: Cluster | None, *, namespace: str = "", problem: ProviderError | None = None
    ) -> None:
        self.canceled = threading.Event()
        """Set when the instance must stop waiting."""
        self._cluster = cluster
        self._namespace = namespace
        self._problem = problem
        self._declared: dict[tuple[str, str], Kind] = {}
        """Kinds of CustomResourceDefinitions from this run, which the server may not have yet."""
        self._terminating: dict[str, bool] = {}
        """Caches whether each namespace is being deleted."""

    def cluster(self) -> Cluster:
        """Return the cluster. Raises ProviderError if none is configured."""
        if self._cluster is None:
            raise self._problem or ProviderError("the Kubernetes provider is not configured")
        return self._cluster

    def is_reachable(self) -> bool:
        """Return whether the API server responds."""
        try:
            self.cluster().client.get("/version")
        except (ApiError, Unreachable, ProviderError):
            return False
        return True

    def is_namespace_terminating(self, namespace: str | None) -> bool:
        """Return whether a namespace is being deleted, along with its objects. The result is cached."""
        if not namespace:
            return False
        if namespace not in self._terminating:
            try:
                live = self.cluster().client.get(f"/api/v1/namespaces/{namespace}")
                self._terminating[namespace] = "deletionTimestamp" in live["metadata"]
            # The namespace is deleted, access is forbidden, or the server is unreachable.
            except (ApiError, Unreachable):
                self._terminating[namespace] = False
        return self._terminating[namespace]

    def default_namespace(self) -> str:
        """Return the namespace of the provider, or of the kubeconfig's context, or `default`."""
        if self._namespace:
            return self._namespace
        try:
            return self._cluster.namespace() if self._cluster else "default"
        except (ConfigError, OSError):
            return "default"

    def declare(self, definition: Json) -> None:
        """Remember the kinds of a CustomResourceDefinition in the program.

        Ignores malformed and unknown definitions. The server reports their errors.
        """
        spec = unwrap(definition.get("spec"))
        try:
            kinds = [custom_kind(spec, version["name"]) for version in spec["versions"]]
        except (AttributeError, KeyError, TypeError):
            return
        self._declared |= {(kind.api_version, kind.kind): kind for kind in kinds}

    def find_kind(self, api_version: str, kind: str) -> Kind | None:
        """Find a kind in the built-in table, this run's CRDs or the cluster. Return None if it is unknown."""
        resolved = builtin_kind(api_version, kind) or self._declared.get((api_version, kind))
        if resolved is None and self._cluster:
            try:
                resolved = self._cluster.kind(api_version, kind)
            except (ApiError, Unreachable, ProviderError):
                return None
        return resolved

    def is_namespaced(self, identity: Identity) -> bool:
        """Return whether a kind is namespaced. Unknown kinds count as namespaced."""
        resolved = self.find_kind(identity.api_version, identity.kind)
        return resolved.namespaced if resolved else True

    def has_namespace(self, api_version: str, kind: str) -> bool:
        """Return whether a kind is namespaced, by apiVersion and kind."""
        return self.is_namespaced(Identity(api_version, kind))

    def target(self, identity: Identity, document: Json, deadline: float) -> Target:
        """Return the target of checked inputs. Retries if the server does not have the kind yet.

        `deadline` is in seconds of time.monotonic. Raises ProviderError if the kind is still missing then.
        """
        kind = self._look_up_kind(identity)
        for delay in KIND_RETRY_DELAYS:
            if kind or time.monotonic() + delay > deadline or is_builtin(identity.api_version):
                break
            if self.canceled.wait(delay):
                break
            kind = self._look_up_kind(identity)
        if kind is None:
            raise ProviderError(_unknown_kind_message(identity))
        metadata = document["metadata"]
        namespace = metadata.get("namespace") if kind.namespaced else None
        return Target(self.cluster(), kind, namespace, metadata["name"], self.canceled)

    def existing(self, identity: Identity, id: str) -> Target | None:
        """Return the target of a recorded or imported ID, or None if the cluster lacks the kind."""
        kind = self._look_up_kind(identity)
        namespace, name = split_id(id)
        if kind and kind.namespaced and namespace is None:
            namespace = self.default_namespace()
        return Target(self.cluster(), kind, namespace, name, self.canceled) if kind else None

    def _look_up_kind(self, identity: Identity) -> Kind | None:
        try:
            return self.cluster().kind(identity.api_version, identity.kind)
        except (ApiError, Unreachable) as error:
            description = f"the kind {identity.kind} of {identity.api_version}"
            raise provider_error(error, "look up", description) from error


def _unknown_kind_message(identity: Identity) -> str:
    problem = f"the cluster does not serve the kind {identity.kind} of {identity.api_version}"
    if is_builtin(identity.api_version):
        return f"{problem}; it may have been removed from this version of Kubernetes: use a newer apiVersion"
    return (
        f"{problem}; install its CustomResourceDefinition first, and make this resource depend on it "
        "(depends_on)"
    )
