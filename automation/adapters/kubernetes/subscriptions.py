"""Watches functions' subscriptions, which are stored as annotations of their Knative Services.

While a function is stopped, its ConfigMap has those annotations. It gets them before the Service is deleted,
and keeps them until the next Service is ready, so no event is missed.
"""

import contextlib
import math
from collections.abc import Iterator, Mapping
from typing import Any, Final

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from automation.adapters.kubernetes.pod_watch import WATCH_SECONDS
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.invocations.subscribers import Subscription
from automation.settings import AutomationSettings
from components.manifests.function import ANSWERS, ON, config_name
from kn_common.kubernetes_client.rest import Forbidden, Gone

_SUBSCRIBER_SELECTOR: Final = f"{ON},{HAS_FUNCTION_LABELS}"


class KubernetesSubscriptions(NamespaceClient):
    """See SubscriptionSource."""

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._config_maps = self._path("/api/v1", "configmaps")

    def list_all(self) -> tuple[dict[FunctionId, Subscription], str]:
        with translate_errors(self._ERROR_PREFIX):
            service_list = self._client.list(self._services, labels=_SUBSCRIBER_SELECTOR)
            try:
                stopped = list(self._client.pages(self._config_maps, labels=_SUBSCRIBER_SELECTOR))
            except Forbidden:  # With a tag in `serviceImage`, a pod can start under the Role of 0.4.0.
                stopped = []
        subscriptions = dict(map(_parse_subscription, [*stopped, *service_list["items"]]))
        return subscriptions, service_list["metadata"]["resourceVersion"]

    def watch(self, version: str, seconds: float) -> Iterator[tuple[FunctionId, Subscription]]:
        # A lost connection looks like a quiet one until its request is due to end, so requests are short.
        requests = math.ceil(seconds / WATCH_SECONDS)
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(Gone):
            for _ in range(requests):
                changes = self._client.watch(
                    self._services,
                    version,
                    seconds=seconds / requests,
                    labels=HAS_FUNCTION_LABELS,
                    bookmarks=True,
                )
                for kind, service in changes:
                    version = service["metadata"]["resourceVersion"]
                    if kind != "BOOKMARK":
                        yield FunctionId.from_labels(service), self._read_change(kind, service)

    def _read_change(self, kind: str, service: Mapping[str, Any]) -> Subscription:
        source: Mapping[str, Any] | None = service if ON in service["metadata"]["labels"] else None
        if source and kind == "DELETED":
            path = f"{self._config_maps}/{config_name(service['metadata']['name'])}"
            source = self._find(path)
        return _parse_subscription(source)[1] if source else Subscription()


def _parse_subscription(service: Mapping[str, Any]) -> tuple[FunctionId, Subscription]:
    annotations = service["metadata"].get("annotations") or {}
    return FunctionId.from_labels(service), Subscription(
        annotations.get(ON, ""), annotations.get(ANSWERS, "")
    )
