"""Adds further nodes to the test cluster, and cuts their power.

Each worker has its own network, mount and process namespaces, with containerd, a kubelet, kube-proxy and
network policies. The first node routes between them. Workers have no route to anything else.
"""

import contextlib
import json
import shutil
from dataclasses import dataclass
from pathlib import Path

from tests.infrastructure import control_plane, cri, host, images, node, policies
from tests.infrastructure.commands import run, succeeds
from tests.infrastructure.containers import NETWORK_CGROUP, WORKERS_CGROUP
from tests.infrastructure.layout import (
    API_PORT,
    BRIDGE,
    CLUSTER_CIDR,
    HOST_IP,
    POD_CIDR,
    SERVICE_CIDR,
    Layout,
)
from tests.infrastructure.processes import Supervisor

_NODES = "10.200.0.0/24"
_BOOT = """set -e
for folder in /run /var/lib/kubelet /var/lib/cni /var/log/containers {home}/run/containerd {home}/run/runc \\
  {home}/run/pod-addresses; do mkdir -p $folder; mount -t tmpfs tmpfs $folder; done
mount --make-rshared /
mkdir -p /run/secrets/kubernetes.io
cp -r {account} /run/secrets/kubernetes.io/serviceaccount
cd {home}/run
keep() {{ while true; do "$@" >>"$(basename "$1").log" 2>&1 || sleep 2; done; }}
keep containerd --config ../containerd.toml &
keep {bin}/kubelet --kubeconfig=../kubeconfig --hostname-override={name} --config=../kubelet.yaml \\
  --node-ip={address} --root-dir={home}/kubelet --cert-dir={home}/pki &
keep {bin}/kube-proxy --kubeconfig=../kubeconfig --hostname-override={name} --proxy-mode=iptables \\
  --cluster-cidr={pods} --conntrack-max-per-core=0 --healthz-bind-address=127.0.0.1:10256 &
export KUBERNETES_SERVICE_HOST={api_host} KUBERNETES_SERVICE_PORT={api_port}
keep {bin}/{policies} --hostname-override={name} --disable-nri --metrics-bind-address=127.0.0.1:9080 --v=1 &
wait
"""


