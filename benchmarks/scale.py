"""Measures the cost of an idle environment, and how it grows with the number of functions.

State is in the bucket, as on a cluster, and the platform logs each request. The control plane's periodic
tasks run in this process, and their cost is extrapolated to one hour. The functions are copies of one
deployed function. They have their own stacks and share its cluster objects.
"""

import asyncio
import json
import os
import re
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Final
from urllib.parse import quote

from automation.app import Automation
from automation.assembly import create
from automation.events.model import FunctionId
from automation.functions import serialization
from automation.functions.serialization import RECORD
from automation.periodic.periodic_tasks import PeriodicTask
from benchmarks.main import UNLIMITED, Bench, with_platform
from benchmarks.measure import Measured, cpu_seconds, rss_mib, wait_until_idle
from components import naming
from kn_common.ports import reserve_port
from local.deploy import TENANT
from local.emulator.addresses import CONTEXT_BUCKET, Addresses
from local.emulator.ports import Ports
from local.processes import PLATFORM, SERVICE, Session
from local.settings import service_environment
from service.config.settings import read

TARGETS: Final = {
    "requests_per_hour_10000": "as with 100, but for a LIST of the bucket for each 500 functions",
    "idle_10000": "less than 200 MiB",
}
TENANTS: Final = 20
STATES: Final = "states"
_IDLE_SECONDS: Final = 30.0
_LOG_SECONDS: Final = 0.1
"""The maximum delay between a response and its log line."""
_REPLICA: Final = "scale"
_TEMPLATE: Final = "hello"
_LISTS: Final = {
    "probe": "/readyz",
    "page": "/functions?limit=30",
    "console": "/console",
    "third_party": "/functions?third_party_id=party7",
    "phase": "/functions?phase=failed",
    "all_of_phase": "/functions?phase=failed",
    "plans": "/plans",
}
"""The list requests to measure. Names that start with `all` fetch every page."""
_REQUEST: Final = re.compile(r'requests\.(api|storage) .*?"([A-Z]+) (\S+) HTTP')
_OBJECT: Final = re.compile(r"/namespaces/[^/]+/[^/]+/")

Requests = Counter[str]


class RequestCounter:
    """Counts the requests that the platform has logged."""

    def __init__(self, session: Session) -> None:
        self._log = session.log(PLATFORM).open(errors="replace")
        self.count_new()

    def count_new(self) -> Requests:
        """Return the requests since the last call, by kind."""
        time.sleep(_LOG_SECONDS)
        return Counter(_kind(*match.groups()) for line in self._log if (match := _REQUEST.search(line)))


def _kind(server: str, method: str, target: str) -> str:
    path, _, query = target.partition("?")
    if server == "storage":
        return f"bucket {'LIST' if 'list-type' in query else method}"
    return f"api {method if method != 'GET' or _OBJECT.search(path) else 'LIST'}"


async def scale(sizes: Sequence[int]) -> Measured:
    """Measure environments of each size, one after the other on one platform."""
    with states_in_bucket() as (settings, ports):
        settings |= {"DRIFT_CHECKS_PER_MINUTE": "30"}
        return await with_platform(("--log-requests",), partial(_measure, sizes, settings), settings, ports)


@contextmanager
def states_in_bucket() -> Iterator[tuple[dict[str, str], Ports]]:
    """Yield control plane settings that store state in the platform's bucket, and the ports."""
    with reserve_port() as storage:  # the settings need the storage's port before it starts
        settings = {
            **UNLIMITED,
            "PULUMI_BACKEND_URL": f"s3://{CONTEXT_BUCKET}/{STATES}?endpoint=http://127.0.0.1:{storage}"
            "&use_path_style=true&region=local",
        }
        yield settings, Ports(storage=storage)


async def _measure(sizes: Sequence[int], settings: Mapping[str, str], bench: Bench) -> Measured:
    async with bench.example() as (deployment, _):
        await deployment.call()
    counter = RequestCounter(bench.session)
    os.environ |= settings  # boto3 looks for credentials there
    await bench.session.stop_replica(SERVICE)
    automation = create(read(service_environment(bench.addresses, 0) | dict(settings)).automation)
    results, existing = Measured(), 1
    try:
        for task in automation.periodic_tasks.tasks:  # until the template's rollout is over, and recorded
            await asyncio.sleep(1)
            await _measure_task(task, counter)
        for size in sizes:
            await asyncio.to_thread(_copy_functions, bench.addresses, range(existing, size))
            existing, measurements = (
                size,
                await _measure_idle(automation, counter) | await _measure_replica(bench, counter),
            )
            results |= {f"{name}_{size}": value for name, value in measurements.items()}
    finally:
        await automation.close(1)
    return results


