"""Tests that the Python and Node.js runtimes add the invocation's ID to printed lines, and lose none."""

import contextlib
import json

import pytest

from automation.functions.pod_status import start_failure
from automation.functions.printed_lines import split_invocation
from tests.runtimes.conftest import by_language, only
from tests.runtimes.record_server import record_server
from tests.support.waiting import eventually

PYTHON = """
import json, sys, threading
print("loaded")
both_started = threading.Barrier(2)

def handler(name):
    print("customer", end=" ", flush=True)
    both_started.wait()
    print(name)
    print(json.dumps({"name": name}), end="\\r\\n", file=sys.stderr)
    print("two\\nlines of", name, end="")
"""
NODEJS = """
console.log('loaded');
let release;
exports.handler = async (name) => {
  process.stdout.write('customer ');
  if (release) release();
  else await new Promise((resolve) => (release = resolve));
  console.log(name);
  console.error(`{"name": "${name}"}\\r`);
  process.stdout.write(`two\\nlines of ${name}`);
};
"""
CODE = {"python": {"parser.py": PYTHON}, "nodejs": {"parser.js": NODEJS}}


@pytest.fixture
def start(run):
    with record_server() as server:
        yield lambda *code, **env: run(*code, K_REVISION="r", **server.variables, **env)


@only("python", "nodejs")
def test_concurrent_invocations_print_whole_lines_with_their_ids(language, start):
    function = start(CODE[language])
    replies = {name: function.send_later(name, ce_id=name) for name in ("alpha", "beta")}

    for name, reply in replies.items():
        invocation = reply.result().data["invocationId"]

        def own_lines(invocation=invocation):
            return [text for text, owner in map(split_invocation, function.lines) if owner == invocation]

        expected = [f"customer {name}", json.dumps({"name": name}), "two", f"lines of {name}"]
        assert eventually(own_lines, until=lambda lines: len(lines) == 4) == expected
        assert {"name": name, "kn_invocation": invocation} in function.records()
    assert "loaded" in function.lines


HANGING_PYTHON = """
import time
def handler(event):
    print("begun\\nasking the node...", end="")
    time.sleep(3600)
"""
HANGING_NODEJS = """
exports.handler = () => new Promise(() => process.stdout.write('begun\\nasking the node...'));
"""
HANGING = {"python": {"parser.py": HANGING_PYTHON}, "nodejs": {"parser.js": HANGING_NODEJS}}


@only("python", "nodejs")
def test_unfinished_line_is_written_at_timeout(language, start):
    function = start(HANGING[language], TIMEOUT_SECONDS="1")
    invocation = function.send({}).data["invocationId"]
    function.exit_status()

    assert function.printed() == [
        f"{text} kn_invocation={invocation}" for text in ("begun", "asking the node...")
    ]
    assert "the event was not handled" in function.lines[function.lines.index(function.printed()[-1]) + 1]


@only("python", "nodejs")
@pytest.mark.parametrize("limit", ["1", "10"])
def test_unfinished_line_is_written_at_exit(language, start, limit):
    function = start(HANGING[language], DRAIN_SECONDS="0", MAX_CONCURRENCY=limit)
    with contextlib.closing(function.begin({})):
        _, invocation = split_invocation(eventually(function.printed)[0])
        assert function.stop() == 1
    assert function.printed()[1:] == [f"asking the node... kn_invocation={invocation}"]


@only("python")
def test_unfinished_line_is_written_if_import_is_stopped(launch):
    code = "import os, time\nprint('connecting...', end='')\nos.write(1, b'begun\\n')\ntime.sleep(3600)"
    function = launch({"parser.py": code})
    function.wait_for_line("begun")
    assert (function.stop(), function.lines) == (0, ["begun", "connecting..."])


@by_language(
    "files",
    python=[[{"parser.py": "print('#' * 5000, end='')\nimport absent"}]],
    nodejs=[[{"parser.js": "process.stdout.write('#'.repeat(5000));\nrequire('absent');"}]],
)
def test_reason_for_failed_start_follows_unfinished_line(launch, files):
    function = launch(files)
    assert function.exit_status() == 78
    message = "\n".join(function.lines)[-2048:]  # Kubernetes keeps this much.
    assert "'absent'" in start_failure({"state": {"terminated": {"message": message}}})