@dataclass(frozen=True)
class Worker:
    """The node `node{number}`, for a number from 2. The cluster must run with policies."""

    cluster: Layout
    number: int

    @property
    def name(self) -> str:
        return f"node{self.number}"

    @property
    def layout(self) -> Layout:
        """The node's files."""
        return Layout(self.cluster.home / "workers" / self.name)

    @property
    def address(self) -> str:
        return f"10.200.0.{self.number}"

    @property
    def pods(self) -> str:
        return f"10.244.{self.number}.0/24"

    @property
    def _network(self) -> str:
        """The name of the network namespace, and of the first node's link to it."""
        return f"kube-{self.name}"

    def boot(self) -> None:
        """Start the node. After `power_off`, it has its earlier images and pod folders."""
        layout, supervisor = self.layout, Supervisor(self.layout.run)
        if supervisor.find("init"):
            return
        self._write_files()
        self._connect()
        for hierarchy in _list_cgroup_hierarchies():
            for folder in (hierarchy / WORKERS_CGROUP, hierarchy / WORKERS_CGROUP / self.name):
                folder.mkdir(exist_ok=True)
                for name in ("cpuset.cpus", "cpuset.mems") if hierarchy.name == "cpuset" else ():
                    (folder / name).write_text((hierarchy / name).read_text())
        script = _BOOT.format(
            home=layout.home,
            bin=self.cluster.bin,
            account=self.cluster.home / "account",
            name=self.name,
            address=self.address,
            pods=self.pods,
            api_host=HOST_IP,
            api_port=API_PORT,
            policies=policies.COMPONENT,
        )
        namespaces = ("unshare", "--mount", "--pid", "--kill-child", "--mount-proc")
        supervisor.start("init", *self._enter(), *namespaces, "bash", "-c", script)
        supervisor.wait_until("init", lambda: cri.is_ready(layout.containerd_socket))
        if node.PAUSE_IMAGE not in images.list_images(layout):
            images.import_program(layout, node.PAUSE_IMAGE, node.pause_program(self.cluster))
        supervisor.wait_until("init", lambda: control_plane.get(self.cluster, f"/api/v1/nodes/{self.name}"))
        _share_cpu(self.cluster)

    def power_off(self) -> None:
        """End all processes of the node. As with a real machine, no peer sees its connection close."""
        for chain in ("PREROUTING", "POSTROUTING"):
            run(*self._enter(), "iptables", "--wait", "-t", "mangle", "-I", chain, "-j", "DROP")
        Supervisor(self.layout.run).stop("init", grace_seconds=0)

    def remove(self) -> None:
        Supervisor(self.layout.run).stop("init", grace_seconds=0)
        self._disconnect()
        shutil.rmtree(self.layout.home)

    def _enter(self) -> tuple[str, str]:
        return "nsenter", f"--net=/run/netns/{self._network}"  # `ip netns exec` would hide the cgroups

    def _disconnect(self) -> None:
        succeeds("ip", "link", "delete", self._network)
        succeeds("ip", "netns", "delete", self._network)

    def _connect(self) -> None:
        self._disconnect()
        link, queue = self._network, "-m conntrack --ctstate NEW -j NFQUEUE --queue-num 100 --queue-bypass"
        for command in (
            f"ip netns add {link}",
            f"ip link add {link} up type veth peer name eth0 netns {link}",
            f"ip address add {HOST_IP} peer {self.address} dev {link}",
            f"ip route add {self.pods} via {self.address}",
        ):
            run(*command.split())
        for command in (
            "ip link set lo up",
            "ip link set eth0 up",
            f"ip address add {self.address} peer {HOST_IP} dev eth0",
            *(f"ip route add {network} via {HOST_IP}" for network in (CLUSTER_CIDR, _NODES, SERVICE_CIDR)),
            f"iptables -t mangle -A POSTROUTING -d {SERVICE_CIDR} -j DROP",
            f"iptables -A FORWARD {queue}",
            f"iptables -A INPUT -i {BRIDGE} {queue}",
        ):
            run(*self._enter(), *command.split())
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        host.add_rule("mangle", f"INPUT -d {HOST_IP} -i {link} -j ACCEPT")

    def _write_files(self) -> None:
        """Copy the first node's configuration, with this node's folder and addresses."""
        source, target = self.cluster.home, self.layout.home
        for name in ("certs.d", "cni"):
            shutil.copytree(source / name, target / name, dirs_exist_ok=True)
        for name in ("containerd.toml", "kubelet.yaml", "cni/10-bridge.conflist"):
            text = (source / name).read_text()
            (target / name).write_text(text.replace(str(source), str(target)).replace(POD_CIDR, self.pods))
        changes = {"address": self.address, "cgroupRoot": f"/{WORKERS_CGROUP}/{self.name}"}
        config = self.layout.kubelet_config
        config.write_text(json.dumps(json.loads(config.read_text()) | changes))
        self.layout.kubeconfig.touch(mode=0o600)
        self.layout.kubeconfig.write_text(self.cluster.kubeconfig.read_text().replace("127.0.0.1", HOST_IP))


def list_workers(cluster: Layout) -> list[Worker]:
    folders = sorted(cluster.home.glob("workers/node*"))
    return [Worker(cluster, int(folder.name.removeprefix("node"))) for folder in folders]


def remove_all(cluster: Layout) -> None:
    for worker in list_workers(cluster):
        worker.remove()


def _list_cgroup_hierarchies() -> list[Path]:
    mounts = [line.split() for line in Path("/proc/self/mounts").read_text().splitlines()]
    return [Path(mount[1]) for mount in mounts if mount[2] in ("cgroup", "cgroup2")]


def _share_cpu(cluster: Layout) -> None:
    """Give each worker the CPU weight of the first node's pods, which would otherwise starve them.

    All nodes' kube-proxy and policy agent together get as much as the workers. Each DNS query and each new
    connection waits for an agent, so starving it would stall requests whenever many pods start or stop.
    """
    network_programs = {(cluster.bin / name).resolve() for name in ("kube-proxy", policies.COMPONENT)}
    for hierarchy in _list_cgroup_hierarchies():
        for name, maximum in (("cpu.shares", 262_144), ("cpu.weight", 10_000)):  # cgroup v1 and v2
            if not (first := hierarchy / "kubepods" / name).exists():
                continue
            weight = min(len(list_workers(cluster)) * int(first.read_text()), maximum)
            (hierarchy / NETWORK_CGROUP).mkdir(exist_ok=True)
            for cgroup in (WORKERS_CGROUP, NETWORK_CGROUP):
                (hierarchy / cgroup / name).write_text(str(weight))
            for pid in _list_pids(network_programs):
                (hierarchy / NETWORK_CGROUP / "cgroup.procs").write_text(pid)


def _list_pids(programs: set[Path]) -> list[str]:
    pids = []
    for link in Path("/proc").glob("[0-9]*/exe"):
        with contextlib.suppress(OSError):  # the process has ended, or belongs to the kernel
            if link.readlink() in programs:
                pids.append(link.parent.name)
    return pids
