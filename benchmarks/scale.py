"""What an environment costs while nobody does anything, and how that grows with the number of its functions.

States are in the bucket, as on a cluster, and the platform logs each request. What the service does by itself
is done here once, round by round, in this process: an hour costs each as often as it is due. Functions are
copies of one that was deployed, with stacks of their own and the objects of the first.
"""

import asyncio
import json
import os
import re
import socket
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final
from urllib.parse import quote

from automation.app import Automation
from automation.assembly import create
from automation.events.model import FunctionId
from automation.functions import record
from automation.functions.record import RECORD
from automation.periodic_tasks import PeriodicTask
from benchmarks.main import UNLIMITED, Bench, with_platform
from benchmarks.measure import Measured, calm, cpu_seconds, rss_mib
from components import naming
from emulator.addresses import ACCESS_KEY, CONTEXT_BUCKET, SECRET_KEY, Addresses
from emulator.ports import Ports
from local.deploy import THIRD_PARTY
from local.processes import PLATFORM, SERVICE, Session
from local.settings import service_environment
from service.settings import read

AIMS: Final = {
    "requests_per_hour_10000": "as with 100, but for a LIST of the bucket for each 500 functions",
    "idle_10000": "less than 200 MiB",
}
THIRD_PARTIES: Final = 20
STATES: Final = "states"
_IDLE_SECONDS: Final = 30.0
_LOG_SECONDS: Final = 0.1
"""How long after its answer a request may be logged."""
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
"""What is asked for; of `all` every page."""
_REQUEST: Final = re.compile(r'requests\.(api|storage) .*?"([A-Z]+) (\S+) HTTP')
_OBJECT: Final = re.compile(r"/namespaces/[^/]+/[^/]+/")

Requests = Counter[str]


class Watched:
    """Counts the requests that the platform has logged since the last look."""

    def __init__(self, session: Session) -> None:
        self._log = session.log(PLATFORM).open(errors="replace")
        self.new()

    def new(self) -> Requests:
        """Return them by kind."""
        time.sleep(_LOG_SECONDS)
        return Counter(_kind(*found.groups()) for line in self._log if (found := _REQUEST.search(line)))


def _kind(server: str, method: str, target: str) -> str:
    path, _, query = target.partition("?")
    if server == "storage":
        return f"bucket {'LIST' if 'list-type' in query else method}"
    return f"api {method if method != 'GET' or _OBJECT.search(path) else 'LIST'}"


async def scale(sizes: Sequence[int]) -> Measured:
    """Measure environments of so many functions each, one after the other on one platform."""
    settings, ports = states_in_bucket()
    settings |= {"DRIFT_CHECKS_PER_MINUTE": "30"}
    return await with_platform(("--log-requests",), partial(_measure, sizes, settings), settings, ports)


def states_in_bucket() -> tuple[dict[str, str], Ports]:
    """Return a service's settings for states in the platform's bucket, as on a cluster, and its ports."""
    with socket.socket() as probe:  # the settings name the storage before there is one
        probe.bind(("127.0.0.1", 0))
        storage = probe.getsockname()[1]
    settings = {
        **UNLIMITED,
        "PULUMI_BACKEND_URL": f"s3://{CONTEXT_BUCKET}/{STATES}?endpoint=http://127.0.0.1:{storage}"
        "&use_path_style=true&region=local",
        "AWS_ACCESS_KEY_ID": ACCESS_KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
    }
    return settings, Ports(storage=storage)


async def _measure(sizes: Sequence[int], settings: Mapping[str, str], bench: Bench) -> Measured:
    async with bench.example() as (deployment, _):
        await deployment.call()
    watched = Watched(bench.session)
    os.environ |= settings  # boto3 looks for credentials there
    await bench.session.stop_replica(SERVICE)
    automation = create(read(service_environment(bench.addresses, 0) | dict(settings)).automation)
    results, exist = Measured(), 1
    try:
        for one in automation.periodic_tasks.tasks:  # until the template's rollout is over, and recorded
            await asyncio.sleep(1)
            await _spent(one, watched)
        for size in sizes:
            await asyncio.to_thread(_copy, bench.addresses, range(exist, size))
            exist, found = size, await _idle(automation, watched) | await _service(bench, watched)
            results |= {f"{name}_{size}": value for name, value in found.items()}
    finally:
        await automation.close(1)
    return results


