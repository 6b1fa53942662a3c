"""An environment's dependencies as pods in one namespace: storage, RabbitMQ and monitoring."""

import base64
import contextlib
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import boto3

from components.manifests import rabbitmq_cluster, rabbitmq_topology
from tests.cluster.server import Manifest, Server, path_of
from tests.infrastructure import go
from tests.infrastructure.layout import CACHE
from tests.node import servers
from tests.node.connecting import is_reachable
from tests.node.storage import DEFAULT_BUCKETS, KEY
from tests.rabbitmq.conftest import ARGS, PASSWORD, Operator, Rabbit
from tests.support import certificate_authority
from tests.support.waiting import eventually

STORAGE, RABBITMQ, PROMETHEUS, KUBE_STATE_METRICS = "minio", ARGS.cluster, "prometheus", "kube-state-metrics"
PORTS = {
    STORAGE: {"s3": 9000},
    # With TLS its operator leaves out the port `prometheus` (cluster-operator, internal/resource/service.go).
    RABBITMQ: {"management": 15672, "amqp": 5672, "amqps": 5671, "prometheus-tls": 15691},
    PROMETHEUS: {"web": 9090},
    KUBE_STATE_METRICS: {"http": 8080},
}
"""Each is ready once its first port is open."""
_RABBITMQ = """\
loopback_users = none
listeners.ssl.default = 5671
prometheus.ssl.port = 15691
prometheus.ssl.certfile = {0}/metrics/tls.crt
prometheus.ssl.keyfile = {0}/metrics/tls.key
ssl_options.certfile = {0}/amqp/tls.crt
ssl_options.keyfile = {0}/amqp/tls.key
management.tcp.port = 15672
management.ssl.port = 15671
management.ssl.certfile = {0}/amqp/tls.crt
management.ssl.keyfile = {0}/amqp/tls.key
"""


def install(folder: Path) -> None:
    """Install the programs."""
    servers.install(folder, "minio-server", "rabbitmq-server>=4", "prometheus")
    shutil.copy(build_kube_state_metrics(), folder / "bin" / KUBE_STATE_METRICS)


def build_kube_state_metrics() -> Path:
    """Build the program unless it is cached, and return it. It has no package."""
    module, version = "k8s.io/kube-state-metrics/v2", "v2.16.0"
    target = CACHE / "bin" / f"{KUBE_STATE_METRICS}-{version}"
    return go.build(target, module, CACHE / "src" / KUBE_STATE_METRICS, [f"require {module} {version}"])


