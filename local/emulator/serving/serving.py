"""Knative Serving for the local platform: controller, autoscaler and gateway.

Differences from Knative:
- Revisions create their pods directly, without a Deployment or a PodAutoscaler.
- No queue-proxy runs in the pods. The gateway does its work.
- Only the Configurations and Routes of Services are reconciled.
- `timeoutSeconds` limits the whole exchange, including the time in the queue.
- A request to a revision whose pods fail to start gets 503 immediately.
- DomainMappings are ready immediately, without a certificate.
"""

import asyncio
import contextlib
import logging
from collections.abc import Sequence

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.etcd import Event
from local.emulator.apiserver.kinds import DOMAINMAPPING, KSERVICE, POD, REVISION
from local.emulator.apiserver.store import Store
from local.emulator.images import ImageStore
from local.emulator.objects import Key, at, key, label
from local.emulator.serving.autoscaling import ServingOptions
from local.emulator.serving.controller import ServiceController
from local.emulator.serving.gateway import Gateway
from local.emulator.serving.manifests import REVISION_LABEL
from local.emulator.serving.revision import RevisionRuntime
from local.emulator.serving.routing import Routes
from local.emulator.serving.statuses import Target, domain_mapping_status
from local.emulator.tasks import Tasks

_log = logging.getLogger(__name__)


class Serving:
    """Runs all Knative Services of the store between `start` and `stop`; requests enter at `gateway`."""

    def __init__(self, store: Store, images: ImageStore, *, port: int = 0, options: ServingOptions) -> None:
        self._store = store
        self._images = images
        self._options = options
        self.gateway = Gateway(self._find, port)
        self._controller = ServiceController(store, self._url, self._set_traffic, self._has_requests)
        self._routes = Routes()
        self._revisions: dict[Key, RevisionRuntime] = {}
        self._needed: dict[Key, frozenset[str]] = {}
        self._tasks = Tasks()

    async def start(self) -> None:
        """Start the gateway, and process the objects in the store."""
        await self.gateway.start()
        self._controller.start()
        self._tasks.follow(self._store.watch(KSERVICE), self._on_service)
        self._tasks.follow(self._store.watch(REVISION), self._on_revision)
        self._tasks.follow(self._store.watch(POD), self._on_pod)
        self._tasks.follow(self._store.watch(DOMAINMAPPING), self._on_mapping)
        self._tasks.spawn(self._tick())

    async def stop(self) -> None:
        """Stop listening and scaling. Objects and pods are unchanged."""
        await self._tasks.stop()
        for revision in self._revisions.values():
            revision.close()
        await self.gateway.stop()

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(self._options.tick_seconds)
            for revision in list(self._revisions.values()):
                try:
                    if revision.active:
                        revision.tick()
                except Exception:
                    _log.exception("serving: autoscaling failed for revision %s", revision.name)

    def _on_service(self, event: Event) -> None:
        namespace, name = key(event.object)
        if event.type == "DELETED":
            self._routes.remove(namespace, name)
            self._needed.pop((namespace, name), None)
        else:
            self._controller.reconcile(namespace, name)

    def _on_mapping(self, event: Event) -> None:
        namespace, host = key(event.object)
        if event.type == "DELETED":
            self.gateway.mapped.pop(host, None)
            return
        self.gateway.mapped[host] = namespace, event.object["spec"]["ref"]["name"]
        if at(event.object, "status.observedGeneration") != event.object["metadata"]["generation"]:
            with contextlib.suppress(ApiError):  # it was deleted concurrently
                self._store.update_status(DOMAINMAPPING, namespace, host, domain_mapping_status(event.object))

    def _on_revision(self, event: Event) -> None:
        address = key(event.object)
        if event.type == "DELETED":
            if deleted := self._revisions.pop(address, None):
                deleted.close()
        elif address not in self._revisions:
            runtime = RevisionRuntime(self._store, self._images, event.object, self._options)
            self._revisions[address] = runtime
            needed = self._needed.get((address[0], runtime.service))
            runtime.needed = needed is None or address[1] in needed
            runtime.tick()
        else:
            self._revisions[address].rescale(event.object)
        self._controller.observe_revision(event.type, event.object)

    def _on_pod(self, event: Event) -> None:
        if runtime := self._revisions.get((key(event.object)[0], label(event.object, REVISION_LABEL))):
            runtime.observe(event.type, event.object)

    def _set_traffic(self, namespace: str, name: str, targets: Sequence[Target], newest: str) -> None:
        """Route a Service's requests, and release revisions that get none and are not the newest."""
        self._routes.update(namespace, name, targets)
        needed = frozenset({target.revision for target in targets} | {newest})
        if self._needed.get((namespace, name)) != needed:
            self._needed[namespace, name] = needed
            for address, revision in self._revisions.items():
                if address[0] == namespace and revision.service == name:
                    revision.needed = address[1] in needed

    def _has_requests(self, namespace: str, name: str) -> bool:
        revision = self._revisions.get((namespace, name))
        return bool(revision and revision.throttler.concurrency)

    def _find(self, address: Key) -> RevisionRuntime | None:
        split = self._routes.find(address)
        if split is None:
            return self._revisions.get(address)
        revision = split.pick()
        return self._revisions.get((address[0], revision)) if revision else None

    def _url(self, name: str, namespace: str) -> str:
        return f"http://{name}.{namespace}.localhost:{self.gateway.port}"
