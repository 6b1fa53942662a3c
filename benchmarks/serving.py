"""`make bench-serving`: cold starts of functions on Knative Serving, with the defaults of a new stack.

The floor is a bare Go server with a function's pod settings, so it measures Kubernetes and Knative. The
Services take turns. Requests go through the API server's proxy to Knative's activator, where an ingress sends
them if there are no pods. Writes benchmarks/results/serving.json.

Requires root, buildah, mmdebstrap, Go, Node.js, npm, and access to PyPI and the npm registry. If no cluster
is running, it starts the test cluster, installs Serving and removes both afterwards, which also needs
micromamba. Another cluster (KUBECONFIG) needs Serving, and a registry that it pulls from (NODE_REGISTRY).
"""

import os
import secrets
import statistics
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from benchmarks.measure import options, publish
from benchmarks.serving_cluster import provide_serving
from benchmarks.serving_functions import BEFORE, FLOOR, write_context, write_variants
from benchmarks.serving_starts import Bench, Phases
from tests.infrastructure.commands import SetupError, report
from tests.infrastructure.layout import REGISTRY
from tests.node.images import Builder

__all__ = ["write_context"]  # With `--before`, later releases import it from this module.

MIN_ROUNDS: Final = 20
"""With fewer starts, the kubelet's random delay decides the result, so it is not compared with the target."""
TARGETS: Final = {"slowest_minus_floor_seconds": "<= 0.5"}


def measure(rounds: int, earlier_commit: str) -> dict[str, Any]:
    """Build and deploy the functions, and return the results of starting each `rounds` times."""
    with tempfile.TemporaryDirectory(prefix="bench-serving-") as temporary:
        folder, namespace = Path(temporary), f"bench-{secrets.token_hex(4)}"
        variants = write_variants(folder / "contexts", earlier_commit)
        builder = Builder(folder, os.environ.get("NODE_REGISTRY", REGISTRY))
        with provide_serving(builder, folder) as client:
            report("building the images")
            images = builder.functions({name: variant.context for name, variant in variants.items()})
            client.create("/api/v1/namespaces", {"metadata": {"name": namespace}})
            try:
                report("deploying the functions")
                bench = Bench(client, namespace, variants)
                bench.deploy(images)
                starts = measure_rounds(bench, list(variants), rounds)
            finally:
                client.delete(f"/api/v1/namespaces/{namespace}", {})
            version = client.get("/version")["gitVersion"]
    settings = {"kubernetes": version, "cpu_limit": variants[FLOOR].limits[0]}
    return settings | ({"before": earlier_commit} if earlier_commit else {}) | summarize(starts)


def measure_rounds(bench: Bench, names: Sequence[str], rounds: int) -> dict[str, list[Phases]]:
    """Return the starts of each variant. Each round begins with another one."""
    starts: dict[str, list[Phases]] = {name: [] for name in names}
    for number in range(rounds):
        bench.remove_terminating_pods()
        first = number % len(names)
        for name in (*names[first:], *names[:first]):
            starts[name].append(bench.measure_cold_start(name))
        latest = ", ".join(f"{name} {starts[name][-1]['response']:.2f} s" for name in names)
        report(f"round {number + 1} of {rounds}: {latest}")
    return starts


def summarize(starts: Mapping[str, Sequence[Phases]]) -> dict[str, Any]:
    """Return the medians of each variant's phases, and how much later than the floor the slowest responds."""
    phases = {name: _compute_medians(samples) for name, samples in starts.items()}
    medians = {name: phases[name]["response"] for name in starts}
    results: dict[str, Any] = {"rounds": len(starts[FLOOR]), "median_seconds": medians}
    for prefix, is_earlier in (("", False), ("before_", True)):
        group = [medians[name] for name in starts if name != FLOOR and name.startswith(BEFORE) == is_earlier]
        if group and results["rounds"] >= MIN_ROUNDS:
            results[f"{prefix}slowest_minus_floor_seconds"] = round(max(group) - medians[FLOOR], 3)
    results |= {f"{name}_phases_seconds": phases[name] for name in starts}
    results["all_seconds"] = {
        name: " ".join(f"{start['response']:.2f}" for start in samples) for name, samples in starts.items()
    }
    return results


def _compute_medians(samples: Sequence[Phases]) -> Phases:
    """Return the median of each phase, the earliest first."""
    medians = {
        phase: round(statistics.median(sample[phase] for sample in samples if phase in sample), 3)
        for phase in samples[0]
    }
    return dict(sorted(medians.items(), key=lambda item: item[1]))


if __name__ == "__main__":
    arguments = options(
        __doc__,
        rounds=(MIN_ROUNDS, "cold starts of each variant"),
        before=("", "a commit whose functions are measured too, built by its source and with its limits"),
    )
    if arguments.rounds < 1:
        raise SystemExit(f"--rounds is {arguments.rounds}; it must be at least 1")
    try:
        publish("serving", measure(arguments.rounds, arguments.before), TARGETS)
    except SetupError as error:
        raise SystemExit(f"error: {error}") from None
