"""Starts and stops the components of the local platform's Knative Eventing."""

import asyncio
from pathlib import Path

from automation.events.size_limits import MAX_MESSAGE_BYTES
from local.emulator.apiserver.store import Store
from local.emulator.eventing.broker import BrokerQueues
from local.emulator.eventing.controller import EventingController
from local.emulator.eventing.dead_letters import DeadLetters
from local.emulator.eventing.delivery import Delivery
from local.emulator.eventing.ingress import Ingress
from local.emulator.eventing.ping_sources import Clock, Schedules
from local.emulator.eventing.sender import Sender
from local.emulator.http_server import HEADER_LIMITS, HttpServer

_GRACE_SECONDS = 5.0


class Eventing(HttpServer):
    """Brokers, Triggers and PingSources: controllers, an HTTP ingress, queues and deliveries.

    Accepted events are kept in `data_dir` until they are delivered. After a restart, they are delivered once
    their Trigger exists again. `max_body_bytes` limits events and replies. On `stop`, running deliveries have
    `grace_seconds` to finish. Unfinished deliveries are retried after the next start, so a subscriber may
    receive an event twice. Any process of this machine can reach the port, so every path starts with `key`.
    """

    def __init__(
        self,
        store: Store,
        *,
        port: int = 0,
        data_dir: Path,
        key: str,
        max_body_bytes: int = MAX_MESSAGE_BYTES,
        grace_seconds: float = _GRACE_SECONDS,
        clock: Clock | None = None,
        has_automatic_replay: bool = True,
    ) -> None:
        self._grace = grace_seconds
        self._key = key
        dead_letters = DeadLetters(data_dir / "dead-letters")
        self._sender = Sender(max_reply_bytes=max_body_bytes, ingress_url=lambda: self.ingress_url, key=key)
        self._schedules = Schedules(self._sender, clock or Clock())
        delivery = Delivery(self._sender, dead_letters.add, has_automatic_replay=has_automatic_replay)
        self._controller = EventingController(
            store,
            url_of=lambda broker_key: f"{self.ingress_url}/{broker_key[0]}/{broker_key[1]}",
            open_queues=lambda broker_key: BrokerQueues(
                data_dir / "journal" / broker_key[0] / f"{broker_key[1]}.jsonl", delivery
            ),
            schedule=self._schedules.set,
        )
        super().__init__(
            Ingress(self._controller.brokers, dead_letters, max_body_bytes, key).handle, port, **HEADER_LIMITS
        )

    @property
    def ingress_url(self) -> str:
        """The URL below which the ingress serves its routes."""
        return f"{self.url}/{self._key}"

    async def start(self) -> None:
        """Listen, then start the Brokers and Triggers."""
        await super().start()
        self._controller.start()
        self._schedules.start()

    async def stop(self) -> None:
        """Reject new events, finish deliveries gracefully, and close everything."""
        await self._schedules.stop()
        await self._controller.stop()
        brokers = self._controller.brokers.values()
        # Stop deliveries before the server, because their replies and dead letters may be sent to it.
        await asyncio.gather(*(broker.close(grace_seconds=self._grace) for broker in brokers))
        await super().stop()
        await self._sender.close()