async def _measure_idle(automation: Automation, counter: RequestCounter) -> Measured:
    """Run each periodic task twice, and extrapolate the second run to one hour."""
    hourly, cpu, by_task = Requests(), 0.0, {}
    for task in automation.periodic_tasks.tasks:
        began = time.monotonic()
        first, _ = await _measure_task(task, counter)
        if task.name == "drift":
            await asyncio.sleep(task.seconds)
        elapsed = time.monotonic() - began  # the number of due drift checks depends on this
        requests, seconds = await _measure_task(task, counter)
        times = 3600 / max(elapsed if task.name == "drift" else 0, task.seconds)
        by_task[task.name] = {"first": first, "next": requests, "cpu_ms": round(seconds * 1000, 1)}
        cpu += seconds * times
        hourly.update({kind: round(count * times) for kind, count in requests.items()})
    return {
        "rounds": by_task,
        "requests_per_hour": dict(sorted(hourly.items())),
        "rounds_cpu_s_per_hour": round(cpu, 1),
    }


async def _measure_task(task: PeriodicTask, counter: RequestCounter) -> tuple[Requests, float]:
    """Run a task once. Return its requests and CPU seconds."""
    counter.count_new()
    began = time.process_time()
    await asyncio.to_thread(task.run_once, lambda: False)
    return counter.count_new(), time.process_time() - began


async def _measure_replica(bench: Bench, counter: RequestCounter) -> Measured:
    """Start a replica, and measure the cost of its startup, list requests and idle time."""
    addresses = await bench.session.start_replica(_REPLICA)
    pid = bench.session.pids[_REPLICA]
    await wait_until_idle(pid)
    results: Measured = {"start": {**counter.count_new(), "cpu_s": round(cpu_seconds(pid), 1)}}

    for name, path in _LISTS.items():
        costs = []
        for _ in range(2):
            counter.count_new()
            before, after, pages = cpu_seconds(pid), "", 0
            while pages == 0 or after:
                page = await bench.get(
                    f"{path}&continue={quote(after)}" if after else path, addresses.service
                )
                after = page.get("continue") if name.startswith("all") else ""
                pages += 1
            cpu_ms = round((cpu_seconds(pid) - before) * 1000)
            costs.append({"pages": pages, **counter.count_new(), "cpu_ms": cpu_ms})
        results[name] = dict(zip(("first", "next"), costs, strict=True))
    before = cpu_seconds(pid)
    await asyncio.sleep(_IDLE_SECONDS)
    results["idle"] = {
        **counter.count_new(),
        "seconds": _IDLE_SECONDS,
        "cpu_ms": round((cpu_seconds(pid) - before) * 1000),
        "mib": rss_mib(pid),
    }
    await bench.session.stop_replica(_REPLICA)
    return results


def _copy_functions(addresses: Addresses, numbers: range) -> None:
    """Create functions whose stacks are copies of the template's and refer to its objects."""
    stacks = addresses.buckets / CONTEXT_BUCKET / STATES / ".pulumi" / "stacks"
    template = naming.stack_name(TENANT, _TEMPLATE)
    (original,) = stacks.glob(f"*/{template}.json")
    checkpoint = json.loads(original.read_text())
    (outputs,) = (
        resource["outputs"]
        for resource in checkpoint["checkpoint"]["latest"]["resources"]
        if RECORD in resource.get("outputs", {})
    )
    state = replace(serialization.loads(outputs[RECORD]), outbox=())  # do not copy the template's events
    for number in numbers:
        function = FunctionId(f"party{number % TENANTS}", f"copy-{number}")
        stack = naming.stack_name(function.third_party_id, function.parser_id)
        outputs[RECORD] = serialization.dumps(replace(state, function=function))
        copy = original.with_name(f"{stack}.json")
        copy.write_text(json.dumps(checkpoint).replace(template, stack))
        copy.with_name(f"{stack}.json.bak").write_text("{}")  # it is listed, and not read
