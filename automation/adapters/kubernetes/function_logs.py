"""Finds functions' pods, and reads their logs."""

import datetime

from automation.adapters.kubernetes.client import (
    PAGE_SIZE,
    READ_TIMEOUT_SECONDS,
    NamespaceClient,
    ignore_missing_log,
    translate_errors,
)
from automation.adapters.kubernetes.pod_watch import SELECTOR, WATCH_SECONDS, Pod, PodWatch, address_of, trim
from automation.events.model import FunctionId
from automation.metering.lifetimes import PodLifetimes
from automation.settings import AutomationSettings
from components.manifests.function import CONTAINER
from kn_common.expiring_cache import ExpiringCache


class KubernetesFunctionLogs(NamespaceClient):
    """See PodLogs."""

    _ERROR_PREFIX = "cannot read the function's log"

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._watch = PodWatch(self._client, self._pods)
        self._listed = ExpiringCache[None, list[Pod]](WATCH_SECONDS)

    def pods(self, function: FunctionId | None, address: str = "") -> list[Pod]:
        if address:
            pod = self._watch.find_by_address(address) or self._request_by_address(address)
            return [pod] if pod and function in (None, FunctionId.from_labels(pod)) else []
        pods = self._watch.find_pods(function)
        return (
            self._request(f"{SELECTOR},{function.selector}" if function else SELECTOR)
            if pods is None
            else pods
        )

    def poll_pods(self, function: FunctionId | None) -> list[Pod]:
        """Like `pods`, for frequent tasks. While the watch is interrupted, they share a list of all pods."""
        pods = self.pods(function) if function else self._watch.find_pods(None)
        return self._listed.get_or_load(None, lambda: self._request(SELECTOR)) if pods is None else pods

    def lifetimes(self) -> PodLifetimes:
        return self._watch.lifetimes()

    def close(self) -> None:
        self._watch.close()
        super().close()

    def _request(self, labels: str, fields: str = "") -> list[Pod]:
        with translate_errors(self._ERROR_PREFIX):
            return list(
                map(trim, self._client.pages(self._pods, labels=labels, fields=fields, limit=PAGE_SIZE))
            )

    def _request_by_address(self, address: str) -> Pod | None:
        """Return the pod that has an address now, or None if there is none or it is ambiguous."""
        pods = [pod for pod in self._request(SELECTOR, f"status.podIP={address}") if address_of(pod)]
        if len(pods) > 1:  # A pod releases its address shortly before its deletion is complete.
            pods = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
        return pods[0] if len(pods) == 1 else None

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
