"""Test doubles for the build monitor: a one-pod API server, a Broker and the monitor process."""

import queue
import re
import signal
import subprocess
import sys
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

from tests.support.tinyserver import Response, TinyServer
from tests.support.waiting import SECONDS, eventually

DIGEST = "sha256:" + "ab" * 32
POD_PATH = "/api/v1/namespaces/knative-lambda-local/pods/kaniko-build-acme-p1-x"
RUNNING = {"startedAt": "2026-01-02T03:04:05Z"}


def pod(*, age=10, deleted=False, status=None, other_containers=(), **state):
    """Return a build pod of the given age, whose `kaniko` container is in this state."""
    now = datetime.now(UTC)
    metadata = {"uid": "uid-1", "creationTimestamp": (now - timedelta(seconds=age)).isoformat()}
    metadata |= {"deletionTimestamp": now.isoformat()} if deleted else {}
    containers = [{"name": "monitor", "state": {"running": RUNNING}}, {"name": "kaniko", "state": state}]
    return {
        "metadata": metadata,
        "status": {"containerStatuses": [*containers, *other_containers], **(status or {})},
    }


def terminated_state(code, *, reason="Error", message=""):
    times = RUNNING | {"finishedAt": "2026-01-02T03:04:47Z"}
    return {"exitCode": code, "reason": reason, "message": message, **times}


class ApiServer(TinyServer):
    """Each request for the pod takes the next of `steps`: a pod, a status, SIGTERM or a function."""

    close = TinyServer.stop

    def __init__(self, tls=None):
        super().__init__(tls)
        self.pod, self.log, self.token, self.steps = pod(running=RUNNING), b"", "secret-1", []
        self.handler = self._respond
        self.__enter__()

    def _respond(self, request):
        if request.headers.get("Authorization") != f"Bearer {self.token}":
            return Response(401)
        if request.path == f"{POD_PATH}/log" and self.log is not None:
            chunks = queue.Queue()
            chunks.queue.extend([self.log, None] if self.log else [None])
            return Response(stream=chunks)
        match self.steps.pop(0) if self.steps and request.path == POD_PATH else None:
            case signal.SIGTERM:
                signal.raise_signal(signal.SIGTERM)
            case int(status):
                return Response(status)
            case dict(found):
                self.pod = found
            case step if step:
                step()
        return Response(body=self.pod) if request.path == POD_PATH else Response(404)

    def wait_for_reads(self, count):
        eventually(lambda: len(self.requests) >= count)


class Broker(TinyServer):
    """Accepts events once `failures` is empty. `tries` has the time of each request."""

    close = TinyServer.stop

    def __init__(self):
        super().__init__()
        self.failures, self.tries = [], []
        self.handler = self._respond
        self.__enter__()

    def _respond(self, request):
        self.tries.append(time.monotonic())
        return self.failures.pop(0) if self.failures else Response(202)

    def wait_for_tries(self, count):
        eventually(lambda: len(self.tries) >= count)


class Monitor(subprocess.Popen):
    def __init__(self, env):
        command = [sys.executable, "-m", "monitor"]
        super().__init__(command, cwd=Path(__file__).parents[2], env=env, stdout=subprocess.DEVNULL)

    def exit_status(self):
        return self.wait(SECONDS)

    def peak_memory_mib(self):
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())[1]) / 1024

    def close(self):
        self.kill()
        self.wait()