async def _idle(automation: Automation, watched: Watched) -> Measured:
    """Do twice what is done by itself, and reckon an hour of it from the second time."""
    hourly, cpu, each = Requests(), 0.0, {}
    for one in automation.periodic_tasks.tasks:
        began = time.monotonic()
        first, _ = await _spent(one, watched)
        if one.name == "drift":
            await asyncio.sleep(one.seconds)
        passed = time.monotonic() - began  # as many looks for drift are due
        requests, seconds = await _spent(one, watched)
        times = 3600 / max(passed if one.name == "drift" else 0, one.seconds)
        each[one.name] = {"first": first, "next": requests, "cpu_ms": round(seconds * 1000, 1)}
        cpu += seconds * times
        hourly.update({kind: round(count * times) for kind, count in requests.items()})
    return {
        "rounds": each,
        "requests_per_hour": dict(sorted(hourly.items())),
        "rounds_cpu_s_per_hour": round(cpu, 1),
    }


async def _spent(one: PeriodicTask, watched: Watched) -> tuple[Requests, float]:
    """Do something once; return its requests and CPU seconds."""
    watched.new()
    began = time.process_time()
    await asyncio.to_thread(one.run_once, lambda: False)
    return watched.new(), time.process_time() - began


async def _service(bench: Bench, watched: Watched) -> Measured:
    """Start a service; measure how it begins, what its lists cost, and how it idles."""
    addresses = await bench.session.start_replica(_REPLICA)
    pid = bench.session.pids[_REPLICA]
    await calm(pid)
    results: Measured = {"start": {**watched.new(), "cpu_s": round(cpu_seconds(pid), 1)}}

    for name, path in _LISTS.items():
        costs = []
        for _ in range(2):
            watched.new()
            before, after, pages = cpu_seconds(pid), "", 0
            while pages == 0 or after:
                page = await bench.get(
                    f"{path}&continue={quote(after)}" if after else path, addresses.service
                )
                after = page.get("continue") if name.startswith("all") else ""
                pages += 1
            spent = round((cpu_seconds(pid) - before) * 1000)
            costs.append({"pages": pages, **watched.new(), "cpu_ms": spent})
        results[name] = dict(zip(("first", "next"), costs, strict=True))
    before = cpu_seconds(pid)
    await asyncio.sleep(_IDLE_SECONDS)
    results["idle"] = {
        **watched.new(),
        "seconds": _IDLE_SECONDS,
        "cpu_ms": round((cpu_seconds(pid) - before) * 1000),
        "mib": rss_mib(pid),
    }
    await bench.session.stop_replica(_REPLICA)
    return results


def _copy(addresses: Addresses, numbers: range) -> None:
    """Make functions whose stacks hold what the template's holds, with its objects in the cluster."""
    stacks = addresses.buckets / CONTEXT_BUCKET / STATES / ".pulumi" / "stacks"
    template = naming.stack_name(THIRD_PARTY, _TEMPLATE)
    (original,) = stacks.glob(f"*/{template}.json")
    checkpoint = json.loads(original.read_text())
    (outputs,) = (
        resource["outputs"]
        for resource in checkpoint["checkpoint"]["latest"]["resources"]
        if RECORD in resource.get("outputs", {})
    )
    state = replace(record.loads(outputs[RECORD]), outbox=())  # its events are its own
    for number in numbers:
        function = FunctionId(f"party{number % THIRD_PARTIES}", f"copy-{number}")
        stack = naming.stack_name(function.third_party_id, function.parser_id)
        outputs[RECORD] = record.dumps(replace(state, function=function))
        copy = original.with_name(f"{stack}.json")
        copy.write_text(json.dumps(checkpoint).replace(template, stack))
        copy.with_name(f"{stack}.json.bak").write_text("{}")  # it is listed, and not read
