"""Tests Node.js-specific behavior: the shared event loop and signal listeners."""

import contextlib
import subprocess
from pathlib import Path

import pytest

from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import environment

BUSY = """
exports.handler = ({ id, busy, until, idle }) => {
  console.log(`begun ${id}`);
  const never = new Int32Array(new SharedArrayBuffer(4));
  for (const end = Date.now() + busy; Date.now() < end;) Atomics.wait(never, 0, 0, 50);
  while (until && !require('fs').existsSync(until)) Atomics.wait(never, 0, 0, 50);
  if (idle) return require('timers/promises').setTimeout(idle);
};
exports.later = async (event) => exports.handler(event);
"""


@side_by_side(["handler"], ["later"], languages=["nodejs"])
def test_skips_invocation_abandoned_while_loop_blocked(run, name):
    function = run({"parser.js": BUSY}, HANDLER=f"parser.{name}")
    released = function.tmp / "released"
    first = function.send_later({"id": "first", "busy": 150, "until": str(released)})
    function.wait_for_line("begun first")
    for number in range(5):
        function.begin({"id": f"gone-{number}", "busy": 200}).close()
    with contextlib.closing(function.begin({"id": "last"})) as last:
        released.touch()
        assert (last.getresponse().status, first.result().status) == (200, 200)
    assert function.stop() == 0
    assert [line for line in function.lines if line.startswith("begun")] == ["begun first", "begun last"]


@pytest.mark.parametrize("name", ["watchdog.test.js", "exact_json.test.js"])
def test_modules_with_the_test_runner_of_nodejs(functions, name):
    command = [functions.runtime("nodejs").command[0], Path(__file__).with_name(name)]
    done = subprocess.run(command, env=environment(), capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


STARVING = """
const threads = require('worker_threads');
if (threads.isMainThread) {
  threads.Worker = class extends threads.Worker {
    constructor(file, options) { super(file, { ...options, execArgv: ['--require', __filename] }); }
  };
} else {
  const tell = threads.parentPort.postMessage.bind(threads.parentPort);
  threads.parentPort.postMessage = (it) => (tell(it), Atomics.wait(new Int32Array(new SharedArrayBuffer(4))));
}
"""
"""Simulates a busy machine: the watchdog thread stalls after it has posted its message."""


def test_endless_loop_is_interrupted_without_debugger_output(functions):
    files, starved = {"parser.js": BUSY, "starving.js": STARVING}, "--require ./code/starving.js"
    function = functions.run("nodejs", files, TIMEOUT_SECONDS="0.8", NODE_OPTIONS=starved)
    other = function.send_later({"id": "other", "idle": 200})
    function.wait_for_line("begun other")
    assert function.send({"id": "loop", "busy": 1e9}).status == 504
    assert other.result().status in (200, 504), "its own time may be over, too"
    assert (function.exit_status(), function.printed()) == (1, ["begun other", "begun loop"])


@side_by_side(
    ("async () => { await require('timers/promises').setTimeout(300); console.log('flushed'); }", ""),
    ("() => setTimeout(() => { console.log('flushed'); process.exit(); }, 300)", ""),
    ("() => { console.log('flushed'); process.exit(0); }", ""),
    ("() => { console.log('flushed'); setInterval(() => 0, 10); }", "0.3"),
    languages=["nodejs"],
)
def test_sigterm_listeners_finish_within_drain_time(run, listener, drain):
    code = f"process.on('SIGTERM', {listener}); exports.handler = () => process.exit(1);"
    function = run({"parser.js": code}, DRAIN_SECONDS=drain)
    assert function.send({}).status == 422
    assert function.stop() == 0
    assert "flushed" in function.lines
    assert drain or function.records()[-1].items() >= {"message": "stopped", "level": "info"}.items()


def test_garbage_is_collected_before_the_exit(functions):
    """Otherwise one exit in some dozens can wait forever for a compiler thread."""
    exits = Path(__file__).parents[3] / "runtimes/nodejs/wrapper/exits.js"
    command = [
        functions.runtime("nodejs").command[0],
        "--trace-gc",
        "--require",
        exits,
        "--eval",
        "process.exit(3)",
    ]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (ended.returncode, "Mark-Compact" in ended.stdout) == (3, True)
