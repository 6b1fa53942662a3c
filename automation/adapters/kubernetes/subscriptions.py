"""Watches functions' subscriptions, which are stored as annotations of their Knative Services."""

import contextlib
import math
from collections.abc import Iterator, Mapping
from typing import Any, Final

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from automation.adapters.kubernetes.pod_watch import WATCH_SECONDS
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.invocations.subscribers import Subscription
from components.manifests.function import ANSWERS, ON
from kn_common.kubernetes_client.rest import Gone

_SUBSCRIBER_SELECTOR: Final = f"{ON},{HAS_FUNCTION_LABELS}"


class KubernetesSubscriptions(NamespaceClient):
    """See SubscriptionSource."""

    def list_all(self) -> tuple[dict[FunctionId, Subscription], str]:
        with translate_errors(self._ERROR_PREFIX):
            service_list = self._client.list(self._services, labels=_SUBSCRIBER_SELECTOR)
        subscriptions = dict(map(_parse_subscription, service_list["items"]))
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
                        function, subscription = _parse_subscription(service)
                        is_subscriber = kind != "DELETED" and ON in service["metadata"]["labels"]
                        yield function, subscription if is_subscriber else Subscription()


def _parse_subscription(service: Mapping[str, Any]) -> tuple[FunctionId, Subscription]:
    annotations = service["metadata"].get("annotations") or {}
    return FunctionId.from_labels(service), Subscription(
        annotations.get(ON, ""), annotations.get(ANSWERS, "")
    )
