"""The selected stack, which Pulumi's CLI and this one share."""

import json
from pathlib import Path

from engine.tests.cli.conftest import SALT, SampleProject


def test_stack_comes_from_selection_flag_or_environment(dev: SampleProject) -> None:
    dev.write("Pulumi.stg.yaml", f"encryptionsalt: {SALT}\n")
    dev.ok("stack", "init", "stg")

    assert "Current stack is stg:" in dev.ok("stack")
    assert "Current stack is dev:" in dev.ok("stack", "--stack", "dev")
    assert "Current stack is dev:" in dev.ok("stack", PULUMI_STACK="dev")
    assert "Current stack is dev:" in dev.ok("stack", "-s", "organization/shop/dev")
    dev.ok("stack", "select", "dev")
    assert "Current stack is dev:" in dev.ok("stack")
    assert dev.ok("stack", "--show-name") == "dev\n"
    dev.ok("stack", "unselect")
    assert dev.run("stack").code == 6


def test_selection_is_stored_in_pulumi_workspace(dev: SampleProject) -> None:
    path = workspace_file(dev)

    assert path.name.startswith("shop-")
    assert path.name.endswith("-workspace.json")
    assert json.loads(path.read_text()) == {
        "stacks": {dev.env["PULUMI_BACKEND_URL"]: "organization/shop/dev"}
    }


def test_honours_selection_made_by_pulumi(dev: SampleProject) -> None:
    dev.write("Pulumi.stg.yaml", f"encryptionsalt: {SALT}\n")
    dev.ok("stack", "init", "stg", "--no-select")
    url = dev.env["PULUMI_BACKEND_URL"]

    workspace_file(dev).write_text(json.dumps({"stack": "dev", "stacks": {url: "organization/shop/stg"}}))

    assert "Current stack is stg:" in dev.ok("stack")


def test_honours_and_migrates_legacy_selection(dev: SampleProject) -> None:
    dev.write("Pulumi.stg.yaml", f"encryptionsalt: {SALT}\n")
    dev.ok("stack", "init", "stg", "--no-select")
    workspace_file(dev).write_text(json.dumps({"stack": "stg"}))
    assert "Current stack is stg:" in dev.ok("stack")

    dev.ok("stack", "select", "dev")

    assert "Current stack is dev:" in dev.ok("stack")
    assert "stack" not in json.loads(workspace_file(dev).read_text())


def test_selection_is_per_backend(dev: SampleProject, tmp_path: Path) -> None:
    elsewhere = f"file://{tmp_path}/elsewhere"

    assert dev.run("stack", "--backend", elsewhere).code == 6
    dev.ok("stack", "init", "prd", "--backend", elsewhere)

    assert "Current stack is dev:" in dev.ok("stack")
    assert "Current stack is prd:" in dev.ok("stack", "--backend", elsewhere)
    dev.ok("stack", "unselect")
    assert "Current stack is prd:" in dev.ok("stack", "--backend", elsewhere)


def test_config_uses_selection_without_backend(dev: SampleProject) -> None:
    dev.ok("config", "set", "colour", "red", PULUMI_BACKEND_URL="")

    assert dev.ok("config", "get", "colour") == "red\n"


def workspace_file(shop: SampleProject) -> Path:
    (path,) = Path(shop.env["PULUMI_HOME"], "workspaces").iterdir()
    return path
