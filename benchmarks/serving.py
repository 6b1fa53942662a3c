"""`make bench-serving`: cold starts of functions on Knative Serving.

Requires a cluster with Knative Serving (KUBECONFIG) and the image tools of the node tests: root, buildah,
mmdebstrap, Go, Node.js, and a registry that the cluster pulls from (NODE_REGISTRY). Writes
benchmarks/results/serving.json.

`plain` measures Knative itself: a small Go server, alone in its image, with a function's resources. The
Services alternate. Requests go through the API server's proxy to Knative's activator, where an ingress sends
them if there are no pods.
"""

import functools
import os
import statistics
import subprocess
import tarfile
import tempfile
import time
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from automation.builds import wrappers
from automation.source import build_context
from automation.source.code import in_memory
from automation.source.dockerfile_parts import Toolchain
from benchmarks.cluster import Cluster, cluster
from benchmarks.measure import options, publish
from benchmarks.runtimes import BARE
from components.manifests import function
from components.manifests.containers import resources
from components.manifests.metadata import Manifest
from tests.node.images import Builder
from tests.waiting import eventually

ROOT: Final = Path(__file__).resolve().parents[1]
PLAIN: Final = "plain"
HANDLERS: Final = {"python": "parser.handler", "nodejs": "parser.handler", "go": "parser.Handler"}
CODE: Final = {
    "python": {"parser.py": b"def handler(event):\n    return event\n"},
    "nodejs": {"parser.js": b"exports.handler = (event) => event;\n"},
    "go": {"parser.go": b"package parser\n\nfunc Handler(event any) any { return event }\n"},
}
TARGETS: Final = {"python_more_ms": "<= 100", "nodejs_more_ms": "<= 50", "go_more_ms": "<= 50"}
_ACTIVATOR: Final = "/api/v1/namespaces/knative-serving/services/http:activator-service:http/proxy/"
_TIMEOUT_SECONDS: Final = 180
_SERVER: Final = 'FROM scratch\nCOPY server /server\nUSER 1000:1000\nENTRYPOINT ["/server"]\n'


class Bench:
    """Functions that are scaled to zero, in the benchmark's namespace."""

    def __init__(self, target: Cluster) -> None:
        self._namespace = target.namespace
        self._client, self._connection = target.client, target.client.connection
        self._services = f"/apis/{function.SERVING}/namespaces/{target.namespace}/services"

    def deploy(self, images: Mapping[str, str]) -> None:
        """Create the Services and wait until all are ready."""
        core = f"/api/v1/namespaces/{self._namespace}"
        for name, image in images.items():
            service = self._plain(image)
            if name != PLAIN:
                args = self._function(name, image)
                self._client.create(f"{core}/serviceaccounts", function.service_account(args))
                self._client.create(f"{core}/configmaps", function.config_map(args))
                service = function.knative_service(args)
            self._client.create(self._services, _with_fast_scale_down(service))
        for name in images:
            eventually(functools.partial(self._revision, name), _TIMEOUT_SECONDS)

    def _function(self, name: str, image: str) -> function.FunctionArgs:
        return function.FunctionArgs(
            function_name=name,
            namespace=self._namespace,
            third_party_id="bench",
            parser_id=name,
            image=image,
            handler=HANDLERS[name],
            broker="none",
            broker_url="http://none.invalid",
            trigger=False,
        )

    def _plain(self, image: str) -> Manifest:
        args = function.FunctionArgs
        container = {"image": image, "resources": resources(args.requests, args.limits)}
        return {
            "apiVersion": function.SERVING,
            "kind": "Service",
            "metadata": {"name": PLAIN, "namespace": self._namespace},
            "spec": {"template": {"metadata": {}, "spec": {"containers": [container]}}},
        }

    def _revision(self, name: str) -> str:
        status = self._client.get(f"{self._services}/{name}").get("status", {})
        return str(status.get("latestReadyRevisionName", ""))

    def measure_cold_start(self, name: str) -> float:
        """Wait until a function has scaled to zero, invoke it, and return the latency in ms."""
        eventually(lambda: not self._pods(name), _TIMEOUT_SECONDS)
        headers = {
            "Content-Type": "application/json",
            "Ce-Specversion": "1.0",
            "Ce-Id": "1",
            "Ce-Type": function.START_EVENT,
            "Ce-Source": "bench",
            "Knative-Serving-Namespace": self._namespace,
            "Knative-Serving-Revision": self._revision(name),
        }
        if authorization := self._connection.authorization():
            headers["Authorization"] = authorization
        request = urllib.request.Request(self._connection.url + _ACTIVATOR, b"{}", headers)
        began = time.perf_counter()
        with urllib.request.urlopen(
            request, timeout=_TIMEOUT_SECONDS, context=self._connection.tls
        ) as response:
            response.read()
        return (time.perf_counter() - began) * 1000

    def _pods(self, name: str) -> list[Manifest]:
        """Return all pods. A terminating pod uses node capacity for 30 seconds."""
        path = f"/api/v1/namespaces/{self._namespace}/pods"
        return list(self._client.list(path, labels=f"serving.knative.dev/service={name}")["items"])


