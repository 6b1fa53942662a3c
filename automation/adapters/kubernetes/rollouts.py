"""Reads the Knative objects and pods of functions, and the control plane's own replicas."""

import contextlib
import datetime
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from automation.adapters.kubernetes.client import PAGE_SIZE, NamespaceClient, translate_errors
from automation.adapters.kubernetes.rejected_revisions import RejectedRevisions
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.functions.pod_status import Json
from automation.repair.renewals import Replica
from automation.settings import AutomationSettings
from components.manifests import public_address
from components.manifests.function import CONTAINER, MIN_SCALE, NUMBER, PENDING, ROLLOUT
from components.manifests.metadata import platform_labels
from kn_common.kubernetes_client.rest import Conflict, NotFound
from kn_common.kubernetes_client.selectors import selector_text


class KubernetesRollouts(NamespaceClient):
    """See ServiceObserver, RevisionStore and AddressReader."""

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._has_eventing = settings.triggers
        self._revisions = self._path("/apis/serving.knative.dev/v1", "revisions")
        self._triggers = self._path("/apis/eventing.knative.dev/v1", "triggers")
        self._rejected = RejectedRevisions(self._client, self._revisions)

    def list_pending_rollouts(self) -> list[dict[str, Any]]:
        return self._list(self._services, f"{ROLLOUT}={PENDING},{HAS_FUNCTION_LABELS}")

    def list_functions(self) -> list[FunctionId]:
        # Services from users' own Pulumi programs have no deployment number.
        with translate_errors(self._ERROR_PREFIX):
            return [
                FunctionId.from_labels(service)
                for service in self._client.pages(self._services, labels=HAS_FUNCTION_LABELS, limit=PAGE_SIZE)
                if NUMBER in (service["metadata"].get("annotations") or {})
            ]

    def service(self, function: FunctionId) -> dict[str, Any] | None:
        return self._find(f"{self._services}/{function.name}")

    def pods(self, revision: str) -> list[dict[str, Any]]:
        return self._list(self._pods, f"serving.knative.dev/revision={revision}")

    def set_image(self, pod: Json, image: str) -> bool:
        metadata = pod["metadata"]
        # A container that has started since would be stopped, so the change applies to this version only.
        change = {
            "metadata": {key: metadata[key] for key in ("uid", "resourceVersion")},
            "spec": {"containers": [{"name": CONTAINER, "image": image}]},
        }
        with translate_errors("cannot change a pod"), contextlib.suppress(Conflict, NotFound):
            self._client.patch(f"{self._pods}/{metadata['name']}", change, "strategic")
            return True
        return False

    def delete_pods(self, function: FunctionId, revisions: Collection[str]) -> None:
        for pod in self._list(self._pods, function.selector):
            if pod["metadata"]["labels"].get("serving.knative.dev/revision") in revisions:
                with translate_errors("cannot delete a pod"), contextlib.suppress(NotFound):
                    self._client.delete(f"{self._pods}/{pod['metadata']['name']}", {})

    def list_revisions(self, function: FunctionId) -> list[dict[str, Any]]:
        return self._list(self._revisions, function.selector)

    def list_unrouted_revisions(self) -> Iterator[Json]:
        labels = f"serving.knative.dev/routingState=reserve,{HAS_FUNCTION_LABELS}"
        with translate_errors(self._ERROR_PREFIX):
            yield from self._client.pages(self._revisions, labels=labels, limit=PAGE_SIZE)

    def delete_revision(self, metadata: Json) -> bool:
        # Knative relabels a Revision that a Route names again, which changes its version.
        options = {"preconditions": {key: metadata[key] for key in ("uid", "resourceVersion")}}
        with translate_errors("cannot delete a revision"), contextlib.suppress(Conflict, NotFound):
            self._client.delete(f"{self._revisions}/{metadata['name']}", options)
            return True
        return False

    def list_rejected_revisions(self) -> list[Json]:
        with translate_errors(self._ERROR_PREFIX):
            return self._rejected.read()

    def list_quotas(self) -> list[dict[str, Any]]:
        return self._list(self._path("/api/v1", "resourcequotas"), "")

    def annotate_revision(self, name: str, annotations: Mapping[str, str]) -> None:
        self._patch(f"{self._revisions}/{name}", {"metadata": {"annotations": annotations}})

    def allow_scale_to_zero(self, function: FunctionId, revisions: Collection[str]) -> None:
        for revision in self.list_revisions(function):
            name, annotations = revision["metadata"]["name"], revision["metadata"].get("annotations") or {}
            if name in revisions and annotations.get(MIN_SCALE, "0") != "0":
                self.annotate_revision(name, {MIN_SCALE: "0"})

    def trigger(self, name: str) -> dict[str, Any] | None:
        return self._find(f"{self._triggers}/{name}")

    def annotate_trigger(self, name: str, annotations: Mapping[str, str]) -> bool:
        return self._patch(f"{self._triggers}/{name}", {"metadata": {"annotations": annotations}})

    def list_ping_sources(self, function: FunctionId) -> list[dict[str, Any]]:
        path = self._path("/apis/sources.knative.dev/v1", "pingsources")
        return self._list(path, function.selector) if self._has_eventing else []

    def list_domain_mappings(self, functions: Collection[FunctionId]) -> list[dict[str, Any]]:
        path = self._path(f"/apis/{public_address.API_VERSION}", "domainmappings")
        # A selector cannot express pairs of labels, so it may match functions of other tenants, too.
        names = ",".join(sorted({function.parser_id for function in functions}))
        mappings = self._list(path, f"{HAS_FUNCTION_LABELS},parser-id in ({names})", limit=PAGE_SIZE)
        return [mapping for mapping in mappings if FunctionId.from_labels(mapping) in functions]

    def list_objects(self, api_version: str, kind: str) -> list[dict[str, Any]]:
        return self._list(self._path(f"/apis/{api_version}", f"{kind.lower()}s"), "", limit=PAGE_SIZE)

    def list_replicas(self) -> list[Replica]:
        return [
            Replica(
                template_hash=pod["metadata"]["labels"].get("pod-template-hash", ""),
                stops_at=_deletion_deadline(pod),
            )
            for pod in self._list(self._pods, selector_text(platform_labels("service")))
            if pod.get("status", {}).get("phase") not in ("Succeeded", "Failed")
        ]


def _deletion_deadline(pod: dict[str, Any]) -> datetime.datetime | None:
    deadline = pod["metadata"].get("deletionTimestamp")
    return datetime.datetime.fromisoformat(deadline) if deadline else None
