"""`make bench-engine`: stack updates by the standalone engine against a real API server.

Each stack resembles a function's: a component with a ConfigMap, a Knative Service and a Trigger. The API
server and etcd run on the same machine, and their CPU time is reported separately.
"""

import argparse
import contextlib
import itertools
import shutil
import statistics
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.core.v1 import ConfigMap

from automation.adapters.automation_api.engine import AutomationApiEngine
from benchmarks.cluster import Cluster, cluster
from benchmarks.measure import cpu_of_processes, options, percentiles, publish, timed
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from engine.protocol import StackEngine
from service.__main__ import tune_garbage_collector

TARGETS = {
    "stacks_per_second_16": ">= 70",
    "create_ms": "p50 <= 25",
    "noop_ms": "p50 <= 6",
    "resources_500_s": "<= 4",
    "cpu_ms_per_resource": "<= 3",
    "cost_ratio_many_stacks": "about 1",
}
RESOURCES_PER_STACK = 4
"""What the program declares: the component and three objects. The stack and the provider are not counted."""


def declare_function(namespace: str, name: str, value: int) -> None:
    """Declare a component with a ConfigMap, a Knative Service and a Trigger, each after the one before."""
    parent = pulumi.ComponentResource("bench:index:Function", name)
    metadata = {"name": name, "namespace": namespace, "labels": {"bench": "engine"}}
    child = pulumi.ResourceOptions(parent=parent)
    previous = ConfigMap(f"{name}-config", metadata=metadata, data={"value": str(value)}, opts=child)
    container = {
        "image": f"registry.example/parsers:{name}",
        "env": [{"name": "VALUE", "value": str(value)}],
        "resources": {"limits": {"cpu": "500m", "memory": "512Mi"}},
    }
    trigger = {
        "broker": "default",
        "filter": {"attributes": {"type": "network.notifi.lambda.parser.start", "subject": name}},
        "subscriber": {"ref": {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "name": name}},
    }
    for version, kind, spec in (
        ("serving.knative.dev/v1", "Service", {"template": {"spec": {"containers": [container]}}}),
        ("eventing.knative.dev/v1", "Trigger", trigger),
    ):
        after = pulumi.ResourceOptions(parent=parent, depends_on=[previous])
        previous = CustomResource(f"{name}-{kind.lower()}", version, kind, spec, metadata, opts=after)
    parent.register_outputs({"name": name})
    pulumi.export("name", name)


def declare_configmaps(namespace: str, count: int) -> None:
    """Declare `count` independent ConfigMaps."""
    for number in range(count):
        name = f"big-{number}"
        ConfigMap(name, metadata={"name": name, "namespace": namespace}, data={"number": str(number)})


@dataclass
class Usage:
    """Wall-clock seconds, and CPU seconds by process."""

    wall: float = 0.0
    cpu: dict[str, float] = field(default_factory=dict)

    def per(self, count: int) -> dict[str, float]:
        """Return CPU milliseconds by process, divided by `count`."""
        return {name: round(seconds / count * 1000, 2) for name, seconds in self.cpu.items()}


@contextlib.contextmanager
def measure_usage() -> Iterator[Usage]:
    """Measure the enclosed block."""
    usage, before, began = Usage(), cpu_of_processes(), time.perf_counter()
    yield usage
    usage.wall = time.perf_counter() - began
    usage.cpu = {name: seconds - before.get(name, 0.0) for name, seconds in cpu_of_processes().items()}


