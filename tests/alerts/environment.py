"""An environment that a real Prometheus watches, with the ways to break it.

Service, builds and functions run on the local platform. RabbitMQ is real, and read over TLS; so is the
program of the dead letters. The dispatchers of functions' queues are played here.
"""

import asyncio
import contextlib
import dataclasses
import json
import os
import re
import signal
import threading
import uuid
from collections.abc import Coroutine, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import aio_pika
import httpx
from aio_pika.exceptions import AMQPError

from automation.adapters.metrics import address
from components.manifests import rabbitmq_topology
from components.manifests.function import START_EVENT
from components.manifests.observability.monitors import monitors
from components.manifests.observability.prometheus_rules import groups
from emulator.addresses import NAMESPACE, Addresses
from emulator.ports import free_port
from local.api_tokens import named_tokens, tokens_file
from local.processes import SERVICE, Session
from tests.alerts import prometheus, runbook
from tests.components import examples
from tests.rabbitmq import conftest as rabbitmq
from tests.rabbitmq.proxy import Proxy
from tests.rabbitmq.sinks import Sink

SCOPE = dataclasses.replace(examples.SCOPE, namespace=NAMESPACE)
MONITORS = monitors(SCOPE, NAMESPACE, {}, "rabbitmq-ca")
THIRD_PARTY = "acme"
SOUND = "def handler(event):\n    return 1\n"


