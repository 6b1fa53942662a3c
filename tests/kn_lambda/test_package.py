"""Tests installing the package from a wheel or a Git URL into a clean environment."""

import contextlib
import json
import os
import shlex
import signal
import subprocess
import sys
import sysconfig
from importlib.metadata import PathDistribution

import pytest

from kn_lambda import platform_code
from kn_lambda.commands import env
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import ROOT, write_files
from tests.kn_lambda.installation import UV, Installed, build_wheel
from tests.support.waiting import eventually


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    return build_wheel(tmp_path_factory.mktemp("dist"))


@pytest.mark.long
@pytest.mark.downloads
def test_plain_install_is_small_and_namespaced(wheel, tmp_path):
    installed = Installed(tmp_path, str(wheel))

    names = {path.name for path in installed.packages.iterdir() if "info" not in path.name and path.is_dir()}
    parsers = {"tree_sitter", "tree_sitter_javascript", "tree_sitter_typescript"}
    libraries = {"yaml", "_yaml", "packaging", "dotenv", "semantic_version"}
    assert names - parsers - libraries <= {"kn_lambda", "__pycache__"}
    source = installed.packages / "kn_lambda" / "_source"
    assert (source / "engine" / "__main__.py").exists()
    assert not (source / "engine" / "tests").exists()
    assert installed.run("--help").status == 0
    assert installed.run("init", "hello")[:2] == (0, "hello\n")
    assert installed.run("ls").status == 2, "no platform is known, and it says so"
    status, _, stderr = installed.run("run")
    assert status == 2, "neither is there one to be started"
    command = shlex.split(stderr.partition("install it: ")[2])
    assert command[0] == "uv"
    subprocess.run([UV, *command[1:], "--dry-run", "--no-deps"], check=True)


@pytest.mark.long
@pytest.mark.downloads
def test_installed_platform_deploys_and_invokes(wheel, tmp_path):
    installed = Installed(tmp_path, str(wheel))
    # Provide the dependencies of the `platform` extra, as pinned in this environment.
    (installed.packages / "platform.pth").write_text(sysconfig.get_path("purelib") + "\n")
    with (tmp_path / "log").open("w") as log:
        options = {"stdout": log, "stderr": log, "start_new_session": True}
        platform = subprocess.Popen(["kn-lambda", "run"], **options, **installed.place)
    try:
        read_log = (tmp_path / "log").read_text
        eventually(lambda: platform.poll() is not None or installed.run("ls").status == 0, describe=read_log)
        assert platform.poll() is None, read_log()

        assert installed.run("init", "mine").status == 0
        assert installed.run("deploy", "mine").status == 0
        status, response, _ = installed.run("invoke", "mine", '{"name": "Ada"}')
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(platform.pid, signal.SIGTERM)
        platform.wait(60)

    assert (status, json.loads(response)["greeting"]) == (0, "Hello, Ada!")


@pytest.mark.long
@pytest.mark.downloads
def test_installs_from_git_url(tmp_path):
    if not (ROOT / ".git").exists():
        pytest.skip("this is no Git checkout")
    installed = Installed(tmp_path, f"knative-lambda @ git+file://{ROOT}")

    assert installed.run("--version").status == 0
    assert installed.run("init", "hello", "--language", "go")[:2] == (0, "hello\n")


PIP, WHEEL, URL = f"{sys.executable} -m pip install", {"url": "file:///a.whl"}, "https://git.test/lambda.git"
COMMIT = {"url": URL, "vcs_info": {"vcs": "git", "requested_revision": "main", "commit_id": "a" * 40}}


@cases(
    ("pip", "", WHEEL, PIP, " @ file:///a.whl"),
    ("uv", "", WHEEL, f"uv pip install --python {sys.executable}", " @ file:///a.whl"),
    ("uv", "uv-receipt.toml", WHEEL, "uv tool install", " @ file:///a.whl"),
    ("pip", "pipx_metadata.json", WHEEL, "pipx install --force", " @ file:///a.whl"),
    ("pip", "", COMMIT, PIP, f" @ git+{URL}@{'a' * 40}"),
    ("pip", "", COMMIT | {"url": "file:///src"}, PIP, f" @ git+file://localhost/src@{'a' * 40}"),
    ("pip", "", None, PIP, ""),
)
def test_platform_install_command_matches_installer(
    tool, file, origin, command, source, tmp_path, monkeypatch
):
    monkeypatch.setattr(platform_code, "IS_CHECKOUT", False)
    monkeypatch.setattr(env, "distribution", lambda name: PathDistribution(tmp_path))
    recorded = {"direct_url.json": json.dumps(origin)} if origin else {}
    write_files(tmp_path, {"INSTALLER": f"{tool}\n"}, file, recorded)
    assert env.platform_install_command(tmp_path) == f"{command} 'knative-lambda[platform]{source}'"
