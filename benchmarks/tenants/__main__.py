"""`make bench-tenants`: the errors and latency of a quiet tenant, with and without an abusive one.

Both use the control plane of the local platform, with its default limits. Each round starts a new platform,
because the abuser leaves hours of work behind, which would slow the next phase without it. Exits with 1 if a
target is missed.
"""

import asyncio
import contextlib
import itertools
import json
import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

import aiohttp
import psutil

from automation.concurrency import large_payloads
from benchmarks.main import Bench, with_platform
from benchmarks.measure import Measured, options, percentiles, publish
from benchmarks.tenants import abuser, api
from benchmarks.tenants.api import Request
from components.settings import tenant_quotas
from local.api_tokens import tokens_file
from local.emulator.addresses import REGISTRY
from local.processes import PLATFORM, ROOT, SERVICE

MAX_P99_RATIO: Final = 3
TARGETS: Final = {"errors": "0", "p99_ratio": f"<= {MAX_P99_RATIO}"}
_QUOTAS: Final = {**dict.fromkeys(tenant_quotas.DEFAULTS), "eventsPerSecond": 200}
"""Only the event rate is limited, so that the abuser reaches the limits behind the other quotas."""
SETTINGS: Final = {"TENANT_QUOTAS": json.dumps({"*": _QUOTAS})}
"""The event rate is that of a new stack. Without other quotas, more of the abuser's work is accepted."""
QUIET: Final = "quiet"
ECHO: Final = f"{QUIET}/echo"
OPERATOR: Final = "revoke_token"
"""The operator's request. Its errors count, but its latency is not part of the quiet tenant's."""
REQUESTS_PER_SECOND: Final = 42
_TIMEOUT_SECONDS: Final = 30
_DEPLOY_SECONDS: Final = 120
_WARM_UP_SECONDS: Final = 2

Operations = Mapping[str, tuple[aiohttp.ClientSession, Callable[[], Request]]]


@dataclass
class Samples:
    """The results of all phases of one kind."""

    seconds: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))
    errors: Counter[str] = field(default_factory=Counter)
    cpu_seconds: Counter[str] = field(default_factory=Counter)

    @property
    def quiet_seconds(self) -> list[float]:
        """The latencies of all requests of the quiet tenant."""
        return [value for name, values in self.seconds.items() if name != OPERATOR for value in values]


async def measure_phase(bench: Bench, operations: Operations, seconds: float, samples: Samples) -> None:
    """Send requests at a fixed rate. A slow response does not delay the next request, which would hide it."""

    async def measure(name: str) -> None:
        http, create_request = operations[name]
        request, began = create_request(), time.perf_counter()
        status, body = await api.send(http, request)
        samples.seconds[name].append(time.perf_counter() - began)
        if not 200 <= status < 300:
            samples.errors[f"{name} {status}"] += 1
            print(f"{name}: {status} {body[:200]!r}", file=sys.stderr)

    start, before = time.monotonic(), {process: bench.cpu(process) for process in (SERVICE, PLATFORM)}
    async with asyncio.TaskGroup() as tasks:
        for number, name in zip(range(int(seconds * REQUESTS_PER_SECOND)), itertools.cycle(operations)):
            await asyncio.sleep(start + number / REQUESTS_PER_SECOND - time.monotonic())
            tasks.create_task(measure(name))
    samples.cpu_seconds.update({process: bench.cpu(process) - used for process, used in before.items()})


@contextlib.asynccontextmanager
async def abusing(settings: Mapping[str, str], responses: Counter[str]) -> AsyncIterator[None]:
    """Run the abuser during a block, and add the responses that it got."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", abuser.__name__, cwd=ROOT, stdin=pipe, stdout=pipe
    )
    assert process.stdin
    assert process.stdout
    try:
        process.stdin.write(f"{json.dumps(settings)}\n".encode())
        assert await process.stdout.readline(), "the abuser did not start"
        yield
    finally:
        process.stdin.close()
        output, _ = await process.communicate()
    responses.update(json.loads(output))


async def require(http: aiohttp.ClientSession, request: Request) -> Any:
    """Return the JSON response to a request that must succeed."""
    status, body = await api.send(http, request)
    assert 200 <= status < 300, (request.path, status, body)
    return json.loads(body)


async def create_token(operator: aiohttp.ClientSession, tenant: str) -> Any:
    """Create a tenant's token, and return its description."""
    body = json.dumps({"name": tenant, "rights": ["deploy"], "tenant": tenant}).encode()
    return await require(operator, Request("POST", "/tokens", body, {"content-type": "application/json"}))


async def deploy(operator: aiohttp.ClientSession, function: str, code: str, **spec: object) -> Any:
    """Deploy a Python function that keeps exactly one pod, and return its description once it is ready."""
    spec |= {"runtime": {"language": "python"}, "source": {"type": "inline", "inline": {"code": code}}}
    await require(
        operator, api.deployment(function, spec | {"scaling": {"minReplicas": 1, "maxReplicas": 1}})
    )
    async with asyncio.timeout(_DEPLOY_SECONDS):
        while (found := await require(operator, Request("GET", f"/functions/{function}")))[
            "phase"
        ] != "ready":
            assert found["phase"] != "failed", found
            await asyncio.sleep(0.5)
    return found


