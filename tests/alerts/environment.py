"""An environment on a node, monitored by a real Prometheus, with helpers that inject faults.

The control plane, dead-letter service, builds and functions are pods, as are MinIO, RabbitMQ with TLS,
Prometheus and kube-state-metrics. Knative and the operators are emulated.
"""

import contextlib
import json
import os
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from components.manifests.function import START_EVENT
from components.manifests.observability.monitors import MONITORING
from components.manifests.observability.prometheus_rules import RULES
from tests.alerts import prometheus, runbook
from tests.alerts.broker import Broker
from tests.alerts.dependencies import KUBE_STATE_METRICS, PROMETHEUS, RABBITMQ, STORAGE, DependencyPods
from tests.cluster.server import Server
from tests.node.conftest import HOST, Make
from tests.node.environment import DEPLOYER, is_ready
from tests.node.fake_serving import serving
from tests.node.storage import DEFAULT_BUCKETS
from tests.support.waiting import eventually

TENANT = "acme"
HEALTHY_CODE = "def handler(event):\n    return 1\n"
SERVICE_MIB = 512
_KEYS = {
    "deadLetterUri": "",
    "buildReuse": "service",
    "buildRequestsMillicores": "100",
    "buildRequestsMib": "64",
    "buildLimitsMib": "512",
    "serviceRequestsMib": "256",
    "serviceLimitsMib": str(SERVICE_MIB),
}


class Environment:
    """A deployed environment. `stack` cleans it up."""

    def __init__(
        self, server: Server, make: Make, around: DependencyPods, folder: Path, stack: contextlib.ExitStack
    ) -> None:
        self.namespace, self.around, self.folder = around.namespace.removesuffix("-around"), around, folder
        self._server, self._stack = server, stack
        self.storage, self.rabbit = around.storage(), around.rabbitmq()
        amqp = f"amqp://guest:guest@{around.address(RABBITMQ)}?heartbeat=30"
        self.broker = stack.enter_context(Broker(server, self.namespace, amqp).running(HOST))
        locations = {
            "namespace": self.namespace,
            "monitoringNamespace": around.namespace,
            "rabbitmqNamespace": around.namespace,
            "storageEndpoint": around.url(STORAGE, inside=True),
            **DEFAULT_BUCKETS.stack_keys(),
            "functionPrometheusUri": around.url(PROMETHEUS, inside=True),
            "brokerUri": self.broker.url,
        }
        self.platform = stack.enter_context(make(**_KEYS, **locations))
        around.secrets(self.namespace)
        stack.enter_context(serving(self.platform))

    def start_prometheus(self, speed: float) -> None:
        """Starts Prometheus with the cluster's monitors and rules, with time sped up by `speed`."""
        around, home = self.around, f"/apis/{MONITORING}/namespaces/{{}}"
        kinds = ("servicemonitors", "podmonitors")
        monitors = [one for kind in kinds for one in self.platform.get(f"{home}/{kind}")["items"]]
        self.groups = self.platform.get(f"{home}/prometheusrules/{RULES}")["spec"]["groups"]
        scraped = [
            *(
                each
                for one in monitors
                for each in prometheus.discovered(one, speed, around.folder / "ca.crt")
            ),
            *prometheus.cluster_scrapes(around.url(KUBE_STATE_METRICS), speed),
        ]
        command = prometheus.configure(around.folder, scraped, prometheus.faster_rules(self.groups, speed))
        around.start(
            KUBE_STATE_METRICS,
            [KUBE_STATE_METRICS, f"--namespaces={self.namespace}", "--resources=jobs,pods,resourcequotas"],
        )
        eventually(lambda: any(map(is_ready, self.platform.pods("dead-letters"))), seconds=300)
        around.start(PROMETHEUS, command)
        self.prometheus = self._stack.enter_context(prometheus.connect(around.url(PROMETHEUS), around.folder))

    @contextlib.contextmanager
    def sending_events(self, name: str) -> Iterator[None]:
        """Send a function an event every few seconds until the end of the block."""
        ended = threading.Event()

        def send() -> None:
            while not ended.wait(5):
                self.broker.accept_event(start_event_headers(name), b"{}")

        sender = threading.Thread(target=send)
        sender.start()
        try:
            yield
        finally:
            ended.set()
            sender.join()

    def run_command(self, command: str) -> tuple[int, str]:
        """Runs a command as an on-call engineer would. Returns its exit status and output."""
        variables = {
            "PATH": os.environ["PATH"],
            "KUBECONFIG": self._server.kubeconfig,
            "KN_LAMBDA_SERVER": self.platform.relay.target,
            "KN_LAMBDA_TOKEN": DEPLOYER,
            "KN_LAMBDA_TENANT": TENANT,
        }
        return runbook.run_in_shell(command, self.folder, variables)

    def deploy(
        self,
        name: str,
        code: str = HEALTHY_CODE,
        *,
        works: bool = True,
        how: str = "",
        files: Any = (),
        **spec: Any,
    ) -> None:
        """Deploy a function by `kn-lambda deploy`, with further files by their paths."""
        sources = {"parser.py": code, "function.yaml": json.dumps({"spec": spec}), **dict(files)}
        for path, text in sources.items():
            (self.folder / name / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name / path).write_text(text)
        status, output = self.run_command(f"kn-lambda deploy {name} {how}")
        assert (status == 0) == works, output

    def send(self, name: str, data: Any = None, times: int = 1, only: str = "", **changed: str) -> None:
        """Send the Broker events for a function; with `only` they are put into that queue."""
        for _ in range(times):
            assert (
                self.broker.accept_event(
                    start_event_headers(name, **changed), json.dumps(data or {}).encode(), only
                )
                == 202
            )

    @contextlib.contextmanager
    def scaled_to_zero(self, deployment: str, component: str) -> Iterator[None]:
        """Scale a Deployment of the platform to 0 for a block."""
        path = f"/apis/apps/v1/namespaces/{self.namespace}/deployments/{deployment}"
        self._server.merge(path, {"spec": {"replicas": 0}})
        try:
            yield
        finally:
            eventually(lambda: not self.platform.pods(component))
            self._server.merge(path, {"spec": {"replicas": 1}})
            eventually(lambda: any(map(is_ready, self.platform.pods(component))), seconds=300)


def start_event_headers(name: str, **changed: str) -> dict[str, str]:
    """Return the headers of a new event for a function."""
    ids = {"id": uuid.uuid4().hex, "source": f"network.notifi.{TENANT}", "subject": name}
    attributes = {"specversion": "1.0", "type": START_EVENT, **ids, **changed}
    return {"content-type": "application/json", **{f"ce-{key}": text for key, text in attributes.items()}}
