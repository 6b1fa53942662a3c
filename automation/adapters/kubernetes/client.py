"""The base class of the Kubernetes adapters, and their shared limits and error handling."""

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any, Final

from urllib3.exceptions import HTTPError

from automation.errors import DependencyUnavailable
from automation.functions.pod_status import rejection_event_selector, rejection_message
from automation.ports import Json
from automation.settings import AutomationSettings
from kn_common.kubernetes_client.kubeconfig import ConfigError, Source, connect
from kn_common.kubernetes_client.rest import ApiError, Client, Conflict, NotFound, Unreachable

TASK_CONFIG_MAP_NAME: Final = "knative-lambda-{task}"
"""ConfigMap with a task's state, shared by all replicas. Writes are conditional on its version."""

JOB_NAME_LABEL: Final = "batch.kubernetes.io/job-name"

PAGE_SIZE: Final = 100
"""Objects per API response. Parsing a page of about 1 MB blocks all other threads."""

READ_TIMEOUT_SECONDS: Final = 10.0
"""Timeout for reading a log without following it."""


class NamespaceClient:
    """A client for the namespace that functions are deployed to, with the paths of its collections."""

    _ERROR_PREFIX = "cannot read functions from the cluster"

    def __init__(self, settings: AutomationSettings) -> None:
        self._client = Client(lambda: connect(Source(kubeconfig=settings.kubeconfig)))
        self._namespace = settings.namespace
        self._pods = self._path("/api/v1", "pods")
        self._events = self._path("/api/v1", "events")
        self._jobs = self._path("/apis/batch/v1", "jobs")
        self._services = self._path("/apis/serving.knative.dev/v1", "services")

    def close(self) -> None:
        """Close the connections. The client cannot be used afterwards."""
        self._client.close()

    def _path(self, api: str, subpath: str) -> str:
        return f"{api}/namespaces/{self._namespace}/{subpath}"

    def _find(self, path: str) -> dict[str, Any] | None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            return self._client.get(path)
        return None

    def _patch(self, path: str, change: Json) -> bool:
        """Patch an object. Return False if it does not exist."""
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            self._client.patch(path, change, "merge")
            return True
        return False

    def _list_job_pods(self, job: str) -> list[dict[str, Any]]:
        return self._list(self._pods, f"{JOB_NAME_LABEL}={job}")

    def _list(self, path: str, labels: str, **query: Any) -> list[dict[str, Any]]:
        with translate_errors(self._ERROR_PREFIX):
            return list(self._client.pages(path, labels=labels, **query))

    def rejection_reason(self, job: str) -> str:
        """Return why the cluster last rejected a Job's pod, or an empty string."""
        return rejection_message(self._list(self._events, "", fields=rejection_event_selector(job)))

    def _read_shared(self, task: str) -> tuple[Mapping[str, str], str]:
        """Return a task's shared state and its ConfigMap's version. Both are empty if it is missing."""
        config_map = self._find(self._path("/api/v1", f"configmaps/{TASK_CONFIG_MAP_NAME.format(task=task)}"))
        return (
            (config_map.get("data") or {}, config_map["metadata"]["resourceVersion"])
            if config_map
            else ({}, "")
        )

    def _write_shared(self, task: str, data: Mapping[str, str], version: str) -> str:
        """Write the state if it is at `version`. Return the new version, or "" on a conflict."""
        name, path = TASK_CONFIG_MAP_NAME.format(task=task), self._path("/api/v1", "configmaps")
        labels = {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": task}
        metadata = {"name": name, "namespace": self._namespace, "labels": labels}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(Conflict, NotFound):
            if version:
                metadata["resourceVersion"] = version
                written = self._client.patch(f"{path}/{name}", body, "merge")
            else:
                written = self._client.create(path, body)
            return str(written["metadata"]["resourceVersion"])
        return ""


@contextlib.contextmanager
def translate_errors(error_prefix: str) -> Iterator[None]:
    """Convert cluster errors to DependencyUnavailable, with `error_prefix` before the message."""
    try:
        yield
    except (ApiError, Unreachable, ConfigError, HTTPError) as error:
        raise DependencyUnavailable(f"{error_prefix}: {error}") from error


@contextlib.contextmanager
def ignore_missing_log() -> Iterator[None]:
    """Ignore errors for a container that has not started and for a pod that was just deleted."""
    try:
        yield
    except ApiError as error:
        if error.code not in (400, 404):
            raise
