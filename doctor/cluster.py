"""A lazily loaded view of a cluster, and checks of its version and permissions."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from doctor.finding import Finding, State
from engine.kubernetes.objects import cluster
from engine.kubernetes.objects.kinds import Kind
from kn_common.kubernetes_client.kubeconfig import Source
from kn_common.kubernetes_client.rest import Client

Manifest = dict[str, Any]

MIN_MINOR_VERSION: Final = 30
"""Minimum minor version of Kubernetes 1.x: the first with stable ValidatingAdmissionPolicies."""

_VERBS: Final = ("create", "patch", "delete")


class Cluster:
    """An API server client that uses the user's permissions. Methods raise ApiError."""

    def __init__(self, client: Client, source: Source | None = None) -> None:
        self.client = client
        self.source = source or Source()
        """The client's configuration, for port forwarding."""
        self._kinds = cluster.Cluster(client)

    @cached_property
    def version(self) -> Mapping[str, str]:
        """The API server's version information."""
        return self.client.get("/version")

    @cached_property
    def minor(self) -> int:
        """Minor version of Kubernetes 1.x. Some providers append a plus sign."""
        return int(self.version["minor"].rstrip("+"))

    @cached_property
    def nodes(self) -> list[Manifest]:
        """All nodes."""
        return [*self.client.pages("/api/v1/nodes")]

    @cached_property
    def pods(self) -> list[Manifest]:
        """All pods of all namespaces."""
        return [*self.client.pages("/api/v1/pods")]

    @cached_property
    def deployments(self) -> list[Manifest]:
        """All Deployments of all namespaces."""
        return [*self.client.pages("/apis/apps/v1/deployments")]

    @cached_property
    def services(self) -> list[Manifest]:
        """All Services of all namespaces."""
        return [*self.client.pages("/api/v1/services")]

    def kind(self, api_version: str, kind: str) -> Kind | None:
        """Return a kind if the cluster serves it in this version."""
        return self._kinds.kind(api_version, kind)

    def is_allowed(self, **attributes: str) -> bool:
        """Check a permission of the user with a SelfSubjectAccessReview."""
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": attributes},
        }
        response = self.client.create("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", review)
        return bool(response["status"]["allowed"])


def check_version(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check the Kubernetes version."""
    name = cluster.version["gitVersion"]
    if cluster.minor >= MIN_MINOR_VERSION:
        yield Finding("Kubernetes", State.OK, name)
    else:
        yield Finding(
            "Kubernetes", State.MISSING, f"{name} is too old", f"upgrade it to 1.{MIN_MINOR_VERSION} or newer"
        )


def check_permissions(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check whether the user may create, change and delete the stack's objects."""
    if cluster.is_allowed(verb="*", group="*", resource="*"):
        yield Finding("rights", State.OK, "the account has all permissions")
        return
    targets = {
        (manifest["apiVersion"], manifest["kind"], manifest["metadata"].get("namespace", ""))
        for manifest in manifests
    }
    denied = []
    for api_version, name, namespace in sorted(targets):
        kind = cluster.kind(api_version, name)
        if kind is None:  # A missing operator is reported separately.
            continue
        attributes = {
            "group": kind.group,
            "resource": kind.plural,
            "namespace": namespace if kind.namespaced else "",
        }
        verbs = [verb for verb in _VERBS if not cluster.is_allowed(verb=verb, **attributes)]
        if verbs:
            denied.append(f"{'/'.join(verbs)} {name}" + (f" in {namespace}" if namespace else ""))
    if denied:
        remedy = "use an account with these permissions, for example with the ClusterRole cluster-admin"
        yield Finding("rights", State.MISSING, f"the account cannot {', '.join(denied)}", remedy)
    else:
        yield Finding("rights", State.OK, "the account can create, update and delete this stack's objects")
