"""Tests that Pulumi can run the platform's program in a fresh clone and in the folder of `env new`."""

import json
import os
import shutil
import subprocess
import sys
from importlib.metadata import PathDistribution, version

import pytest
import yaml

from components.constants.operator_releases import NEW_RABBITMQ_IMAGE
from components.settings import KEYS
from components.sources import service_sources
from kn_lambda import platform_code
from kn_lambda.scaffolding import environment_project
from tests.components.pulumi_mocks import parse
from tests.kn_lambda.cli_helpers import ROOT, write_files
from tests.kn_lambda.installation import UV, Installed, build_wheel
from tests.support.on_the_path import needs

RUN_WITH_MOCKS = """
import runpy
import pulumi

packages = set()

class Mocks(pulumi.runtime.Mocks):
    def new_resource(self, args):
        packages.add(args.typ.partition(":")[0])
        return args.name, {**args.inputs, "arn": "arn"}

    def call(self, args):
        return {}

pulumi.runtime.set_mocks(Mocks(), project="knative-lambda")
pulumi.runtime.set_all_config({"knative-lambda:environment": "dev", "knative-lambda:awsAccountId": "1" * 12})
pulumi.runtime.test(lambda: runpy.run_path("__main__.py")["main"]())()
print(*sorted(packages))
"""
"""Runs the program as the language host does: with only its folder and the virtualenv on the import path."""


def copy_checkout(folder):
    project = folder / "clone"
    for name in (*service_sources.FOLDERS, "requirements", "stacks"):
        shutil.copytree(ROOT / name, project / name)
    for name in ("Dockerfile", "Pulumi.yaml", "__main__.py", "requirements.txt"):
        shutil.copy(ROOT / name, project)
    return project


def create_from_wheel(folder):
    installed = Installed(folder, str(build_wheel(folder / "dist")))
    assert installed.run("env", "new").status == 0
    return folder / "elsewhere" / "platform"


@pytest.mark.long
@pytest.mark.downloads
@pytest.mark.parametrize("create", [copy_checkout, create_from_wheel])
def test_requirements_file_is_enough_to_run_the_program(create, tmp_path):
    project = create(tmp_path)
    virtualenv = yaml.safe_load((project / "Pulumi.yaml").read_text())["runtime"]["options"]["virtualenv"]
    python = project / virtualenv / "bin" / "python"
    subprocess.run([UV, "venv", "--quiet", "--python", sys.executable, project / virtualenv], check=True)
    # Without --no-deps, the installer would hide a dependency that is not pinned.
    install = [UV, "pip", "install", "--quiet", "--no-deps", "--python", python, "-r", "requirements.txt"]
    subprocess.run(install, cwd=project, check=True)

    result = subprocess.run(
        [python, "-c", RUN_WITH_MOCKS], cwd=project, env={}, capture_output=True, text=True
    )

    assert result.stdout == "aws knative-lambda kubernetes pulumi\n", result.stderr


def read_requirements(folder):
    environment_project.write_project(folder)
    return [line for line in (folder / "requirements.txt").read_text().splitlines() if line[0] != "#"]


def test_project_of_a_checkout_installs_it_with_pinned_dependencies(tmp_path):
    own, *pins = read_requirements(tmp_path)

    assert own == f"-e {ROOT.as_uri()}"
    assert f"pulumi-aws=={version('pulumi-aws')}" in pins
    assert len(pins) == (ROOT / "requirements" / "aws.txt").read_text().replace(" == ", "").count("==")


GIT = {"url": "https://git.test/a.git", "vcs_info": {"vcs": "git", "commit_id": "abc"}}


@pytest.mark.parametrize(("origin", "suffix"), [(GIT, " @ git+https://git.test/a.git@abc"), ({}, "==1.2.3")])
def test_project_of_a_package_installs_the_same_version(origin, suffix, tmp_path, monkeypatch):
    write_files(tmp_path, {"METADATA": "Version: 1.2.3\n", "direct_url.json": json.dumps(origin)})
    monkeypatch.setattr(platform_code, "IS_CHECKOUT", False)
    monkeypatch.setattr(environment_project, "distribution", lambda name: PathDistribution(tmp_path))

    assert read_requirements(tmp_path / "platform")[0] == f"knative-lambda{suffix}"


def test_project_defaults_change_no_setting():
    declared = yaml.safe_load((ROOT / "Pulumi.yaml").read_text())["config"]
    defaults = {key: entry["default"] for key, entry in declared.items()}

    assert defaults.keys() <= {name for name, key in KEYS.items() if not key.is_secret}
    for environment in ("local", "dev", "stg", "prd"):
        required = {"environment": environment, "awsAccountId": "1" * 12}
        assert parse(**defaults | required) == parse(**required)


@needs("pulumi")
def test_pulumi_reports_the_programs_configuration_errors(tmp_path):
    project = copy_checkout(tmp_path)
    # An existing stack can have an unquoted number here, so Pulumi.yaml must not require a string.
    write_files(project, {"stacks/Pulumi.new.yaml": "config:\n  knative-lambda:awsAccountId: 123456789012\n"})
    (project / ".venv").symlink_to(sys.prefix)
    variables = os.environ | {
        "PULUMI_HOME": str(tmp_path / "home"),
        "PULUMI_BACKEND_URL": f"file://{tmp_path}",
        "PULUMI_CONFIG_PASSPHRASE": "test",
        "PULUMI_SKIP_UPDATE_CHECK": "true",
        "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
    }
    options = {"cwd": project, "env": variables, "capture_output": True, "text": True}
    subprocess.run(["pulumi", "stack", "init", "new"], check=True, **options)

    result = subprocess.run(["pulumi", "preview", "--non-interactive"], **options)

    assert result.returncode != 0
    assert "environment is not set; set it to one of local, dev, stg, prd" in result.stdout, result.stderr
    assert "awsAccountId" not in result.stdout + result.stderr


@pytest.mark.parametrize("stack", ["dev", "stg", "prd"])
def test_only_new_projects_name_the_rabbitmq_image(tmp_path, stack):
    environment_project.write_project(tmp_path)
    new, shipped = (
        yaml.safe_load((folder / "stacks" / f"Pulumi.{stack}.yaml").read_text())["config"]
        for folder in (tmp_path, ROOT)
    )
    assert "knative-lambda:rabbitmqImage" not in shipped
    assert new == {**shipped, "knative-lambda:rabbitmqImage": NEW_RABBITMQ_IMAGE}
