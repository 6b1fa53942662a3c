"""`make bench-updates`: the time and CPU of one update of a function's stack, with both engines in one run.

Each update changes the image of a function, through the interface that the control plane uses. The engines
take turns, so that other load on the machine affects both alike. Then each engine creates and updates many
functions at once, which gives its throughput and peak memory.
"""

import contextlib
import shutil
import statistics
import tempfile
import time
from collections.abc import Sequence
from concurrent import futures
from pathlib import Path
from typing import Any

import psutil

from automation.adapters import engine_factory
from automation.ports import DeploymentEngine
from automation.settings import AutomationSettings
from benchmarks.cluster import Cluster, cluster
from benchmarks.measure import cpu_of_processes, options, publish
from components.constants.engines import AUTOMATION_API, EMBEDDED, ENGINES
from components.manifests.function import FunctionArgs
from components.resources.declarations import Program
from components.resources.function_stack import function_component

BATCH_SIZES = {EMBEDDED: 20, AUTOMATION_API: 1}
"""Updates in one sample. The kernel counts CPU time in ticks of 10 ms, too coarse for one built-in update."""


class Function:
    """A function whose stack one engine updates."""

    def __init__(self, stacks: DeploymentEngine, name: str, namespace: str) -> None:
        self._stacks, self._name, self._namespace = stacks, name, namespace
        self._version, self._number = "", 0

    def deploy(self) -> None:
        """Deploy the next image."""
        self._number += 1
        image = f"registry.test/functions:{self._number}"
        args = FunctionArgs(
            function_name=self._name,
            namespace=self._namespace,
            third_party_id="bench",
            parser_id=self._name,
            image=image,
            broker="default",
            broker_url="http://broker.test",
        )
        program = Program(components=(function_component("function", args),), outputs={"image": image})
        self._version = self._stacks.up(self._name, program, expect=self._version, message="bench").version

    def sample(self, updates: int) -> tuple[float, float]:
        """Return the wall-clock seconds and the CPU seconds, including child processes, of one update."""
        cpu_before, started = cpu_of_processes()["engine"], time.perf_counter()
        for _ in range(updates):
            self.deploy()
        seconds = time.perf_counter() - started
        return seconds / updates, (cpu_of_processes()["engine"] - cpu_before) / updates


def create_engine(engine: str, target: Cluster, folder: str) -> DeploymentEngine:
    settings = AutomationSettings(
        environment="dev",
        engine=engine,
        backend_url=Path(folder).as_uri(),
        kubeconfig=target.kubeconfig,
        registry="registry.test",
        monitor_image="registry.test/monitor:1",
    )
    return engine_factory.create(settings)


def summarize(samples: Sequence[tuple[float, float]]) -> dict[str, float]:
    """Return the medians in milliseconds."""
    wall, cpu = (round(statistics.median(values) * 1000, 1) for values in zip(*samples, strict=True))
    return {"time_ms": wall, "cpu_ms": cpu}


def read_memory_mib() -> float:
    """Return the anonymous memory of this process and its children. The kernel can reclaim mapped files."""
    total = 0
    for process in (psutil.Process(), *psutil.Process().children(recursive=True)):
        with contextlib.suppress(psutil.NoSuchProcess):
            memory = process.memory_info()
            total += memory.rss - getattr(memory, "shared", 0)
    return total / 2**20


def measure_burst(engine: str, target: Cluster, count: int) -> dict[str, float]:
    """Create `count` functions at once, and then update all of them at once."""
    results, peak = {}, 0.0
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        stacks = create_engine(engine, target, folder)
        cleanup.callback(stacks.close, 0)
        threads = cleanup.enter_context(futures.ThreadPoolExecutor(count))
        functions = [Function(stacks, f"{engine}-{number}", target.namespace) for number in range(count)]
        for key in ("creates_per_second", "updates_per_second"):
            started = time.perf_counter()
            updates = [threads.submit(function.deploy) for function in functions]
            while futures.wait(updates, timeout=0.1).not_done:
                peak = max(peak, read_memory_mib())
            results[key] = round(count / (time.perf_counter() - started), 2)
            for update in updates:
                update.result()
        return {**results, "peak_mib": round(max(peak, read_memory_mib()))}


def measure(rounds: int, burst: int) -> dict[str, Any]:
    samples: dict[str, list[tuple[float, float]]] = {engine: [] for engine in ENGINES}
    with cluster() as target, tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        functions = {}
        for engine in ENGINES:
            stacks = create_engine(engine, target, folder)
            cleanup.callback(stacks.close, 0)
            functions[engine] = Function(stacks, engine, target.namespace)
            functions[engine].deploy()  # creates the stack, starts the worker and imports the SDK
        for _ in range(rounds):
            for engine, function in functions.items():
                samples[engine].append(function.sample(BATCH_SIZES[engine]))
        cleanup.close()  # An idle worker would count toward the peak memory.
        bursts = {f"{engine}, {burst} at once": measure_burst(engine, target, burst) for engine in ENGINES}
    results = {engine: summarize(values) for engine, values in samples.items()}
    ratios = {key: round(value / results[EMBEDDED][key]) for key, value in results[AUTOMATION_API].items()}
    return {**results, "ratio": {key.removesuffix("_ms"): ratio for key, ratio in ratios.items()}, **bursts}


if __name__ == "__main__":
    arguments = options(
        __doc__, rounds=(15, "samples of each engine"), burst=(20, "simultaneous deployments")
    )
    if shutil.which("pulumi") is None:
        raise SystemExit("`pulumi` is not on the PATH; install Pulumi's CLI and its Kubernetes plugin")
    publish("function_updates", measure(arguments.rounds, arguments.burst), {})
