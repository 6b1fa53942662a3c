"""Runs the control plane over a fake automation, forked from a preloaded process."""

import asyncio
import json
import multiprocessing
import os
import sys
import types
from pathlib import Path
from unittest.mock import Mock

from automation.events.model import Reply
from service.app import create_app
from service.config.http_settings import read_http
from service.config.variables import Variables
from service.http import request_body
from service.observability import logs
from service.servers import server
from tests.service.clients import settings_of_app

ROOT = Path(__file__).parents[2]
REQUIRED_VARIABLES = {
    "PULUMI_BACKEND_URL": "file:///state",
    "ECR_REGISTRY": "registry.test",
    "KANIKO_IMAGE": "registry.test/kaniko:1",
    "MONITOR_IMAGE": "registry.test/monitor:1",
}
"""The variables that the control plane needs to start."""
RABBITMQ = {
    "RABBITMQ_URL": "amqps://rabbitmq.test",
    "RABBITMQ_USERNAME_FILE": "/run/username",
    "RABBITMQ_PASSWORD_FILE": "/run/password",
    "DLQ_EXCHANGE": "dead",
}
FORKING = multiprocessing.get_context("forkserver")
FORKING.set_forkserver_preload(["pytest", __name__])


class Automation:
    """Works on an event for as many seconds as its subject says."""

    event_queues = types.SimpleNamespace(stats=types.SimpleNamespace(queue_depth=0, active=0))

    def __getattr__(self, component):
        return Mock(name=component)

    async def handle(self, event):
        sys.stderr.write("working\n")
        await asyncio.sleep(float(event.meta.subject or 0))
        return Reply(status="started", message="done")

    async def ready(self):
        return {"storage": "ok"}

    async def close(self, grace_seconds):
        sys.stderr.write(f"closed {grace_seconds > 0}\n")


def serve(outputs, port, drain_delay, grace, linger, keep_alive):
    """Serve until a signal; write to these pipes instead of stdout and stderr."""
    for number, output in enumerate(outputs, start=1):
        os.dup2(output.fileno(), number)
        output.close()
    request_body.LINGER_IDLE_SECONDS = linger or request_body.LINGER_IDLE_SECONDS
    server._KEEP_ALIVE_SECONDS = keep_alive or server._KEEP_ALIVE_SECONDS
    variables = {"PORT": port, "DRAIN_DELAY_SECONDS": drain_delay, "SHUTDOWN_GRACE_SECONDS": grace}
    http = read_http(Variables({name: str(value) for name, value in variables.items()}), "local")
    limits = {"max_body_bytes": 100_000, "body_timeout_seconds": 0.3, "request_timeout_seconds": 20}
    app = create_app(Automation(), settings_of_app(shutdown_grace_seconds=grace, **limits))
    logs.configure("info")
    server.Server(app, http).run()


class Process:
    """The process, with what it writes."""

    def __init__(self, port=0, drain_delay=0.0, grace=20.0, linger=None, keep_alive=None):
        pipes = [FORKING.Pipe(duplex=False) for _ in range(2)]
        self.out, self.err = (os.fdopen(os.dup(reader.fileno())) for reader, _ in pipes)
        outputs = [writer for _, writer in pipes]
        self._process = FORKING.Process(
            target=serve, args=(outputs, port, drain_delay, grace, linger, keep_alive)
        )
        self._process.start()
        for end in (end for pipe in pipes for end in pipe):
            end.close()

    def address(self):
        line = json.loads(self.out.readline())
        assert line["msg"] == "listening"
        return line["address"]

    def wait_for_work(self):
        assert self.err.readline() == "working\n"

    def signal(self, number):
        os.kill(self._process.pid, number)

    def end(self, seconds=15):
        """Wait for the end; return the exit status and what was written since."""
        self._process.join(seconds)
        assert self._process.exitcode is not None
        return self._process.exitcode, self.out.read(), self.err.read()

    def close(self):
        self._process.kill()
        self._process.join()
        self._process.close()
        self.out.close()
        self.err.close()