def _with_fast_scale_down(service: Manifest) -> Manifest:
    """Let Knative remove idle pods after 6 seconds, its minimum. Startup is not affected."""
    annotations = service["spec"]["template"]["metadata"].setdefault("annotations", {})
    annotations |= {"autoscaling.knative.dev/window": "6s", "autoscaling.knative.dev/scale-down-delay": "0s"}
    return service


def write_context(folder: Path, language: str, files: Mapping[str, bytes]) -> Path:
    """Write a function's build context as the control plane does, and return its folder."""
    code = in_memory(files)
    tools = Toolchain(
        base_image=f"localhost/tests/{language}", run_image="localhost/tests/python", runtime=language
    )
    wrapper = wrappers.read_wrapper(ROOT / "runtimes" / language / "wrapper")
    context = build_context.assemble(
        code, build_context.Runtime(wrapper=wrapper, tools=tools), build_context.detect(code)
    )
    with context.archive as archive, tarfile.open(fileobj=archive) as tar:
        tar.extractall(folder / language, filter="data")
    return folder / language


def write_contexts(folder: Path) -> dict[str, Path]:
    """Write the build contexts of the functions and of the plain server."""
    for language, files in CODE.items():
        write_context(folder, language, files)
    (folder / PLAIN).mkdir(parents=True)
    (folder / PLAIN / "Dockerfile").write_text(_SERVER)
    command = ["go", "build", "-ldflags=-s -w", "-o", str(folder / PLAIN / "server"), str(BARE / "server.go")]
    subprocess.run(command, check=True, env={**os.environ, "CGO_ENABLED": "0"})
    return {name: folder / name for name in (PLAIN, *CODE)}


def measure(rounds: int) -> dict[str, Any]:
    """Return the median cold starts, and each function's overhead over the plain server."""
    with tempfile.TemporaryDirectory(prefix="bench-serving-") as folder, cluster(serving=True) as target:
        bench = Bench(target)
        builder = Builder(Path(folder), os.environ.get("NODE_REGISTRY", "10.200.0.1:5000"))
        try:
            bench.deploy(images := builder.functions(write_contexts(Path(folder) / "contexts")))
            orders = [
                [*images][number % len(images) :] + [*images][: number % len(images)]
                for number in range(rounds)
            ]
            samples = [{name: bench.measure_cold_start(name) for name in order} for order in orders]
        finally:
            builder.delete_pushed()
    medians = {name: statistics.median(sample[name] for sample in samples) for name in images}
    return {
        "rounds": rounds,
        **{f"{name}_ms": round(median) for name, median in medians.items()},
        **{f"{name}_more_ms": round(medians[name] - medians[PLAIN]) for name in CODE},
        "all_ms": {name: " ".join(str(round(sample[name])) for sample in samples) for name in images},
    }


if __name__ == "__main__":
    publish("serving", measure(options(__doc__, rounds=(12, "cold starts per variant")).rounds), TARGETS)
