"""Reads the logs of functions' pods."""

import datetime
from typing import Any

from automation.adapters.kubernetes.client import (
    READ_TIMEOUT_SECONDS,
    NamespaceClient,
    ignore_missing_log,
    translate_errors,
)
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from components.manifests.function import CONTAINER


class KubernetesFunctionLogs(NamespaceClient):
    """See PodLogs."""

    _ERROR_PREFIX = "cannot read the function's log"

    def pods(self, function: FunctionId | None, address: str = "") -> list[dict[str, Any]]:
        labels = (
            f"app.kubernetes.io/component=function,{function.selector if function else HAS_FUNCTION_LABELS}"
        )
        # Terminated pods keep their IP address in their status, although it may have been reassigned.
        fields = f"status.podIP={address},status.phase=Running" if address else ""
        return self._list(self._pods, labels, fields=fields)

    def read(self, pod: str, *, since: int, tail: int, limit: int, previous: bool) -> bytes:
        query = {"container": CONTAINER, "timestamps": "true", "limitBytes": str(limit)}
        if since:
            moment = datetime.datetime.fromtimestamp(since, datetime.UTC)
            query["sinceTime"] = f"{moment:%Y-%m-%dT%H:%M:%SZ}"
        if tail:
            query["tailLines"] = str(tail)
        if previous:
            query["previous"] = "true"
        log = b""
        with translate_errors(self._ERROR_PREFIX), ignore_missing_log():
            response = self._client.stream(f"{self._pods}/{pod}/log", READ_TIMEOUT_SECONDS, **query)
            try:
                log = response.read()
            finally:
                response.release_conn()
        return log
