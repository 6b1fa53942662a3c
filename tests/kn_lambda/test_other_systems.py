"""The branches for macOS and Windows, as far as they can run on any system."""

import subprocess
import sys
import urllib.request
from types import SimpleNamespace

import pytest

from kn_lambda import operating_system
from kn_lambda.api.proxies import Endpoint
from tests.docs.pages import ROOT
from tests.kn_lambda.cli_helpers import run_command_line

PARENT_ON_MACOS = """
import signal, subprocess
from kn_lambda.child_processes import with_parent_death_signal
command = with_parent_death_signal(["sh", "-c", "echo started; exec sleep 900"], signal.SIGTERM)
subprocess.run([word.replace("sys.platform", "'darwin'") for word in command])
"""


@pytest.mark.parametrize(
    ("host", "has_proxy"), [("lambda.test", True), ("lambda.corp.test", False), ("hello.localhost", False)]
)
def test_proxy_depends_only_on_variables(monkeypatch, host, has_proxy):
    monkeypatch.delattr(urllib.request, "proxy_bypass")  # Its signature differs between the systems.
    monkeypatch.setenv("https_proxy", "http://proxy.test")
    monkeypatch.setenv("no_proxy", "corp.test")

    assert bool(Endpoint.for_url(f"https://{host}").proxy) == has_proxy


def test_child_ends_with_its_parent_on_macos():
    with subprocess.Popen(
        [sys.executable, "-c", PARENT_ON_MACOS], cwd=ROOT, stdout=subprocess.PIPE
    ) as parent:
        assert parent.stdout.readline() == b"started\n"

        parent.kill()
        parent.wait()

        assert parent.communicate(timeout=60) == (b"", None)


@pytest.mark.parametrize("command", ["run", "demo", "dev .", "env up", "env new"])
def test_windows_users_are_sent_to_wsl(monkeypatch, capsys, command):
    monkeypatch.setattr(operating_system, "sys", SimpleNamespace(platform="win32"))

    status, _, errors = run_command_line(command, capsys)

    assert (status, "on Windows, run it in WSL" in errors) == (2, True)


def test_check_of_the_windows_job_passes():
    subprocess.run([sys.executable, "-m", "tests.kn_lambda.client_only_check"], cwd=ROOT, check=True)
