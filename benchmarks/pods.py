"""`make bench-pods`: the CPU time that a replica spends on running function pods.

The pod watch, the log collector and the task for process exits are real, and use HTTP. Another process stands
in for the API server, without TLS. Its pods have the size of Knative's, and each logs two invocations per
second in the Python wrapper's format. The bucket is in memory. The replicas take turns in this process.
"""

import contextlib
import json
import multiprocessing
import tempfile
import time
import tracemalloc
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final

from automation.adapters.kubernetes.function_logs import KubernetesFunctionLogs
from automation.invocations.process_exits import ProcessExits
from automation.logs.log_collector import FunctionLogCollector
from automation.logs.stored_logs import BucketLogStore
from benchmarks import pod_api_server
from benchmarks.measure import Measured, options, publish
from kn_common.system import REAL
from tests.automation.environments import settings
from tests.automation.logs.test_function_logs import state
from tests.automation.memory_stores import MemoryObjects, MemoryScanCursor
from tests.runtimes.python.wrapper_process import Function

TARGET: Final = "less than 2.5 s, a quarter of a core"
_POLLS: Final = 6
"""One minute, in which each pod's lines are stored once."""
_LOOKUPS: Final = 1000


def _capture_wrapper_line() -> str:
    """Return what the Python wrapper logs for an invocation."""
    with tempfile.TemporaryDirectory() as folder:
        function = Function(Path(folder), {"parser.py": "def handler(event):\n    return {}\n"}).started()
        try:
            function.send({"order": 17})
            function.wait_for_record(message="the event was handled")
        finally:
            function.stop()
    return str(next(line for line in function.lines if "was handled" in line)).rstrip("\n")


@contextlib.contextmanager
def _run_api_server(pods: int, line: str) -> Iterator[str]:
    """Yield the kubeconfig of a stand-in with this many pods."""
    context = multiprocessing.get_context("spawn")
    reader, writer = context.Pipe(duplex=False)
    server = context.Process(target=pod_api_server.serve, args=(pods, line, writer))
    server.start()
    try:
        cluster = {"name": "a", "cluster": {"server": reader.recv()}}
        contexts = [{"name": "a", "context": {"cluster": "a", "user": "a"}}]
        users = [{"name": "a", "user": {}}]
        yield json.dumps(
            {"current-context": "a", "contexts": contexts, "clusters": [cluster], "users": users}
        )
    finally:
        server.kill()
        server.join()


def _cpu_seconds(work: Callable[[], object]) -> float:
    began = time.process_time()
    work()
    return time.process_time() - began


@contextlib.contextmanager
def _watch_pods(kubeconfig: str) -> Iterator[KubernetesFunctionLogs]:
    """Yield an adapter whose watch has listed the pods."""
    with contextlib.closing(KubernetesFunctionLogs(settings(kubeconfig=kubeconfig))) as logs:
        while logs._watch.find_pods(None) is None:
            time.sleep(0.05)
        yield logs


def measure_watch(kubeconfig: str) -> Measured:
    """Measure the copy of the pods, and what reads it in every replica."""
    began = time.process_time()
    with _watch_pods(kubeconfig) as logs:
        listing = time.process_time() - began
        exits = _cpu_seconds(partial(ProcessExits(logs.pods).run_once, lambda: False))
        lookups = _cpu_seconds(lambda: [logs.pods(None, pod_api_server.address(0)) for _ in range(_LOOKUPS)])
    tracemalloc.start()
    with _watch_pods(kubeconfig):
        size, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return {
        "first_list_ms": round(listing * 1000),
        "mib": round(size / 2**20, 1),
        "process_exits_ms_per_poll": round(exits * 1000, 1),
        "caller_lookup_us": round(lookups / _LOOKUPS * 1e6, 1),
    }


def measure_logs(kubeconfig: str, replicas: int) -> Measured:
    """Measure the CPU seconds of a poll, in the busiest replica and in all together."""
    store, cursor = BucketLogStore(MemoryObjects()), MemoryScanCursor()
    with contextlib.ExitStack() as stack:
        collectors = [
            FunctionLogCollector(
                stack.enter_context(_watch_pods(kubeconfig)),
                store,
                state,
                cursor,
                REAL.now,
            )
            for _ in range(replicas)
        ]
        for _ in range(3):  # until the shares are settled
            pods = [collector.run_once() for collector in collectors]
        polls = [[_cpu_seconds(collector.run_once) for collector in collectors] for _ in range(_POLLS)]
        flushes = [_cpu_seconds(collector.close) for collector in collectors]
    seconds = [(sum(own) + flush) / _POLLS for *own, flush in zip(*polls, flushes, strict=True)]
    return {"busiest_s": round(max(seconds), 3), "all_s": round(sum(seconds), 3), "pods": pods}


def main() -> None:
    """Measure each size, and publish the results."""
    chosen = options(__doc__, pods=([100, 1000], "running pods"), replicas=([1, 3], "replicas"))
    line, results = _capture_wrapper_line(), Measured()
    for pods in chosen.pods:
        for replicas in chosen.replicas:
            with _run_api_server(pods, line) as kubeconfig:
                results[f"logs_{pods}_pods_{replicas}_replicas"] = measure_logs(kubeconfig, replicas)
        with _run_api_server(pods, line) as kubeconfig:
            results[f"watch_{pods}_pods"] = measure_watch(kubeconfig)
    publish("pods", results, {name: TARGET for name in results if name.startswith("logs")})


if __name__ == "__main__":
    main()
