"""An environment on a node that a real Prometheus watches, with the ways to break it.

Service, dead letters, builds and functions are pods, and so are MinIO, RabbitMQ with TLS, Prometheus and
kube-state-metrics. Knative and the operators are played.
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
from tests.alerts.neighbours import PROMETHEUS, RABBITMQ, STATES, STORAGE, Neighbours
from tests.cluster.server import Server, eventually
from tests.node.conftest import HOST, Make
from tests.node.environment import DEPLOYER, is_ready
from tests.node.serving import serving

THIRD_PARTY = "acme"
SOUND = "def handler(event):\n    return 1\n"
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
    """Everything ends with `stack`."""

    def __init__(
        self, server: Server, make: Make, around: Neighbours, folder: Path, stack: contextlib.ExitStack
    ) -> None:
        self.namespace, self.around, self.folder = around.namespace.removesuffix("-around"), around, folder
        self._server, self._stack = server, stack
        self.storage, self.rabbit = around.storage(), around.rabbitmq()
        amqp = f"amqp://guest:guest@{around.address(RABBITMQ)}?heartbeat=30"
        self.broker = stack.enter_context(Broker(server, self.namespace, amqp).running(HOST))
        places = {
            "namespace": self.namespace,
            "monitoringNamespace": around.namespace,
            "rabbitmqNamespace": around.namespace,
            "storageEndpoint": around.url(STORAGE, inside=True),
            "functionPrometheusUri": around.url(PROMETHEUS, inside=True),
            "brokerUri": self.broker.url,
        }
        self.platform = stack.enter_context(make(**_KEYS, **places))
        around.secrets(self.namespace)
        stack.enter_context(serving(self.platform))

    def watch(self, speed: float) -> None:
        """Start Prometheus with the cluster's monitors and rules, and a time `speed` times as fast."""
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
            *prometheus.of_the_cluster(around.url(STATES), speed),
        ]
        command = prometheus.configure(around.folder, scraped, prometheus.faster_rules(self.groups, speed))
        around.start(
            STATES, [STATES, f"--namespaces={self.namespace}", "--resources=jobs,pods,resourcequotas"]
        )
        eventually(lambda: any(map(is_ready, self.platform.pods("dead-letters"))), seconds=300)
        around.start(PROMETHEUS, command)
        self.prometheus = self._stack.enter_context(prometheus.asked(around.url(PROMETHEUS), around.folder))

    @contextlib.contextmanager
    def busy(self, name: str) -> Iterator[None]:
        """Send a function an event every few seconds until the end of the block."""
        ended = threading.Event()

        def send() -> None:
            while not ended.wait(5):
                self.broker.take(start(name), b"{}")

        sender = threading.Thread(target=send)
        sender.start()
        try:
            yield
        finally:
            ended.set()
            sender.join()

    def paste(self, command: str) -> tuple[int, str]:
        """Run a command as somebody on call would; return its exit status and what it says."""
        variables = {
            "PATH": os.environ["PATH"],
            "KUBECONFIG": self._server.kubeconfig,
            "KN_LAMBDA_SERVER": self.platform.relay.target,
            "KN_LAMBDA_TOKEN": DEPLOYER,
            "KN_LAMBDA_THIRD_PARTY": THIRD_PARTY,
        }
        return runbook.pasted(command, self.folder, variables)

    def deploy(
        self, name: str, code: str = SOUND, *, works: bool = True, how: str = "", files: Any = (), **spec: Any
    ) -> None:
        """Deploy a function by `kn-lambda deploy`, with further files by their paths."""
        own = {"parser.py": code, "function.yaml": json.dumps({"spec": spec}), **dict(files)}
        for path, text in own.items():
            (self.folder / name / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name / path).write_text(text)
        status, said = self.paste(f"kn-lambda deploy {name} {how}")
        assert (status == 0) == works, said

    def send(self, name: str, data: Any = None, times: int = 1, only: str = "", **changed: str) -> None:
        """Send the Broker events for a function; with `only` they are put into that queue."""
        for _ in range(times):
            assert self.broker.take(start(name, **changed), json.dumps(data or {}).encode(), only) == 202

    @contextlib.contextmanager
    def without(self, deployment: str, component: str) -> Iterator[None]:
        """Scale a Deployment of the platform to 0 for a block."""
        path = f"/apis/apps/v1/namespaces/{self.namespace}/deployments/{deployment}"
        self._server.merge(path, {"spec": {"replicas": 0}})
        try:
            yield
        finally:
            eventually(lambda: not self.platform.pods(component))
            self._server.merge(path, {"spec": {"replicas": 1}})
            eventually(lambda: any(map(is_ready, self.platform.pods(component))), seconds=300)


def start(name: str, **changed: str) -> dict[str, str]:
    """Return the headers of a new event for a function."""
    ids = {"id": uuid.uuid4().hex, "source": f"network.notifi.{THIRD_PARTY}", "subject": name}
    attributes = {"specversion": "1.0", "type": START_EVENT, **ids, **changed}
    return {"content-type": "application/json", **{f"ce-{key}": text for key, text in attributes.items()}}
