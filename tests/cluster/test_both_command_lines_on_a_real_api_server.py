"""Tests that Pulumi's CLI and the engine CLI are interchangeable for the platform program.

Each adopts the other's deployment without changes. Both preview a change the same way.
"""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.cluster.server import USES_DEV_NAMESPACES, WITHOUT_PODS, Server
from tests.support.on_the_path import needs

ROOT = Path(__file__).parents[2]
GOLDEN = ROOT / "tests" / "components" / "golden" / "dev.txt"
NAMESPACE = "/api/v1/namespaces/knative-lambda-dev"

pytestmark = [needs("pulumi", "pulumi-resource-kubernetes"), USES_DEV_NAMESPACES]

CLI = ("pulumi", "--non-interactive", "--color", "never")
OURS = (sys.executable, "-m", "engine", "--non-interactive", "--color", "never")


@dataclass(frozen=True)
class Checkout:
    """A copy of the project in which to run commands."""

    folder: Path
    env: dict[str, str]

    def run(self, program: tuple[str, ...], *argv: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*program, *argv], cwd=self.folder, env=self.env, capture_output=True, text=True, check=False
        )

    def ok(self, program: tuple[str, ...], *argv: str) -> str:
        ended = self.run(program, *argv)
        assert ended.returncode == 0, ended.stdout + ended.stderr
        return ended.stdout


@pytest.fixture
def checkout(
    tmp_path: Path, real_kubeconfig: str, every_definition: None, server: Server
) -> Iterator[Checkout]:
    """A project with an empty stack `dev` and a secret in its file; destroyed afterwards."""
    assert not server.exists(NAMESPACE), "this cluster already has an environment `dev`; use an empty cluster"
    folder = tmp_path / "project"
    folder.mkdir()
    for name in ("Pulumi.yaml", "__main__.py"):
        shutil.copy(ROOT / name, folder)
    for name in ("stacks", "components"):
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    (folder / ".venv").symlink_to(sys.prefix)
    (tmp_path / "state").mkdir()
    project = Checkout(folder, environment(tmp_path, real_kubeconfig))
    project.ok(CLI, "stack", "init", "dev")
    for key, value in ELSEWHERE.items():
        project.ok(CLI, "config", "set", "-s", "dev", key, value)
    project.ok(CLI, "config", "set", "-s", "dev", "--secret", "storageSecretAccessKey", "very-secret")
    try:
        yield project
    finally:
        project.ok(OURS, "destroy", "-s", "dev", "--yes", "--skip-preview", "--refresh")
    assert not server.exists(NAMESPACE)


def environment(folder: Path, kubeconfig: str) -> dict[str, str]:
    """Return an isolated environment with this Python, this engine and a file backend."""
    inherited = {
        key: value for key, value in os.environ.items() if not key.startswith(("PULUMI_", "PYTEST_"))
    }
    return {
        **inherited,
        "PYTHONPATH": str(ROOT),
        "KUBECONFIG": kubeconfig,
        "PULUMI_HOME": str(folder / "home"),
        "PULUMI_BACKEND_URL": f"file://{folder}/state",
        "PULUMI_CONFIG_PASSPHRASE": "pw",
        "PULUMI_SKIP_UPDATE_CHECK": "true",
        "PULUMI_SKIP_CHECKPOINTS": "true",  # The CLI would write the whole state twice for each resource.
        "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
    }


def identities(exported: str) -> list[str]:
    """The stack's resources as the golden lists have them."""
    rows = []
    for resource in json.loads(exported)["deployment"]["resources"]:
        if resource["type"].startswith(("pulumi:pulumi:", "pulumi:providers:")):
            continue
        parent = resource["parent"].rpartition("::")[2].replace("knative-lambda-dev", "knative-lambda-test")
        rows.append((resource["urn"].rpartition("::")[2], resource["type"], parent))
    return [f"{name}  {kind}  in {parent}" for name, kind, parent in sorted(rows)]


def golden() -> list[str]:
    """The golden list without what is in AWS, and without what WITHOUT_PODS omits."""
    parts = ("aws:", "knative-lambda:components:Bucket", "knative-lambda:components:Repository")
    rows = GOLDEN.read_text().splitlines()
    absent = (
        "platform-image",
        "platform-network-image",
        "platform-roles",
        "platform-backing-knative-mt-broker",
    )
    return [row for row in rows if not (row.split()[1].startswith(parts) or row.startswith(absent))]


STORAGE = "platform-access-storage  kubernetes:core/v1:Secret  in platform-access"


ELSEWHERE = {
    "storageAccessKeyId": "key",
    "storageEndpoint": "http://minio.storage.svc:9000",
    "storageExpiry": "false",
    **WITHOUT_PODS,
    "registryAddress": "registry.test",
    "allowedRegistries": "registry.test,ghcr.io/osscontainertools",
    "tlsAuthorityNamespace": "default",
}


@pytest.mark.parametrize(
    ("first", "second"),
    [pytest.param(CLI, OURS, id="cli-then-ours"), pytest.param(OURS, CLI, id="ours-then-cli")],
)
def test_stacks_are_interchangeable_between_clis(
    checkout: Checkout, server: Server, first: tuple[str, ...], second: tuple[str, ...]
) -> None:
    checkout.ok(first, "up", "-s", "dev", "--yes", "--skip-preview")

    exported = checkout.ok(second, "stack", "export", "-s", "dev")
    checkout.ok(second, "preview", "-s", "dev", "--expect-no-changes")
    changed = checkout.run(second, "preview", "-s", "dev", "--expect-no-changes", "-c", "quotaPods=33")
    taken_over = checkout.ok(second, "up", "-s", "dev", "--yes", "--skip-preview")
    back = checkout.ok(first, "preview", "-s", "dev", "--expect-no-changes")

    expected = sorted([*golden(), STORAGE])
    assert identities(exported) == expected
    assert "very-secret" not in exported
    assert changed.returncode != 0
    assert "1 to update" in changed.stdout
    assert "1 updated" in taken_over
    assert f"{len(expected) + 1} unchanged" in back
    assert checkout.ok(first, "config", "get", "-s", "dev", "quotaPods").strip() == "33"
    assert [path.name for path in checkout.folder.glob("Pulumi*")] == ["Pulumi.yaml"]
    checkout.ok(second, "destroy", "-s", "dev", "--yes", "--skip-preview", "--run-program")
    assert not server.exists(NAMESPACE)
