"""`make bench-queue`: many concurrent builds, compared with the same builds on plain Kaniko.

Tenants submit all projects at once. Then the same number of plain Kaniko Jobs build the same contexts,
without the platform's queue, layer cache and monitor. Both runs use one node. Requires a cluster and the
prerequisites of `benchmarks/node.py`. Writes benchmarks/results/build_queue.json.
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
from tests.node.conftest import REGISTRY
from tests.node.environment import Environment
from tests.support.waiting import eventually

PROJECTS: Final[tuple[Mapping[str, str], ...]] = (
    {"parser.py": "def handler(event):\n    return {}\n"},
    {
        "parser.py": "from greeting import WORD\n\n\ndef handler(event):\n    return WORD, {}\n",
        "requirements.txt": "greeting==1.0.0\n",
    },
    {"parser.js": "exports.handler = () => {};\n"},
)
"""The files of each kind of project. The project's number replaces `{}`."""
TARGETS: Final = {"ours_last_s": "<= kaniko_last_s"}
_TIMEOUT_SECONDS: Final = 1800


@contextmanager
def record_cpu_time(results: dict[str, float], name: str) -> Iterator[None]:
    """Record the CPU seconds that the whole machine uses."""
    before = _busy_seconds()
    yield
    results[name] = round(_busy_seconds() - before)


def _busy_seconds() -> float:
    times = psutil.cpu_times()
    return float(sum(times) - times.idle - times.iowait - times.guest - times.guest_nice)


def build_with_platform(environment: Environment, count: int, third_parties: int, name: str) -> list[float]:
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
        reports = {parser: environment.reported("build.complete", parser) for parser in parsers}
        failed = [parser for parser in parsers if environment.reported("build.failed", parser)]
        assert not failed, failed
        return {parser: report.at - began for parser, report in reports.items() if report}

    eventually(lambda: len(ended()) == count, seconds=_TIMEOUT_SECONDS)
    seconds = ended()
    return [seconds[parser] for parser in parsers]


def build_with_kaniko(environment: Environment, jobs: Sequence[dict[str, Any]]) -> list[float]:
    """Rebuild the Jobs' contexts with plain Kaniko. Return the seconds until each finished."""
    path = f"/apis/batch/v1/namespaces/{environment.namespace}/jobs"
    began = time.time()
    for job in jobs:
        environment.server.call(path, _plain_kaniko_job(job))

    def pods() -> list[dict[str, Any]]:
        return environment.get("/api/v1/namespaces/{}/pods?labelSelector=bench%3Dbare")["items"]

    phases: Callable[[], Counter[str]] = lambda: Counter(pod["status"]["phase"] for pod in pods())  # noqa: E731
    eventually(lambda: phases()["Succeeded"] + phases()["Failed"] >= len(jobs), seconds=_TIMEOUT_SECONDS)
    assert phases() == {"Succeeded": len(jobs)}, phases()
    ends = (pod["status"]["containerStatuses"][0]["state"]["terminated"]["finishedAt"] for pod in pods())
    return [datetime.datetime.fromisoformat(end).timestamp() - began for end in ends]


def _plain_kaniko_job(job: dict[str, Any]) -> dict[str, Any]:
    """Return a Job that runs only this Job's executor, without the layer cache."""
    spec = job["spec"]["template"]["spec"]
    (executor,) = (
        container_spec for container_spec in spec["containers"] if container_spec["name"] == kaniko.EXECUTOR
    )
    platform_flags = ("--cache", "--compressed-caching", "--destination", "--digest-file")
    target = next(arg for arg in executor["args"] if arg.startswith("--destination="))
    plain_args = [arg for arg in executor["args"] if not arg.startswith(platform_flags)]
    container = {**executor, "args": [*plain_args, f"{target}-bare"]}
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
    """Return the number of requests per build, by S3 price class. DELETE is free."""
    requests = re.findall(r'"(PUT|GET|HEAD) (\S+) HTTP', log)
    expensive = sum(method == "PUT" or "list-type=2" in target for method, target in requests)
    return {"PUT, LIST": round(expensive / builds), "GET, HEAD": round((len(requests) - expensive) / builds)}


def cached_mib() -> float:
    """Return the total size of the cached layers."""
    layers = {}
    for tag in _registry_get("tags/list")["tags"]:
        for layer in _registry_get(f"manifests/{tag}")["layers"]:
            layers[layer["digest"]] = layer["size"]
    return round(sum(layers.values()) / 2**20, 1)


def _registry_get(path: str) -> dict[str, Any]:
    """Send a GET request to the layer cache repository."""
    url = f"http://{REGISTRY}/v2/{naming.cache_repository('dev')}/{path}"
    kinds = ("vnd.oci.image.manifest.v1", "vnd.docker.distribution.manifest.v2")
    accept = {"Accept": ", ".join(f"application/{kind}+json" for kind in kinds)}
    with urllib.request.urlopen(urllib.request.Request(url, headers=accept), timeout=10) as response:
        return dict(json.load(response))


def measure(bench_node: Node, count: int, third_parties: int) -> dict[str, Any]:
    """Return the duration and cost of both build methods."""
    cpu: dict[str, float] = {}
    with bench_node.environment(quotaFunctions=str(count + 10)) as environment:
        # Warm up, so that the node has Kaniko's image.
        build_with_platform(environment, 1, 1, "first")
        jobs_path = "/apis/batch/v1/namespaces/{}/jobs"
        known = {job["metadata"]["name"] for job in environment.get(jobs_path)["items"]}
        before = len(bench_node.requests.read_text())
        with record_cpu_time(cpu, "ours"):
            ours = build_with_platform(environment, count, third_parties, "project")
        requests = bench_node.requests.read_text()[before:]
        cached = cached_mib()
        jobs = [job for job in environment.get(jobs_path)["items"] if job["metadata"]["name"] not in known]
        with record_cpu_time(cpu, "kaniko"):
            bare = build_with_kaniko(environment, jobs)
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
    args = options(
        __doc__,
        projects=(50, "projects to submit concurrently"),
        third_parties=(5, "tenants that submit them"),
    )
    with cluster() as target, node(target) as bench_node:
        publish("build_queue", measure(bench_node, args.projects, args.third_parties), TARGETS)
