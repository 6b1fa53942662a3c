"""Finds the kind, scope, namespace and URL of a resource."""

import threading
import time
from dataclasses import dataclass
from typing import Any

from engine.kubernetes.objects.cluster import Cluster, Target, split_id
from engine.kubernetes.objects.error_messages import explained
from engine.kubernetes.objects.kinds import Kind, builtin_kind, custom_kind, is_builtin, parse_token
from engine.provider import ProviderError
from engine.values.model import unwrap
from kubernetes_client.kubeconfig import ConfigError
from kubernetes_client.rest import ApiError, Unreachable

Json = dict[str, Any]

KIND_PAUSES = (0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0)
"""Seconds between look-ups of a kind that the server does not have yet."""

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

        It is a patch if the token ends with `Patch` after the document's kind. Without a document, a built-in
        kind is no patch.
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
        """Set when the instance must not wait any more."""
        self._cluster = cluster
        self._namespace = namespace
        self._problem = problem
        self._declared: dict[tuple[str, str], Kind] = {}
        """Kinds of CustomResourceDefinitions from this run, which the server may not have yet."""
        self._leaving: dict[str, bool] = {}
        """Whether namespaces are being deleted."""

    def cluster(self) -> Cluster:
        """Return the cluster. Raises ProviderError if none is configured."""
        if self._cluster is None:
            raise self._problem or ProviderError("the Kubernetes provider is not configured")
        return self._cluster

    def answers(self) -> bool:
        """Return whether the API server responds."""
        try:
            self.cluster().client.get("/version")
        except (ApiError, Unreachable, ProviderError):
            return False
        return True

    def is_leaving(self, namespace: str | None) -> bool:
        """Return whether a namespace is being deleted, with all that is in it. It is asked for once."""
        if not namespace:
            return False
        if namespace not in self._leaving:
            try:
                found = self.cluster().client.get(f"/api/v1/namespaces/{namespace}")
                self._leaving[namespace] = "deletionTimestamp" in found["metadata"]
            except (ApiError, Unreachable):  # gone, not for this account to see, or away by now
                self._leaving[namespace] = False
        return self._leaving[namespace]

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

    def known(self, api_version: str, kind: str) -> Kind | None:
        """Return a kind from the built-in table, this run's CRDs or the cluster; None if it is unknown."""
        found = builtin_kind(api_version, kind) or self._declared.get((api_version, kind))
        if found is None and self._cluster:
            try:
                found = self._cluster.kind(api_version, kind)
            except (ApiError, Unreachable, ProviderError):
                return None
        return found

    def is_namespaced(self, identity: Identity) -> bool:
        """Return whether a kind is namespaced. Unknown kinds count as namespaced."""
        found = self.known(identity.api_version, identity.kind)
        return found.namespaced if found else True

    def has_namespace(self, api_version: str, kind: str) -> bool:
        """Return whether a kind is namespaced, by apiVersion and kind."""
        return self.is_namespaced(Identity(api_version, kind))

    def target(self, identity: Identity, document: Json, deadline: float) -> Target:
        """Return the target of checked inputs. Waits a while if the server does not have the kind yet.

        `deadline` is in seconds of time.monotonic. Raises ProviderError if the kind is still missing then.
        """
        found = self._kind(identity)
        for pause in KIND_PAUSES:
            if found or time.monotonic() + pause > deadline or is_builtin(identity.api_version):
                break
            if self.canceled.wait(pause):
                break
            found = self._kind(identity)
        if found is None:
            raise ProviderError(_unknown_kind(identity))
        metadata = document["metadata"]
        namespace = metadata.get("namespace") if found.namespaced else None
        return Target(self.cluster(), found, namespace, metadata["name"], self.canceled)

    def existing(self, identity: Identity, id: str) -> Target | None:
        """Return the target of a recorded or imported id; None if the cluster does not have the kind."""
        found = self._kind(identity)
        namespace, name = split_id(id)
        if found and found.namespaced and namespace is None:
            namespace = self.default_namespace()
        return Target(self.cluster(), found, namespace, name, self.canceled) if found else None

    def _kind(self, identity: Identity) -> Kind | None:
        try:
            return self.cluster().kind(identity.api_version, identity.kind)
        except (ApiError, Unreachable) as error:
            what = f"the kind {identity.kind} of {identity.api_version}"
            raise explained(error, "look up", what) from error


def _unknown_kind(identity: Identity) -> str:
    what = f"the cluster does not serve the kind {identity.kind} of {identity.api_version}"
    if is_builtin(identity.api_version):
        return f"{what}; it may have been removed from this version of Kubernetes: use a newer apiVersion"
    return (
        f"{what}; install its CustomResourceDefinition first, and make this resource depend on it "
        "(depends_on)"
    )
