"""Checks the GitHub workflows and the kind job against the rest of the repository, without running them."""

import re
import subprocess
from pathlib import Path

import pytest
import yaml

from components.settings import PlatformSettings
from tests.infrastructure.layout import KUBERNETES_VERSION
from tests.infrastructure.pulumi_cli import CLI_VERSION
from tests.kind.installation import NAMESPACE, NODE_IMAGE, STACK_KEYS, Installation
from tests.support.on_the_path import needs
from tests.support.release_tools import STEPS_BY_RUN
from tests.support.tiers import Tier

ROOT = Path(__file__).parents[2]
WORKFLOWS = sorted(ROOT.glob(".github/workflows/*.yml"))


def list_step_values(key):
    """Return a key's value in each step of the workflows and of the setup action."""
    jobs = [job for path in WORKFLOWS for job in yaml.safe_load(path.read_text())["jobs"].values()]
    action = yaml.safe_load((ROOT / ".github/actions/setup/action.yml").read_text())["runs"]
    return [step[key] for job in (*jobs, action) for step in job["steps"] if key in step]


@needs("actionlint")
def test_workflows_pass_actionlint():
    result = subprocess.run(["actionlint", *WORKFLOWS], cwd=ROOT, capture_output=True, text=True)

    assert result.returncode == 0, result.stdout + result.stderr


def test_make_targets_exist():
    used = set(re.findall(r"^[^#\n]*\bmake ([\w-]+)", "\n".join(list_step_values("run")), re.M))
    defined = set(re.findall(r"^([\w-]+):", (ROOT / "Makefile").read_text(), re.M))

    assert used
    assert used - defined == set()


def test_release_check_has_a_job_and_tools_for_each_tier():
    workflow = yaml.safe_load((ROOT / ".github/workflows/release-check.yml").read_text())
    usage = subprocess.run([ROOT / ".ci/run", "unknown"], capture_output=True, text=True).stderr
    release_runs = set(Tier) - {Tier.QUICK, Tier.GATE, Tier.KIND}

    assert set(workflow["jobs"]["check"]["strategy"]["matrix"]["run"]) == release_runs == set(STEPS_BY_RUN)
    assert set(re.search(r"one run:(.*)", usage)[1].split()) == {Tier.GATE, *release_runs}


def test_actions_are_pinned_to_commits():
    for action in list_step_values("uses"):
        assert re.fullmatch(r"\./\S+|\S+@[0-9a-f]{40}", action)


def test_kind_job_uses_the_tested_versions():
    inputs = {name: value for values in list_step_values("with") for name, value in values.items()}

    assert f"v{inputs['pulumi-version']}" == CLI_VERSION
    assert inputs["kubectl_version"] == f"v{KUBERNETES_VERSION}"
    assert f":v{KUBERNETES_VERSION}@" in NODE_IMAGE


def test_kind_stack_keys_are_valid():
    assert PlatformSettings.parse({"environment": "dev"} | STACK_KEYS).namespace == NAMESPACE


def test_kind_job_ignores_the_settings_of_the_user(tmp_path, monkeypatch):
    for name in ("KUBECONFIG", "KN_LAMBDA_SERVER", "PULUMI_BACKEND_URL", "PULUMI_STACK", "XDG_CONFIG_HOME"):
        monkeypatch.setenv(name, "production")
    script = "echo $KUBECONFIG $KN_LAMBDA_SERVER $PULUMI_BACKEND_URL $PULUMI_STACK $XDG_CONFIG_HOME"

    output = Installation(tmp_path).run("sh", "-c", script)

    assert output == f"{tmp_path}/kubeconfig {tmp_path.as_uri()} {tmp_path}/config\n"


def test_kind_job_stops_if_the_doctor_fails_and_deletes_its_cluster(tmp_path):
    installation, commands = Installation(tmp_path), []

    def run(*command):
        commands.append(command)
        if "doctor" in command:
            raise subprocess.CalledProcessError(1, command)

    installation.run = run
    with pytest.raises(subprocess.CalledProcessError), installation.create_cluster():
        installation.deploy_stack()

    assert "pulumi" not in [command[0] for command in commands]
    assert commands[-1] == ("kind", "delete", "cluster", f"--name={installation.cluster_name}")
