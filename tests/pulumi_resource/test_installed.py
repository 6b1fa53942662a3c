"""The example and the plugin, from a wheel that is installed outside the checkout."""

import json
import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from components.constants.version import VERSION
from engine.cli.main import main as run_engine
from tests.kn_lambda.cli_helpers import ROOT, write_files
from tests.kn_lambda.installation import UV, build_wheel
from tests.pulumi_resource.stacks import files_containing
from tests.support.on_the_path import needs

pytestmark = pytest.mark.long

PULUMI, ENGINE = ["pulumi"], ["kn-lambda", "env"]
SIGNING_KEY = "signing-key-of-the-example"


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    return build_wheel(tmp_path_factory.mktemp("dist"))


def install(folder, *arguments):
    """Create a virtual environment, and return its `bin` folder."""
    subprocess.run([UV, "venv", "--quiet", "--python", sys.executable, folder], check=True)
    subprocess.run(
        [UV, "pip", "install", "--quiet", "--python", folder / "bin/python", *arguments], check=True
    )
    return folder / "bin"


@pytest.fixture(scope="module")
def programs(wheel, tmp_path_factory):
    """The `bin` folder of an installation that borrows its dependencies from the tests' environment."""
    folder = tmp_path_factory.mktemp("installed")
    programs = install(folder, "--no-deps", "--offline", wheel)
    (packages,) = folder.glob("lib/python*/site-packages")
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib") + "\n")
    return programs


@pytest.fixture(scope="module")
def pulumi_extra(wheel, tmp_path_factory):
    """The `bin` folder of an installation with only the `pulumi` extra, downloaded from the package index."""
    pins = ROOT / "requirements/main.txt"
    return install(tmp_path_factory.mktemp("extra"), "--constraint", pins, f"{wheel}[pulumi]")


def run(programs, *words, folder=None, fails=False):
    variables = {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}"}
    for name in ("PYTHONPATH", "PYTHONDONTWRITEBYTECODE", "PULUMI_PYTHON_CMD"):
        variables.pop(name, None)
    done = subprocess.run(words, cwd=folder, env=variables, capture_output=True, text=True, check=False)
    assert bool(done.returncode) == fails, done.stdout + done.stderr
    return done.stderr if fails else done.stdout


@needs("pulumi")
def test_example_runs_with_both_command_lines(programs, home, kn, platform, capsys):
    ignored = shutil.ignore_patterns(".venv", "Pulumi.*.yaml")
    folder = shutil.copytree(ROOT / "examples/pulumi", home / "example", ignore=ignored)
    # Pulumi runs the provider in another process, so the program's modules cannot hide the provider's.
    write_files(folder, {"service.py": "raise AssertionError('imported by the provider')"})

    def command(program, *words):
        return run(programs, *program, *words, "--stack", "dev", folder=folder)

    for words in (["stack", "init", "dev"], ["config", "set", "--secret", "signingKey", SIGNING_KEY]):
        assert run_engine([*words, "--cwd", str(folder)]) == 0
    capsys.readouterr()
    printed = command(PULUMI, "up", "--yes")
    assert "handler.py (new)" in printed
    assert kn("describe shop")["url"] in printed
    assert kn("invoke shop '{\"quantity\": 2}'")["total"] == "24 EUR"
    (folder / "service.py").unlink()

    command(ENGINE, "preview", "--expect-no-changes")
    handler = folder / "shop/handler.py"
    handler.write_text(handler.read_text().replace("UNIT_PRICE = 12", "UNIT_PRICE = 13"))
    printed += command(ENGINE, "up", "--skip-preview", "--yes")
    assert kn("invoke shop '{\"quantity\": 2}'")["total"] == "26 EUR"
    command(PULUMI, "preview", "--refresh", "--expect-no-changes")

    kn("rollback shop 1")
    printed += command(PULUMI, "up", "--refresh", "--yes", "--skip-preview")
    assert kn("invoke shop '{\"quantity\": 2}'")["total"] == "26 EUR"

    assert SIGNING_KEY not in printed
    assert files_containing(SIGNING_KEY, home) + files_containing(SIGNING_KEY, platform) == []
    command(PULUMI, "destroy", "--yes", "--skip-preview")
    assert kn("describe shop")["phase"] == "deleted"
    assert kn("secret ls shop") == []


@needs("pulumi")
@pytest.mark.downloads
def test_plugin_serves_schema_with_only_the_pulumi_extra(pulumi_extra, home):
    plugin = pulumi_extra / "pulumi-resource-kn-lambda"

    schema = json.loads(run(pulumi_extra, "pulumi", "package", "get-schema", plugin))

    assert (schema["name"], schema["version"]) == ("kn-lambda", VERSION)
    assert schema["resources"]["kn-lambda:index:Function"]["requiredInputs"] == ["path"]


def test_plugin_names_missing_extra(wheel, tmp_path):
    programs = install(tmp_path / "client", "--no-deps", "--offline", wheel)

    assert "knative-lambda[pulumi] @ file://" in run(programs, "pulumi-resource-kn-lambda", fails=True)


def test_components_are_exported(programs, tmp_path):
    script = (
        "import sys; from kn_lambda.pulumi import Function; assert 'components' not in sys.modules;"
        "from kn_lambda.pulumi import FunctionComponent, Platform;"
        "print(*(sys.modules[one.__module__].__file__ for one in (FunctionComponent, Platform)))"
    )

    files = run(programs, "python", "-c", script, folder=tmp_path).split()

    assert [Path(file).is_relative_to(programs.parent) for file in files] == [True, True]
    write_files(tmp_path, "components/__init__.py")
    assert "rename that module" in run(programs, "python", "-c", script, folder=tmp_path, fails=True)
