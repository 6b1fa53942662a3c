"""Records invocations in real runtimes and replays them, without a platform."""

import contextlib
import datetime
import gzip
import itertools
import json
import shutil
import socket
import uuid
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from automation.events.model import FunctionId
from automation.jobs.replay_test_watcher import replay_request
from automation.runs.invocation_records import InvocationRecord, merge_invocations, parse_sample
from components.manifests.invocation_history import MASKED, VARIABLE, HistorySettings
from monitor.trial import caller
from tests.runtimes.process import FunctionProcess
from tests.runtimes.record_server import record_server
from tests.runtimes.toolchains import toolchains

FUNCTIONS = Path(__file__).with_name("functions")
STATEFUL_FUNCTIONS = ("cached", "ticket")
"""Functions whose responses depend on earlier invocations."""
KEY = "a-key-of-the-bank"
Change = Sequence[Sequence[str]] | Mapping[str, str]
"""Pairs of source text and its replacement, or environment variables."""


class Workbench:
    """Runs the functions in FUNCTIONS by name. `shop-go` is `order-go` with a bank."""

    def __init__(self, folder: Path, bank: str) -> None:
        self._folder, self._bank, self._runtimes = folder, bank, toolchains(folder)
        self._closed_port = socket.socket()
        self._closed_port.bind(("127.0.0.1", 0))
        self.nobody = self._closed_port.getsockname()[1]
        """A port on which no server listens."""
        self._old: dict[tuple[str, int], list[FunctionProcess]] = {}

    def close(self) -> None:
        """Stop all running functions."""
        self._closed_port.close()
        for process in itertools.chain(*self._old.values()):
            process.close()

    def missing(self, name: str) -> str:
        """Return why a function cannot run here, or an empty string if it can."""
        return self._runtime(name).missing()

    def start(self, name: str, change: Change = (), **variables: str) -> FunctionProcess:
        """Start a function, and do not wait for it."""
        source = FUNCTIONS / name.replace("shop-go", "order-go")
        if isinstance(change, Mapping):
            variables |= change
        elif change:
            source = Path(shutil.copytree(source, self._folder / uuid.uuid4().hex))
            (file,) = source.glob("parser.*")
            for before, after in change:
                assert before in file.read_text(), before
                file.write_text(file.read_text().replace(before, after))
        defaults = (
            {"BANK": self._bank, "KEY": KEY} if name.startswith("shop") else {"MAIL_PORT": str(self.nobody)}
        )
        return self._runtime(name).start_folder(source, defaults | variables)

    def kept(
        self, name: str, events: Sequence[Any], keeping: HistorySettings, **variables: str
    ) -> list[InvocationRecord]:
        """Invoke a function with events, and return the recorded invocations, oldest first."""
        environment = {"K_REVISION": "r", **keeping.variables(["KEY"]), **variables}
        with (
            record_server() as server,
            contextlib.closing(self.start(name, **environment, **server.variables)) as function,
        ):
            function.started()
            for number, event in enumerate(events):
                function.send(event, ce_id=f"e{number}", ce_subject=f"order {number}")
            function.stop()
        samples = [
            invocation
            for sample in server.records("samples")
            for invocation in parse_sample(sample, sample["mask"], 1)
        ]
        invocations = merge_invocations(
            samples, HistorySettings(), datetime.datetime.now(datetime.UTC), datetime.timedelta(days=7)
        )
        return sorted(invocations, key=lambda call: int(call.event.id[1:]))

    def report(
        self, name: str, calls: Sequence[InvocationRecord], change: Change = (), *, is_seeded: bool = False
    ) -> dict[str, Any]:
        """Replay invocations against a changed function, with the variables of a replay test pod.

        The old code keeps running for the next replay test of the same function and invocations. With
        `is_seeded`, all three processes are new, and each gets its own fixed RANDOM_SEED.
        """
        requests, file = (
            [replay_request(call, FunctionId("a", "b")) for call in calls],
            self._folder / "calls.gz",
        )
        file.write_bytes(gzip.compress(json.dumps(requests).encode()))
        environment = {
            "KNATIVE_LAMBDA_TRIAL": str(file),
            VARIABLE: "false",
            "LOG_LEVEL": "debug",
            "KEY": MASKED,
        }

        def start(role: str, hash_seed: str, change: Change = ()) -> FunctionProcess:
            seed = {"RANDOM_SEED": role} if is_seeded else {}
            return self.start(name, change, PYTHONHASHSEED=hash_seed, **seed, **environment)

        if is_seeded or name in STATEFUL_FUNCTIONS or (name, len(calls)) not in self._old:
            for process in itertools.chain(*self._old.values()):
                process.close()
            self._old = {(name, len(calls)): [start("old", "1"), start("again", "2")]}
        with contextlib.closing(start("new", "1", change)) as new:
            ports = [
                getattr(process, "port", 0) or process.started().port
                for process in (*self._old[name, len(calls)], new)
            ]
            return caller.run_replay_test(requests, [caller.Function("127.0.0.1", port) for port in ports])

    def _runtime(self, name: str) -> Any:
        return self._runtimes[{"js": "nodejs", "go": "go"}.get(name.rpartition("-")[2], "python")]


def verdict(report: Mapping[str, Any]) -> str:
    """Return the most severe result in a report."""
    kinds = {call["kind"] for call in report["calls"]} | ({"slower"} if report["slower"] else set())
    return next(
        kind for kind in ("fails", "differs", "unjudged", "slower", "mended", "same") if kind in kinds
    )
