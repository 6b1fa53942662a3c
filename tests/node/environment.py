"""A client for a deployed test environment."""

import contextlib
import json
import os
import subprocess
import sys
import urllib.request
import uuid
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

from components import naming
from tests.cluster.pods import pod
from tests.cluster.server import Server
from tests.node.relay import Delivered, Relay
from tests.node.storage import DEFAULT_BUCKETS, Buckets
from tests.support.waiting import eventually

TOKEN = "a token of the tests"
"""A token with read permission."""
DEPLOYER = "a-token-of-somebody-who-deploys"
IDS = "build.notifi.network%2Fparser-id"


@dataclass(frozen=True)
class Environment:
    """A deployed environment: its namespace, API server, relay and storage."""

    namespace: str
    server: Server
    relay: Relay
    storage: Any
    buckets: Buckets = DEFAULT_BUCKETS

    def put_code(self, parser: str, **files: str) -> None:
        """Upload a function's files to the source bucket. `parser_py` means parser.py."""
        self.put_files(parser, {name.replace("_", "."): text for name, text in files.items()})

    def put_files(self, parser: str, files: Mapping[str, str], tenant: str = "tp") -> None:
        """Upload a function's files, by path, to its tenant's location."""
        folder = naming.own_source_prefix(tenant, parser)
        for path, text in files.items():
            key = folder + path
            self.storage.put_object(Bucket=self.buckets.source, Key=key, Body=text.encode())

    def send(self, type_: str, parser: str, third_party: str = "tp", **fields: object) -> dict[str, Any]:
        """Post an event to the control plane, and return the response."""
        ids = {"third_party_id": third_party, "parser_id": parser, **fields}
        return self.post(self.relay.target, type_, parser, ids)

    def command(self, type_: str, parser: str, data: dict[str, Any]) -> dict[str, Any]:
        """Post an `io.knative.lambda` event for a function of `acme`, and return the response."""
        return self.post(self.relay.target, type_, f"acme/{parser}", data, prefix="io.knative.lambda")

    def post(
        self, url: str, type_: str, parser: str, data: dict[str, Any], prefix: str = "network.notifi.lambda"
    ) -> dict[str, Any]:
        headers = {
            "Content-Type": "application/json",
            "Ce-Specversion": "1.0",
            "Ce-Id": uuid.uuid4().hex,
            "Ce-Type": f"{prefix}.{type_}",
            "Ce-Source": "network.notifi.tp",
            "Ce-Subject": parser,
        }
        request = urllib.request.Request(url, json.dumps(data).encode(), headers)
        with urllib.request.urlopen(request, timeout=40) as response:
            return json.load(response)

    def read(self, path: str, method: str = "GET", token: str = TOKEN) -> dict[str, Any]:
        """Call the REST API with a token, and return the JSON response."""
        request = urllib.request.Request(
            self.relay.target + path, headers={"Authorization": f"Bearer {token}"}, method=method
        )
        with urllib.request.urlopen(request, timeout=40) as response:
            return json.load(response)

    def kn(self, folder: Path, *words: str) -> tuple[int, str]:
        """Run `kn-lambda` in a folder as a deployer, and return its exit status and output."""
        variables = {
            "PATH": os.environ["PATH"],
            "HOME": str(folder),
            "PYTHONPATH": str(Path(__file__).parents[2]),
            "KN_LAMBDA_SERVER": self.relay.target,
            "KN_LAMBDA_TOKEN": DEPLOYER,
            "KN_LAMBDA_TENANT": "tp",
        }
        done = subprocess.run(
            [sys.executable, "-m", "kn_lambda", *words],
            env=variables, cwd=folder, capture_output=True, text=True, check=False,
        )  # fmt: skip
        return done.returncode, done.stdout or done.stderr

    def follow(self, build_id: str, after: str = "", seconds: float = 90) -> Iterator[dict[str, str]]:
        """Yield a log's server-sent events as they come, fields by name."""
        headers = {"Authorization": f"Bearer {TOKEN}", **({"Last-Event-ID": after} if after else {})}
        request = urllib.request.Request(f"{self.relay.target}/builds/{build_id}/logs", headers=headers)
        with urllib.request.urlopen(request, timeout=seconds) as response:
            assert response.headers["Content-Type"].startswith("text/event-stream")
            event: dict[str, str] = {}
            for line in response:
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name:
                    event[name] = value
                elif event:
                    yield event
                    event = {}

    def log(self, build_id: str, seconds: float = 90) -> str:
        """Follow a build's log to its end over REST; return its lines."""
        return self.text(f"/builds/{build_id}/logs", seconds)

    def text(self, path: str, seconds: float = 30) -> str:
        """Return a log as text, up to its end."""
        headers = {"Authorization": f"Bearer {TOKEN}", "Accept": "text/plain"}
        request = urllib.request.Request(self.relay.target + path, headers=headers)
        with urllib.request.urlopen(request, timeout=seconds) as response:
            return response.read().decode()

    def reported(self, type_: str, parser: str) -> Delivered | None:
        """Return the monitor's event for a function's build, or None if there is none yet.

        An attempt that got a server error does not count, because the monitor retries it.
        """
        wanted = f"network.notifi.lambda.{type_}"
        events = [event for event in self.relay.delivered if event.type == wanted and event.status < 500]
        return next((event for event in events if event.data["parser_id"] == parser), None)

    def get(self, path: str) -> dict[str, Any]:
        """GET a path, in which `{}` is the namespace."""
        return self.server.call(path.format(self.namespace))

    def exists(self, path: str) -> bool:
        return self.server.exists(path.format(self.namespace))

    def pods(self, component: str, parser: str = "") -> list[dict[str, Any]]:
        """Pods of a kind, of one parser if that is named."""
        chosen = f"app.kubernetes.io%2Fcomponent%3D{component}" + (f",{IDS}%3D{parser}" if parser else "")
        return self.get("/api/v1/namespaces/{}/pods?labelSelector=" + chosen)["items"]

    def path_of_pod(self, name: str) -> str:
        return f"/api/v1/namespaces/{self.namespace}/pods/{name}"

    def kill_service(self) -> None:
        """Delete the service's pods at once; returns when another is ready."""
        killed = self.pods("service")
        for service_pod in killed:
            self.server.delete(self.path_of_pod(service_pod["metadata"]["name"]) + "?gracePeriodSeconds=0")
        names = {service_pod["metadata"]["name"] for service_pod in killed}
        eventually(
            lambda: any(
                is_ready(service_pod) and service_pod["metadata"]["name"] not in names
                for service_pod in self.pods("service")
            ),
            seconds=120,
        )

    @contextlib.contextmanager
    def node_with(self, devices: dict[str, str]) -> Iterator[str]:
        """Advertise devices in a node's status, as a device plugin would, and yield the node's path."""
        name = self.server.call("/api/v1/nodes")["items"][0]["metadata"]["name"]
        path = f"/api/v1/nodes/{name}"

        def advertise(quantities: Mapping[str, str | None]) -> None:
            self.server.merge(
                f"{path}/status", {"status": {"capacity": quantities, "allocatable": quantities}}
            )

        advertise(devices)
        try:
            yield path
        finally:
            advertise(dict.fromkeys(devices))

    def drain(self, node: str, pods: Iterable[dict[str, Any]]) -> None:
        """Evict pods as `kubectl drain` does, then uncordon the node."""
        self.server.merge(node, {"spec": {"unschedulable": True}})
        try:
            for evicted in pods:
                name = evicted["metadata"]["name"]
                ids = {"name": name, "namespace": self.namespace}
                path = self.path_of_pod(name)
                eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": ids}
                self.server.call(f"{path}/eviction", eviction)
                eventually(lambda path=path: not self.server.exists(path), seconds=90)
        finally:
            self.server.merge(node, {"spec": {"unschedulable": None}})

    def run_in(self, running: dict[str, Any], program: str) -> Any:
        """Run a Python program in the first container of a pod; return what it prints, which is JSON."""
        node, container = running["spec"]["nodeName"], running["spec"]["containers"][0]["name"]
        target = f"{self.namespace}/{running['metadata']['name']}/{container}"
        # The kubelet takes the command apart at its spaces.
        command = quote(f"python -c exec(bytes.fromhex('{program.encode().hex()}'))")
        nothing = {"stdin": ""}
        return self.server.call(f"/api/v1/nodes/{node}/proxy/run/{target}?cmd={command}", nothing)

    def start(self, name: str, template: dict[str, Any], **labels: str) -> None:
        """Make a function's pod, as Knative would of its Service."""
        known = {
            "serviceAccountName",
            "automountServiceAccountToken",
            "enableServiceLinks",
            "containers",
            "volumes",
        }
        spec = {key: value for key, value in template["spec"].items() if key in known}
        manifest = pod(self.namespace, name, {**template["metadata"]["labels"], **labels}, spec)
        manifest["metadata"]["annotations"] = template["metadata"].get("annotations", {})
        self.server.call(f"/api/v1/namespaces/{self.namespace}/pods", manifest)

    @contextlib.contextmanager
    def running(self, name: str, template: dict[str, Any]) -> Iterator[str]:
        """A function's pod; yields its URL once it is ready."""
        self.start(name, template)
        try:
            yield f"http://{eventually(lambda: self._ready_address(name))}:8080"
        finally:
            self.server.delete(self.path_of_pod(name))

    def _ready_address(self, name: str) -> str:
        manifest = self.get(f"/api/v1/namespaces/{{}}/pods/{name}")
        return str(manifest["status"]["podIP"]) if is_ready(manifest) else ""


def is_ready(pod: Mapping[str, Any]) -> bool:
    conditions = pod["status"].get("conditions", ())
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
