"""`make bench-changes`: the time from a code change to the new response, by phase.

Requires a cluster with Knative Serving and the prerequisites of `benchmarks/node.py`. Writes
benchmarks/results/changes.json. A relay replaces the Broker. Timestamps come from container logs and API
server watches.
"""

import datetime
import itertools
import statistics
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from typing import Any, Final
from urllib.error import HTTPError

from benchmarks.cluster import cluster
from benchmarks.measure import options, publish
from benchmarks.node import node
from components import naming
from components.manifests import function, kaniko
from components.manifests.build_monitor import MONITOR
from kn_common.kubernetes_client.rest import ApiError, Client, Gone, Json, Unreachable
from tests.node.environment import Environment
from tests.support.registries import PAGES, go_sum
from tests.support.waiting import eventually

NAME: Final = "changing"
BUILD_PHASES: Final = ("service_starts_job", "node_starts_build", "build", "monitor_reports")
"""The phases of a build Job. They do not occur if the control plane creates the image."""
PHASES: Final = (
    "service_updates_function",
    "knative_creates_pod",
    "node_starts_function",
    "knative_moves_traffic",
)
"""The phases between the remaining timestamps of `Bench.change`."""
PLATFORM_PHASES: Final = ("service_starts_job", "monitor_reports", "service_updates_function")
SOURCES: Final = {
    "python": {"parser.py": "def handler(event):\n    return NUMBER\n"},
    "nodejs": {"parser.js": "exports.handler = () => { return NUMBER };\n"},
    "go": {
        "parser.go": f'package parser\n\nimport "{PAGES}"\n\n'
        "var _ = pages.Escape\n\nfunc Handler(event any) (any, error) { return NUMBER, nil }\n",
        "go.mod": f"module parser\n\ngo 1.24\n\nrequire {PAGES} v1.0.0\n",
        "go.sum": go_sum(PAGES),
    },
}
"""The files of a function that returns NUMBER, by language."""
BUILD_METHODS: Final = {
    "python": ("built", "job", "service"),
    "nodejs": ("built", "job", "service"),
    "go": ("built", "job", "uncached"),
}
"""How the image is created: a full build, a Job that replaces the code, or the control plane.

Go must compile either the code only, as the Job does, or also its dependencies if they changed.
"""
TARGETS: Final = {f"{language}_built_ours_ms": "<= 1000" for language in SOURCES}
_REVISION: Final = "serving.knative.dev/revision"
_TIMEOUT_SECONDS: Final = 180


class WatchRecorder:
    """Records every state of a collection's objects, with the time at which it was received."""

    def __init__(self, client: Client, path: str) -> None:
        self._client, self._path = client, path
        self._seen: list[tuple[float, Json]] = []
        threading.Thread(target=self._watch, daemon=True).start()

    def _watch(self) -> None:
        while True:
            try:
                since = self._client.list(self._path)["metadata"]["resourceVersion"]
                for _, seen in self._client.watch(self._path, since, seconds=3600):
                    self._seen.append((time.time(), seen))
            except (Gone, Unreachable):
                time.sleep(1)

    def first(self, predicate: Callable[[Json], bool]) -> tuple[float, Json]:
        """Wait for the first matching state. Return its time and the object."""
        matches = lambda: next((entry for entry in self._seen if predicate(entry[1])), None)  # noqa: E731
        match: tuple[float, Json] = eventually(matches, seconds=_TIMEOUT_SECONDS)
        return match


