"""`make bench-changes`: the time from changed code to the new answer, by phase, with and without a build.

Needs a cluster with Knative Serving, and what `benchmarks/node.py` does.
Writes benchmarks/results/changes.json.

A relay stands in for the Broker. Times are those of the containers' logs and of the API server's watches.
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
from kubernetes_client.rest import ApiError, Client, Gone, Json, Unreachable
from tests.cluster.server import eventually
from tests.node.environment import Environment
from tests.registries import PAGES, go_sum

NAME: Final = "changing"
BUILD_PHASES: Final = ("service_starts_job", "node_starts_build", "build", "monitor_reports")
"""Phases of a Job; where the service makes the image there are none."""
PHASES: Final = (
    "service_updates_function",
    "knative_creates_pod",
    "node_starts_function",
    "knative_moves_traffic",
)
"""Phases between the other times of `Bench.change`."""
OURS: Final = ("service_starts_job", "monitor_reports", "service_updates_function")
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
"""Files of a function that answers with NUMBER, by language."""
WAYS: Final = {
    "python": ("built", "job", "service"),
    "nodejs": ("built", "job", "service"),
    "go": ("built", "job", "uncached"),
}
"""Who makes the image: a build as for new dependencies, a Job that replaces the code, or the service.

Go has to compile: only the code, or with changed dependencies all that it uses. The Job does the former.
"""
AIMS: Final = {f"{language}_built_ours_ms": "<= 1000" for language in SOURCES}
_REVISION: Final = "serving.knative.dev/revision"
_PATIENCE_SECONDS: Final = 180


class Watched:
    """All states of a collection's objects, with the times at which the API server told of them."""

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

    def first(self, wanted: Callable[[Json], bool]) -> tuple[float, Json]:
        """Wait for the first state like this; return its time and the object."""
        matches = lambda: next((each for each in self._seen if wanted(each[1])), None)  # noqa: E731
        found: tuple[float, Json] = eventually(matches, seconds=_PATIENCE_SECONDS)
        return found


class Bench:
    """A function whose code changes."""

    def __init__(self, environment: Environment, client: Client) -> None:
        self._environment, self._client = environment, client
        home = f"namespaces/{environment.namespace}"
        self._pods = f"/api/v1/{home}/pods"
        self._pod_states = Watched(client, self._pods)
        self._service_states = Watched(client, f"/apis/{function.SERVING}/{home}/services")

    def change(self, language: str, way: str, number: int) -> dict[str, int]:
        """Deploy new code and wait for its answer; return the length of each phase in milliseconds."""
        name = f"{NAME}-{language}-{way}"
        files = {path: text.replace("NUMBER", str(number)) for path, text in SOURCES[language].items()}
        if way == "uncached":
            files["go.mod"] += f"// {number}\n"
        self._environment.put_files(name, files)
        place = {"bucket": naming.source_bucket("dev"), "key": naming.source_prefix(name)}
        spec = {
            "source": {"type": "s3", "s3": place},
            "runtime": {"language": language},
            # An image of a function with equal packages would do for the first one.
            "build": {"forceRebuild": way == "built" or number == 1},
        }
        sent = time.time()
        started = self._environment.command("command.function.deploy", name, {"spec": spec})
        build = [] if way == "service" and number > 1 else self._build(started["job_name"])
        updated, service = self._service_states.first(
            lambda service: (
                service["metadata"]["name"] == started["service_name"]
                and service["metadata"]["annotations"].get(function.NUMBER) == str(number)
            )
        )
        revision = f"{service['metadata']['name']}-{number:05}"
        created, _ = self._pod_states.first(
            lambda pod: _label(pod, _REVISION) == revision and _is(pod, "PodScheduled")
        )
        ready, _ = self._pod_states.first(
            lambda pod: _label(pod, _REVISION) == revision and _is(pod, "Ready")
        )
        while self._answer(name) != number:
            time.sleep(0.02)
        times = [sent, *build, updated, created, ready, time.time()]
        names = (*(BUILD_PHASES if build else ()), *PHASES)
        lengths = [round(1000 * (end - start)) for start, end in itertools.pairwise(times)]
        return {**dict(zip(names, lengths, strict=True)), "all": sum(lengths)}

    def _build(self, job: str) -> list[float]:
        """Return when a build's pod had a node, its work began and ended, and the monitor told so."""
        scheduled, pod = self._pod_states.first(
            lambda pod: _label(pod, "job-name") == job and _is(pod, "PodScheduled")
        )
        ended = lambda: [at for at, line in self._log(pod, MONITOR) if "the build has ended" in line]  # noqa: E731
        (reported,) = eventually(ended, seconds=_PATIENCE_SECONDS)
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

    def _answer(self, name: str) -> Any:
        try:
            return self._environment.command("invoke.sync", name, {"payload": {}})["result"]["body"]
        except HTTPError as error:
            error.close()
            return None  # Knative is still making the function's first route.


def _label(pod: Json, name: str) -> str:
    return str(pod["metadata"].get("labels", {}).get(name))


def _is(pod: Json, condition: str) -> bool:
    conditions = pod["status"].get("conditions") or ()
    return any((each["type"], each["status"]) == (condition, "True") for each in conditions)


def measure(rounds: int) -> dict[str, Any]:
    """Return the median of each phase, by language and way.

    The first round, which builds the image that others reuse, does not count.
    """
    seen: dict[str, list[int]] = defaultdict(list)
    # Builds fit on a node of two cores beside Knative's own pods.
    small = {"buildRequestsMillicores": "100", "buildRequestsMib": "256"}
    with cluster(serving=True) as target, node(target) as place:
        for reuse in ("job", "service"):
            with place.environment(**small, buildReuse=reuse) as environment:
                changing = Bench(environment, target.client)
                # One language after the other: each function changes again before it is scaled to zero.
                for language, known in WAYS.items():
                    ways = [way for way in known if (way == "service") == (reuse == "service")]
                    for number, way in itertools.product(range(1, rounds + 2), ways):
                        phases = changing.change(language, way, number)
                        phases["ours"] = sum(phases.get(name, 0) for name in OURS)
                        for name, length in phases.items() if number > 1 else ():
                            seen[f"{language}_{way}_{name}_ms"].append(length)
    return {"rounds": rounds, **{name: statistics.median(lengths) for name, lengths in seen.items()}}


if __name__ == "__main__":
    publish("changes", measure(options(__doc__, rounds=(10, "changes that count")).rounds), AIMS)
