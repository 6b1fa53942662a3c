"""Stands in for Knative's controllers and gateway, so that rollouts on a real API server take no time."""

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, Final

from aiohttp import web

from components import naming
from components.manifests.function import PENDING, ROLLOUT
from components.manifests.trigger import trigger
from components.settings import EVENT_TYPES
from kn_common.kubernetes_client.rest import Client, NotFound

SERVICES: Final = "/apis/serving.knative.dev/v1/namespaces/{}/services"
TRIGGERS: Final = "/apis/eventing.knative.dev/v1/namespaces/{}/triggers"
_POLL_SECONDS: Final = 0.2
_CONDITIONS: Final = ("ConfigurationsReady", "RoutesReady", "Ready")


@contextmanager
def fake_knative(client: Client, namespace: str, *, has_triggers: bool = True) -> Iterator[None]:
    """Mark each Knative Service with a pending rollout, and its Trigger, as ready."""
    path, triggers, ended = SERVICES.format(namespace), TRIGGERS.format(namespace), threading.Event()

    def mark_ready() -> None:
        while not ended.wait(_POLL_SECONDS):
            for service in client.pages(path, labels=f"{ROLLOUT}={PENDING}"):
                metadata, status = service["metadata"], service.get("status") or {}
                if status.get("observedGeneration") != metadata["generation"]:
                    ready = {"status": _ready_status(metadata)}
                    with suppress(NotFound):  # its Trigger comes after it
                        if has_triggers:
                            client.patch(f"{triggers}/{metadata['name']}/status", ready, "merge")
                        client.patch(f"{path}/{metadata['name']}/status", ready, "merge")

    thread = threading.Thread(target=mark_ready)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def create_platform_triggers(client: Client, namespace: str) -> None:
    """Create the control plane's own Triggers, and mark them as ready."""
    path = TRIGGERS.format(namespace)
    for name in (naming.CUSTOM_EVENTS_TRIGGER, *map(naming.event_trigger_name, EVENT_TYPES)):
        subscriber = {"uri": "http://none.invalid"}
        manifest = trigger(
            name=name, namespace=namespace, labels={}, broker="none", attributes=None, subscriber=subscriber
        )
        metadata = client.create(path, manifest)["metadata"]
        client.patch(f"{path}/{name}/status", {"status": _ready_status(metadata)}, "merge")


def _ready_status(metadata: dict[str, Any]) -> dict[str, Any]:
    revision, at = f"{metadata['name']}-{metadata['generation']:05}", metadata["creationTimestamp"]
    return {
        "observedGeneration": metadata["generation"],
        "conditions": [{"type": name, "status": "True", "lastTransitionTime": at} for name in _CONDITIONS],
        "latestCreatedRevisionName": revision,
        "latestReadyRevisionName": revision,
    }


async def wait_until_ready(client: Client, namespace: str, functions: int) -> None:
    """Wait until all functions exist and the control plane has recorded them as ready."""
    path, pending = SERVICES.format(namespace), f"{ROLLOUT}={PENDING}"
    while any(client.pages(path, labels=pending)) or len([*client.pages(path)]) < functions:
        await asyncio.sleep(1)


@asynccontextmanager
async def serve_functions(port: int) -> AsyncIterator[set[str]]:
    """Respond for all functions. Yield the names of those that have received an event."""
    invoked = set[str]()

    async def respond(request: web.BaseRequest) -> web.Response:
        await request.read()
        if request.method == "POST":
            invoked.add(request.path)
        return web.Response()

    runner = web.ServerRunner(web.Server(respond))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    try:
        yield invoked
    finally:
        await runner.cleanup()
