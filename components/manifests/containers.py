"""What containers have in common: variables, arguments, resources, security contexts and nodes.

Kubernetes expands `$(NAME)` in variables and arguments, and reads `$$` as one dollar sign (core/v1,
EnvVar.value). So each dollar sign is doubled; a text without one is unchanged.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from components.manifests.metadata import Manifest


@dataclass(frozen=True, kw_only=True)
class Compute:
    """CPU requests and limits in millicores, memory in MiB."""

    cpu_requests: int
    memory_requests: int
    cpu_limits: int
    memory_limits: int

    def __add__(self, other: "Compute") -> "Compute":
        return Compute(
            cpu_requests=self.cpu_requests + other.cpu_requests,
            memory_requests=self.memory_requests + other.memory_requests,
            cpu_limits=self.cpu_limits + other.cpu_limits,
            memory_limits=self.memory_limits + other.memory_limits,
        )

    def times(self, pods: int) -> "Compute":
        """Return the sum for a number of pods."""
        return Compute(
            cpu_requests=self.cpu_requests * pods,
            memory_requests=self.memory_requests * pods,
            cpu_limits=self.cpu_limits * pods,
            memory_limits=self.memory_limits * pods,
        )


def literal(value: Any) -> Any:
    """Escape a text for a container spec.

    Outputs are unchanged: names from a cloud contain no dollar sign.
    """
    return value.replace("$", "$$") if isinstance(value, str) else value


def variable(name: str, value: Any) -> Manifest:
    """Return a variable with an escaped value."""
    return {"name": name, "value": literal(value)}


def plain_values(container: Mapping[str, Any]) -> dict[str, str]:
    """Return a container's plain variables, unescaped. Values from other sources are empty."""
    return {each["name"]: each.get("value", "").replace("$$", "$") for each in container.get("env") or ()}


def on_nodes_of(architecture: str) -> Manifest:
    """Return a pod spec's node selector for an architecture. Empty: any."""
    return {"nodeSelector": {"kubernetes.io/arch": architecture}} if architecture else {}


def restricted(user: int = 1000) -> Manifest:
    """Return a container security context for pod security standard `restricted`, with a read-only root."""
    return {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "readOnlyRootFilesystem": True,
        "runAsGroup": user,
        "runAsNonRoot": True,
        "runAsUser": user,
        "seccompProfile": {"type": "RuntimeDefault"},
    }


def restricted_pod(user: int = 1000) -> Manifest:
    """Return the security context of a pod with `restricted` containers. Its files have the user's group."""
    return {
        "fsGroup": user,
        "runAsNonRoot": True,
        "runAsUser": user,
        "seccompProfile": {"type": "RuntimeDefault"},
    }


def compute_resources(compute: Compute) -> Manifest:
    """Return a container's resources."""
    return resources(
        (f"{compute.cpu_requests}m", f"{compute.memory_requests}Mi"),
        (f"{compute.cpu_limits}m", f"{compute.memory_limits}Mi"),
    )


def resources(requests: tuple[str, str], limits: tuple[str, str]) -> Manifest:
    """Return a container's resources from (cpu, memory) pairs of Kubernetes quantities."""
    return {
        "requests": {"cpu": requests[0], "memory": requests[1]},
        "limits": {"cpu": limits[0], "memory": limits[1]},
    }
