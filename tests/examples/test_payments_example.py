"""Runs the unit tests of examples/payments. tests/e2e/platforms deploys the application."""

import os
import shutil
import subprocess
import sys

import pytest

from service.console.starter_code import FOLDER as STARTERS
from tests.docs.pages import ROOT
from tests.runtimes import versions

EXAMPLE = ROOT / "examples" / "payments"


def test_python_unit_tests_pass():
    variables = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider"]
    result = subprocess.run(command, cwd=EXAMPLE, env=variables, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.long
@pytest.mark.downloads
def test_typescript_unit_tests_pass():
    if not shutil.which("node"):
        pytest.skip("node is not on the PATH")
    result = subprocess.run([versions.node("24"), "--test"], cwd=EXAMPLE, capture_output=True, text=True)
    assert (result.returncode, "pass 2" in result.stdout) == (0, True), result.stdout + result.stderr


def test_types_are_those_that_init_writes():
    name = "kn-lambda.d.cts"
    assert (EXAMPLE / "mailer" / name).read_text() == (STARTERS / "project" / name).read_text()
