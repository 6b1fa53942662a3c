"""Reads the CPU time, memory and network traffic of an environment and its cluster, by component."""

import contextlib
import re
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import psutil

from benchmarks.knative.environment import Environment
from tests.knative import serving

POD: Final = ("function", "queue_proxy", "autoscaler")
"""The components of the path that work for an idle pod."""
PATH: Final = (*POD, "consumer", "rabbitmq", "activator", "gateway")
_KNATIVE_CONTAINERS: Final = ("activator", "autoscaler", "gateway")
_HOST_PROGRAMS: Final = {
    "node": ("kubelet", "containerd", "kube-proxy", "kube-network-policies"),
    "kubernetes": ("kube-apiserver", "etcd", "kube-controller-manager", "kube-scheduler"),
}
"""By the start of their names, so that containerd includes its shims."""


class Meter:
    """Reads the processes that run when it is created. It skips those of other environments."""

    def __init__(self, environment: Environment) -> None:
        self._components = dict(_list_processes(environment))
        self._cpu_ms = dict.fromkeys(self._components, 0.0)
        """A process that has ended keeps its last value."""

    def read_cpu_ms(self) -> Counter[str]:
        """Return the CPU time so far. /proc has it only in ticks, which is too coarse for an idle pod."""
        used = Counter[str]()
        for pid, component in self._components.items():
            cpu_clock = (~pid << 3) | 2  # as clock_getcpuclockid(3) returns it on Linux
            with contextlib.suppress(OSError):
                self._cpu_ms[pid] = time.clock_gettime_ns(cpu_clock) / 1e6
            used[component] += self._cpu_ms[pid]
        return used

    def read_sent_bytes(self) -> Counter[str]:
        """Return what each component's pods have sent so far. A parser's pod counts as `function`."""
        sent, networks = Counter[str](), set[Path]()
        for pid, component in self._components.items():
            with contextlib.suppress(OSError):
                network = Path(f"/proc/{pid}/ns/net").readlink()
                counters = re.search(r"\beth0:(.*)", Path(f"/proc/{pid}/net/dev").read_text())
                if counters and component != "queue_proxy" and network not in networks:
                    networks.add(network)
                    sent[component] += int(counters[1].split()[8])
        return sent

    def read_memory_mib(self) -> Counter[str]:
        """Return the proportional set sizes, which count shared pages once."""
        memory = Counter[str]()
        for pid, component in self._components.items():
            with contextlib.suppress(psutil.NoSuchProcess):
                memory[component] += psutil.Process(pid).memory_full_info().pss / 2**20
        return memory


def _list_processes(environment: Environment) -> Iterator[tuple[int, str]]:
    containers = {
        status.get("containerID", "").rpartition("/")[2]: _name_container(environment, pod, status["name"])
        for pod in environment.cluster.server.call("/api/v1/pods")["items"]
        for status in pod["status"].get("containerStatuses", ())
    }
    network = Path("/proc/thread-self/ns/net").readlink()
    for process in psutil.process_iter():
        with contextlib.suppress(OSError, psutil.Error):
            folder = Path(f"/proc/{process.pid}")
            if container := re.search(r"kubepods.*/([0-9a-f]{64})", (folder / "cgroup").read_text()):
                component = containers.get(container[1])
            elif (folder / "ns" / "net").readlink() == network:
                component = _name_host_program(environment, process.cmdline() or [""])
            else:
                continue
            if component:
                yield process.pid, component


def _name_container(environment: Environment, pod: dict[str, Any], container: str) -> str:
    namespace, labels = pod["metadata"]["namespace"], pod["metadata"].get("labels", {})
    if namespace == environment.namespace:
        if "serving.knative.dev/revision" in labels:
            return container.replace("-", "_")
        return "consumer" if labels.get("app.kubernetes.io/component") == "consumer" else "control_plane"
    if namespace == serving.NAMESPACE:
        return container if container in _KNATIVE_CONTAINERS else "kubernetes"
    return {f"{environment.namespace}-rabbitmq": "rabbitmq", "kube-system": "dns"}.get(namespace, "")


def _name_host_program(environment: Environment, command: list[str]) -> str:
    program = Path(command[0]).name
    if program == "minio" and Path(command[-1]).is_relative_to(environment.folder):
        return "storage"
    return next((name for name, programs in _HOST_PROGRAMS.items() if program.startswith(programs)), "")
