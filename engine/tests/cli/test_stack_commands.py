"""The `stack` commands."""

import errno
import json
from pathlib import Path
from unittest import mock

import pytest

from engine import FileBackend, StackRef
from engine.tests.cli.conftest import SampleProject
from kn_common.state_storage.locks import acquire_lock


def test_a_new_stack_is_selected_and_listed(dev: SampleProject) -> None:
    assert dev.ok("stack", "ls").splitlines()[1].split()[0] == "dev*"
    assert json.loads(dev.ok("stack", "ls", "--json"))[0]["current"] is True


def test_init_rejects_existing_stack(dev: SampleProject) -> None:
    result = dev.run("stack", "init", "dev")

    assert (result.code, result.err) == (1, "error: stack 'dev' already exists\n")


@pytest.mark.parametrize(
    "argv",
    [
        ("up", "--yes"),
        ("preview",),
        ("refresh", "--yes"),
        ("destroy", "--yes"),
        ("stack", "output"),
        ("stack", "select"),
        ("stack", "rm", "--yes"),
        ("stack", "rename", "other"),
        ("stack", "export"),
        ("history",),
        ("cancel", "--yes"),
    ],
)
def test_missing_stack_exits_6(dev: SampleProject, argv: tuple[str, ...]) -> None:
    result = dev.run(*argv, "--stack", "nope")

    assert result.code == 6
    assert "no stack named 'nope' found" in result.err


def test_output_formats_mask_secrets(deployed: SampleProject) -> None:
    assert deployed.ok("stack", "output") == (
        "Current stack outputs (2):\n    OUTPUT    VALUE\n    first     first\n    password  [secret]\n"
    )
    assert deployed.ok("outputs", "first") == "first\n"
    assert deployed.ok("outputs", "password") == "[secret]\n"
    assert deployed.ok("outputs", "password", "--show-secrets") == "hunter2\n"
    assert deployed.ok("outputs", "--shell") == "first=first\npassword='[secret]'\n"
    assert json.loads(deployed.ok("outputs", "--json")) == {"first": "first", "password": "[secret]"}
    result = deployed.run("outputs", "nope")
    assert (result.code, result.err) == (1, "error: current stack does not have output property 'nope'\n")


def test_the_stack_is_shown_as_a_tree(deployed: SampleProject) -> None:
    assert (
        "Current stack resources (5):\n"
        "    TYPE                    NAME\n"
        "    pulumi:pulumi:Stack     shop-dev\n"
        "    ├─ fake:index:Group     group\n"
        "    │  └─ fake:index:Thing  first\n"
        "    └─ fake:index:Thing     second\n"
        "    pulumi:providers:fake   default\n"
    ) in deployed.ok("stack")


def test_exported_stacks_can_be_imported_again(deployed: SampleProject, tmp_path: Path) -> None:
    path = tmp_path / "state.json"
    deployed.ok("stack", "export", "--file", str(path))
    deployed.ok("destroy", "--yes")

    assert "Import complete." in deployed.ok("import", "--file", str(path))
    assert (
        json.loads(path.read_text())["deployment"]["resources"]
        == (json.loads(deployed.ok("export"))["deployment"]["resources"])
    )


def test_failed_export_keeps_the_earlier_one(deployed: SampleProject) -> None:
    path = deployed.write("state.json", "earlier")
    with mock.patch("os.fsync", side_effect=OSError(errno.ENOSPC, "No space left on device")):
        assert deployed.run("stack", "export", "--file", str(path)).code != 0
    assert path.read_text() == "earlier"


def test_export_reveals_secrets_only_on_request(deployed: SampleProject) -> None:
    assert "hunter2" not in deployed.ok("export")
    assert "hunter2" in deployed.ok("export", "--show-secrets")


def test_import_rejects_invalid_file(dev: SampleProject) -> None:
    path = dev.write("state.json", "[]")

    assert dev.run("import", "--file", str(path)).code == 2
    path.write_text("{")
    assert dev.run("import", "--file", str(path)).code == 2


def test_rename_moves_file_and_selection(deployed: SampleProject) -> None:
    deployed.ok("stack", "rename", "prd")

    assert not deployed.stack_file.exists()
    assert (deployed.folder / "Pulumi.prd.yaml").exists()
    assert deployed.ok("stack", "ls").splitlines()[1].startswith("prd*")
    assert "urn:pulumi:prd::shop" in deployed.ok("export")


def test_rename_does_not_overwrite_stack_file(dev: SampleProject) -> None:
    dev.write("Pulumi.prd.yaml", "config: {}\n")

    assert "already exists" in dev.run("stack", "rename", "prd").err
    assert dev.stack_file.exists()


def test_removing_nonempty_stack_requires_force(deployed: SampleProject) -> None:
    assert "--yes" in deployed.run("stack", "rm", "dev").err
    assert deployed.run("stack", "rm", "dev", "--yes").code == 1

    deployed.ok("stack", "rm", "dev", "--yes", "--force", "--preserve-config")

    assert deployed.stack_file.exists()
    assert deployed.run("stack").code == 6, "nor is it selected any more"


def test_lock_is_reported_and_released_by_cancel(dev: SampleProject) -> None:
    backend = FileBackend(dev.env["PULUMI_BACKEND_URL"])
    with acquire_lock(backend, StackRef("shop", "dev")):
        result = dev.run("up", "--yes", "--skip-preview")
        assert result.code == 1
        assert "the stack is currently locked by 1 lock(s)" in result.err
        assert "created by" in result.err
        assert "in progress" in dev.ok("stack", "ls")

        assert "has been canceled!" in dev.ok("cancel", "dev")

        dev.ok("up", "--yes", "--skip-preview")


def test_corrupt_state_error_points_to_backups(deployed: SampleProject) -> None:
    path = Path(deployed.env["PULUMI_BACKEND_URL"].removeprefix("file://"), ".pulumi/stacks/shop/dev.json")
    path.write_text("garbage")

    for argv in (("stack", "ls"), ("stack",), ("preview",), ("stack", "output"), ("destroy", "--yes")):
        result = deployed.run(*argv)
        assert result.code == 1
        assert result.err == (
            "error: stack shop/dev: the state is not valid JSON: Expecting value: line 1 column 1 (char 0) "
            f"(file file://{path}; the state before the last operation is in the .bak file next to it, "
            "and earlier states are in .pulumi/backups/shop/dev)\n"
        )
    path.with_suffix(".json.bak").rename(path)
    deployed.ok("preview")


def test_import_without_deployment_keeps_state(deployed: SampleProject, tmp_path: Path) -> None:
    before = deployed.ok("export")
    (tmp_path / "empty.json").write_text('{"version": 3}')

    result = deployed.run("stack", "import", "--file", str(tmp_path / "empty.json"))

    assert (result.code, result.err) == (
        1,
        "error: the file has no deployment; use a file written by `stack export`\n",
    )
    assert deployed.ok("export") == before


def test_reports_unreadable_files(dev: SampleProject, tmp_path: Path) -> None:
    missing = str(tmp_path / "missing" / "file.json")
    (tmp_path / "latin").write_bytes(b'"\xff"')

    for argv in (("import", "--file", missing), ("export", "--file", missing)):
        result = dev.run(*argv)
        assert (result.code, result.err) == (
            1,
            f"error: cannot open or write {missing}: No such file or directory\n",
        )
    result = dev.run("import", "--file", str(tmp_path / "latin"))
    assert result.code == 2
    assert result.err.startswith("error: the deployment is not valid JSON: ")
