"""The guide's workflow is the example's, and is valid. tests/e2e/platforms runs its commands."""

import shutil
import subprocess

import pytest
import yaml

from tests.docs.pages import ROOT, blocks, read_page

WORKFLOW = ROOT / "examples/payments/.github/workflows/deploy.yml"


def test_guide_shows_the_workflow_of_the_example():
    assert blocks(read_page("guides/previews.md"), "yaml")[0] == WORKFLOW.read_text()


def test_scripts_contain_no_expressions():
    jobs = yaml.safe_load(WORKFLOW.read_text())["jobs"].values()
    scripts = [step["run"] for job in jobs for step in job["steps"] if "run" in step]
    assert scripts
    assert [script for script in scripts if "${{" in script] == []


@pytest.mark.skipif(not shutil.which("actionlint"), reason="actionlint is not on the PATH")
def test_workflow_passes_actionlint():
    result = subprocess.run(["actionlint", WORKFLOW], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
