"""Runs the dead-letter service as a process, configured as its Deployment configures it."""

import json
import multiprocessing
import os
import runpy
import subprocess
import sys
import threading
from pathlib import Path
from queue import Queue

import httpx

from automation.dead_letters import rabbitmq_connections

ROOT = Path(__file__).parents[2]
BODY = b"<not-json>\xff"
TOKEN = "a-token-that-is-long-enough"
LETTER = {
    "ce-id": "e-1",
    "ce-source": "network.notifi.acme",
    "ce-specversion": "1.0",
    "ce-type": "network.notifi.lambda.build.start",
    "ce-subject": "caf%C3%A9",
    "ce-time": "2026-01-31T12:00:00Z",
    "ce-knativeerrorcode": "503",
    "ce-knativeerrordest": "http://knative-lambda-builder.knative-lambda-dev.svc.cluster.local",
    "content-type": "text/xml; charset=latin-1",
    "traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
}
PLATFORM_LETTER = LETTER | {"ce-source": "ci"}
"""It belongs to no tenant, so it is not discarded for exceeding a share."""


def spawn(module, environment, code=ROOT):
    """Start a program as its container does."""
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    return subprocess.Popen([sys.executable, "-m", module], cwd=code, env=environment, **options)


class Forked:
    """Starts a program by forking a preloaded process, which is twenty times faster."""

    def __init__(self, module, environment, heartbeat_seconds=rabbitmq_connections.HEARTBEAT_SECONDS):
        forking = multiprocessing.get_context("forkserver")
        forking.set_forkserver_preload(
            [
                __name__,
                "service.dead_letters.app",
                "service.servers.server",
                "automation.consumer.dispatcher",
                "uvloop",
            ]
        )
        reader, writer = forking.Pipe(duplex=False)
        with reader, writer:
            self._process = forking.Process(
                target=_run, args=(module, environment, writer, heartbeat_seconds)
            )
            self._process.start()
            self.stdout = os.fdopen(os.dup(reader.fileno()))
        self.kill, self.terminate = self._process.kill, self._process.terminate
        self.pid = self._process.pid

    def wait(self, seconds=None):
        """Return the exit status; None: it still runs."""
        self._process.join(seconds)
        return self._process.exitcode


def _run(module, environment, output, heartbeat_seconds):
    # Linux gives a session its own share of the CPU, as it does a container. Without one, other tests would
    # starve the low-priority process that parses large events.
    os.setsid()
    for number in (1, 2):
        os.dup2(output.fileno(), number)
    os.environ.clear()
    os.environ.update(environment)
    rabbitmq_connections.HEARTBEAT_SECONDS = heartbeat_seconds
    runpy.run_module(module, run_name="__main__")


class Sink:
    """A running sink, or another program of ours that listens."""

    def __init__(self, environment, module="service.dead_letters", launch=spawn):
        self.process = launch(module, environment)
        self.lines = Queue()
        self.reader = threading.Thread(target=self._read)
        self.reader.start()
        self.client = httpx.Client(base_url=self._listening(), timeout=30, trust_env=False, verify=False)

    def _read(self):
        for line in self.process.stdout:
            self.lines.put(line)
        self.lines.put("")

    def close(self):
        self.client.close()
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.process.stdout.close()

    def _listening(self):
        output = []
        while line := self.lines.get(timeout=30):
            output.append(line)
            if '"msg": "listening"' in line:
                return json.loads(line)["address"]
        raise AssertionError("".join(output))

    def post(self, headers=LETTER, body=BODY):
        return self.client.post("/", headers=headers, content=body)

    def store(self, body=BODY, **attributes):
        """Post a dead letter. `attributes` override those of LETTER."""
        changed = {f"ce-{name}": value for name, value in attributes.items()}
        assert self.post({**LETTER, **changed}, body).status_code == 202

    def api_request(self, method, path, **options):
        return self.client.request(method, path, headers={"authorization": f"Bearer {TOKEN}"}, **options)

    def metric(self, name, *default):
        text = self.client.get("/metrics").text
        return next(
            (float(line.split()[-1]) for line in text.splitlines() if line.startswith(name)), *default
        )


def list_dead_letters(sink, **query):
    """Return a page of dead letters."""
    response = sink.api_request("GET", "/api/dlq/letters", params=query)
    assert response.status_code == 200, response.text
    return response.json()


def ids(listed):
    """Return the ids of the events in a page."""
    return [dead_letter["event_id"] for dead_letter in listed["letters"]]
