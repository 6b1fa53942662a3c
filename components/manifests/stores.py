"""A registry and S3-compatible storage inside the cluster, each one pod with one volume.

Nodes cannot resolve the names of Services, and accept plain HTTP only from localhost. A DaemonSet therefore
forwards a loopback port of each node to the registry. It uses the node's network, because not every network
plugin supports a `hostPort` on the loopback address.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from components.manifests import registry_garbage, storage_volume
from components.manifests.containers import (
    NO_API_ACCESS,
    from_secret,
    read_only,
    resources,
    restricted,
    restricted_pod,
    secret_volume,
    variables,
)
from components.manifests.image_mirror import mirrored
from components.manifests.metadata import (
    NO_WAIT,
    RETAINED_MANAGER,
    Manifest,
    manifest_of,
    platform_labels,
    platform_meta,
)
from components.naming import MAX_LABEL

REGISTRY: Final = "registry"
STORAGE: Final = "storage"
FORWARDER: Final = "registry-forwarder"

IMAGES: Final[Mapping[str, str]] = {
    REGISTRY: "public.ecr.aws/docker/library/registry:3",
    STORAGE: "ghcr.io/versity/versitygw:v1.12.0",  # before 1.11, a deletion could undo a concurrent write
    FORWARDER: "docker.io/alpine/socat:1.8.0.3",
}
REGION: Final = "us-east-1"
ACCOUNT: Final = "knative-lambda"
"""The registry's user name, and the storage's access key ID."""
CREDENTIAL: Final = "credential"
"""The key of each store's Secret: the registry's htpasswd file, or the storage's secret access key."""
NODE_PORT_ANNOTATION: Final = "build.notifi.network/node-port"
REQUESTS_MILLICORES: Final = 100
"""A busy node divides its CPU time by the pods' requests, and each build requests 600 millicores."""

_PORTS: Final[Mapping[str, int]] = {REGISTRY: 5000, STORAGE: 7070}
_DATA: Final = "/data"
_SUFFIX: Final = "-stores"


@dataclass(frozen=True, kw_only=True)
class StoresArgs:
    """The stores to run, their volumes and their clients."""

    client_namespace: str
    """Namespace of the environment."""
    buckets: tuple[str, ...] = ()
    """Buckets of the object storage. If empty, there is no storage."""
    node_port: int = 0
    """Loopback port from which nodes pull images. If 0, there is no registry."""
    volume_gib: int = 10
    storage_class: str = ""
    """StorageClass of the volumes. If empty, the cluster's default is used."""
    image_mirror: str = ""
    requests_millicores: int = REQUESTS_MILLICORES
    """CPU request of each store."""
    unused_image_minutes: int = 0
    """Grace period of unused images. If 0, the registry collects no garbage."""
    cache_repository: str = ""
    """Repository that holds nothing but cached layers, which expire. Optional."""

    @property
    def namespace(self) -> str:
        """Namespace of the stores."""
        return namespace_name(self.client_namespace)


def namespace_name(client_namespace: str) -> str:
    """Return the namespace of an environment's stores."""
    return client_namespace[: MAX_LABEL - len(_SUFFIX)] + _SUFFIX


def registry_address(namespace: str) -> str:
    """Return the registry's host and port for pods."""
    return _address(REGISTRY, namespace)


def storage_url(namespace: str) -> str:
    """Return the storage's URL for pods."""
    return f"http://{_address(STORAGE, namespace)}"


def namespace(args: StoresArgs) -> Manifest:
    """Return the namespace. The `baseline` standard would forbid the forwarder's `hostNetwork`."""
    level = "privileged" if args.node_port else "restricted"
    labels = {**platform_labels("stores"), "pod-security.kubernetes.io/enforce": level}
    return manifest_of(
        "v1", "Namespace", {"name": args.namespace, "labels": labels, "annotations": RETAINED_MANAGER}
    )


def volume_claim(store: str, args: StoresArgs) -> Manifest:
    """Return a store's claim. It may stay unbound until its pod is scheduled."""
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": f"{args.volume_gib}Gi"}},
        **({"storageClassName": args.storage_class} if args.storage_class else {}),
    }
    metadata = platform_meta(store, args.namespace, store, {**NO_WAIT, **RETAINED_MANAGER})
    return manifest_of("v1", "PersistentVolumeClaim", metadata, spec=spec)


def service(store: str, args: StoresArgs) -> Manifest:
    """Return a store's Service. Network policies require the same port as that of the pod."""
    spec = {"selector": platform_labels(store), "ports": [{"port": _PORTS[store], "protocol": "TCP"}]}
    return manifest_of("v1", "Service", platform_meta(store, args.namespace, store, NO_WAIT), spec=spec)


def network_policy(store: str, args: StoresArgs) -> Manifest:
    """Return a store's policy, which allows no outgoing connections.

    No selector matches the forwarders, which connect from the nodes' addresses. The registry's port is
    therefore open, and its password protects it.
    """
    components = {"key": "app.kubernetes.io/component", "operator": "In", "values": ["build", "service"]}
    clients = {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": args.client_namespace}},
        "podSelector": {"matchExpressions": [components]},
    }
    ports = {"ports": [{"protocol": "TCP", "port": _PORTS[store]}]}
    spec = {
        "podSelector": {"matchLabels": platform_labels(store)},
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [ports if store == REGISTRY else {"from": [clients], **ports}],
    }
    metadata = platform_meta(store, args.namespace, store)
    return manifest_of("networking.k8s.io/v1", "NetworkPolicy", metadata, spec=spec)