class DependencyPods:
    """Dependency pods that store their data in `folder`. `stack` cleans them up."""

    def __init__(
        self, server: Server, namespace: str, image: str, programs: Path, stack: contextlib.ExitStack
    ) -> None:
        self.namespace, self.folder = namespace, programs / namespace
        self._server, self._image, self._programs, self._stack = server, image, programs, stack
        self._pods: dict[str, Manifest] = {}
        self.folder.mkdir()
        services = [
            {
                "apiVersion": "v1",
                "kind": "Service",
                "metadata": {"name": name, "namespace": namespace, "labels": _labels(name)},
                "spec": {
                    "selector": _labels(name),
                    "ports": [{"name": key, "port": port} for key, port in ports.items()],
                },
            }
            for name, ports in PORTS.items()
        ]
        space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
        stack.enter_context(servers.applied(server, [space, *_reader(namespace), *services]))

    def address(self, name: str) -> str:
        """Returns the cluster IP of a dependency's Service."""
        return str(
            self._server.call(f"/api/v1/namespaces/{self.namespace}/services/{name}")["spec"]["clusterIP"]
        )

    def url(self, name: str, *, inside: bool = False) -> str:
        """Returns the URL of a dependency's first port, for this machine or for pods."""
        host = f"{name}.{self.namespace}.svc" if inside else self.address(name)
        return f"http://{host}:{next(iter(PORTS[name].values()))}"

    def start(self, name: str, command: Sequence[str], **variables: str) -> None:
        """Starts a dependency and waits for it."""
        probe = {"tcpSocket": {"port": next(iter(PORTS[name].values()))}, "periodSeconds": 2}
        container = {"command": command, "workingDir": str(self.folder), "readinessProbe": probe}
        pod = servers.pod(self.namespace, name, self._image, self._programs, {"main": container})
        pod["metadata"]["labels"] = _labels(name)
        pod["spec"] |= {"serviceAccountName": "reader", "securityContext": {}}
        (main_container,) = pod["spec"]["containers"]
        main_container["env"] += [{"name": key, "value": text} for key, text in variables.items()]
        main_container["volumeMounts"][0]["readOnly"] = False
        main_container["resources"]["requests"]["cpu"] = "50m"
        self._pods[name] = pod
        self._begin(name)

    def _begin(self, name: str) -> None:
        self._server.apply(self._pods[name], "tests")
        endpoint = self.address(name), next(iter(PORTS[name].values()))
        eventually(lambda: is_reachable((name, *endpoint)), seconds=300)

    @contextlib.contextmanager
    def unavailable(self, name: str) -> Iterator[None]:
        """Kills a dependency for the block, then restarts it with its stored data."""
        self._server.delete(path_of(self._pods[name]))
        try:
            yield
        finally:
            self._begin(name)

    def storage(self) -> Any:
        """Start MinIO with an environment's buckets; return its client."""
        login = {
            "MINIO_ROOT_USER": KEY["aws_access_key_id"],
            "MINIO_ROOT_PASSWORD": KEY["aws_secret_access_key"],
        }
        self.start(STORAGE, ["minio", "server", "buckets"], MINIO_BROWSER="off", MINIO_UPDATE="off", **login)
        client = boto3.client("s3", endpoint_url=self.url(STORAGE), **KEY)
        self._stack.callback(client.close)
        for bucket in DEFAULT_BUCKETS:
            client.create_bucket(Bucket=bucket)
        return client

    def rabbitmq(self) -> Rabbit:
        """Start RabbitMQ with TLS, and declare an environment's topology in it."""
        home, host = self.folder, f"{RABBITMQ}.{self.namespace}.svc"
        for part, name in (("metrics", host), ("amqp", f"{host}.cluster.local")):
            (home / part).mkdir()
            certificate_authority.issue(home / part, name)
        (home / "ca.crt").write_text("".join(file.read_text() for file in home.glob("*/ca.crt")))
        ours = rabbitmq_cluster.configuration(tls=True, size=rabbitmq_cluster.SIZES["dev"])
        (home / "rabbitmq.conf").write_text(ours + _RABBITMQ.format(home))
        (home / "plugins").write_text("[rabbitmq_management,rabbitmq_prometheus].\n")
        files = {"CONFIG_FILE": "rabbitmq", "ENABLED_PLUGINS_FILE": "plugins", "MNESIA_BASE": "mnesia"}
        path_variables = {
            f"RABBITMQ_{key}": str(home / file) for key, file in (files | {"LOG_BASE": "log"}).items()
        }
        self.start(RABBITMQ, ["rabbitmq-server"], HOME=str(home), LANG="C.UTF-8", **path_variables)
        trusted = home / "ca.crt"
        rabbit = Rabbit(
            5672, 5671, self.url(RABBITMQ), trusted, 0, 15691, trusted, lambda: self.unavailable(RABBITMQ)
        )
        for manifest in (rabbitmq_topology.topology(ARGS) | rabbitmq_topology.connections(ARGS)).values():
            Operator(rabbit, "/").apply(manifest)
        return rabbit

    def secrets(self, namespace: str) -> None:
        """Creates the Secrets that cert-manager and RabbitMQ's topology operator would."""
        user = rabbitmq_topology.HANDLER_USER
        for name, texts in (
            (f"{RABBITMQ}-tls", {"ca.crt": (self.folder / "ca.crt").read_text()}),
            (rabbitmq_topology.credentials(ARGS, user), {"username": user, "password": PASSWORD}),
        ):
            data = {key: base64.b64encode(text.encode()).decode() for key, text in texts.items()}
            secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}
            self._server.call(f"/api/v1/namespaces/{namespace}/secrets", secret)


def _labels(name: str) -> dict[str, str]:
    return {"app.kubernetes.io/name": name, "app.kubernetes.io/component": name.partition("-cluster")[0]}


def _reader(namespace: str) -> list[Manifest]:
    """Return an account that may read what Prometheus and kube-state-metrics do."""
    kinds = ["endpoints", "jobs", "nodes", "nodes/proxy", "pods", "resourcequotas", "services"]
    rbac = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": namespace}}
    rule = {"apiGroups": ["", "batch"], "resources": kinds, "verbs": ["get", "list", "watch"]}
    account = {"name": "reader", "namespace": namespace}
    return [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account},
        {**rbac, "kind": "ClusterRole", "rules": [rule]},
        {
            **rbac,
            "kind": "ClusterRoleBinding",
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": namespace},
            "subjects": [{"kind": "ServiceAccount", **account}],
        },
    ]
