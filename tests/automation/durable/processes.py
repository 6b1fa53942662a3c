"""Replicas and a function as processes, over one store of objects; all of them can be killed."""

import contextlib
import itertools
import json
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import defaultdict

import urllib3

from automation.durable.heartbeats import HEARTBEAT_TIMEOUT_SECONDS
from kn_common.ports import reserve_port
from tests.automation.storage import CONTEXTS

AHEAD = 4 / 3
"""The clock skew of every second replica, in lease durations: 20 seconds for a lease of 15."""
KEYS = {"AWS_ACCESS_KEY_ID": "x", "AWS_SECRET_ACCESS_KEY": "x", "AWS_DEFAULT_REGION": "x-y-1"}


class Balancer:
    """One address for several processes, as a Kubernetes Service has it."""

    def __init__(self):
        self.ports = {}
        """The ports of the available processes, by name."""
        self._joined, self._delay = set(), 0.0
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=128)
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self._listener.close()

    def cut(self):
        """Break off all connections."""
        for each in list(self._joined):
            _shut_down(each)

    @contextlib.contextmanager
    def delaying(self, seconds):
        """Delays the next request."""
        self._delay = seconds
        yield

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with client, contextlib.suppress(OSError, IndexError):
            port = random.choice(list(self.ports.values()))
            with socket.create_connection(("127.0.0.1", port)) as replica:
                self._joined.add(client)
                back = threading.Thread(target=_forward, args=(replica, client), daemon=True)
                back.start()
                _forward(client, replica, self._apply_delay)
                back.join()
                self._joined.discard(client)

    def _apply_delay(self):
        seconds, self._delay = self._delay, 0.0
        time.sleep(seconds)


def _forward(source, target, before=lambda: None):
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            before()
            target.sendall(data)
    for connection in (source, target):
        _shut_down(connection)


def _shut_down(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class Processes:
    """Starts replicas and the function, and injects faults into them."""

    def __init__(self, folder, silent, function_port, storage=""):
        self.balancer = Balancer()
        self.gate = Balancer()
        """The proxy between the replicas and the object store."""
        self.log = folder / "log"
        self.log.touch()
        self.kills = []
        """The times before and after each kill or pause. A step may start while the signal is in flight."""
        self.silent = silent
        self._answered, self._running, self._port = set(), {}, function_port
        self._errors = (folder / "errors").open("ab")
        """Collects stderr, because peers of a killed process log many errors."""
        storage = storage or self._start("store", "store", folder / "objects")
        self.gate.ports["store"] = urllib3.util.parse_url(storage).port
        self.storage = self.gate.url
        """URL of the object store."""
        # Every request is idempotent. uvicorn responds with 500 to a request that its shutdown cancels, and
        # AWS's clients retry that status too.
        retries = urllib3.Retry(
            60, backoff_factor=0.1, backoff_max=2, status_forcelist=[500, 503], allowed_methods=None
        )
        self._http = urllib3.PoolManager(retries=retries, timeout=10)
        self.start_function()

    def start_function(self):
        """Start the function, at the same port as before."""
        self._start("function", "function", self._port, self.log, self.silent / 3)

    def start(self, name):
        """Starts a replica. Replica clocks differ by more than the lease duration."""
        url, ahead = f"http://127.0.0.1:{self._port}", AHEAD * self.silent * (int(name[-1]) % 2)
        self.balancer.ports[name] = int(self._start(name, "replica", self.storage, url, self.silent, ahead))

    @property
    def pids(self):
        """Process ids by name."""
        return {name: process.pid for name, process in self._running.items()}

    def kill(self, name, how=signal.SIGKILL):
        """End a replica or the function, and wait until it is gone."""
        process = self._running.pop(name)
        self.kills.append(time.time())
        self.balancer.ports.pop(name, None)
        process.send_signal(how)
        process.wait(60)
        self.kills.append(time.time())
        process.stdout.close()

    @contextlib.contextmanager
    def killed(self, name, how=signal.SIGKILL):
        """Kills a replica or the function, and restarts it after the block."""
        self.kill(name, how)
        yield
        if name == "function":
            self.start_function()
        else:
            self.start(name)

    @contextlib.contextmanager
    def suspended(self, name):
        """Suspends a replica or the function. A suspended replica gets no new requests."""
        process, port = self._running[name], self.balancer.ports.pop(name, None)
        self.kills.append(time.time())
        process.send_signal(signal.SIGSTOP)
        yield
        process.send_signal(signal.SIGCONT)
        self.kills.append(time.time())
        if port:
            self.balancer.ports[name] = port

    @contextlib.contextmanager
    def no_storage(self):
        """Makes the object store unreachable."""
        store = self.gate.ports.pop("store")
        self.gate.cut()
        yield
        self.gate.ports["store"] = store

    def begin(self, run, at="", **event):
        """Begin a run, as AWS's clients do, at any replica or at one by its name."""
        headers = {"X-Amz-Invocation-Type": "Event", "X-Amz-Durable-Execution-Name": run}
        url = f"http://127.0.0.1:{self.balancer.ports[at]}" if at else self.balancer.url
        self._post(f"{url}/2015-03-31/functions/f/invocations", {"run": run, **event}, (202, 409), headers)

    def unfinished(self, runs):
        """Completes some callbacks, and returns the runs from the first unfinished one on."""
        for _, callback in self.logged("callback"):
            if callback not in self._answered and random.random() < 0.5:
                url = f"{self.balancer.url}/2025-12-01/durable-execution-callbacks/{callback}/succeed"
                self._post(url, "answer", (200, 400))
                self._answered.add(callback)
        ended = itertools.takewhile(lambda run: self.describe(run)["Status"] != "RUNNING", runs)
        return runs[len(list(ended)) :]

    def describe(self, run):
        """Return a run as AWS's clients see it."""
        arn = f"arn/durable-execution/{run}/{run}"
        return self._http.request("GET", f"{self.balancer.url}/2025-12-01/durable-executions/{arn}").json()

    def logged(self, kind):
        """Returns the function's log lines of a kind, as a time and fields."""
        lines = map(json.loads, self.log.read_text().splitlines())
        return [(at, *told) for at, what, *told in lines if what == kind]

    def close(self):
        for name in list(reversed(self._running)):
            self.kill(name)
        self.balancer.close()
        self.gate.close()
        self._http.clear()
        self._errors.close()

    def _post(self, url, body, statuses, headers=None):
        response = self._http.request("POST", url, body=json.dumps(body), headers=headers)
        assert response.status in statuses, response.data

    def _start(self, name, module, *arguments):
        command = [sys.executable, "-m", f"tests.automation.durable.{module}", *map(str, arguments)]
        surroundings = {**os.environ, **KEYS, "AWS_ENDPOINT_URL_LAMBDA": self.balancer.url}
        process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=self._errors, text=True, env=surroundings
        )
        self._running[name] = process
        return process.stdout.readline().strip()


