"""One local platform, as `make run` starts it, and a Pulumi project for each test.

Each test uses a tenant of its own, so order does not matter.
"""

import json
import os
import signal
import subprocess
import sys
import uuid

import pytest

from tests.kn_lambda.cli_helpers import ROOT, isolate_home, run_command_line, write_files
from tests.pulumi_resource.stacks import ENGINE, Stack
from tests.support import salts
from tests.support.discovery import make_discoverable
from tests.support.waiting import eventually

MAKE_RUN = """
import json, sys
from local import __main__, commands
gate = {"name": "review", "when": {"functions": [f"{tenant}/gated" for tenant in ("engine", "pulumi")]}}
original = commands.interactive_environment
commands.interactive_environment = lambda settings: original(settings) | {"GATE_RULES": json.dumps([gate])}
commands.load_examples = lambda console: []
sys.exit(__main__.main())
"""
"""The program of `make run`, without examples, and with an approval gate for each command line."""
PLUGIN = f"""#!/bin/sh
exec "{sys.executable}" -P -c 'import sys, kn_lambda.pulumi_plugin as plugin; sys.exit(plugin.main())' "$@"
"""
HANDLER = "import os\n\ndef handler(event):\n    return {'version': 1, 'value': os.environ.get('VALUE')}\n"


@pytest.fixture(scope="session")
def platform(tmp_path_factory):
    """The work folder of the running platform."""
    home = tmp_path_factory.mktemp("platform")
    variables = {
        name: value for name, value in os.environ.items() if not name.startswith(("KN_LAMBDA", "XDG_"))
    }
    log = home / "run.txt"
    with log.open("w") as output:
        command = [sys.executable, "-c", MAKE_RUN, "--work", home / "work", "run"]
        variables |= {"HOME": str(home), "TMPDIR": str(home)}
        process = subprocess.Popen(command, cwd=ROOT, env=variables, stdout=output, stderr=output)
    try:
        eventually(log.read_text, 200, until=lambda text: "--help" in text or process.poll() is not None)
        assert process.poll() is None, log.read_text()
        yield home / "work"
    finally:
        process.send_signal(signal.SIGINT)
        process.wait(120)


@pytest.fixture
def home(tmp_path, monkeypatch):
    """An empty home with a state backend, and with the plugin on the PATH."""
    write_files(tmp_path, "state/.keep", {"bin/pulumi-resource-kn-lambda": PLUGIN})
    (tmp_path / "bin/pulumi-resource-kn-lambda").chmod(0o755)
    isolate_home(monkeypatch, tmp_path, tmp_path)
    salts.use_fixed_salts(monkeypatch)
    for name in [name for name in os.environ if name.startswith("PULUMI_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.environ['PATH']}")
    monkeypatch.setenv("PULUMI_PYTHON_CMD", sys.executable)
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path / 'state'}")
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "passphrase of the tests")
    monkeypatch.setenv("PULUMI_SKIP_UPDATE_CHECK", "true")
    monkeypatch.setenv("PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION", "true")
    return tmp_path


@pytest.fixture
def tenant(platform, home, monkeypatch):
    """The default tenant. The platform is found as it is after `make run`."""
    monkeypatch.setenv("KN_LAMBDA_TENANT", name := f"t{uuid.uuid4().hex[:8]}")
    # Otherwise a child process would prefer the platform that a developer started in this checkout.
    (home / ".local").mkdir(exist_ok=True)
    (home / ".local/run").symlink_to(platform / "run")
    with make_discoverable(platform):
        yield name


@pytest.fixture
def command_line():
    return ENGINE


@pytest.fixture
def stack(home, command_line):
    """A stack whose project has a function in the folder `code`."""
    return Stack(write_files(home / "project", {"code/handler.py": HANDLER}), command_line)


@pytest.fixture
def kn(tenant, capsys):
    """Runs `kn-lambda` and returns its JSON output."""

    def run(line, keys=b""):
        result = run_command_line(f"{line} -o json", capsys, keys)
        assert result.status == 0, result
        return json.loads(result.out or "null")

    return run