async def prepare(operator: aiohttp.ClientSession) -> dict[str, str]:
    """Deploy the functions of both tenants, and return what the abuser needs to know about its own."""
    await asyncio.gather(
        deploy(operator, ECHO, "def handler(event):\n    return event\n", on=[api.CUSTOM_EVENT]),
        deploy(operator, abuser.SLEEPER, abuser.FUNCTIONS[abuser.SLEEPER], on=[api.CUSTOM_EVENT]),
        deploy(operator, abuser.SPLITTER, abuser.FUNCTIONS[abuser.SPLITTER]),
    )
    async with operator.get(f"/functions/{abuser.SLEEPER}") as response:
        return {"etag": response.headers["etag"], "registry": REGISTRY}


def lower_priority_of_abusers_pods(bench: Bench) -> None:
    """On a cluster, functions have CPU limits and other cores. Here they would compete with the platform."""
    for process in psutil.Process(bench.session.pids[PLATFORM]).children(recursive=True):
        with contextlib.suppress(psutil.Error):
            if abuser.TENANT in process.environ().get("K_SERVICE", ""):
                abuser.lower_priority(process.pid)


async def warm_up(bench: Bench, operations: Operations, quiet: aiohttp.ClientSession) -> None:
    """Start the processes that parse large payloads, open connections and fill caches.

    A replica does that once. The abuser would pay for those starts, and fewer of its requests would run.
    """
    for size_bytes in (large_payloads.SHORT_BYTES, large_payloads.LONG_BYTES):
        await require(quiet, api.event(api.CUSTOM_EVENT, "order", json.dumps("x" * size_bytes).encode()))
    await measure_phase(bench, operations, _WARM_UP_SECONDS, Samples())


async def measure_round(seconds: float, alone: Samples, abused: Samples, bench: Bench) -> Measured:
    """Measure the quiet tenant alone, and then beside the abuser. Return the abuser's responses."""
    url, responses = bench.addresses.service, Counter[str]()
    connect = partial(api.connect, url, timeout_seconds=_TIMEOUT_SECONDS)
    async with connect(tokens_file(bench.addresses).read_text().strip()) as operator:
        quiet_token, abuser_token = [await create_token(operator, name) for name in (QUIET, abuser.TENANT)]
        settings = {"url": url, "token": abuser_token["token"], **await prepare(operator)}
        lower_priority_of_abusers_pods(bench)
        async with connect(quiet_token["token"]) as quiet:
            operations: Operations = {
                "list": (quiet, partial(Request, "GET", "/functions")),
                "describe": (quiet, partial(Request, "GET", f"/functions/{ECHO}")),
                "logs": (quiet, partial(Request, "GET", f"/functions/{ECHO}/logs?tail=20")),
                "upload": (quiet, partial(api.upload, ECHO)),
                "event": (quiet, partial(api.event, api.CUSTOM_EVENT, "order")),
                "invoke": (quiet, partial(api.event, api.INVOKE, ECHO)),
                OPERATOR: (
                    operator,
                    partial(Request, "DELETE", f"/tokens/{abuser_token['id']}?dry_run=true"),
                ),
            }
            await warm_up(bench, operations, quiet)
            await measure_phase(bench, operations, seconds, alone)
            async with abusing(settings, responses):
                await measure_phase(bench, operations, seconds, abused)
    return dict(responses)


def summarize(alone: Samples, abused: Samples, seconds: float) -> Measured:
    """Return the figures of both kinds of phases, each of which lasted for `seconds` in total."""
    ratio = percentiles(abused.quiet_seconds)["p99"] / percentiles(alone.quiet_seconds)["p99"]
    results: Measured = {"errors": (alone.errors + abused.errors).total(), "p99_ratio": round(ratio, 2)}
    for kind, samples in (("alone", alone), ("with_abuser", abused)):
        results[f"{kind}_requests"] = len(samples.quiet_seconds)
        results[f"{kind}_errors"] = dict(samples.errors)
        results[f"{kind}_ms"] = percentiles(samples.quiet_seconds)
        results[f"{kind}_max_ms"] = round(max(samples.quiet_seconds) * 1000)
        results |= {f"{kind}_{name}_ms": percentiles(values) for name, values in samples.seconds.items()}
        results[f"{kind}_cores"] = {
            process: round(used / seconds, 2) for process, used in samples.cpu_seconds.items()
        }
    return results


def find_misses(results: Measured) -> list[str]:
    """Return the targets that were missed. Without the abuser's expensive work, a result means nothing."""
    accepted = {key.split()[0] for key in results["abuser_responses"] if key.split()[1].startswith("2")}
    return [
        *(["errors"] if results["errors"] else []),
        *(["p99_ratio"] if results["p99_ratio"] > MAX_P99_RATIO else []),
        *(f"the abuser's {name} never ran" for name in abuser.EXPENSIVE if name not in accepted),
    ]


def main() -> None:
    """Run the benchmark, publish its results, and exit with 1 if it misses a target."""
    args = options(__doc__, rounds=(2, "pairs of phases"), seconds=(60.0, "duration of a phase"))
    alone, abused, responses = Samples(), Samples(), Counter[str]()
    load_before = os.getloadavg()[0]
    for _ in range(args.rounds):
        work = partial(measure_round, args.seconds, alone, abused)
        responses.update(asyncio.run(with_platform((), work, SETTINGS)))
    results = summarize(alone, abused, args.rounds * args.seconds) | {
        "abuser_responses": dict(sorted(responses.items())),
        "load_average": {"before": round(load_before, 2), "after": round(os.getloadavg()[0], 2)},
    }
    publish("tenants", results, TARGETS)
    if misses := find_misses(results):
        sys.exit(f"missed: {', '.join(misses)}")


if __name__ == "__main__":
    main()
