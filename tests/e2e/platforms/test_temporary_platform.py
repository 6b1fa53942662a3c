"""`kn-lambda run -- COMMAND`, as a backend's tests use it."""

import contextlib
import os
import signal
import subprocess
import sys

import psutil
import pytest

from tests.docs.pages import ROOT, blocks
from tests.support.waiting import eventually

pytestmark = pytest.mark.long

BACKEND_TEST = """
import os, sys
assert "PYTHONPATH" not in os.environ
sys.path.insert(0, sys.argv[1])
from kn_lambda import Client
client = Client(os.environ["KN_LAMBDA_SERVER"], os.environ["KN_LAMBDA_TOKEN"])
assert client.list_tenants() == []
client.deploy("acme/parser", "def handler(event): return sum(event)")
print(client.list_tenants()[0]["quotas"]["functions"]["limit"], sys.argv[2:])
sys.exit(client.invoke("acme/parser", [12, 30]))
"""
LOGIN = "import os, sys; os.login_tty(0); os.execv(sys.argv[1], sys.argv[1:])"


@pytest.fixture
def start(tmp_path):
    """Starts `kn-lambda run`. Afterwards, neither a file nor a process may remain."""
    (home := tmp_path / "Zoë's home").mkdir()
    variables = {"HOME": str(home), "TMPDIR": str(home), "PATH": os.defpath}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}

    def start(*arguments, terminal=None):
        command = [f"{sys.prefix}/bin/kn-lambda", "run", *arguments]
        if terminal:
            command = [sys.executable, "-c", LOGIN, *command]
        process = subprocess.Popen(
            command, cwd=home, env=variables, stdin=terminal, start_new_session=True, **pipes
        )
        running.enter_context(process)
        running.callback(process.terminate)
        return process

    def list_remaining():
        processes = psutil.process_iter(["environ"])
        return [one for one in processes if (one.info["environ"] or {}).get("HOME") == str(home)]

    with contextlib.ExitStack() as running:
        yield start
    eventually(list_remaining, until=lambda processes: not processes)
    assert list(home.iterdir()) == []


def test_two_platforms_run_at_once(start):
    waiting = start("--", "sh", "-c", "trap 'exit 7' INT; sleep 900 & echo started; wait")
    quotas = 'tenantQuotas={"*": {"functions": 3}}'
    tests = start("--config", quotas, "--", sys.executable, "-c", BACKEND_TEST, ROOT, "--", "--help", "")

    output, errors = tests.communicate()
    assert (tests.returncode, output) == (42, "3 ['--', '--help', '']\n"), errors
    assert waiting.stdout.readline() == "started\n"
    waiting.send_signal(signal.SIGINT)
    assert waiting.wait() == 7


@pytest.mark.parametrize(
    ("step", "number"),
    [
        ("local platform", signal.SIGTERM),
        ("environment stack", signal.SIGINT),
        ("control plane", signal.SIGHUP),
    ],
)
def test_signal_during_the_start(start, step, number):
    process = start("--", "sleep", "900")
    assert any(step in line for line in process.stderr)

    process.send_signal(number)

    assert "Traceback" not in process.stderr.read()
    assert process.wait() == 128 + number


@pytest.mark.parametrize(
    ("step", "action", "status"),
    [(b"hello Ada", "Ctrl-C", 7), (b"hello Ada", "close", 129), (b"environment stack", "close", 129)],
)
def test_interruption_from_a_terminal(start, step, action, status):
    server = "(trap '' INT HUP; echo hello $name; exec sleep 300)"
    window_descriptor, terminal = os.openpty()
    with open(window_descriptor, "r+b", buffering=0) as window:
        process = start("--", "sh", "-c", f"trap 'exit 7' INT; read name; {server} & wait", terminal=terminal)
        os.close(terminal)
        window.write(b"Ada\n")
        assert any(step in line for line in window)

        window.write(b"\x03") if action == "Ctrl-C" else window.close()

        assert process.wait() == status


def test_command_that_ignores_the_signal_is_killed(start):
    process = start("--", "sh", "-c", "trap '' TERM; echo started; sleep 900")
    assert process.stdout.readline() == "started\n"

    process.terminate()

    assert process.wait() == 128 + signal.SIGKILL


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        ("npm test", 2, "put -- and then a command"),
        ("--", 2, "put -- and then a command"),
        ("--config tenantIsolation -- true", 2, "use KEY=VALUE"),
        ("--config tenantIsolaton=true -- true", 1, "did you mean tenantIsolation"),
        ("-- pytets", 127, "cannot run 'pytets'"),
    ],
)
def test_mistake_starts_nothing(start, arguments, status, message):
    process = start(*arguments.split())

    output, errors = process.communicate()

    assert (process.returncode, output, message in errors, "starting" in errors) == (status, "", True, False)


def check_transcript(folder):
    (transcript,) = blocks((ROOT / folder / "README.md").read_text(), "console")
    command, *expected = transcript.splitlines()

    assert subprocess.check_output(command.split()[1:], cwd=ROOT, text=True).splitlines() == expected


def test_customers_example_is_one_command():
    check_transcript("examples/customers")


@pytest.mark.downloads
def test_typescript_backend_compiles_and_runs():
    check_transcript("examples/customers/typescript")
