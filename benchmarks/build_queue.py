"""`make bench-queue`: many new projects at once, beside the same builds by Kaniko alone.

Third parties send all of them in one go. Then as many Jobs that hold Kaniko and nothing else build the same
contexts: without our queue, cache of layers and monitor, all created at once. Both have to share one node.

Needs a cluster and what `benchmarks/node.py` does. Writes benchmarks/results/build_queue.json.
"""

import datetime
import json
import re
import statistics
import time
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any, Final

import psutil

from benchmarks.cluster import cluster
from benchmarks.measure import options, publish
from benchmarks.node import Node, node
from components import naming
from components.manifests import kaniko
from tests.cluster.server import eventually
from tests.node.conftest import REGISTRY
from tests.node.environment import Environment

PROJECTS: Final[tuple[Mapping[str, str], ...]] = (
    {"parser.py": "def handler(event):\n    return {}\n"},
    {
        "parser.py": "from greeting import WORD\n\n\ndef handler(event):\n    return WORD, {}\n",
        "requirements.txt": "greeting==1.0.0\n",
    },
    {"parser.js": "exports.handler = () => {};\n"},
)
"""Files of a project by kind; its number takes the place of `{}`."""
AIMS: Final = {"ours_last_s": "<= kaniko_last_s"}
_PATIENCE_SECONDS: Final = 1800


@contextmanager
def spending(into: dict[str, float], name: str) -> Iterator[None]:
    """Note the CPU seconds that the whole machine spends."""
    before = _busy_seconds()
    yield
    into[name] = round(_busy_seconds() - before)


def _busy_seconds() -> float:
    times = psutil.cpu_times()
    return float(sum(times) - times.idle - times.iowait - times.guest - times.guest_nice)


def by_the_platform(environment: Environment, count: int, third_parties: int, name: str) -> list[float]:
    """Send all projects at once; return the seconds after which each was built and reported."""
    parsers = [f"{name}{number}" for number in range(count)]
    owners = [f"party{number % third_parties}" for number in range(count)]
    for number, parser in enumerate(parsers):
        files = PROJECTS[number % len(PROJECTS)]
        text = f"{name} {number}"
        environment.put_files(parser, {path: code.replace("{}", repr(text)) for path, code in files.items()})
    began = time.time()
    with ThreadPoolExecutor(third_parties) as pool:
        list(pool.map(lambda parser, owner: environment.send("build.start", parser, owner), parsers, owners))

    def ended() -> dict[str, float]:
        found = {parser: environment.reported("build.complete", parser) for parser in parsers}
        failed = [parser for parser in parsers if environment.reported("build.failed", parser)]
        assert not failed, failed
        return {parser: each.at - began for parser, each in found.items() if each}

    eventually(lambda: len(ended()) == count, seconds=_PATIENCE_SECONDS)
    seconds = ended()
    return [seconds[parser] for parser in parsers]


def by_kaniko_alone(environment: Environment, jobs: Sequence[dict[str, Any]]) -> list[float]:
    """Build the contexts of Jobs again without anything of ours; return the seconds until each ended."""
    path = f"/apis/batch/v1/namespaces/{environment.namespace}/jobs"
    began = time.time()
    for job in jobs:
        environment.server.call(path, _bare(job))

    def pods() -> list[dict[str, Any]]:
        return environment.get("/api/v1/namespaces/{}/pods?labelSelector=bench%3Dbare")["items"]

    phases: Callable[[], Counter[str]] = lambda: Counter(pod["status"]["phase"] for pod in pods())  # noqa: E731
    eventually(lambda: phases()["Succeeded"] + phases()["Failed"] >= len(jobs), seconds=_PATIENCE_SECONDS)
    assert phases() == {"Succeeded": len(jobs)}, phases()
    ends = (pod["status"]["containerStatuses"][0]["state"]["terminated"]["finishedAt"] for pod in pods())
    return [datetime.datetime.fromisoformat(end).timestamp() - began for end in ends]


