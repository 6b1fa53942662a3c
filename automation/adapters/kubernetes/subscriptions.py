"""Watches functions' subscriptions, which are stored as annotations of their Knative Services."""

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any, Final

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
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
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(Gone):
            for kind, service in self._client.watch(
                self._services, version, seconds=seconds, labels=_SUBSCRIBER_SELECTOR
            ):
                function, subscription = _parse_subscription(service)
                yield function, Subscription() if kind == "DELETED" else subscription


def _parse_subscription(service: Mapping[str, Any]) -> tuple[FunctionId, Subscription]:
    annotations = service["metadata"].get("annotations") or {}
    return FunctionId.from_labels(service), Subscription(
        annotations.get(ON, ""), annotations.get(ANSWERS, "")
    )
