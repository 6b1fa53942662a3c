"""`make bench-support`: what one customer's question costs as the platform and the customer's history grow.

Each question is asked through HTTP, the client and the CLI. A figure is the least CPU time of several
requests, because background tasks add to some. The control plane's is net of its idle use. It needs Linux.
A deployment of 3,000 files and an invocation with 1 MB compare those ways for large inputs.
"""

import asyncio
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import urllib3

from benchmarks.main import Bench, with_platform
from benchmarks.measure import Measured, options, publish
from kn_lambda import Client
from local.api_tokens import tokens_file
from local.processes import SERVICE

GROWTH: Final = 10
TARGETS: Final = {
    "log_search_growth": "<= 1.5",
    "event_growth": "<= 1.5",
    "dlq_cli_to_http": "<= 1.5",
    "deploy_cli_to_client": "<= 2",
    "invoke_client_to_http": "<= 2",
}
_SAMPLES: Final = {"http": 11, "client": 5, "cli": 5}
_SETTLE_SECONDS: Final = 3
_EVENT: Final = "block-1"
_CODE: Final = """def handler(event):
    for number in range(event["lines"]):
        print("transfer", number, "of", event["id"])
    if event["fails"]:
        raise KeyError("amount")
"""


class Question(NamedTuple):
    """One request in its three forms."""

    path: str
    expected: str
    """A text that every form of the answer contains."""
    words: Sequence[str]
    call: Callable[[Client], object]


ABOUT_A_TENANT: Final = {
    "log_search": Question(
        f"/logs?third_party_id=acme&parser_id=parser&event_id={_EVENT}",
        f"of {_EVENT}",
        ("logs", "acme/parser", "--event", _EVENT),
        lambda client: client.get_logs("acme/parser", event_id=_EVENT),
    ),
    "event": Question(
        f"/event-status?third_party_id=acme&event_id={_EVENT}",
        "KeyError",
        ("runs", "show", _EVENT, "--tenant", "acme"),
        lambda client: client.get_event("acme", _EVENT),
    ),
    "dlq": Question(
        "/api/dlq/letters?third_party_id=acme&count=100",
        _EVENT,
        ("dlq", "ls", "--tenant", "acme"),
        lambda client: client.list_dead_letters("acme/parser"),
    ),
}
ABOUT_A_HISTORY: Final = {
    "log_tail": Question(
        "/functions/busy/parser/logs?tail=100",
        "transfer",
        ("logs", "busy/parser", "--tail", "100"),
        lambda client: client.get_logs("busy/parser", tail=100),
    ),
    "runs_page": Question(
        "/runs?third_party_id=busy&parser_id=parser&all=true&limit=20",
        "succeeded",
        ("runs", "ls", "busy/parser", "--all"),
        lambda client: client.list_runs("busy/parser", limit=20),
    ),
}


class Desk:
    """Fills one platform, and measures requests to it. Its methods block."""

    def __init__(self, bench: Bench) -> None:
        self._url, self._token = bench.addresses.service, tokens_file(bench.addresses).read_text().split()[0]
        self.client = Client(self._url, self._token)
        self._http = urllib3.PoolManager(headers={"Authorization": f"Bearer {self._token}"})
        # The CPU clock of another process, as clock_getcpuclockid(3) makes it. /proc has only hundredths.
        self._service_clock = (~bench.session.pids[SERVICE] << 3) | 2

    def deploy(self, tenants: Iterable[str]) -> None:
        """Give each tenant a function that subscribes to blocks."""
        # Instances keep running, so that the same logs are read in both measurements.
        spec = {"on": ["block.mined"], "scaling": {"minReplicas": 1}}
        with ThreadPoolExecutor(4) as threads:
            names = (f"{tenant}/parser" for tenant in tenants)
            list(threads.map(partial(self.client.deploy, code=_CODE, spec=spec), names))

    def send(self, tenants: Sequence[str], blocks: range, lines: int, fails_every: int) -> None:
        """Publish blocks, and wait until each tenant has processed the last one."""
        for tenant in tenants:
            for number in blocks:
                block = {"id": f"block-{number}", "lines": lines, "fails": number % fails_every == 1}
                self.client.publish("block.mined", block, tenant=tenant, id=f"block-{number}")
        for tenant in tenants:
            while f'"block-{blocks[-1]}"' not in self.get(
                f"/runs?third_party_id={tenant}&all=true&limit=100"
            ):
                time.sleep(0.2)
        time.sleep(_SETTLE_SECONDS)

    def get(self, path: str) -> str:
        """Return the body of a successful response."""
        response = self._http.request("GET", self._url + path)
        assert response.status == 200, response.data
        return response.data.decode()

    def post(self, path: str, value: object) -> Any:
        """Send a value as JSON, and return the parsed body of a successful response."""
        response = self._http.request("POST", self._url + path, json=value)
        assert response.status == 200, response.data
        return response.json()

    def run_cli(self, *words: str) -> str:
        """Return the output of a successful command."""
        variables = {**os.environ, "KN_LAMBDA_SERVER": self._url, "KN_LAMBDA_TOKEN": self._token}
        command = [sys.executable, "-m", "kn_lambda", *words]
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=True).stdout

    def measure(self, work: Callable[[], object], samples: int) -> dict[str, float]:
        """Return the CPU milliseconds of the caller, with its child processes, and of the control plane."""
        caller, busy, idle = list[float](), list[float](), list[float]()
        for _ in range(samples):
            began, own, service = time.monotonic(), _read_own_cpu(), time.clock_gettime(self._service_clock)
            work()
            busy.append((paused := time.clock_gettime(self._service_clock)) - service)
            caller.append(_read_own_cpu() - own)
            time.sleep(time.monotonic() - began)
            idle.append(time.clock_gettime(self._service_clock) - paused)
        return {"caller": round(min(caller) * 1000, 1), "service": round((min(busy) - min(idle)) * 1000, 1)}

    def ask(self, questions: Mapping[str, Question], ways: Iterable[str]) -> dict[str, dict[str, Any]]:
        """Return the costs of questions, by their name and the way of asking."""
        costs: dict[str, dict[str, Any]] = {name: {} for name in questions}
        for way in ways:
            for name, question in questions.items():
                forms: dict[str, Callable[[], object]] = {
                    "http": partial(self.get, question.path),
                    "client": partial(question.call, self.client),
                    "cli": partial(self.run_cli, *question.words),
                }
                assert question.expected in str(answer := forms[way]()), (name, way, answer)
                costs[name][way] = self.measure(forms[way], _SAMPLES[way])
        return costs