def deployment(store: str, args: StoresArgs, secret_version: Any) -> Manifest:
    """Return a store's Deployment. Its pod restarts when `secret_version` changes."""
    labels, cpu = platform_labels(store), args.requests_millicores
    container = {
        "name": store,
        "image": mirrored(IMAGES[store], args.image_mirror),
        "ports": [{"containerPort": _PORTS[store], "protocol": "TCP"}],
        "readinessProbe": {"tcpSocket": {"port": _PORTS[store]}, "periodSeconds": 3},
        "resources": resources((f"{cpu}m", "64Mi"), (f"{max(cpu, 1000)}m", "512Mi")),
        "securityContext": restricted(),
        **(_configure_registry(args) if store == REGISTRY else _configure_storage(args)),
    }
    pod = {
        **NO_API_ACCESS,
        "securityContext": {**restricted_pod(), "fsGroupChangePolicy": "OnRootMismatch"},
        "containers": [container],
        "volumes": [
            {"name": "data", "persistentVolumeClaim": {"claimName": store}},
            *([secret_volume(CREDENTIAL, store)] if store == REGISTRY else []),
        ],
    }
    annotations = {"build.notifi.network/secret-version": secret_version}
    spec = {
        "replicas": 1,
        "strategy": {"type": "Recreate"},  # the volume attaches to one node at a time
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod},
    }
    return manifest_of("apps/v1", "Deployment", platform_meta(store, args.namespace, store), spec=spec)


def forwarder(args: StoresArgs) -> Manifest:
    """Return the DaemonSet that makes the registry available on each node's loopback address.

    Updates do not wait for it, because one node that is full or not ready would block them. They wait for the
    pods that pull through it.
    """
    # Each Fargate pod is a node of its own, which runs no DaemonSets.
    no_fargate = {"key": "eks.amazonaws.com/compute-type", "operator": "NotIn", "values": ["fargate"]}
    nodes = {"nodeSelectorTerms": [{"matchExpressions": [no_fargate]}]}
    labels = platform_labels(FORWARDER)
    listener = f"TCP4-LISTEN:{args.node_port},bind=127.0.0.1,reuseaddr,fork"
    container = {
        "name": FORWARDER,
        "image": mirrored(IMAGES[FORWARDER], args.image_mirror),
        "command": ["socat", listener, f"TCP:{registry_address(args.namespace)}"],
        "readinessProbe": {"tcpSocket": {"host": "127.0.0.1", "port": args.node_port}, "periodSeconds": 5},
        "resources": resources(("25m", "16Mi"), ("1000m", "128Mi")),
        "securityContext": restricted(),
    }
    pod = {
        **NO_API_ACCESS,
        "hostNetwork": True,
        "dnsPolicy": "ClusterFirstWithHostNet",
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": nodes}},
        "tolerations": [{"operator": "Exists", "effect": "NoSchedule"}],
        "terminationGracePeriodSeconds": 5,
        "containers": [container],
    }
    spec = {
        "selector": {"matchLabels": labels},
        # With the default of one pod, one unusable node would stop the rollout.
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": "50%"}},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    metadata = platform_meta(
        FORWARDER, args.namespace, FORWARDER, {**NO_WAIT, NODE_PORT_ANNOTATION: str(args.node_port)}
    )
    return manifest_of("apps/v1", "DaemonSet", metadata, spec=spec)


def _address(store: str, namespace: str) -> str:
    return f"{store}.{namespace}.svc.cluster.local:{_PORTS[store]}"


def _configure_registry(args: StoresArgs) -> Manifest:
    environment = {
        "REGISTRY_HTTP_ADDR": f":{_PORTS[REGISTRY]}",
        "REGISTRY_LOG_LEVEL": "warn",
        "REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY": f"{_DATA}/images",
        "REGISTRY_STORAGE_DELETE_ENABLED": "true",
        "REGISTRY_AUTH_HTPASSWD_REALM": ACCOUNT,
        "REGISTRY_AUTH_HTPASSWD_PATH": f"/auth/{CREDENTIAL}",
        "OTEL_TRACES_EXPORTER": "none",
    }
    mounts = [{"name": "data", "mountPath": _DATA}, read_only(CREDENTIAL, "/auth")]
    container = {"env": variables(environment), "volumeMounts": mounts}
    if not args.unused_image_minutes:
        return container
    return registry_garbage.add_collection(container, args.unused_image_minutes, args.cache_repository)


def _configure_storage(args: StoresArgs) -> Manifest:
    environment = {"VGW_PORT": f":{_PORTS[STORAGE]}", "VGW_REGION": REGION, "ROOT_ACCESS_KEY": ACCOUNT}
    return {
        # The volume's root is not used, because it can have `lost+found`.
        "command": storage_volume.create_command(f"{_DATA}/buckets", args.volume_gib, args.buckets),
        "env": [*variables(environment), from_secret("ROOT_SECRET_KEY", STORAGE, CREDENTIAL)],
        "volumeMounts": [{"name": "data", "mountPath": _DATA}],
    }
