"""Pods for a cluster DNS and for databases, with programs that micromamba installs."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from tests.cluster.server import Manifest, Server, path_of
from tests.node.environment import is_ready
from tests.support.waiting import eventually

PROGRAMS = ("coredns", "postgresql", "redis-server", "mailpit")
"""Packages of conda-forge."""
NAMES = {"orders-db": ("postgres", 5432), "cache": ("redis", 6379), "mail": ("smtp", 587)}
"""Each server's connection name, with its Service and port."""
_DNS = """\
apiVersion: v1
kind: ServiceAccount
metadata: {name: coredns, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: tests-coredns}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: coredns, namespace: kube-system}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: |
    .:53 {
      errors
      ready
      kubernetes cluster.local in-addr.arpa ip6.arpa
    }
"""
_POSTGRES = """\
initdb --username=postgres --encoding=UTF8 --auth=trust --no-sync /tmp/db
echo host all all all trust >> /tmp/db/pg_hba.conf
exec postgres -D /tmp/db -h 0.0.0.0 -k /tmp
"""
_SERVERS = {
    "postgres": ["sh", "-ec", _POSTGRES],
    "redis": ["redis-server", "--protected-mode", "no", "--dir", "/tmp"],
    "smtp": ["mailpit", "--smtp", "0.0.0.0:587", "--disable-version-check"],
}


def install(folder: Path, *packages: str) -> None:
    """Install packages into a folder of this machine, which the tests' node has, too."""
    options = ("--quiet", "--yes", "--override-channels", "--channel=conda-forge")
    subprocess.run(["micromamba", "create", *options, f"--prefix={folder}", *packages], check=True)


@contextmanager
def resolving(server: Server, image: str, folder: Path) -> Iterator[None]:
    """Run a DNS at the kubelet's cluster DNS address, so that pods can resolve Services."""
    (node, *workers) = server.call("/api/v1/nodes")["items"]
    kubelet = server.call(f"/api/v1/nodes/{node['metadata']['name']}/proxy/configz")["kubeletconfig"]
    config = {"name": "config", "configMap": {"name": "coredns"}}
    container = {
        "command": ["coredns", "-conf", "/etc/coredns/Corefile"],
        # A drain starts many pods at once, and would starve the DNS without kubeadm's request for it.
        # A single node has no CPU to spare.
        "resources": {"requests": {"cpu": "100m" if workers else "1m", "memory": "16Mi"}},
        "readinessProbe": {
            "httpGet": {"path": "/ready", "port": 8181},
            "periodSeconds": 1,
            "timeoutSeconds": 10,  # A slow response must not remove the only replica from its Service.
        },
        "volumeMounts": [{"name": "config", "mountPath": "/etc/coredns"}],
    }
    dns = pod("kube-system", "coredns", image, folder, {"dns": container})
    dns["metadata"]["labels"] = {"k8s-app": "kube-dns"}
    dns["spec"] |= {
        "serviceAccountName": "coredns",
        "dnsPolicy": "Default",
        "nodeName": node["metadata"]["name"],
    }
    dns["spec"]["volumes"].append(config)
    service = _service("kube-system", "kube-dns", {"k8s-app": "kube-dns"}, 53)
    service["spec"]["clusterIP"] = kubelet["clusterDNS"][0]
    service["spec"]["ports"] = [
        {"name": name.lower(), "port": 53, "protocol": name} for name in ("UDP", "TCP")
    ]
    with applied(server, [*yaml.safe_load_all(_DNS), service, dns]):
        yield


@contextmanager
def running(server: Server, image: str, folder: Path, namespace: str) -> Iterator[None]:
    """Run PostgreSQL, Redis and a mail server, each behind a Service of its name."""
    containers = {name: {"command": command} for name, command in _SERVERS.items()}
    for name, port in NAMES.values():
        containers[name]["readinessProbe"] = {"tcpSocket": {"port": port}, "periodSeconds": 1}
    server_pod = pod(namespace, "servers", image, folder, containers)
    services = [
        _service(namespace, name, server_pod["metadata"]["labels"], port) for name, port in NAMES.values()
    ]
    space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    with applied(server, [space, *services, server_pod]):
        yield


@contextmanager
def applied(server: Server, objects: list[Manifest]) -> Iterator[None]:
    """Apply objects within this context. If the last one is a pod, wait until it is ready."""
    try:
        for manifest in objects:
            if manifest["kind"] == "Pod":
                server.wait_for_default_account(manifest["metadata"]["namespace"])
            server.apply(manifest, "tests")
        if objects[-1]["kind"] == "Pod":
            eventually(lambda: is_ready(server.call(path_of(objects[-1]))), seconds=120)
        yield
    finally:
        for manifest in reversed(objects):
            if server.exists(path_of(manifest)):
                server.delete(path_of(manifest))


def pod(
    namespace: str, name: str, image: str, folder: Path, containers: dict[str, dict[str, Any]]
) -> Manifest:
    """Return a pod whose containers run programs of a folder."""
    # Mount at the same path, because PostgreSQL's programs have it compiled in.
    mount = {"name": "programs", "mountPath": str(folder), "readOnly": True}
    common = {
        "image": image,
        "env": [{"name": "PATH", "value": f"{folder}/bin:/usr/bin:/bin"}],
        "resources": {"requests": {"cpu": "1m", "memory": "16Mi"}},
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "labels": {"app": name}},
        "spec": {
            "enableServiceLinks": False,
            "terminationGracePeriodSeconds": 0,
            "securityContext": {  # PostgreSQL refuses to run as root
                "runAsUser": 65534,
                "sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}],
            },
            "volumes": [{"name": "programs", "hostPath": {"path": str(folder), "type": "Directory"}}],
            "containers": [
                {
                    **common,
                    "name": container_name,
                    **overrides,
                    "volumeMounts": [mount, *overrides.get("volumeMounts", ())],
                }
                for container_name, overrides in containers.items()
            ],
        },
    }


def _service(namespace: str, name: str, pods: dict[str, str], port: int) -> Manifest:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"selector": pods, "ports": [{"port": port}]},
    }
