"""Shared building blocks of pod and container specs.

They cover variables, arguments, resources and security contexts. Kubernetes expands `$(NAME)` in
variables and arguments, and reads `$$` as one dollar sign (core/v1, EnvVar.value). Each dollar sign is
therefore doubled.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from components.manifests.metadata import Manifest


@dataclass(frozen=True, kw_only=True)
class Compute:
    """CPU requests and limits in millicores, memory in MiB."""

    cpu_requests: int
    memory_requests: int
    cpu_limits: int
    memory_limits: int

    def __add__(self, other: "Compute") -> "Compute":
        return Compute(**{name: value + vars(other)[name] for name, value in vars(self).items()})

    def times(self, pods: int) -> "Compute":
        """Return the sum for a number of pods."""
        return Compute(**{name: value * pods for name, value in vars(self).items()})

    def raise_cpu_limit(self, millicores: int) -> "Compute":
        """Return a copy whose CPU limit is at least `millicores`."""
        return replace(self, cpu_limits=max(self.cpu_limits, millicores))

    def quantities(self, prefix: str) -> dict[str, str]:
        """Return the values under the keys that Knative's ConfigMaps and annotations use."""
        return {
            f"{prefix}cpu-request": f"{self.cpu_requests}m",
            f"{prefix}cpu-limit": f"{self.cpu_limits}m",
            f"{prefix}memory-request": f"{self.memory_requests}Mi",
            f"{prefix}memory-limit": f"{self.memory_limits}Mi",
        }


NO_API_ACCESS: Final = {"automountServiceAccountToken": False, "enableServiceLinks": False}
"""Pod spec fields that disable the service account token and the Service link variables."""
TMP: Final = {"name": "tmp", "mountPath": "/tmp"}  # noqa: S108 - inside the container
"""Mount of the only directory that a `restricted` container can write to."""


def literal(value: Any) -> Any:
    """Escape a string, or the value of an output, for a container spec."""
    if hasattr(value, "apply"):
        return value.apply(literal)
    return value.replace("$", "$$") if isinstance(value, str) else value


def variable(name: str, value: Any) -> Manifest:
    """Return a variable with an escaped value."""
    return {"name": name, "value": literal(value)}


def variables(values: Mapping[str, Any]) -> list[Manifest]:
    """Return variables with escaped values."""
    return [variable(name, value) for name, value in values.items()]


def from_field(name: str, path: str) -> Manifest:
    """Return a variable whose value comes from a field of its pod."""
    return {"name": name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": path}}}


def from_secret(name: str, secret: str, key: str) -> Manifest:
    """Return a variable whose value comes from a key of a Secret."""
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}


def secret_volume(name: str, secret: Any, files: Mapping[str, str] | None = None) -> Manifest:
    """Return a group-readable volume with all keys of a Secret, or only `files`."""
    items = {"items": [{"key": key, "path": path} for key, path in files.items()]} if files else {}
    return {"name": name, "secret": {"secretName": secret, "defaultMode": 0o440, **items}}


def read_only(volume: str, folder: str) -> Manifest:
    """Return a read-only volume mount."""
    return {"name": volume, "mountPath": folder, "readOnly": True}


def plain_values(container: Mapping[str, Any]) -> dict[str, str]:
    """Return a container's plain variables, unescaped. Values from other sources are empty."""
    return {entry["name"]: entry.get("value", "").replace("$$", "$") for entry in container.get("env") or ()}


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


def dns_config() -> Manifest:
    """Return the resolver options of the pods that accept and deliver events.

    By default, a lost DNS packet costs 5 seconds, and two exceed a connection's timeout. These options retry
    sooner, and give a slow server the same 10 seconds in total. A Service's full name has four dots, so the
    default `ndots` of 5 would try it with every search domain first.
    """
    options = {"timeout": "2", "attempts": "5", "ndots": "4"}
    return {"options": [{"name": name, "value": value} for name, value in options.items()]}


def parse_millicores(quantity: str | float) -> float:
    """Parse a quantity of CPU, such as `100m` or `1`."""
    text = str(quantity)
    return float(text.removesuffix("m")) * (1 if text.endswith("m") else 1000)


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


def spread(labels: dict[str, str], topology: str) -> Manifest:
    """Return the constraint that spreads pods over nodes or zones, if possible."""
    return {
        "maxSkew": 1,
        "topologyKey": topology,
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": labels},
    }