def _bare(job: dict[str, Any]) -> dict[str, Any]:
    """Return a Job with the executor of this one only, which keeps no layers for others."""
    spec = job["spec"]["template"]["spec"]
    (executor,) = (each for each in spec["containers"] if each["name"] == kaniko.EXECUTOR)
    ours = ("--cache", "--compressed-caching", "--destination", "--digest-file")
    target = next(each for each in executor["args"] if each.startswith("--destination="))
    theirs = [each for each in executor["args"] if not each.startswith(ours)]
    container = {**executor, "args": [*theirs, f"{target}-bare"]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": f"bare-{job['metadata']['name']}"[:63].rstrip("-")},
        "spec": {
            "backoffLimit": 0,
            "template": {
                "metadata": {"labels": {"bench": "bare"}},
                "spec": {**spec, "containers": [container]},
            },
        },
    }


def storage_requests(log: str, builds: int) -> dict[str, float]:
    """Return how many a build takes, by their price in S3; a DELETE is free."""
    found = re.findall(r'"(PUT|GET|HEAD) (\S+) HTTP', log)
    dear = sum(method == "PUT" or "list-type=2" in target for method, target in found)
    return {"PUT, LIST": round(dear / builds), "GET, HEAD": round((len(found) - dear) / builds)}


def cached_mib() -> float:
    """Return the size of all layers that builds have left for later ones."""
    layers = {}
    for tag in _registry("tags/list")["tags"]:
        for layer in _registry(f"manifests/{tag}")["layers"]:
            layers[layer["digest"]] = layer["size"]
    return round(sum(layers.values()) / 2**20, 1)


def _registry(path: str) -> dict[str, Any]:
    """Ask for something of the repository of cached layers."""
    url = f"http://{REGISTRY}/v2/{naming.cache_repository('dev')}/{path}"
    kinds = ("vnd.oci.image.manifest.v1", "vnd.docker.distribution.manifest.v2")
    accept = {"Accept": ", ".join(f"application/{kind}+json" for kind in kinds)}
    with urllib.request.urlopen(urllib.request.Request(url, headers=accept), timeout=10) as response:
        return dict(json.load(response))


def measure(place: Node, count: int, third_parties: int) -> dict[str, Any]:
    """Return how long each way took, and what it cost."""
    cpu: dict[str, float] = {}
    with place.environment(quotaFunctions=str(count + 10)) as environment:
        # An environment in which somebody has built before: the node has Kaniko's image.
        by_the_platform(environment, 1, 1, "first")
        jobs_path = "/apis/batch/v1/namespaces/{}/jobs"
        known = {job["metadata"]["name"] for job in environment.get(jobs_path)["items"]}
        before = len(place.requests.read_text())
        with spending(cpu, "ours"):
            ours = by_the_platform(environment, count, third_parties, "project")
        requests = place.requests.read_text()[before:]
        cached = cached_mib()
        jobs = [job for job in environment.get(jobs_path)["items"] if job["metadata"]["name"] not in known]
        with spending(cpu, "kaniko"):
            bare = by_kaniko_alone(environment, jobs)
    lasts = [max(ours[number::third_parties]) for number in range(third_parties)]
    return {
        "projects": count,
        "third_parties": third_parties,
        "ours_median_s": round(statistics.median(ours)),
        "ours_last_s": round(max(ours)),
        "ours_last_by_third_party_s": {f"party{number}": round(last) for number, last in enumerate(lasts)},
        "kaniko_median_s": round(statistics.median(bare)),
        "kaniko_last_s": round(max(bare)),
        "ours_cpu_s": cpu["ours"],
        "kaniko_cpu_s": cpu["kaniko"],
        "storage_requests_per_build": storage_requests(requests, count),
        "cached_mib": cached,
    }


if __name__ == "__main__":
    given = options(__doc__, projects=(50, "sent at once"), third_parties=(5, "who send them"))
    with cluster() as target, node(target) as place:
        publish("build_queue", measure(place, given.projects, given.third_parties), AIMS)
