"""`make bench-updates`: the time and CPU of one update of a function's stack, with both engines in one run.

Each update changes the image of a function, through the interface that the control plane uses. The engines
take turns, so that other load on the machine affects both alike.
"""

import contextlib
import shutil
import statistics
import tempfile
import time
from collections.abc import Sequence
from typing import Any

from automation.adapters import engine_factory
from automation.ports import DeploymentEngine
from automation.settings import AutomationSettings
from benchmarks.cluster import Cluster, cluster
from benchmarks.measure import cpu_of_processes, options, publish
from components.declarations import Program
from components.engines import AUTOMATION_API, EMBEDDED, ENGINES
from components.function_stack import function_component
from components.manifests.function import FunctionArgs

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
        backend_url=f"file://{folder}",
        kubeconfig=target.kubeconfig,
        registry="registry.test",
        monitor_image="registry.test/monitor:1",
    )
    return engine_factory.create(settings)


def summarize(samples: Sequence[tuple[float, float]]) -> dict[str, float]:
    """Return the medians in milliseconds."""
    wall, cpu = (round(statistics.median(values) * 1000, 1) for values in zip(*samples, strict=True))
    return {"time_ms": wall, "cpu_ms": cpu}


def measure(rounds: int) -> dict[str, Any]:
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
    results = {engine: summarize(values) for engine, values in samples.items()}
    ratios = {key: round(value / results[EMBEDDED][key]) for key, value in results[AUTOMATION_API].items()}
    return {**results, "ratio": {key.removesuffix("_ms"): ratio for key, ratio in ratios.items()}}


if __name__ == "__main__":
    arguments = options(__doc__, rounds=(15, "samples of each engine"))
    if shutil.which("pulumi") is None:
        raise SystemExit("`pulumi` is not on the PATH; install Pulumi's CLI and its Kubernetes plugin")
    publish("function_updates", measure(arguments.rounds), {})
