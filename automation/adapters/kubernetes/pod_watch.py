"""Keeps a copy of the function pods, from one list request and a watch.

The watch also covers the pods of builds and replay tests, of which only the lifetimes are kept.
"""

import logging
import math
import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Final

from urllib3.exceptions import HTTPError

from automation.adapters.kubernetes.client import PAGE_SIZE
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.functions.node_failures import FAILED_NODE, find_failed_node
from automation.functions.pod_status import QUEUE_PROXY
from automation.metering.lifetimes import PodLifetimes
from automation.runs.pods import FIRST_SEEN_AT
from components.manifests import replay_test
from kn_common.kubernetes_client.kubeconfig import ConfigError
from kn_common.kubernetes_client.rest import ApiError, Client, Gone, Unreachable

_COMPONENT: Final = "app.kubernetes.io/component"
SELECTOR: Final = f"{_COMPONENT}=function,{HAS_FUNCTION_LABELS}"
"""Selects the instances of functions, and the pods of their Jobs."""
_WATCH_SELECTOR: Final = f"{_COMPONENT} in (function,build,{replay_test.COMPONENT}),{HAS_FUNCTION_LABELS}"

WATCH_SECONDS: Final = 10
"""Duration of one watch request. A quiet watch looks like a lost one until the server ends it on time."""
TRUST_SECONDS: Final = 25.0
"""How long the copy is used after the server last confirmed it.

Knative's queue-proxy keeps a deleted pod, and therefore its address, for 30 seconds.
"""
_RESUME_SECONDS: Final = 1
"""Duration of the first watch request after an error, so that the copy is confirmed soon."""
_MAX_BACKOFF_SECONDS: Final = 8.0
_LATE_SECONDS: Final = 2.0
_METADATA: Final = (
    "name",
    "uid",
    "resourceVersion",
    "labels",
    "annotations",
    "creationTimestamp",
    "deletionTimestamp",
)
_LOG: Final = logging.getLogger(__name__)

Pod = dict[str, Any]


class PodWatch:
    """Watches from its first use until `close`. Thread-safe. Callers must not change the pods.

    A lookup returns None if the copy cannot answer it. The caller then asks the API server.
    """

    def __init__(self, client: Client, path: str) -> None:
        self._client = client
        self._path = path
        self._index = _PodIndex()
        self._lifetimes = PodLifetimes()
        self._confirmed_at = -math.inf
        self._is_interrupted = False
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._thread: threading.Thread | None = None

    def find_pods(self, function: FunctionId | None) -> list[Pod] | None:
        """Return the pods of a function, or of all functions."""
        with self._lock:
            if not self._start_and_check() or self._is_interrupted:
                return None
            pods = self._index.by_function.get(function, {}) if function else self._index.by_name
            return list(pods.values())

    def find_by_address(self, address: str) -> Pod | None:
        """Return the pod with an IP address, if that address cannot have passed to another pod.

        That is known only for a Knative pod that is not being deleted. It holds during a short outage too.
        """
        with self._lock:
            pods = list(self._index.by_address.get(address, {}).values()) if self._start_and_check() else []
        if len(pods) != 1 or "deletionTimestamp" in pods[0]["metadata"]:
            return None
        is_knative = any(container["name"] == QUEUE_PROXY for container in pods[0]["spec"]["containers"])
        return pods[0] if is_knative else None

    def lifetimes(self) -> PodLifetimes:
        """Return the lifetimes of all pods of tenants, which the watch keeps up to date."""
        with self._lock:
            self._start_and_check()
        return self._lifetimes

    def close(self) -> None:
        """Stop watching when the current request ends."""
        self._closed.set()

    def _start_and_check(self) -> bool:
        """Start the watch if it is not running, and return whether the copy is recent."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name="pod-watch", daemon=True)
            self._thread.start()
        return time.monotonic() - self._confirmed_at < TRUST_SECONDS

    def _run(self) -> None:
        backoff = 0.0
        while not self._closed.wait(backoff):
            try:
                if not self._index.version:
                    self._list()
                self._watch()
            except Gone:
                self._index.version, self._is_interrupted = "", True
            except (ApiError, Unreachable, ConfigError, HTTPError) as error:
                self._is_interrupted = True
                if not self._closed.is_set():
                    _LOG.warning("failed to watch function pods", extra={"kl_error": str(error)})
            except Exception:  # a bug must not stop the thread
                self._index.version, self._is_interrupted = "", True
                _LOG.exception("failed to watch function pods")
            backoff = min(2 * backoff or 0.25, _MAX_BACKOFF_SECONDS) if self._is_interrupted else 0.0

    def _list(self) -> None:
        """Replace the copy."""
        started, index, query = time.monotonic(), _PodIndex(), {"limit": str(PAGE_SIZE)}
        listed_at, uids = time.time(), set[str]()
        while True:
            page = self._client.list(self._path, labels=_WATCH_SELECTOR, **query)
            for pod in page["items"]:
                index.put(trim(pod))
                self._lifetimes.update(pod, listed_at)
                uids.add(pod["metadata"]["uid"])
            if not (token := page["metadata"].get("continue")):
                break
            query["continue"] = token
        index.version = page["metadata"]["resourceVersion"]
        self._lifetimes.begin_watch(uids, listed_at)
        with self._lock:
            self._index, self._confirmed_at, self._is_interrupted = index, started, False

    def _watch(self) -> None:
        """Apply the changes of one watch request."""
        seconds = _RESUME_SECONDS if self._is_interrupted else WATCH_SECONDS
        started = time.monotonic()
        for kind, pod in self._client.watch(
            self._path, self._index.version, seconds=seconds, labels=_WATCH_SELECTOR, bookmarks=True
        ):
            if kind != "BOOKMARK":
                self._lifetimes.update(pod, time.time(), is_deleted=kind == "DELETED")
            with self._lock:
                if kind == "DELETED":
                    self._index.remove(pod["metadata"]["name"])
                elif kind != "BOOKMARK":
                    self._index.put(trim(pod) | self._first_sighting(kind, pod["metadata"]["name"]))
                self._index.version = pod["metadata"]["resourceVersion"]
        # A request that ended early or late may have missed changes.
        self._is_interrupted = not 0.9 * seconds <= time.monotonic() - started <= seconds + _LATE_SECONDS
        if not self._is_interrupted:
            self._confirmed_at = started + seconds
            self._lifetimes.confirm_watch(time.time())

    def _first_sighting(self, kind: str, name: str) -> Pod:
        """Return the field that says when the watch saw a pod's creation, if it did."""
        if kind == "ADDED":
            return {FIRST_SEEN_AT: time.time()}
        return _select(self._index.by_name.get(name, {}), (FIRST_SEEN_AT,))


