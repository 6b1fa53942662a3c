"""Makes this machine the cluster's node: containerd, an image registry, the kubelet and kube-proxy."""

import json
import urllib.request
from pathlib import Path

from tests.infrastructure import control_plane, cri, debian, go, host, images, kubernetes_binaries
from tests.infrastructure.commands import run
from tests.infrastructure.layout import BRIDGE, DNS_IP, HOST_IP, NODE_NAME, POD_CIDR, REGISTRY, Layout
from tests.infrastructure.processes import Supervisor

COMPONENTS = ("containerd", "registry", "kube-scheduler", "kubelet", "kube-proxy")
_CNI_PLUGINS = "/usr/lib/cni"
PAUSE_IMAGE = "localhost/pause:1"
_PAUSE_SOURCE = """package main

import (
	"os"
	"os/signal"
	"syscall"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGINT, syscall.SIGTERM)
	<-stop
}
"""


def prepare(layout: Layout) -> None:
    """Provide the missing programs."""
    debian.install(
        {
            "ip": "iproute2",
            "iptables": "iptables",
            "conntrack": "conntrack",
            "runc": "runc",
            f"{_CNI_PLUGINS}/bridge": "containernetworking-plugins",
        }
    )
    debian.unpack({"containerd": "containerd", "docker-registry": "docker-registry"}, layout.home / "debian")
    kubernetes_binaries.provide(layout, ["kube-scheduler", "kubelet", "kube-proxy"])
    go.build_source(pause_program(layout), _PAUSE_SOURCE, layout.home / "pause")


def start(layout: Layout, supervisor: Supervisor) -> None:
    """Start the components that are not running, and wait until the node can run pods."""
    if not supervisor.find("containerd"):
        _write_kubelet_config(layout)
        _write_containerd_config(layout)
        _write_registry_config(layout)
    host.configure(layout)
    supervisor.start("containerd", "containerd", "--config", layout.home / "containerd.toml")
    supervisor.start("registry", "docker-registry", "serve", layout.home / "registry.yml")
    supervisor.wait_until("containerd", lambda: cri.is_ready(layout.containerd_socket))
    if PAUSE_IMAGE not in images.list_images(layout):
        images.import_program(layout, PAUSE_IMAGE, pause_program(layout))
    kubeconfig, name = f"--kubeconfig={layout.kubeconfig}", f"--hostname-override={NODE_NAME}"
    supervisor.start(
        "kube-scheduler", layout.bin / "kube-scheduler", kubeconfig, "--leader-elect=false", "--secure-port=0"
    )
    supervisor.start(
        "kubelet",
        layout.bin / "kubelet",
        kubeconfig,
        name,
        f"--config={layout.kubelet_config}",
        f"--node-ip={HOST_IP}",
        f"--root-dir={layout.home / 'kubelet'}",
        f"--cert-dir={layout.pki}",
    )
    supervisor.start(
        "kube-proxy",
        layout.bin / "kube-proxy",
        kubeconfig,
        name,
        "--proxy-mode=iptables",
        f"--cluster-cidr={POD_CIDR}",
        "--conntrack-max-per-core=0",
        "--healthz-bind-address=127.0.0.1:10256",
    )
    supervisor.wait_until("registry", lambda: responds(f"http://{REGISTRY}/v2/"))
    supervisor.wait_until("kubelet", lambda: _is_schedulable(layout))
    supervisor.wait_until(
        "kube-proxy", lambda: "default/kubernetes:https" in run("iptables-save", "-t", "nat")
    )


def responds(url: str) -> bool:
    """Return True if a GET of a local URL succeeds. Raises OSError otherwise."""
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5):
        return True


def _is_schedulable(layout: Layout) -> bool:
    node = json.loads(control_plane.get(layout, f"/api/v1/nodes/{NODE_NAME}"))
    conditions = {
        condition["type"]: condition["status"] for condition in node["status"].get("conditions", [])
    }
    return conditions.get("Ready") == "True" and not node["spec"].get("taints")


def pause_program(layout: Layout) -> Path:
    return layout.home / "pause" / "rootfs" / "pause"


def _write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def _write_containerd_config(layout: Layout) -> None:
    # All state is below the cluster's folder, so that `down` can tell it from that of other containers.
    config = f"""version = 2
root = "{layout.home}/containerd"
state = "{layout.run}/containerd"
[grpc]
  address = "{layout.containerd_socket}"
[plugins."io.containerd.internal.v1.opt"]
  path = "{layout.home}/containerd/opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE_IMAGE}"
  restrict_oom_score_adj = true
  netns_mounts_under_state_dir = true
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      Root = "{layout.run}/runc"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "{_CNI_PLUGINS}"
    conf_dir = "{layout.home}/cni"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "{layout.home}/certs.d"
"""
    _write(layout.home / "containerd.toml", config)
    _write(
        layout.home / "certs.d" / REGISTRY / "hosts.toml",
        f'server = "http://{REGISTRY}"\n[host."http://{REGISTRY}"]\n  capabilities = ["pull", "resolve"]\n',
    )
    addresses = {
        "type": "host-local",
        "ranges": [[{"subnet": POD_CIDR}]],
        "routes": [{"dst": "0.0.0.0/0"}],
        "dataDir": str(layout.run / "pod-addresses"),
    }
    bridge = {"type": "bridge", "bridge": BRIDGE, "isGateway": True, "hairpinMode": True, "ipam": addresses}
    network = {"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]}
    _write(layout.home / "cni" / "10-bridge.conflist", json.dumps(network))


def _write_registry_config(layout: Layout) -> None:
    storage = {"filesystem": {"rootdirectory": str(layout.home / "registry")}, "delete": {"enabled": True}}
    config = {"version": 0.1, "http": {"addr": REGISTRY}, "storage": storage}
    _write(layout.home / "registry.yml", json.dumps(config))


def _write_kubelet_config(layout: Layout) -> None:
    config = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": HOST_IP,
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": f"unix://{layout.containerd_socket}",
        "podLogsDir": str(layout.home / "pod-logs"),
        "volumePluginDir": str(layout.home / "kubelet" / "volume-plugins"),
        "clusterDomain": "cluster.local",
        "clusterDNS": [DNS_IP],
        "maxPods": 200,
        # The node is a development machine, which can have swap, cgroup v1 and a nearly full disk.
        "failSwapOn": False,
        "failCgroupV1": False,
        "cgroupDriver": "cgroupfs",
        "enforceNodeAllocatable": [],
        "evictionHard": {"memory.available": "100Mi", "nodefs.available": "1%", "imagefs.available": "1%"},
        # Imported images cannot be pulled again.
        "imageGCHighThresholdPercent": 100,
        "imageMinimumGCAge": "720h",
    }
    _write(layout.kubelet_config, json.dumps(config))
