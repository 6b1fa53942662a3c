"""The test cluster's version, addresses and files."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Final

KUBERNETES_VERSION: Final = "1.34.3"
NODE_NAME: Final = "node1"
HOST_IP: Final = "10.200.0.1"
"""The address at which pods reach this machine."""
API_PORT: Final = 6443
REGISTRY: Final = f"{HOST_IP}:5000"
POD_CIDR: Final = "10.244.0.0/24"
CLUSTER_CIDR: Final = "10.244.0.0/16"
"""The pods of all nodes."""
SERVICE_CIDR: Final = "10.96.0.0/16"
API_SERVICE_IP: Final = "10.96.0.1"
DNS_IP: Final = "10.96.0.10"
BRIDGE: Final = "cni0"
CACHE: Final = Path("~/.cache/knative-test").expanduser()
"""The folder of Debian base images and of the operators' programs."""


@dataclass(frozen=True)
class Layout:
    """The folder with one cluster's cached programs and its state."""

    home: Path
    api_port: int = API_PORT
    etcd_ports: tuple[int, int] = (12379, 12380)
    """Ports for etcd's clients and peers."""
    bind_address: str = "0.0.0.0"
    """Address of the API server. Pods connect to HOST_IP, which exists only after a node is added."""
    host: str = "127.0.0.1"
    """The loopback address of etcd, at which this machine also reaches the API server."""

    @classmethod
    def from_environment(cls) -> "Layout":
        home = os.environ.get("KUBE_TESTCLUSTER_HOME") or "~/.cache/kube-testcluster"
        return cls(Path(home).expanduser().resolve())

    @property
    def api_url(self) -> str:
        return f"https://{self.host}:{self.api_port}"

    @property
    def bin(self) -> Path:
        return self.home / f"bin-{KUBERNETES_VERSION}"

    @property
    def run(self) -> Path:
        """Logs, pid files and sockets."""
        return self.home / "run"

    @property
    def pki(self) -> Path:
        return self.home / "pki"

    @property
    def token_file(self) -> Path:
        return self.pki / "admin.token"

    @property
    def kubeconfig(self) -> Path:
        return self.home / "kubeconfig"

    @property
    def kubelet_config(self) -> Path:
        return self.home / "kubelet.yaml"

    @property
    def containerd_socket(self) -> Path:
        return self.run / "containerd.sock"

    def state(self) -> list[Path]:
        """Return everything that belongs to one run of the cluster, except its logs."""
        folders = ("account", "certs.d", "cni", "containerd", "contexts", "etcd", "kubelet", "pod-logs")
        others = ("registry", "containerd.toml", "registry.yml")
        runtime = [path for path in self.run.glob("*") if path.suffix != ".log"]
        named = [self.home / name for name in (*folders, *others)]
        return [self.kubeconfig, self.pki, *named, *runtime, self.kubelet_config]
