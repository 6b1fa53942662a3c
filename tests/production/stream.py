"""Sends a steady stream of requests, events and durable runs, and records what becomes of them.

Arrivals are read from the nodes' log folders, so that they survive the failure of a node.
"""

import contextlib
import http.client
import itertools
import json
import re
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from components import naming
from components.manifests.knative import SERVING
from tests.knative.gateway_server import INTERNAL_SERVICE
from tests.production.environment import NAMESPACE, SECONDS, Environment
from tests.support.waiting import eventually

_PERIOD_SECONDS = {"http": 1, "event": 2, "durable": 20}
_RECEIVERS = {"http": (), "event": ("sink", "single"), "durable": ("flow",)}
_HOST = f"{naming.function_name('default', 'front')}.{NAMESPACE}.svc.cluster.local"
_TIMEOUT_SECONDS = 15


@dataclass(frozen=True)
class Request:
    kind: str
    key: str
    sent_at: float
    error: str


class Stream:
    def __init__(self, environment: Environment) -> None:
        gateway = environment.server.call(f"/api/v1/namespaces/{SERVING}/services/{INTERNAL_SERVICE}")
        self._address, self._home = gateway["spec"]["clusterIP"], environment.layout.home
        self._requests: list[Request] = []
        self._arrivals = defaultdict[tuple[str, str], set[float]](set)
        self.started_at = time.time()

    @contextlib.contextmanager
    def sending(self) -> Iterator[None]:
        """Send during the block. Afterwards, every accepted event must arrive."""
        stopped = threading.Event()
        try:
            with ThreadPoolExecutor(2 * _TIMEOUT_SECONDS) as pool:
                loop = pool.submit(self._send_until, stopped, pool)
                try:
                    yield
                finally:
                    stopped.set()
                    loop.result()
            eventually(self._list_missing, SECONDS, until=lambda missing: not missing)
        finally:
            print("", *self._summarize(), sep="\n")  # noqa: T201

    def list_failures(self) -> list[Request]:
        return [request for request in self._requests if request.error]

    def has_recovered(self, seconds: int) -> bool:
        """Return whether the latest requests have all succeeded for this long."""
        failed_at = max((request.sent_at for request in self.list_failures()), default=self.started_at)
        return time.time() - failed_at > seconds + _TIMEOUT_SECONDS

    def count_missing_schedules(self) -> int:
        """Return how many of the minutes that began during the stream have had no invocation."""
        self._read_logs()
        first, last = self.started_at // 60 + 1, time.time() // 60
        times = [min(times) for (_, key), times in self._arrivals.items() if key.startswith("schedule-")]
        return max(0, int(last - first + 1) - sum(at >= first * 60 for at in times))

    def _send_until(self, stopped: threading.Event, pool: ThreadPoolExecutor) -> None:
        for second in itertools.count():
            for kind, period in _PERIOD_SECONDS.items():
                if second % period == 0:
                    pool.submit(self._send, kind)
            self._read_logs()  # The kubelet deletes them together with their pod.
            if stopped.wait(1):
                return

    def _send(self, kind: str) -> None:
        sent_at = time.time()
        key, headers = f"{kind}-{sent_at}", {"Host": _HOST, "Content-Type": "application/json"}
        with contextlib.closing(
            http.client.HTTPConnection(self._address, timeout=_TIMEOUT_SECONDS)
        ) as connection:
            try:
                connection.request("POST", "/", json.dumps({"id": key, "kind": kind}), headers)
                response = connection.getresponse()
                body = response.read()
                error = "" if response.status == 200 else f"{response.status} {body!r}"
            except (OSError, http.client.HTTPException) as failure:
                error = repr(failure)
        self._requests.append(Request(kind, key, sent_at, error))

    def _read_logs(self) -> None:
        for node in (self._home, *self._home.glob("workers/*")):
            with contextlib.suppress(FileNotFoundError):
                for log in node.glob(f"pod-logs/{NAMESPACE}_*/function/*.log"):
                    for receiver, key, at in re.findall(
                        r"RECEIVED (\w+) (\S+) ([\d.]+) END", log.read_text()
                    ):
                        self._arrivals[receiver, key].add(float(at))

    def _list_missing(self) -> list[tuple[str, str]]:
        self._read_logs()
        accepted = (request for request in self._requests if not request.error)
        expected = ((receiver, request.key) for request in accepted for receiver in _RECEIVERS[request.kind])
        return [delivery for delivery in expected if not self._arrivals[delivery]]

    def _summarize(self) -> Iterator[str]:
        for kind, receivers in _RECEIVERS.items():
            sent = [request for request in self._requests if request.kind == kind]
            failed = sorted(round(request.sent_at - self.started_at) for request in sent if request.error)
            yield f"{kind}: {len(failed)} of {len(sent)} failed" + (
                f", at the seconds {failed}" if failed else ""
            )
            for name in receivers:
                accepted = [(item.sent_at, self._arrivals[name, item.key]) for item in sent if not item.error]
                delays = [min(times) - sent_at for sent_at, times in accepted if times]
                lost, repeated = len(accepted) - len(delays), sum(len(times) > 1 for _, times in accepted)
                longest = max(delays, default=0)
                yield f"  {name}: {lost} lost, {repeated} repeated, longest delay {longest:.0f} s"
        for request in self.list_failures()[:3]:  # An assertion's message would cut off the cause.
            yield f"{request.key}: {request.error}"
        yield f"schedule: {self.count_missing_schedules()} outstanding"
