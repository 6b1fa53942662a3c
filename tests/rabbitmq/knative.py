"""Runs the ingress and dispatchers of Knative's RabbitMQ Broker.

Its controllers do not run. This module declares the same topology and settings from the same Triggers
(knative-extensions/eventing-rabbitmq at bd1ee99: pkg/reconciler/broker, pkg/reconciler/trigger).
"""

import json
import os
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import httpx

from components.naming import incoming_queue
from kn_common.ports import reserve_port
from local.emulator.eventing.retries import parse_duration
from tests.rabbitmq.conftest import ARGS, Rabbit

PROGRAMS = "EVENTING_RABBITMQ"
"""Names the folder with `ingress` and `dispatcher`, of that project's cmd/."""
_EXCHANGE = "broker"
_DEAD_LETTERS = "broker-dlq"
_PARALLELISM = "rabbitmq.eventing.knative.dev/parallelism"


class Broker:
    """A running Broker in a virtual host of its own."""

    def __init__(self, rabbit: Rabbit, vhost: str, programs: Path, logs: Path) -> None:
        self._rabbit = rabbit
        self._vhost = vhost
        self._programs = programs
        self._logs = logs
        self._running = ExitStack()
        self._delivery: dict[str, str] = {}
        self._timeout = ""
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._exchange(_EXCHANGE)
        port = self._running.enter_context(reserve_port())  # The ingress binds all addresses.
        self.url = f"http://127.0.0.1:{port}"
        self._run("ingress", "ingress", PORT=str(port), EXCHANGE_NAME=_EXCHANGE, BROKER_URL=self._server)

    def close(self) -> None:
        """End every program."""
        self._running.close()

    def deliver(self, delivery: dict[str, Any], dead_letters: str) -> None:
        """Set the delivery policy that all Triggers inherit, and start the dead-letter dispatcher."""
        self._delivery = {
            "RABBIT_URL": self._server,
            "BROKER_INGRESS_URL": self.url,
            **_variables(delivery),
        }
        self._timeout = f"{parse_duration(delivery['timeout'])}s"
        self._exchange(_DEAD_LETTERS)
        self._queue(_DEAD_LETTERS, _DEAD_LETTERS, {})
        binding = {"routing_key": "", "arguments": {"x-match": "all"}}
        incoming = incoming_queue(ARGS.dead_letter_queue)
        self._rabbit.call("POST", f"bindings/{self._vhost}/e/{_DEAD_LETTERS}/q/{incoming}", binding)
        reader = {"QUEUE_NAME": _DEAD_LETTERS, "SUBSCRIBER": dead_letters, "DLX": "true"}
        self._run("dispatcher", _DEAD_LETTERS, **reader, **self._delivery)

    def subscribe(self, trigger: dict[str, Any], subscriber: str, proxy: str = "") -> None:
        """Deliver what the Trigger asks for, through a proxy if need be."""
        name = trigger["metadata"]["name"]
        self._queue(name, _EXCHANGE, trigger["spec"].get("filter", {}).get("attributes", {}))
        delivery = trigger["spec"].get("delivery")
        reader = {
            "QUEUE_NAME": name,
            "SUBSCRIBER": subscriber,
            "DLX_NAME": "" if delivery and "deadLetterSink" not in delivery else _DEAD_LETTERS,
            "TIMEOUT": self._timeout,
            "PARALLELISM": trigger["metadata"]["annotations"][_PARALLELISM],
            "HTTP_PROXY": proxy,
        }
        overrides = _variables(delivery) if delivery else {}
        if previous := self._processes.get(name):  # The Trigger has changed, and keeps its queue.
            previous.kill()
            previous.wait()
        self._run("dispatcher", name, **{**self._delivery, **reader, **overrides})

    def unsubscribe(self, name: str) -> None:
        """Remove a Trigger's dispatcher and its queue."""
        self._processes[name].kill()
        self._rabbit.call("DELETE", f"queues/{self._vhost}/{name}")

    def consume_from(self, queue: str) -> None:
        """Forward a queue's events to the Broker, as a RabbitmqSource does. It needs no API server."""
        cluster = {"name": "none", "cluster": {"server": "http://127.0.0.1:1"}}
        context = {"name": "none", "context": {"cluster": "none", "user": "none"}}
        config = {"clusters": [cluster], "contexts": [context], "current-context": "none"}
        (self._logs / "kubeconfig").write_text(json.dumps(config))
        self._run(
            "receive_adapter",
            "source",
            RABBIT_URL=self._server,
            RABBITMQ_QUEUE_NAME=queue,
            RABBITMQ_PREDECLARED="true",
            K_SINK=self.url,
            KUBECONFIG=str(self._logs / "kubeconfig"),
        )

    @property
    def _server(self) -> str:
        return f"amqp://guest:guest@{self._rabbit.host}:{self._rabbit.amqp_port}"

    def is_listening(self) -> bool:
        """Return whether the ingress accepts events."""
        try:
            return httpx.get(self.url, trust_env=False).status_code == 405
        except httpx.HTTPError:
            return False

    def _exchange(self, name: str) -> None:
        body = {"type": "headers", "durable": True}
        self._rabbit.call("PUT", f"exchanges/{self._vhost}/{name}", body)

    def _queue(self, name: str, exchange: str, attributes: dict[str, str]) -> None:
        body = {"durable": True, "arguments": {"x-queue-type": "quorum"}}
        self._rabbit.call("PUT", f"queues/{self._vhost}/{name}", body)
        binding = {
            "routing_key": "",
            "arguments": {"x-match": "all", "x-knative-trigger": name, **attributes},
        }
        self._rabbit.call("POST", f"bindings/{self._vhost}/e/{exchange}/q/{name}", binding)

    def _run(self, program: str, log: str, **variables: str) -> None:
        environment = {
            "PATH": os.environ["PATH"],
            "RABBITMQ_VHOST": self._vhost,
            "K_OBSERVABILITY_CONFIG": '{"metrics": {"protocol": "none"}}',
            **variables,
        }
        out = self._running.enter_context((self._logs / f"{log}.log").open("wb"))
        process = subprocess.Popen([self._programs / program], env=environment, stdout=out, stderr=out)
        self._processes[log] = process
        self._running.callback(process.wait)
        self._running.callback(process.kill)  # After SIGTERM, a dispatcher takes two seconds.


def _variables(delivery: dict[str, Any]) -> dict[str, str]:
    """Return a dispatcher's variables for a delivery policy."""
    return {
        "RETRY": str(delivery["retry"]),
        "BACKOFF_POLICY": delivery["backoffPolicy"],
        "BACKOFF_DELAY": f"{parse_duration(delivery['backoffDelay'])}s",
    }
