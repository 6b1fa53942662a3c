"""`make bench-builds`: the overhead of a build. Writes benchmarks/results/builds.json.

A child process assembles and stores a context of 200 MB in 5,000 files, and the context of a typical
function. It uses the local object store, which is another process on the same cores. The real build monitor
runs against the tests' API server and broker. The runtime figures come from benchmarks/runtimes.py and
benchmarks/peers.py.
"""

import argparse
import contextlib
import json
import random
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from automation.adapters.s3 import S3Store
from automation.builds import wrappers
from automation.ports import ObjectLocation
from automation.settings import AutomationSettings
from automation.source import build_context
from automation.source.code import Code
from benchmarks import peers, runtimes
from benchmarks.measure import RESULTS, cpu_seconds, percentiles, publish
from components.settings.storage import StorageSettings
from tests.monitor.build_pod import DIGEST, RUNNING, ApiServer, Broker, Monitor, pod, terminated_state

FILES: Final = 5000
FILE_BYTES: Final = 40_000
SMALL_BYTES: Final = 20_000
SMALL_ROUNDS: Final = 200
REPORTS: Final = 5
CODE, CONTEXTS = "code", "contexts"
TARGETS = {
    "big_context_mb_per_s": ">= 60",
    "big_context_peak_rss_mib": "< 150",
    "monitor_peak_rss_mib": "<= 40",
    "monitor_report_ms": "<= 500",
}

_SERVER: Final = """
import asyncio, json, logging, sys, uvloop
from pathlib import Path
from local.emulator.objectstore.server import ObjectStore

async def main():
    options = json.loads(sys.argv[2])
    if sys.argv[3]:
        logging.basicConfig(filename=sys.argv[3], format="%(message)s", level=logging.INFO)
        options["access_log"] = logging.getLogger("requests")
    server = ObjectStore(Path(sys.argv[1]), **options)
    await server.start()
    print(server.url, flush=True)
    await asyncio.Event().wait()

uvloop.run(main())
"""


def put_sources(root: Path) -> None:
    """Write a large and a small function to the object store. The text compresses like code."""
    rng = random.Random(20261123)
    words = ["".join(rng.choices("abcdefghijklmnopqrstuvwxyz_", k=rng.randint(2, 10))) for _ in range(3000)]
    for number in range(FILES):
        file = root / CODE / "big" / f"d{number // 100:02}" / f"f{number:04}.py"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(_text(rng, words, FILE_BYTES))
    (root / CODE / "big" / "parser.py").write_bytes(b"def handler(event): ...\n")
    small = root / CODE / "small" / "parser.py"
    small.parent.mkdir()
    small.write_bytes(_text(rng, words, SMALL_BYTES))
    (root / CONTEXTS).mkdir()


