"""Reads the status of RabbitMQ topology objects. Changing an object makes the operator retry it."""

import contextlib
import datetime
from typing import Final

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from automation.functions.pod_status import condition
from components.manifests.broker import name_queue
from components.manifests.metadata import platform_labels
from components.manifests.rabbitmq_topology import KINDS
from kn_common.kubernetes_client.rest import NotFound
from kn_common.kubernetes_client.selectors import selector_text

_RETRIED_AT_ANNOTATION: Final = "build.notifi.network/tried-again-at"


class KubernetesTopology(NamespaceClient):
    """See Topology."""

    _ERROR_PREFIX = "cannot read the RabbitMQ objects"

    def undeclared(self, *, ours: bool) -> list[str]:
        platform_selector = selector_text(platform_labels("rabbitmq"))
        paths = [self._path("/apis/rabbitmq.com/v1beta1", plural) for plural in KINDS]
        # The operator may not be installed.
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            return [
                f"{path}/{resource['metadata']['name']}"
                for path in paths
                for resource in self._client.pages(path, labels=platform_selector if ours else "")
                if condition(resource, "Ready").get("status") == "False"
            ]
        return []

    def list_trigger_queues(self, trigger: str) -> list[str]:
        # eventing-rabbitmq's label (pkg/rabbit/labels.go). The names end with the Broker's UID.
        path, labels = (
            self._path("/apis/rabbitmq.com/v1beta1", "queues"),
            f"eventing.knative.dev/trigger={trigger}",
        )
        names = (queue["spec"]["name"] for queue in self._list(path, labels))
        return [name for name in names if name.startswith(name_queue(self._namespace, trigger, ""))]

    def retry_declaration(self, undeclared: str) -> None:
        now = datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
        self._patch(undeclared, {"metadata": {"annotations": {_RETRIED_AT_ANNOTATION: now}}})