@contextlib.contextmanager
def processes(folder, replicas=3, silent=HEARTBEAT_TIMEOUT_SECONDS, storage=""):
    """Yields replicas over a new object store, or over the one at `storage`.

    Their leases expire after `silent` seconds without a heartbeat.
    """
    (folder / "objects" / CONTEXTS).mkdir(parents=True)
    with (
        reserve_port() as function_port,
        contextlib.closing(Processes(folder, silent, function_port, storage)) as running,
    ):
        try:
            for number in range(replicas):
                running.start(f"replica-{number}")
            yield running
        except AssertionError:
            for file in sorted((folder / "objects").rglob("durable/**/*")):
                if file.is_file():  # a journal entry or a lease
                    sys.stdout.write(f"{file.parent.name}/{file.name} {file.read_text()[:300]}\n")
            raise


def anomalies(running, runs):
    """Returns the problems of runs by kind: unfinished runs, lost results and repeated steps."""
    steps = {}
    for at, run, number, value in running.logged("step"):
        steps.setdefault((run, number), []).append((at, value))
    problems = defaultdict(list)
    for run in runs:
        described = running.describe(run)
        if described["Status"] != "SUCCEEDED":
            problems["not ended"].append(f"{run}: {described}")
            continue
        results = [value for value in json.loads(described["Result"]) if not value.startswith('"answer')]
        for number, result in enumerate(results):
            values = [value for _, value in steps.get((run, number), ())]
            if result not in values:
                problems["lost"].append(f"{run}: step {number} returned {result}, which it never did")
            elif values[-1] != result:
                problems["doubled"].append(f"{run}: step {number} ran again after its result was kept")
    for (run, number), times in steps.items():
        for (before, _), (after, _) in itertools.pairwise(times):
            if not any(before <= kill <= after for kill in running.kills):
                problems["doubled"].append(
                    f"{run}: step {number} ran at {before} and {after}, without a kill"
                )
    return problems