class Bench:
    """Stacks of one project in one backend, on one cluster."""

    def __init__(self, engine: StackEngine, target: Cluster) -> None:
        self._engine = engine
        self._namespace = target.namespace
        self._numbers = itertools.count()
        # ConfigMaps are updated in place, as the functions' own configuration has it.
        self._config = {
            "kubernetes:kubeconfig": target.kubeconfig,
            "kubernetes:enableConfigMapMutable": "true",
        }

    def up(self, name: str, value: int = 1) -> float:
        """Update one stack and return the seconds that it took."""
        program = partial(declare_function, self._namespace, name, value)
        return timed(self._engine.up, StackRef("bench", name), program, config=self._config)

    def destroy(self, name: str) -> float:
        """Destroy one stack and return the seconds that it took."""
        return timed(self._engine.destroy, StackRef("bench", name), config=self._config)

    def all(self, one_at_a_time: int, at_once: int) -> dict[str, Any]:
        """Measure sequential stacks, concurrent stacks and one large stack."""
        self.up("warm-up")
        self.destroy("warm-up")
        tune_garbage_collector()  # like the control plane, where the engine runs
        return (
            self.measure_sequential(one_at_a_time)
            | self.measure_concurrent(at_once, clients=16)
            | self.measure_large_stack(500)
        )

    def measure_sequential(self, count: int) -> dict[str, Any]:
        """Run create, no-op, change and destroy on stacks, one at a time."""
        names = self._names(count)
        with measure_usage() as created:
            create = [self.up(name) for name in names]
        noop = [self.up(name) for name in names]
        change = [self.up(name, value=2) for name in names]
        destroy = [self.destroy(name) for name in names]
        cpu = created.per(count)
        return {
            "create_ms": percentiles(create),
            "noop_ms": percentiles(noop),
            "change_ms": percentiles(change),
            "destroy_ms": percentiles(destroy),
            "create_cpu_ms": cpu,
            "cpu_ms_per_resource": round(cpu["engine"] / RESOURCES_PER_STACK, 2),
        }

    def measure_concurrent(self, count: int, clients: int) -> dict[str, Any]:
        """Create stacks with `clients` concurrent updates, then destroy them."""
        names = self._names(count)
        with ThreadPoolExecutor(clients) as pool:
            with measure_usage() as usage:
                list(pool.map(self.up, names))
            list(pool.map(self.destroy, names))
        rate = round(count / usage.wall, 1)
        return {f"stacks_per_second_{clients}": rate, f"create_cpu_ms_{clients}": usage.per(count)}

    def measure_large_stack(self, size: int) -> dict[str, Any]:
        """Run create, no-op and destroy on one stack with many resources."""
        stack, program = StackRef("bench", "big"), partial(declare_configmaps, self._namespace, size)
        with measure_usage() as created:
            self._engine.up(stack, program, config=self._config)
        noop = timed(self._engine.up, stack, program, config=self._config)
        destroyed = timed(self._engine.destroy, stack, config=self._config)
        return {
            f"resources_{size}_s": round(created.wall, 2),
            f"resources_{size}_cpu_ms_each": created.per(size),
            f"resources_{size}_noop_s": round(noop, 2),
            f"resources_{size}_destroy_s": round(destroyed, 2),
        }

    def _names(self, count: int) -> list[str]:
        """Return names that no stack of this benchmark had before."""
        return [f"stack-{next(self._numbers)}" for _ in range(count)]


def measure_many_stacks(
    target: Cluster, providers: KubernetesProviders, stacks: int, count: int
) -> dict[str, Any]:
    """Compare alternating updates in a backend with one stack and in one with many.

    The many stacks are renamed copies of one state. An update has no reason to read them.
    """
    with tempfile.TemporaryDirectory() as alone, tempfile.TemporaryDirectory() as crowded:
        few, many = (
            Bench(Engine(FileBackend(folder), {"kubernetes": providers}), target)
            for folder in (alone, crowded)
        )
        few.up("alone")
        many.up("crowded")
        states = Path(crowded) / ".pulumi" / "stacks" / "bench"
        state = (states / "crowded.json").read_bytes()
        for number in range(stacks):
            (states / f"copy-{number}.json").write_bytes(state)
        samples = [(few.up("alone", value), many.up("crowded", value)) for value in range(2, count + 2)]
        few.destroy("alone")
        many.destroy("crowded")
    alone_s, crowded_s = zip(*samples, strict=True)
    return {
        "change_ms_1_stack": percentiles(alone_s),
        f"change_ms_{stacks}_stacks": percentiles(crowded_s),
        "cost_ratio_many_stacks": round(statistics.median(crowded_s) / statistics.median(alone_s), 3),
    }


def measure_embedded(target: Cluster, arguments: argparse.Namespace) -> dict[str, Any]:
    """Measure the engine in this process."""
    providers = KubernetesProviders()
    with tempfile.TemporaryDirectory() as folder:
        bench = Bench(Engine(FileBackend(folder), {"kubernetes": providers}), target)
        results = bench.all(arguments.count, arguments.count * 4)
    results |= measure_many_stacks(target, providers, arguments.stacks, arguments.count)
    providers.close()
    return results


def measure_automation_api(target: Cluster, arguments: argparse.Namespace) -> dict[str, Any] | None:
    """Measure Pulumi's engine with the same programs. Return None if `pulumi` is not on the PATH."""
    if shutil.which("pulumi") is None:
        return None
    with tempfile.TemporaryDirectory() as folder:
        engine = AutomationApiEngine(Path(folder).as_uri())
        try:
            return Bench(engine, target).all(arguments.cli_count, 16)
        finally:
            engine.close()


def measure(arguments: argparse.Namespace) -> dict[str, Any]:
    """Run all measurements in a temporary namespace."""
    with cluster() as target:
        results = measure_embedded(target, arguments)
        pulumi_results = measure_automation_api(target, arguments) or {}
    speedups = {
        key: speedup(results[key], value, rate="per_second" in key) for key, value in pulumi_results.items()
    }
    return (
        results
        | {f"{key}, automation-api": value for key, value in pulumi_results.items()}
        | ({"times as good as automation-api": speedups} if speedups else {})
    )


def speedup(ours: Any, theirs: Any, *, rate: bool) -> float:
    """Return the standalone engine's speedup, from medians, total CPU times or rates."""
    our_value, their_value = (
        value.get("p50", sum(value.values())) if isinstance(value, dict) else value
        for value in (ours, theirs)
    )
    return round(float(our_value / their_value if rate else their_value / our_value), 1)


if __name__ == "__main__":
    args = options(
        __doc__,
        count=(100, "stacks created one at a time"),
        stacks=(10_000, "stacks in one backend"),
        cli_count=(4, "stacks through the Automation API"),
    )
    publish("engine", measure(args), TARGETS)
