"""Reads the resource requests of pods, in any notation that the API server returns."""

from collections.abc import Mapping
from typing import Any, Final

_FACTORS: Final = {
    **{suffix: 1000.0**power for power, suffix in enumerate(("n", "u", "m", "", *"kMGTPE"), start=-3)},
    **{f"{prefix}i": 1024.0**power for power, prefix in enumerate("KMGTPE", start=1)},
}


def parse_quantity(quantity: str | float) -> float:
    """Return the value of a Kubernetes quantity, such as `100m`, `1Ti` or `1e3`."""
    text = str(quantity)
    number = text.rstrip("numkKMGTPEi")
    return float(number) * _FACTORS[text[len(number) :]]


def container_request(container: Mapping[str, Any], resource: str) -> float:
    """Return a container's request for `cpu` in cores, or for `memory` in bytes."""
    return parse_quantity(((container.get("resources") or {}).get("requests") or {}).get(resource, 0))


def pod_request(spec: Mapping[str, Any], resource: str) -> float:
    """Return what the scheduler reserves for a pod: the peak of its containers' requests, plus overhead."""
    sidecars = peak = 0.0
    for container in spec.get("initContainers") or ():
        request = container_request(container, resource)
        peak = max(peak, sidecars + request)
        if container.get("restartPolicy") == "Always":
            sidecars += request
    running = sidecars + sum(container_request(container, resource) for container in spec["containers"])
    return max(peak, running) + parse_quantity((spec.get("overhead") or {}).get(resource, 0))
