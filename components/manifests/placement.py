"""The pod fields that select a pod's nodes and its container runtime."""

from dataclasses import dataclass, replace
from typing import Any, Final

from components.manifests.inputs import derive
from components.manifests.metadata import Manifest

ARCHITECTURE_LABEL: Final = "kubernetes.io/arch"
KNATIVE_FLAGS: Final = {
    "runtimeClassName": "kubernetes.podspec-runtimeclassname",
    "nodeSelector": "kubernetes.podspec-nodeselector",
    "tolerations": "kubernetes.podspec-tolerations",
}
"""For each pod field, the flag in `config-features` without which Knative rejects it."""
_NODE_FAILURE_TAINTS: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


@dataclass(frozen=True, kw_only=True)
class Placement:
    """Where a pod runs. By default, it runs on any node with the node's default runtime."""

    runtime_class: str = ""
    """Name of a RuntimeClass, such as one for gVisor or Kata Containers."""
    node_selector: tuple[tuple[str, str], ...] = ()
    """Labels that the node must have."""
    tolerations: tuple[tuple[tuple[str, str | int], ...], ...] = ()
    """Tolerations, each as the pairs of its Kubernetes fields."""

    def leave_failed_nodes(self, seconds: int) -> "Placement":
        """Return a copy whose pods are evicted from a failed node after this time.

        Kubernetes uses the first toleration that matches a taint, so the existing ones take precedence.
        """
        fields = (("operator", "Exists"), ("effect", "NoExecute"), ("tolerationSeconds", seconds))
        added = ((("key", taint), *fields) for taint in _NODE_FAILURE_TAINTS)
        return replace(self, tolerations=(*self.tolerations, *added))

    def pod_fields(self, architecture: str = "") -> Manifest:
        """Return the fields of a pod spec. `architecture` is that of the pod's image, if it is known."""
        selector = dict(self.node_selector) | ({ARCHITECTURE_LABEL: architecture} if architecture else {})
        fields = {
            "runtimeClassName": self.runtime_class,
            "nodeSelector": selector,
            "tolerations": [dict(toleration) for toleration in self.tolerations],
        }
        return {name: value for name, value in fields.items() if value}


ANYWHERE: Final = Placement()


def select_architecture(architecture: Any) -> Manifest:
    """Return the fields of a platform pod's spec. `architecture` may be an output of the image's build."""
    selector = derive(lambda name: ANYWHERE.pod_fields(name).get("nodeSelector"), architecture)
    return {} if selector is None else {"nodeSelector": selector}
