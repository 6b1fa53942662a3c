"""Runs a wrapper on a virtual clock, so that one test checks a default timeout in all three languages.

Each language has a simulator in its folder: on tests/support/virtual_clock.py, on the mock timers of
`node:test`, and on `testing/synctest`. It runs the wrapper, its clients and the servers that it calls in
one process.

A simulator reads a scenario as a line of JSON; see `Simulator.run`. It prints the wrapper's log and its own
observations as JSON lines, and then an empty line.

The handler does what the event's data says, in this order:
- `connects_to`: start to connect to this loopback port.
- `seconds`: sleep. With `is_cancellable`, stop when the invocation times out.
- `emits`: publish an event.
- `fails`: raise the timeout error of a network client.
"""

import itertools
import json
import subprocess
import sys
import sysconfig
import tempfile
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.runtimes.process import Reply, environment
from tests.runtimes.toolchains import PARSERS, ROOT

EPOCH = 946_684_800
"""The Unix time at which each simulation starts. `testing/synctest` has no other."""
_FOLDER = Path(__file__).parent


def respond(status, after=0, headers=None):
    """Return a scripted response to a request of the wrapper, which takes `after` seconds."""
    return {"status": status, "seconds": after, "headers": headers or {}}


@dataclass(frozen=True)
class TimedReply(Reply):
    at: float


class Timeline:
    """What happened in a simulation. Times are seconds since its start."""

    def __init__(self, lines):
        entries = [json.loads(line) for line in lines if line.startswith("{")]
        self.logs = {entry["message"]: entry for entry in entries if "message" in entry}
        """The last log record with each message."""
        self._observations = [
            entry | {"at": round(entry["at"] - EPOCH, 2)} for entry in entries if "observed" in entry
        ]
        assert self._find("exit"), "".join(lines)
        (end,) = self._find("exit")
        self.exit_status, self.exited_at = end["status"], end["at"]

    def replies(self, connection):
        """Return the responses on a connection. Bytes that arrive at the same time are one response."""
        chunks = self._find("received", connection=connection)
        return [
            _parse_reply("".join(chunk["text"] for chunk in group), at)
            for at, group in itertools.groupby(chunks, lambda chunk: chunk["at"])
        ]

    def reply(self, connection=0):
        """Return the only response on a connection."""
        (reply,) = self.replies(connection)
        return reply

    def closed_at(self, connection=0):
        (closed,) = self._find("closed", connection=connection)
        return closed["at"]

    def request_times(self, path):
        """Return when the wrapper sent its requests to a path."""
        return [request["at"] for request in self._find("request", path=path)]

    def request_bodies(self, path):
        return [request["body"].encode() for request in self._find("request", path=path)]

    def _find(self, kind, **fields):
        wanted = {"observed": kind, **fields}.items()
        return [entry for entry in self._observations if wanted <= entry.items()]


def _parse_reply(text, at):
    head, _, body = text.partition("\r\n\r\n")
    status_line, *lines = head.split("\r\n")
    headers = {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}
    return TimedReply(int(status_line.split()[1]), headers, body.encode(), at)


class Simulator:
    """The simulator of one runtime. Its process is reused, except in Go, where a start costs little."""

    def __init__(self, runtime):
        self._process, self._is_reusable = None, runtime.language != "go"
        if sys.platform != "linux":
            pytest.skip("simulations need Linux's /proc")
        if runtime.language == "go":
            if "go1.24" in runtime.version:
                pytest.skip("testing/synctest needs Go 1.25")
            self._command, self._folder = [runtime.build_test(_FOLDER / "go/simulator_test.go")], None
            return
        self._folder = runtime.lay_out(PARSERS / runtime.language / "timed")
        if runtime.language == "python":
            self._command = [runtime.command[0], "-m", "tests.runtimes.python.simulator"]
        else:
            self._command = [runtime.command[0], "--no-warnings", _FOLDER / "nodejs/simulator.js"]

    def run(self, *connections, stop_at, responses=None, **env):
        """Simulate an instance until it exits, and return its Timeline.

        Each connection is a list of times and the text to send then. It opens at the first time.
        `responses` has, by path, those for the wrapper's own requests; the last one repeats. The instance
        gets SIGTERM at `stop_at`.
        """
        with tempfile.TemporaryDirectory(prefix="simulation-") as folder:
            scenario = {
                "epoch": EPOCH,
                "env": environment() | {"TMPDIR": folder, **env},
                "connections": [[{"at": at, "text": text} for at, text in pieces] for pieces in connections],
                "responses": responses or {},
                "stop_at": stop_at,
                # A scan for pending connections takes 10 ms of CPU time, so it runs only if there can be one.
                "scans": "connects_to" in repr(connections),
            }
            try:
                timeline = Timeline(self._exchange(json.dumps(scenario)))
            except BaseException:
                self.close()
                raise
        if not self._is_reusable:
            self.close()
        return timeline

    def _exchange(self, line):
        self._process = self._process or subprocess.Popen(
            self._command,
            cwd=self._folder,
            # The virtual clock imports pytest, which another version of Python does not have.
            env=environment() | {"PYTHONPATH": f"{ROOT}:{sysconfig.get_path('purelib')}"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        print(line, file=self._process.stdin, flush=True)
        return list(itertools.takewhile(str.strip, self._process.stdout))

    def close(self):
        if process := self._process:
            self._process = None
            with process:
                process.kill()
