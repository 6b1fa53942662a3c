"""Watches functions' subscriptions, which are stored as annotations of their Knative Services.

While a function is stopped, its ConfigMap has those annotations. It gets them before the Service is deleted,
and keeps them until the next Service is ready, so no event is missed. Deleting a stopped function changes
only its ConfigMap, so those are watched too.
"""

import contextlib
import math
import threading
from collections.abc import Iterator, Mapping
from queue import SimpleQueue
from typing import Any, Final

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from automation.adapters.kubernetes.pod_watch import WATCH_SECONDS
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.invocations.subscribers import Subscription
from automation.ports import Json
from automation.settings import AutomationSettings
from components.manifests.function import ANSWERS, ON, ORDERED, config_name
from kn_common.kubernetes_client.rest import Gone

_SUBSCRIBER_SELECTOR: Final = f"{ON},{HAS_FUNCTION_LABELS}"

_Change = tuple[str, str, Json] | None
"""A collection's path, the type of a watch event, and its object. None if the watch has ended."""


class KubernetesSubscriptions(NamespaceClient):
    """See SubscriptionSource."""

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._config_maps = self._path("/api/v1", "configmaps")

    def list_all(self) -> tuple[dict[FunctionId, Subscription], str]:
        with translate_errors(self._ERROR_PREFIX):
            paths = self._services, self._config_maps
            lists = [self._client.list(path, labels=_SUBSCRIBER_SELECTOR) for path in paths]
        subscriptions = dict(_parse_subscription(item) for each in reversed(lists) for item in each["items"])
        return subscriptions, " ".join(each["metadata"]["resourceVersion"] for each in lists)

    def watch(self, version: str, seconds: float) -> Iterator[tuple[FunctionId, Subscription]]:
        changes, has_ended = SimpleQueue[_Change | Exception](), threading.Event()

        def follow(path: str, labels: str, since: str) -> None:
            try:
                # A lost connection looks like a quiet one until its request is due to end, so they are short.
                for _ in range(requests := math.ceil(seconds / WATCH_SECONDS)):
                    for kind, item in self._client.watch(
                        path, since, seconds=seconds / requests, labels=labels, bookmarks=True
                    ):
                        since = item["metadata"]["resourceVersion"]
                        if kind != "BOOKMARK":
                            changes.put((path, kind, item))
                    if has_ended.is_set():
                        break
                changes.put(None)
            except Exception as error:
                changes.put(error)

        watched = (self._services, HAS_FUNCTION_LABELS), (self._config_maps, _SUBSCRIBER_SELECTOR)
        for (path, labels), since in zip(watched, version.split(), strict=True):
            threading.Thread(target=follow, args=(path, labels, since), daemon=True).start()
        try:
            with translate_errors(self._ERROR_PREFIX), contextlib.suppress(Gone):
                while change := changes.get():
                    if isinstance(change, Exception):
                        raise change
                    yield _identify(change[2]), self._read_change(*change)
        finally:
            has_ended.set()

    def _read_change(self, path: str, kind: str, item: Json) -> Subscription:
        """The two watches have no common order, so the function's other object is read if it matters."""
        name, source = item["metadata"]["name"], None if kind == "DELETED" else item
        if path == self._config_maps:
            source = self._find(f"{self._services}/{name.removesuffix(config_name(''))}") or source
        elif kind == "DELETED" and ON in item["metadata"]["labels"]:
            source = self._find(f"{self._config_maps}/{config_name(name)}")
        return _parse_subscription(source)[1] if source else Subscription()


def _identify(item: Mapping[str, Any]) -> FunctionId:
    """Return the function of a Service or a ConfigMap, with its name, which names its ordered queue."""
    return FunctionId.from_labels(item).with_name(item["metadata"]["name"].removesuffix(config_name("")))


def _parse_subscription(service: Mapping[str, Any]) -> tuple[FunctionId, Subscription]:
    annotations = service["metadata"].get("annotations") or {}
    return _identify(service), Subscription(
        annotations.get(ON, ""), annotations.get(ANSWERS, ""), ORDERED in annotations
    )