class _PodIndex:
    """Pods by name, by function and by address."""

    def __init__(self) -> None:
        self.version = ""
        """The resourceVersion to resume from. Empty if the pods must be listed."""
        self.by_name: dict[str, Pod] = {}
        self.by_function = defaultdict[FunctionId, dict[str, Pod]](dict)
        self.by_address = defaultdict[str, dict[str, Pod]](dict)

    def put(self, pod: Pod) -> None:
        name = pod["metadata"]["name"]
        self.remove(name)
        if pod["metadata"]["labels"][_COMPONENT] != "function":
            return
        self.by_name[name] = self.by_function[FunctionId.from_labels(pod)][name] = pod
        if address := address_of(pod):
            self.by_address[address][name] = pod

    def remove(self, name: str) -> None:
        if pod := self.by_name.pop(name, None):
            _discard(self.by_function, FunctionId.from_labels(pod), name)
            _discard(self.by_address, address_of(pod), name)


def _discard(index: dict[Any, dict[str, Pod]], key: object, name: str) -> None:
    pods = index.get(key, {})
    pods.pop(name, None)
    if not pods:
        index.pop(key, None)


def address_of(pod: Pod) -> str:
    """Return a pod's IP address, or "". A terminated pod's status has an address that it has released."""
    status = pod["status"]
    return "" if status.get("phase") in ("Succeeded", "Failed") else str(status.get("podIP", ""))


def trim(pod: Mapping[str, Any]) -> Pod:
    """Return the fields of a pod that the control plane reads."""
    spec, status = pod.get("spec", {}), pod.get("status", {})
    containers = {
        kind: [_trim_container(container) for container in spec.get(kind) or ()]
        for kind in ("containers", "initContainers")
    }
    unmet = [each for each in status.get("conditions") or () if each.get("status") == "False"]
    return {
        "metadata": _select(pod["metadata"], _METADATA),
        "spec": {**_select(spec, ("serviceAccountName",)), **containers},
        "status": {**status, "conditions": unmet},
        **({FAILED_NODE: node} if (node := find_failed_node(pod)) else {}),
    }


def _trim_container(container: Mapping[str, Any]) -> dict[str, Any]:
    return _select(
        container, ("name",) if container["name"] == QUEUE_PROXY else ("name", "image", "env", "resources")
    )


def _select(values: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
    return {name: values[name] for name in names if name in values}
