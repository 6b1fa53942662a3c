"""Measures single cold starts, and their phases, for `make bench-serving`."""

import contextlib
import datetime
import functools
import json
import random
import time
import urllib.request
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from benchmarks.serving_functions import Variant
from components.manifests import function
from components.manifests.metadata import Manifest
from kn_common.kubernetes_client.rest import Client, NotFound
from tests.support.waiting import eventually

Phases = dict[str, float]
"""The time at which each phase of a start ended, in seconds."""

_ACTIVATOR: Final = "/api/v1/namespaces/knative-serving/services/http:activator-service:http/proxy/"
_TIMEOUT_SECONDS: Final = 300
_EVENT: Final = {
    "Content-Type": "application/json",
    "Ce-Specversion": "1.0",
    "Ce-Id": "1",
    "Ce-Type": function.START_EVENT,
    "Ce-Source": "bench",
}
_FAST_SCALE_DOWN: Final = {
    "autoscaling.knative.dev/window": "6s",
    "autoscaling.knative.dev/scale-down-delay": "0s",
}
"""Lets Knative remove idle pods after 6 seconds, its minimum. Startup is not affected."""


class Bench:
    """Functions that scale to zero, in the benchmark's namespace."""

    def __init__(self, client: Client, namespace: str, variants: Mapping[str, Variant]) -> None:
        self._client, self._namespace, self._variants = client, namespace, variants
        self._core = f"/api/v1/namespaces/{namespace}"
        self._services = f"/apis/{function.SERVING}/namespaces/{namespace}/services"

    def deploy(self, images: Mapping[str, str]) -> None:
        """Create the Services, and wait until the node has their images and they have scaled to zero."""
        for name, variant in self._variants.items():
            args = function.FunctionArgs(
                function_name=name,
                namespace=self._namespace,
                third_party_id="bench",
                parser_id=name,
                image=images[name],
                handler=variant.handler,
                limits=variant.limits,
                broker="none",
                broker_url="http://none.invalid",
                trigger=False,
            )
            service = function.knative_service(args)
            service["spec"]["template"]["metadata"]["annotations"] |= _FAST_SCALE_DOWN
            self._client.create(f"{self._core}/serviceaccounts", function.service_account(args))
            self._client.create(f"{self._core}/configmaps", function.config_map(args))
            self._client.create(self._services, service)
        for name in self._variants:
            eventually(functools.partial(self._find_revision, name), _TIMEOUT_SECONDS)
        for name in self._variants:
            self._wait_for_scale_to_zero(name)

    def remove_terminating_pods(self) -> None:
        """End the 30 seconds in which idle pods drain, so that they leave the node between measurements."""
        pods = self._client.list(f"{self._core}/pods")["items"]
        names = {pod["metadata"]["name"] for pod in pods if _is_terminating(pod)}
        for name in names:
            with contextlib.suppress(NotFound):
                self._client.delete(f"{self._core}/pods/{name}", {"gracePeriodSeconds": 1})

        def are_gone() -> bool:
            remaining = self._client.list(f"{self._core}/pods")["items"]
            return not any(pod["metadata"]["name"] in names for pod in remaining)

        eventually(are_gone, _TIMEOUT_SECONDS)

    def measure_cold_start(self, name: str) -> Phases:
        """Invoke a function that has scaled to zero, and return its phases in seconds after the request."""
        self._wait_for_scale_to_zero(name)
        request, version = self._create_request(name), self._list_pods(name)["metadata"]["resourceVersion"]
        with ThreadPoolExecutor(1) as thread:
            watch = thread.submit(self._watch_new_pod, name, version)
            # The kubelet lists its containers once a second, and the previous step ended just after it did.
            time.sleep(random.random())
            began = time.time()
            tls = self._client.connection.tls
            with urllib.request.urlopen(request, timeout=_TIMEOUT_SECONDS, context=tls) as response:
                response.read()
            responded = time.time()
            pod_name, phases = watch.result()
        phases |= self._read_logged_phases(pod_name) | {"response": responded}
        return {phase: ended - began for phase, ended in phases.items()}

    def _create_request(self, name: str) -> urllib.request.Request:
        connection = self._client.connection
        headers = {
            "Host": f"{name}.{self._namespace}.svc.cluster.local",  # A function serves only its own hosts.
            "Knative-Serving-Namespace": self._namespace,
            "Knative-Serving-Revision": self._find_revision(name),
        }
        if authorization := connection.authorization():
            headers["Authorization"] = authorization
        if self._variants[name].handler.startswith(function.WEB):
            return urllib.request.Request(connection.url + _ACTIVATOR, headers=headers)
        return urllib.request.Request(connection.url + _ACTIVATOR, b"{}", headers | _EVENT)

    def _watch_new_pod(self, name: str, version: str) -> tuple[str, Phases]:
        """Return the name of a function's next pod, and when the API server reported its progress."""
        phases: Phases = {}
        events = self._client.watch(f"{self._core}/pods", version, seconds=60, labels=_select(name))
        with contextlib.closing(events):
            for _, pod in events:
                if _is_terminating(pod):
                    continue
                phases.setdefault("pod_created", time.time())
                if pod["spec"].get("nodeName"):
                    phases.setdefault("scheduled", time.time())
                if pod["status"].get("podIP"):
                    return pod["metadata"]["name"], phases | {"address_published": time.time()}
        raise TimeoutError(f"the request to {name} started no pod within a minute")

    def _read_logged_phases(self, pod_name: str) -> Phases:
        """Return the phases that the node's logs show. The API has container times only in whole seconds."""
        phases = {"queue_proxy_started": self._read_log(pod_name, "queue-proxy")[0][0]}
        for logged, text in self._read_log(pod_name, function.CONTAINER):
            if '"start_ms"' in text:
                started = logged - json.loads(text)["start_ms"] / 1000
                return phases | {"process_started": started, "wrapper_ready": logged}
        return phases

    def _read_log(self, pod_name: str, container: str) -> list[tuple[float, str]]:
        path = f"{self._core}/pods/{pod_name}/log"
        lines = self._client.text(path, container=container, timestamps="true").splitlines()
        entries = (line.partition(" ") for line in lines)
        return [(datetime.datetime.fromisoformat(stamp).timestamp(), text) for stamp, _, text in entries]

    def _wait_for_scale_to_zero(self, name: str) -> None:
        eventually(lambda: all(map(_is_terminating, self._list_pods(name)["items"])), _TIMEOUT_SECONDS)

    def _list_pods(self, name: str) -> Manifest:
        return self._client.list(f"{self._core}/pods", labels=_select(name))

    def _find_revision(self, name: str) -> str:
        status = self._client.get(f"{self._services}/{name}").get("status", {})
        return str(status.get("latestReadyRevisionName", ""))


def _select(name: str) -> str:
    return f"serving.knative.dev/service={name}"


def _is_terminating(pod: Manifest) -> bool:
    return "deletionTimestamp" in pod["metadata"]
