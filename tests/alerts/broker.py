"""Emulates eventing-rabbitmq with a real RabbitMQ queue and a dispatcher for each Trigger."""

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

from local.emulator.eventing.retries import Policy, Response, compile_policy
from tests.cluster.server import Manifest, RequestRejected, Server
from tests.rabbitmq.conftest import ARGS

SOURCE = "source"
_UNAVAILABLE_ERRORS = (AMQPError, ChannelInvalidStateError, OSError, RequestRejected)
_PARALLELISM = "rabbitmq.eventing.knative.dev/parallelism"


class Broker:
    """The Broker of a namespace. Accepts and delivers events in binary or structured mode."""

    def __init__(self, server: Server, namespace: str, rabbitmq: str) -> None:
        self.url = ""
        self.stopped: set[str] = set()
        """Names of Triggers whose dispatcher is stopped, and SOURCE if the RabbitmqSource is."""
        self._server, self._namespace, self._rabbitmq = server, namespace, rabbitmq
        self._triggers: dict[str, Manifest] = {}
        """Triggers by queue name."""
        self._addresses: dict[str, str] = {}
        """Cluster IPs by Service name."""
        self._channel: AbstractChannel | None = None
        self._loop, self._ended = asyncio.new_event_loop(), threading.Event()

    @contextlib.contextmanager
    def running(self, host: str) -> Iterator["Broker"]:
        """Accepts events on a local address until the block ends."""
        accept = self.accept_event

        class Ingress(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response(accept({key.lower(): text for key, text in self.headers.items()}, body))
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

    def accept_event(self, headers: Mapping[str, str], body: bytes, only: str = "") -> int:
        """Publishes an event to its Triggers' queues, or to `only`. Returns the HTTP status."""
        try:
            asyncio.run_coroutine_threadsafe(self._publish(headers, body, only), self._loop).result(10)
        except _UNAVAILABLE_ERRORS:
            return 500
        return 202

    def queue_of(self, trigger: str) -> str:
        """Return the name of a Trigger's queue."""
        return next(
            queue for queue, manifest in self._triggers.items() if manifest["metadata"]["name"] == trigger
        )

    async def _publish(self, headers: Mapping[str, str], body: bytes, only: str = "") -> None:
        if self._channel is None:
            raise ConnectionError
        event_headers = {
            key: text for key, text in headers.items() if key.startswith(("ce-", "content-type"))
        }
        attributes = (
            {key.removeprefix("ce-"): event_headers[key] for key in event_headers}
            if "ce-type" in event_headers
            else json.loads(body)
        )
        queues = [
            queue
            for queue, trigger in self._triggers.items()
            if trigger["spec"].get("filter", {}).get("attributes", {}).items() <= attributes.items()
        ]
        for queue in [only] if only else queues:
            message = aio_pika.Message(body, headers={**event_headers}, delivery_mode=2)
            await self._channel.default_exchange.publish(message, queue)

    async def _control(self) -> None:
        async with httpx.AsyncClient(trust_env=False, limits=httpx.Limits()) as self._http:
            while not self._ended.is_set():
                with contextlib.suppress(*_UNAVAILABLE_ERRORS):
                    async with aio_pika.Connection(URL(self._rabbitmq)) as connection:
                        await connection.connect(timeout=5)
                        self._channel = await connection.channel()
                        dispatchers: dict[tuple[str, str], AbstractChannel] = {}
                        source: AbstractChannel | None = None
                        while not (self._ended.is_set() or self._channel.is_closed):
                            source = await self._reconcile_source(connection, source)
                            await self._reconcile(connection, self._channel, dispatchers)
                            await asyncio.sleep(2)
                await asyncio.sleep(1)

    async def _reconcile_source(
        self, connection: AbstractConnection, channel: AbstractChannel | None
    ) -> AbstractChannel | None:
        """Consume the RabbitmqSource's queue, and return the channel that does.

        It discards the automatic replays of dead letters, which would fail again during a later fault.
        """
        if channel and SOURCE in self.stopped:
            await channel.close()
            return None
        if not channel and SOURCE not in self.stopped:
            channel = await connection.channel()
            await (await channel.get_queue(ARGS.events_queue)).consume(aio_pika.IncomingMessage.ack)
        return channel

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
        self._addresses = {service["metadata"]["name"]: service["spec"]["clusterIP"] for service in services}
        current = {
            "{namespace}.{name}.{uid}".format(**manifest["metadata"]): manifest for manifest in triggers
        }
        for queue in current.keys() - self._triggers.keys():
            await channel.declare_queue(queue, durable=True)
        gone, self._triggers = self._triggers.keys() - current.keys(), current
        desired = {
            (
                queue,
                json.dumps([manifest["spec"], manifest["metadata"]["annotations"][_PARALLELISM]]),
            ): manifest
            for queue, manifest in current.items()
            if self._url(manifest["spec"]["subscriber"]) and manifest["metadata"]["name"] not in self.stopped
        }
        for key in dispatchers.keys() - desired.keys():
            await dispatchers.pop(key).close()
        for queue in gone:
            await channel.queue_delete(queue)
        for key in desired.keys() - dispatchers.keys():
            trigger, consumer_channel = desired[key], await connection.channel()
            dispatchers[key] = consumer_channel
            await consumer_channel.set_qos(
                prefetch_count=int(trigger["metadata"]["annotations"][_PARALLELISM])
            )
            dispatch = partial(self._dispatch, trigger["spec"], brokers[0]["spec"]["delivery"])
            await (await consumer_channel.get_queue(key[0])).consume(dispatch)

    async def _dispatch(self, trigger: Manifest, delivery: Manifest, event: AbstractIncomingMessage) -> None:
        """Delivers an event. Publishes its reply, or dead-letters it after the last retry."""
        headers = {key: str(text) for key, text in event.headers.items()}
        policy, subscriber = compile_policy(trigger.get("delivery"), delivery), trigger["subscriber"]
        response = await self._deliver(subscriber, headers, event.body, policy)
        with contextlib.suppress(*_UNAVAILABLE_ERRORS):
            if response.is_retryable:
                error_headers = {
                    "ce-knativeerrorcode": str(response.status),
                    "ce-knativeerrordata": base64.b64encode(response.body[:1024]).decode(),
                    "ce-knativeerrordest": self._url(subscriber),
                }
                await self._deliver(delivery["deadLetterSink"], headers | error_headers, event.body, policy)
            elif "ce-type" in response.headers:
                await self._publish(response.headers, response.body)
            await event.ack()

    async def _deliver(
        self, sink: Manifest, headers: dict[str, str], body: bytes, policy: Policy
    ) -> Response:
        for attempt in range(policy.retry + 1):
            try:
                http_response = await self._http.post(
                    self._url(sink), headers=headers, content=body, timeout=policy.timeout
                )
                response = Response(
                    http_response.status_code, dict(http_response.headers), http_response.content
                )
            except httpx.HTTPError as error:
                response = Response(-1, {}, repr(error).encode())
            if not response.is_retryable or attempt == policy.retry:
                break
            await asyncio.sleep(policy.wait(attempt, None))
        return response

    def _url(self, sink: Manifest) -> str:
        """Return a destination's URL with the address of its Service; empty while there is none."""
        url = urlsplit(sink.get("uri") or f"http://{sink['ref']['name']}")
        address = self._addresses.get((url.hostname or "").partition(".")[0])
        return f"http://{address}:{url.port or 80}{url.path}" if address else ""