def _read_own_cpu() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.thread_time() + children.ru_utime + children.ru_stime


def measure_questions(others: int, desk: Desk) -> Measured:
    """Ask about one tenant beside few and many others, and about a short and a long history."""
    tenants = [f"other-{number}" for number in range(others * GROWTH)]
    desk.deploy(["acme", "busy", *tenants[:others]])
    desk.send(["acme"], range(100), lines=5, fails_every=2)
    desk.send(tenants[:others], range(6), lines=60, fails_every=2)
    desk.send(["busy"], range(50), lines=40, fails_every=50)
    before = desk.ask({**ABOUT_A_TENANT, **ABOUT_A_HISTORY}, ["http"])
    desk.send(["busy"], range(50, 50 * GROWTH), lines=40, fails_every=50)
    after = desk.ask(ABOUT_A_HISTORY, _SAMPLES)
    desk.deploy(tenants[others:])
    desk.send(tenants[others:], range(6), lines=60, fails_every=2)
    after |= desk.ask(ABOUT_A_TENANT, _SAMPLES)

    results: Measured = {"other_tenants": f"{others}, then {len(tenants)}"}
    for name, ways in after.items():
        small, large = before[name]["http"]["service"], ways["http"]["service"]
        results[f"{name}_service_ms"] = {
            "small": small,
            **{way: cost["service"] for way, cost in ways.items()},
        }
        results[f"{name}_caller_ms"] = {way: cost["caller"] for way, cost in ways.items()}
        results[f"{name}_growth"] = round(large / small, 2)
    results["dlq_cli_to_http"] = round(after["dlq"]["cli"]["service"] / after["dlq"]["http"]["service"], 2)
    return results


def measure_large_inputs(desk: Desk) -> Measured:
    """Deploy 3,000 unchanged files with the client and the CLI, and invoke a function with 1 MB."""
    with tempfile.TemporaryDirectory() as root:
        folder = Path(root, "projects", "large")
        for number in range(3000):
            (path := folder / f"package{number // 100}" / f"module{number}.py").parent.mkdir(
                parents=True, exist_ok=True
            )
            functions = (f"def scale{index}(x):\n    return x * {number}\n" for index in range(12))
            path.write_text("import json\nimport requests\n" + "".join(functions))
        (folder / "handler.py").write_text("def handler(event):\n    return event\n")
        desk.client.deploy("large/echo", folder)
        deploy = {
            "client": desk.measure(partial(desk.client.deploy, "large/echo", folder), 3),
            "cli": desk.measure(partial(desk.run_cli, "deploy", str(folder), "--name", "large/echo"), 3),
        }
    payload = [{"id": number, "name": "x" * 20, "amount": number * 1.5} for number in range(17_000)]
    invoke = {
        "http": desk.measure(partial(desk.post, "/functions/large/echo", payload), 7),
        "client": desk.measure(partial(desk.client.invoke, "large/echo", payload), 7),
    }
    return {
        "deploy_caller_ms": {way: cost["caller"] for way, cost in deploy.items()},
        "deploy_cli_to_client": round(deploy["cli"]["caller"] / deploy["client"]["caller"], 2),
        "invoke_caller_ms": {way: cost["caller"] for way, cost in invoke.items()},
        "invoke_client_to_http": round(invoke["client"]["caller"] / invoke["http"]["caller"], 2),
    }


async def measure_support(others: int, bench: Bench) -> Measured:
    """Run the blocking measurements beside the event loop that supervises the platform."""
    await bench.session.wait_for_dead_letter_api()
    desk = Desk(bench)
    large_inputs = await asyncio.to_thread(measure_large_inputs, desk)
    await asyncio.to_thread(desk.client.delete, "large/echo")
    return await asyncio.to_thread(measure_questions, others, desk) | large_inputs


if __name__ == "__main__":
    others = options(__doc__, others=(4, f"other tenants at first; then {GROWTH} times as many")).others
    results = asyncio.run(with_platform((), partial(measure_support, others), dead_letter_api=True))
    publish("support", results, TARGETS)
