"""The capacity of an environment, which sizes its quota and the platform's Deployments."""

from dataclasses import dataclass

from components.manifests.containers import Compute


@dataclass(frozen=True, kw_only=True)
class Capacity:
    """Quota of an environment, and the size of its services."""

    requests_cores: int
    """Total CPU requests of all functions, in cores."""
    requests_gib: int
    """Total memory requests of all functions, in GiB."""
    limits_cores: int
    """Total CPU limits of all functions, in cores."""
    limits_gib: int
    """Total memory limits of all functions, in GiB."""
    pods: int
    """Total number of functions' pods."""
    functions: int
    """Number of functions, including those scaled to zero."""
    builds: int
    """Number of concurrent builds."""
    volume_claims: int
    """Number of PersistentVolumeClaims."""
    service_min_pods: int
    """Minimum number of the control plane's pods."""
    service_pods: int
    """Maximum number of the control plane's pods."""
    service_cpu_percent: int
    """CPU usage of the control plane, in percent of its request, above which a pod is added."""
    service: Compute
    """Resources of one pod of the control plane."""
    dead_letter_pods: int
    """Number of the dead letter handler's pods."""
    helper_millicores: int = 0
    """Minimum CPU limit of the platform's containers in the pods of builds and schedules."""