class Bench:
    """A function whose code changes."""

    def __init__(self, environment: Environment, client: Client) -> None:
        self._environment, self._client = environment, client
        home = f"namespaces/{environment.namespace}"
        self._pods = f"/api/v1/{home}/pods"
        self._pod_states = WatchRecorder(client, self._pods)
        self._service_states = WatchRecorder(client, f"/apis/{function.SERVING}/{home}/services")

    def change(self, language: str, method: str, number: int) -> dict[str, int]:
        """Deploy new code and wait for its response. Return each phase's duration in milliseconds."""
        name = f"{NAME}-{language}-{method}"
        files = {path: text.replace("NUMBER", str(number)) for path, text in SOURCES[language].items()}
        if method == "uncached":
            files["go.mod"] += f"// {number}\n"
        self._environment.put_files(name, files)
        location = {"bucket": naming.source_bucket("dev"), "key": naming.source_prefix(name)}
        spec = {
            "source": {"type": "s3", "s3": location},
            "runtime": {"language": language},
            # Otherwise the first build could reuse the image of a function with the same packages.
            "build": {"forceRebuild": method == "built" or number == 1},
        }
        sent = time.time()
        started = self._environment.command("command.function.deploy", name, {"spec": spec})
        build = [] if method == "service" and number > 1 else self._build_times(started["job_name"])
        updated, service = self._service_states.first(
            lambda service: (
                service["metadata"]["name"] == started["service_name"]
                and service["metadata"]["annotations"].get(function.NUMBER) == str(number)
            )
        )
        revision = f"{service['metadata']['name']}-{number:05}"
        created, _ = self._pod_states.first(
            lambda pod: _label(pod, _REVISION) == revision and _has_condition(pod, "PodScheduled")
        )
        ready, _ = self._pod_states.first(
            lambda pod: _label(pod, _REVISION) == revision and _has_condition(pod, "Ready")
        )
        while self._invoke(name) != number:
            time.sleep(0.02)
        times = [sent, *build, updated, created, ready, time.time()]
        names = (*(BUILD_PHASES if build else ()), *PHASES)
        lengths = [round(1000 * (end - start)) for start, end in itertools.pairwise(times)]
        return {**dict(zip(names, lengths, strict=True)), "all": sum(lengths)}

    def _build_times(self, job: str) -> list[float]:
        """Return when the pod was scheduled, the build started and ended, and the monitor reported."""
        scheduled, pod = self._pod_states.first(
            lambda pod: _label(pod, "job-name") == job and _has_condition(pod, "PodScheduled")
        )
        ended = lambda: [at for at, line in self._log(pod, MONITOR) if "the build has ended" in line]  # noqa: E731
        (reported,) = eventually(ended, seconds=_TIMEOUT_SECONDS)
        log = self._log(pod, kaniko.EXECUTOR)
        return [scheduled, log[0][0], log[-1][0], reported]

    def _log(self, pod: Json, container: str) -> list[tuple[float, str]]:
        """Return a container's log lines with their times; none before it has started."""
        path = f"{self._pods}/{pod['metadata']['name']}/log"
        try:
            lines = self._client.text(path, container=container, timestamps="true").splitlines()
        except ApiError:
            return []
        split = (line.partition(" ") for line in lines)
        return [(datetime.datetime.fromisoformat(at).timestamp(), text) for at, _, text in split]

    def _invoke(self, name: str) -> Any:
        try:
            return self._environment.command("invoke.sync", name, {"payload": {}})["result"]["body"]
        except HTTPError as error:
            error.close()
            return None  # Knative is still making the function's first route.


def _label(pod: Json, name: str) -> str:
    return str(pod["metadata"].get("labels", {}).get(name))


def _has_condition(pod: Json, condition: str) -> bool:
    conditions = pod["status"].get("conditions") or ()
    return any((entry["type"], entry["status"]) == (condition, "True") for entry in conditions)


def measure(rounds: int) -> dict[str, Any]:
    """Return the median duration of each phase, by language and build method.

    The first round is excluded, because it builds the image that later rounds reuse.
    """
    samples: dict[str, list[int]] = defaultdict(list)
    # Small requests let builds fit on a two-core node together with Knative's pods.
    small = {"buildRequestsMillicores": "100", "buildRequestsMib": "256"}
    with cluster(serving=True) as target, node(target) as bench_node:
        for reuse in ("job", "service"):
            with bench_node.environment(**small, buildReuse=reuse) as environment:
                bench = Bench(environment, target.client)
                # One language after the other: each function changes again before it is scaled to zero.
                for language, language_methods in BUILD_METHODS.items():
                    methods = [
                        method for method in language_methods if (method == "service") == (reuse == "service")
                    ]
                    for number, method in itertools.product(range(1, rounds + 2), methods):
                        phases = bench.change(language, method, number)
                        phases["ours"] = sum(phases.get(name, 0) for name in PLATFORM_PHASES)
                        for name, length in phases.items() if number > 1 else ():
                            samples[f"{language}_{method}_{name}_ms"].append(length)
    return {"rounds": rounds, **{name: statistics.median(lengths) for name, lengths in samples.items()}}


if __name__ == "__main__":
    publish("changes", measure(options(__doc__, rounds=(10, "changes to measure")).rounds), TARGETS)
