"""What a service mesh adds to an environment's namespace, so that policies can allow it.

- Istio in ambient mode does not change pods. The node's ztunnel connects them on port 15008, and the
  kubelet's probes come from a special address (istio/istio, cni/README.md, `HOST_PROBE_SNAT_IP`).
- Linkerd adds a native sidecar to each pod, which stops when a Job ends. Sidecars reach each other on port
  4143, and Linkerd's control plane on its own ports (linkerd/linkerd2, charts/linkerd-control-plane,
  charts/partials: `nativeSidecar`, `outboundTransportMode`, `serviceAccountTokenProjection`).

Connections between pods in a mesh use the mesh's port, regardless of their target port.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

ISTIO: Final = "istio"
LINKERD: Final = "linkerd"


@dataclass(frozen=True, kw_only=True)
class Mesh:
    """A mesh with its defaults."""

    port: int
    """Port of pods for connections from other pods of the mesh."""
    labels: Mapping[str, str] = field(default_factory=dict)
    """Labels that put a namespace into the mesh."""
    annotations: Mapping[str, str] = field(default_factory=dict)
    """Annotations that put a namespace into the mesh."""
    probes: tuple[str, ...] = ()
    """Source networks of the kubelet's probes. Empty if they come from the node, which needs no rule."""
    control_labels: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Labels of the control plane's pods that sidecars connect to, with their values."""
    control_ports: tuple[int, ...] = ()
    registries: tuple[str, ...] = ()
    """Registries of the sidecar's images. Empty if the mesh has no sidecar."""
    audience: str = ""
    """Audience of the sidecar's token, which the API server does not accept."""


MESHES: Final[Mapping[str, Mesh]] = {
    ISTIO: Mesh(
        port=15008,
        labels={"istio.io/dataplane-mode": "ambient"},
        probes=("169.254.7.127/32", "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128"),
    ),
    LINKERD: Mesh(
        port=4143,
        annotations={"linkerd.io/inject": "enabled"},
        control_labels={"linkerd.io/control-plane-component": ("destination", "identity")},
        control_ports=(8080, 8086, 8090),
        registries=("cr.l5d.io/linkerd",),
        audience="identity.l5d.io",
    ),
}
"""Meshes by the value of the key `mesh`."""
