"""Plays eventing-rabbitmq's part: a queue in the real RabbitMQ for each Trigger, and its dispatcher."""

import asyncio
import base64
import contextlib
import http.server
import json
import threading
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any
from urllib.parse import urlsplit

import aio_pika
import httpx
from aio_pika.abc import AbstractChannel, AbstractConnection, AbstractIncomingMessage
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError
from yarl import URL

from emulator.eventing.retries import Policy, Response, compile_policy
from tests.cluster.server import Manifest, Refused, Server

_AWAY = (AMQPError, ChannelInvalidStateError, OSError, Refused)
_PARALLELISM = "rabbitmq.eventing.knative.dev/parallelism"


class Broker:
    """The Broker of a namespace. It takes and sends events in binary mode, or whole in their bodies."""

    def __init__(self, server: Server, namespace: str, rabbitmq: str) -> None:
        self.url = ""
        self.stopped: set[str] = set()
        """Names of Triggers that are to have no dispatcher."""
        self._server, self._namespace, self._rabbitmq = server, namespace, rabbitmq
        self._triggers: dict[str, Manifest] = {}
        """By the names of their queues."""
        self._addresses: dict[str, str] = {}
        """Of Services, by their names."""
        self._channel: AbstractChannel | None = None
        self._loop, self._ended = asyncio.new_event_loop(), threading.Event()

    @contextlib.contextmanager
    def running(self, host: str) -> Iterator["Broker"]:
        """Take events at an address of this machine until the end of the block."""
        take = self.take

        class Ingress(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response(take({key.lower(): text for key, text in self.headers.items()}, body))
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                """Keep quiet."""

        def control() -> None:
            with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
                runner.run(self._control())

        controller = threading.Thread(target=control)
        with http.server.ThreadingHTTPServer((host, 0), Ingress) as ingress:
            threading.Thread(target=ingress.serve_forever).start()
            controller.start()
            self.url = f"http://{host}:{ingress.server_port}"
            try:
                yield self
            finally:
                ingress.shutdown()
                self._ended.set()
                controller.join()

    def take(self, headers: Mapping[str, str], body: bytes, only: str = "") -> int:
        """Put an event into the queues of its Triggers, or into one; return what its sender is answered."""
        try:
            asyncio.run_coroutine_threadsafe(self._publish(headers, body, only), self._loop).result(10)
        except _AWAY:
            return 500
        return 202

    def queue_of(self, trigger: str) -> str:
        """Return the name of a Trigger's queue."""
        return next(queue for queue, one in self._triggers.items() if one["metadata"]["name"] == trigger)

    async def _publish(self, headers: Mapping[str, str], body: bytes, only: str = "") -> None:
        if self._channel is None:
            raise ConnectionError
        own = {key: text for key, text in headers.items() if key.startswith(("ce-", "content-type"))}
        said = {key.removeprefix("ce-"): own[key] for key in own} if "ce-type" in own else json.loads(body)
        wanted = [
            queue
            for queue, trigger in self._triggers.items()
            if trigger["spec"].get("filter", {}).get("attributes", {}).items() <= said.items()
        ]
        for queue in [only] if only else wanted:
            message = aio_pika.Message(body, headers={**own}, delivery_mode=2)
            await self._channel.default_exchange.publish(message, queue)

    async def _control(self) -> None:
        async with httpx.AsyncClient(trust_env=False, limits=httpx.Limits()) as self._http:
            while not self._ended.is_set():
                with contextlib.suppress(*_AWAY):
                    async with aio_pika.Connection(URL(self._rabbitmq)) as connection:
                        await connection.connect(timeout=5)
                        self._channel = await connection.channel()
                        dispatchers: dict[tuple[str, str], AbstractChannel] = {}
                        while not (self._ended.is_set() or self._channel.is_closed):
                            await self._reconcile(connection, self._channel, dispatchers)
                            await asyncio.sleep(2)
                await asyncio.sleep(1)

    async def _reconcile(
        self,
        connection: AbstractConnection,
        channel: AbstractChannel,
        dispatchers: dict[tuple[str, str], AbstractChannel],
    ) -> None:
        """Have a queue for each Trigger, and a dispatcher once its subscriber has an address."""
        brokers, triggers, services = [
            (await asyncio.to_thread(self._server.call, f"/{group}/namespaces/{self._namespace}/{kind}"))[
                "items"
            ]
            for group, kind in (
                ("apis/eventing.knative.dev/v1", "brokers"),
                ("apis/eventing.knative.dev/v1", "triggers"),
                ("api/v1", "services"),
            )
        ]
        self._addresses = {one["metadata"]["name"]: one["spec"]["clusterIP"] for one in services}
        found = {"{namespace}.{name}.{uid}".format(**one["metadata"]): one for one in triggers}
        for queue in found.keys() - self._triggers.keys():
            await channel.declare_queue(queue, durable=True)
        gone, self._triggers = self._triggers.keys() - found.keys(), found
        wanted = {
            (queue, json.dumps([one["spec"], one["metadata"]["annotations"][_PARALLELISM]])): one
            for queue, one in found.items()
            if self._url(one["spec"]["subscriber"]) and one["metadata"]["name"] not in self.stopped
        }
        for key in dispatchers.keys() - wanted.keys():
            await dispatchers.pop(key).close()
        for queue in gone:
            await channel.queue_delete(queue)
        for key in wanted.keys() - dispatchers.keys():
            trigger, own = wanted[key], await connection.channel()
            dispatchers[key] = own
            await own.set_qos(prefetch_count=int(trigger["metadata"]["annotations"][_PARALLELISM]))
            dispatch = partial(self._dispatch, trigger["spec"], brokers[0]["spec"]["delivery"])
            await (await own.get_queue(key[0])).consume(dispatch)

    async def _dispatch(self, trigger: Manifest, delivery: Manifest, event: AbstractIncomingMessage) -> None:
        """Deliver an event. Its reply goes to the Broker; what fails for good is a dead letter."""
        headers = {key: str(text) for key, text in event.headers.items()}
        policy, subscriber = compile_policy(trigger.get("delivery"), delivery), trigger["subscriber"]
        answer = await self._delivered(subscriber, headers, event.body, policy)
        with contextlib.suppress(*_AWAY):
            if answer.is_retryable:
                why = {
                    "ce-knativeerrorcode": str(answer.status),
                    "ce-knativeerrordata": base64.b64encode(answer.body[:1024]).decode(),
                    "ce-knativeerrordest": self._url(subscriber),
                }
                await self._delivered(delivery["deadLetterSink"], headers | why, event.body, policy)
            elif "ce-type" in answer.headers:
                await self._publish(answer.headers, answer.body)
            await event.ack()

    async def _delivered(
        self, sink: Manifest, headers: dict[str, str], body: bytes, policy: Policy
    ) -> Response:
        for attempt in range(policy.retry + 1):
            try:
                found = await self._http.post(
                    self._url(sink), headers=headers, content=body, timeout=policy.timeout
                )
                answer = Response(found.status_code, dict(found.headers), found.content)
            except httpx.HTTPError as error:
                answer = Response(-1, {}, repr(error).encode())
            if not answer.is_retryable or attempt == policy.retry:
                break
            await asyncio.sleep(policy.wait(attempt, None))
        return answer

    def _url(self, sink: Manifest) -> str:
        """Return a destination's URL with the address of its Service; empty while there is none."""
        url = urlsplit(sink.get("uri") or f"http://{sink['ref']['name']}")
        address = self._addresses.get((url.hostname or "").partition(".")[0])
        return f"http://{address}:{url.port or 80}{url.path}" if address else ""