def _text(rng: random.Random, words: Sequence[str], size: int) -> bytes:
    return " ".join(rng.choices(words, k=size // 4)).encode()[:size]


@contextlib.contextmanager
def object_store(root: Path, requests: Path | None = None, **options: str) -> Iterator[tuple[str, int]]:
    """Run the local object store in a child process, and yield its URL and process ID.

    Each request is logged to the file `requests`.
    """
    command = [sys.executable, "-c", _SERVER, str(root), json.dumps(options), str(requests or "")]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    try:
        assert process.stdout is not None
        yield process.stdout.readline().strip(), process.pid
    finally:
        process.terminate()
        process.communicate()


def measure_in_child(part: str, url: str) -> dict[str, float]:
    """Return the measurements of one part, made in a new process."""
    command = [sys.executable, "-m", "benchmarks.builds", "--part", part, "--storage", url]
    process = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True)
    return dict(json.loads(process.stdout))


class ContextBuilder:
    """Assembles and stores build contexts as the control plane does for build.start."""

    def __init__(self, url: str) -> None:
        settings = AutomationSettings(
            environment="local",
            backend_url="file:///nowhere",
            registry="registry.test",
            monitor_image="monitor",
            storage=StorageSettings(endpoint=url),
            access_key_id="local",
            secret_access_key="local-secret",
            source_bucket=CODE,
            context_bucket=CONTEXTS,
        )
        self._settings = settings
        self._wrappers = wrappers.read_wrappers(settings.runtimes_folder)
        self.store = S3Store(settings)

    def make(self, parser: str) -> int:
        """Assemble and store a function's context. Return the size of its code in bytes."""
        code = self.store.read(ObjectLocation(bucket=CODE, key=f"{parser}/"))
        context = self._assemble(code)
        with context.archive:
            self.store.put_context(f"build-context/{parser}/context.tar.gz", context.archive)
        return sum(code.sizes.values())

    def _assemble(self, code: Code) -> build_context.BuildContext:
        detected = build_context.detect(code)
        runtime = build_context.Runtime(
            wrapper=self._wrappers[detected.language.name],
            tools=self._settings.toolchain(detected.language, None),
        )
        return build_context.assemble(code, runtime, detected)


def measure_large_context(url: str) -> dict[str, float]:
    """Return speed, CPU time and peak memory of the context of 200 MB."""
    builder = ContextBuilder(url)
    # Warm up. S3 computes hashes at upload. The local store hashes files in its folder on first use, which
    # takes half a second for 200 MB.
    builder.store.read(ObjectLocation(bucket=CODE, key="big/"))
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    began, cpu = time.perf_counter(), time.process_time()
    size = builder.make("big")
    seconds, cpu = time.perf_counter() - began, time.process_time() - cpu
    builder.store.close()
    return {
        "big_context_mb_per_s": round(size / 1e6 / seconds, 1),
        "big_context_mb_per_cpu_s": round(size / 1e6 / cpu, 1),
        "big_context_cpu_s": round(cpu, 2),
        "big_context_peak_rss_mib": round(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024, 1),
        "big_context_rss_before_mib": round(before, 1),
    }


def measure_small_context(url: str) -> dict[str, Any]:
    """Return the duration and CPU time of a typical function's context."""
    builder = ContextBuilder(url)
    builder.make("small")
    cpu, seconds = time.process_time(), []
    for _ in range(SMALL_ROUNDS):
        began = time.perf_counter()
        builder.make("small")
        seconds.append(time.perf_counter() - began)
    cpu = time.process_time() - cpu
    builder.store.close()
    return {
        "small_context_ms": percentiles(seconds),
        "small_context_cpu_ms": round(cpu / SMALL_ROUNDS * 1000, 2),
    }


def measure_monitor(folder: Path) -> dict[str, float]:
    """Return the monitor's peak memory, and the time from a container's end to the broker's receipt."""
    runs = [_measure_report(folder) for _ in range(REPORTS)]
    return {
        "monitor_peak_rss_mib": round(max(memory for memory, _ in runs), 1),
        "monitor_report_ms": round(statistics.median(seconds for _, seconds in runs) * 1000, 1),
        "monitor_report_slowest_ms": round(max(seconds for _, seconds in runs) * 1000, 1),
    }


def _measure_report(folder: Path) -> tuple[float, float]:
    token = folder / "token"
    token.write_text("secret-1\n")
    api, broker = ApiServer(), Broker()
    api.pod = pod(running=RUNNING)
    process = Monitor(_monitor_environment(api.url, broker.url, token))
    try:
        api.wait_for_reads(3)
        began = time.monotonic()
        api.pod = pod(terminated=terminated_state(0, message=DIGEST))
        broker.wait_for_tries(1)
        seconds, memory = broker.tries[0] - began, process.peak_memory_mib()
        process.exit_status()
    finally:
        process.close()
        api.close()
        broker.close()
    return memory, seconds


def _monitor_environment(api: str, broker: str, token: Path) -> dict[str, str]:
    return {
        "BUILD_JOB_NAME": "kaniko-build-acme-p1",
        "THIRD_PARTY_ID": "acme",
        "PARSER_ID": "p1",
        "IMAGE_URI": "registry.example/knative-lambdas:acme-p1-12345678",
        "BUILD_ID": "b-1",
        "CONTENT_HASH": "c" * 64,
        "BROKER_URL": f"{broker}/knative-lambda-local/knative-lambda-broker-local",
        "POD_NAME": "kaniko-build-acme-p1-x",
        "POD_NAMESPACE": "knative-lambda-local",
        "KUBE_TOKEN_FILE": str(token),
        "KUBERNETES_API_URL": api,
    }


def measure() -> dict[str, Any]:
    """Return all results except those of the runtimes."""
    with tempfile.TemporaryDirectory(prefix="bench-builds-") as folder:
        root = Path(folder) / "buckets"
        put_sources(root)
        with object_store(root) as (url, store):
            before = cpu_seconds(store)
            contexts: dict[str, Any] = measure_in_child("big", url)
            contexts["big_context_store_cpu_s"] = round(cpu_seconds(store) - before, 2)
            contexts |= measure_in_child("small", url)
        return {**contexts, **measure_monitor(Path(folder))}


def main() -> int:
    """Run all measurements, then print and save the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--part", choices=("big", "small"), help="measure this in this process, print JSON")
    parser.add_argument("--storage", default="", help="URL of the object store, with --part")
    parser.add_argument("--without-runtimes", action="store_true", help="keep the runtimes' figures")
    options = parser.parse_args()
    if options.part:
        print(
            json.dumps(
                {"big": measure_large_context, "small": measure_small_context}[options.part](options.storage)
            )
        )
        return 0
    file = RESULTS / "builds.json"
    previous = json.loads(file.read_text()) if file.exists() else {}
    publish("builds", measure(), TARGETS)
    for part, module in (("runtimes", runtimes), ("peers", peers)):
        results = previous.get(part, {})
        if not options.without_runtimes:
            results = module.measure()
            module.show(results)
        runtimes.save_results(part, results)
    return 0


if __name__ == "__main__":
    sys.exit(main())