class Environment:
    """Everything ends with `stack`. Prometheus' time runs `speed` times as fast, that of the others not."""

    def __init__(self, folder: Path, speed: float, stack: contextlib.ExitStack) -> None:
        self.folder, self.speed, self._stack = folder, speed, stack
        self._http = stack.enter_context(httpx.Client(timeout=60, trust_env=False))
        self._start_rabbitmq()
        self._start_prometheus()
        self._start_platform()
        self._ended = threading.Event()
        cluster = threading.Thread(target=self._play_the_cluster)
        cluster.start()
        stack.callback(cluster.join)
        stack.callback(self._ended.set)

    def _start_rabbitmq(self) -> None:
        (self.folder / "rabbitmq").mkdir()
        self.rabbit = self._stack.enter_context(rabbitmq.serving(self.folder / "rabbitmq"))
        declared = rabbitmq_topology.topology(rabbitmq.ARGS) | rabbitmq_topology.connections(rabbitmq.ARGS)
        for manifest in declared.values():
            rabbitmq.Operator(self.rabbit, "/").apply(manifest)

    def _start_prometheus(self) -> None:
        def faster(said: dict[str, Any]) -> dict[str, Any]:
            timed = said.keys() & {"expr", "for", "interval"}
            return said | {name: prometheus.faster(said[name], self.speed) for name in timed}

        authority = self.rabbit.metrics_authority
        scraped = [
            each for one in MONITORS.values() for each in prometheus.scrapes(one, self.speed, authority)
        ]
        rules = [faster(group) | {"rules": [*map(faster, group["rules"])]} for group in groups(SCOPE)]
        self.prometheus = self._stack.enter_context(prometheus.running(self.folder / "watch", scraped, rules))

    def _start_platform(self) -> None:
        self._loop = asyncio.new_event_loop()
        thread = threading.Thread(target=self._loop.run_forever)
        thread.start()
        self._stack.callback(self._loop.close)
        self._stack.callback(thread.join)
        self._stack.callback(self._loop.call_soon_threadsafe, self._loop.stop)
        self._letters_port = free_port(0)
        self.session = Session(data=self.folder / "data", cache=self.folder / "cache", announce=self._connect)
        self._stack.callback(lambda: self._wait(self.session.stop()))
        self.addresses = self._wait(self.session.start())
        self.start_letters()

    def _connect(self, addresses: Addresses) -> None:
        self.storage = Proxy(urlsplit(addresses.storage).port)
        self._stack.callback(self.storage.close)
        self.session.service_environment = {
            "S3_ENDPOINT": f"http://127.0.0.1:{self.storage.port}",
            "DEAD_LETTERS_URL": f"http://127.0.0.1:{self._letters_port}",
            "FUNCTION_SHARED_SOURCES": "",  # as in a cluster
        }

    def _wait(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def _play_the_cluster(self) -> None:
        """Probe the service as the kubelet does, tell Prometheus of its targets, and keep a function busy."""
        ours = {"namespace": NAMESPACE, "pod": "p"}
        node = {"namespace": SCOPE.rabbitmq_namespace, "job": SCOPE.rabbitmq_cluster}
        self.prometheus.discover(MONITORS["service"], {urlsplit(self.addresses.service).netloc: ours})
        self.prometheus.discover(MONITORS["dead-letters"], {f"127.0.0.1:{self._letters_port}": ours})
        self.prometheus.discover(MONITORS["rabbitmq"], {f"127.0.0.1:{self.rabbit.metrics_tls_port}": node})
        while not self._ended.wait(2):
            with contextlib.suppress(httpx.HTTPError):
                self.prometheus.discover(MONITORS["functions"], dict(self._pods()))
                self.send("sound")
                self._http.get(f"{self.addresses.service}/ready")

    def _pods(self) -> Iterator[tuple[str, dict[str, str]]]:
        selected = MONITORS["functions"]["spec"]["selector"]["matchLabels"]
        found = self._http.get(
            f"{self.addresses.api}/api/v1/namespaces/{NAMESPACE}/pods",
            params={"labelSelector": ",".join(map("=".join, selected.items()))},
            headers={"Authorization": f"Bearer {self.session.token}"},
        )
        for pod in found.json()["items"]:
            if pod.get("status", {}).get("podIP"):
                own = pod["metadata"]["labels"].items()
                labels = {"__meta_kubernetes_pod_label_" + re.sub(r"\W", "_", key): text for key, text in own}
                labels |= {"namespace": NAMESPACE, "pod": pod["metadata"]["name"]}
                yield urlsplit(address(pod)).netloc, labels

    def paste(self, command: str) -> tuple[int, str]:
        """Run a command as somebody on call would; return its exit status and what it says."""
        variables = {
            "PATH": os.environ["PATH"],
            "KUBECONFIG": str(self.addresses.kubeconfig),
            "KN_LAMBDA_SERVER": self.addresses.service,
            "KN_LAMBDA_TOKEN": tokens_file(self.addresses).read_text().strip(),
            "KN_LAMBDA_THIRD_PARTY": THIRD_PARTY,
        }
        return runbook.pasted(command, self.folder, variables)

    def deploy(
        self, name: str, code: str = SOUND, *, works: bool = True, needs: str = "", **spec: Any
    ) -> None:
        """Deploy a function by `kn-lambda deploy`."""
        folder = self.folder / name
        folder.mkdir(exist_ok=True)
        (folder / "parser.py").write_text(code)
        (folder / "requirements.txt").write_text(needs)
        (folder / "function.yaml").write_text(json.dumps({"spec": spec}))
        status, said = self.paste(f"kn-lambda deploy {name}")
        assert (status == 0) == works, said

    def send(self, name: str, data: Any = None, **changed: str) -> None:
        """Send the Broker an event for a function."""
        headers = _start(name, **changed)
        self._http.post(self.addresses.broker, headers=headers, json=data or {}).raise_for_status()

    def queue(self, name: str, events: int = 0, uid: str = "1f") -> str:
        """Have the queue of a function's Trigger, with so many further events; return its name."""
        queue = f"{NAMESPACE}.lambda-{THIRD_PARTY}-{name}.{uid}"
        self.rabbit.call("PUT", f"queues/%2F/{queue}", {"durable": True})
        message = {"routing_key": queue, "properties": {}, "payload": "{}", "payload_encoding": "string"}
        for _ in range(events):
            self.rabbit.call("POST", "exchanges/%2F/amq.default/publish", message)
        return queue

    def dispatch(self, name: str) -> None:
        """Take events from a function's queue to it from now on, one at a time, as its Trigger would."""
        task = self._wait(_begun(self._dispatch(name, self.queue(name))))
        self._stack.callback(lambda: self._wait(_cancelled(task)))

    async def _dispatch(self, name: str, queue: str) -> None:
        host = {"Host": f"lambda-{THIRD_PARTY}-{name}.{NAMESPACE}.localhost"}
        while True:
            with contextlib.suppress(AMQPError, OSError, httpx.HTTPError):
                async with (
                    await aio_pika.connect(host="127.0.0.1", port=self.rabbit.amqp_port) as connection,
                    httpx.AsyncClient(headers=host, timeout=60, trust_env=False) as http,
                ):
                    channel, events = await connection.channel(), asyncio.Queue()
                    await channel.set_qos(prefetch_count=1)
                    await (await channel.get_queue(queue)).consume(events.put)
                    while not channel.is_closed:
                        with contextlib.suppress(TimeoutError):
                            event = await asyncio.wait_for(events.get(), 1)
                            await http.post(self.addresses.gateway, headers=_start(name), json={})
                            await event.ack()
            await asyncio.sleep(1)

    def start_letters(self) -> None:
        """Start the program of the dead letters."""
        (self.folder / "guest").write_text("guest")
        variables = {
            "PATH": os.environ["PATH"],
            "ENVIRONMENT": "dev",
            "HOST": "127.0.0.1",
            "PORT": str(self._letters_port),
            "RABBITMQ_URL": f"amqp://127.0.0.1:{self.rabbit.amqp_port}/",
            "RABBITMQ_USERNAME_FILE": str(self.folder / "guest"),
            "RABBITMQ_PASSWORD_FILE": str(self.folder / "guest"),
            "DLQ_EXCHANGE": rabbitmq_topology.DEAD_LETTERS,
            "DLQ_NAME": rabbitmq.ARGS.dead_letter_queue,
            "TARGET_QUEUE": rabbitmq.ARGS.events_queue,
            "API_TOKENS_FILE": str(named_tokens(self.addresses)),
        }
        self.letters = Sink(variables)
        self._stack.callback(self.letters.close)

    def kill_service(self) -> None:
        """End the service at once."""
        os.kill(self.session.pids[SERVICE], signal.SIGKILL)
        self._wait(self.session.ended(SERVICE))

    def start_service(self) -> None:
        """Start it again."""
        self._wait(self.session.start_again(SERVICE))


async def _begun(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    return asyncio.create_task(work)


async def _cancelled(task: asyncio.Task[None]) -> None:
    task.cancel()
    await asyncio.wait([task])


def _start(name: str, **changed: str) -> dict[str, str]:
    """Return the headers of a new event for a function."""
    ids = {"id": uuid.uuid4().hex, "source": f"network.notifi.{THIRD_PARTY}", "subject": name}
    attributes = {"specversion": "1.0", "type": START_EVENT, **ids, **changed}
    return {f"ce-{key}": text for key, text in attributes.items()}
