"""Non-interactive `up`, `preview`, `refresh` and `destroy`."""

import json
import sys

import pytest
from rich.console import Console

from engine.cli import terminal
from engine.cli.deploy_commands import Deployment
from engine.cli.terminal import Terminal
from engine.tests.cli.conftest import SampleProject

pytestmark = pytest.mark.long


def test_up_previews_then_applies(dev: SampleProject) -> None:
    out = dev.ok("up", "--yes")

    assert out.index("Previewing update (dev):") < out.index("Updating (dev):")
    assert " +  fake:index:Thing first creating (0s)" in out
    assert " +  fake:index:Thing first created (" in out
    assert "Resources:\n    + 4 created\n" in out
    assert "    password: [secret]\n" in out
    assert "hunter2" not in out
    assert dev.world.names("create") == ["first", "second"]


def test_preview_changes_nothing(dev: SampleProject) -> None:
    out = dev.ok("preview")

    assert " +  fake:index:Thing first create\n" in out
    assert "    + 4 to create\n" in out
    assert "Duration" not in out
    assert dev.world.resources == {}


def test_preview_only_stops_before_the_update(dev: SampleProject) -> None:
    dev.ok("up", "--preview-only")

    assert dev.world.resources == {}


def test_diff_shows_values_and_replacement_reason(deployed: SampleProject) -> None:
    out = deployed.ok("preview", "--diff", "-c", "size=2", "-c", "forced=b")

    assert "      ~ size: 1 => 2\n" in out
    assert "[replaced because forced cannot be changed in place]" in out
    assert '~ forced: "a" => "b"  (replaces)' in out


def test_config_flags_are_saved_to_stack_file(dev: SampleProject) -> None:
    dev.ok("preview", "-c", "size=7")

    assert 'shop:size: "7"' in dev.stack_file.read_text()


def test_expect_no_changes_exits_7(deployed: SampleProject) -> None:
    assert deployed.run("preview", "--expect-no-changes").code == 0
    result = deployed.run("preview", "--expect-no-changes", "-c", "size=2")

    assert result.code == 7
    assert "no changes were expected for preview but changes were proposed" in result.err


def test_failed_step_is_reported_without_traceback(dev: SampleProject) -> None:
    dev.world.fail("create", "first", "no room left")

    result = dev.run("up", "--yes", "--skip-preview")

    assert result.code == 1
    assert "**creating failed**" in result.out
    assert "  fake:index:Thing (first):\n    error: no room left\n" in result.out
    assert result.err == "error: update failed\n"


def test_hook_blocks_update_even_with_skip_preview(dev: SampleProject) -> None:
    dev.write(
        "__main__.py",
        """
import pulumi
from engine.tests.fake import Thing

def refuse(args):
    if args.old_inputs != args.new_inputs:
        raise ValueError("the size cannot change")

size = pulumi.Config().get_int("size") or 1
first = Thing("first", size=size)
hook = pulumi.ResourceHook("fixed", refuse, pulumi.ResourceHookOptions(on_dry_run=True))
binding = pulumi.ResourceHookBinding(before_update=[hook])
Thing("second", size=size, opts=pulumi.ResourceOptions(hooks=binding, depends_on=[first]))
""",
    )
    dev.ok("up", "--yes", "--skip-preview")

    result = dev.run("up", "--yes", "--skip-preview", "-c", "size=2")

    assert result.code == 1
    assert "the size cannot change" in result.out
    assert {resource["size"] for resource in dev.world.resources.values()} == {1}
    assert "Previewing" not in dev.ok("up", "--yes", "--skip-preview", "-c", "size=1")


def test_destroy_runs_program_for_delete_hooks(dev: SampleProject) -> None:
    dev.write(
        "__main__.py",
        """
import pulumi
from engine.tests.fake import Thing

hook = pulumi.ResourceHook("announce", lambda args: pulumi.log.warn(f"deleting {args.name}"))
Thing("first", size=1, opts=pulumi.ResourceOptions(hooks=pulumi.ResourceHookBinding(before_delete=[hook])))
""",
    )
    dev.ok("up", "--yes", "--skip-preview")

    assert "deleting first" in dev.ok("destroy", "--yes")
    assert not dev.world.resources


def test_project_can_enable_automatic_refresh(deployed: SampleProject) -> None:
    next(iter(deployed.world.resources.values()))["size"] = 5
    unseen = deployed.ok("preview")
    deployed.write("Pulumi.yaml", "name: shop\nruntime: python\noptions: {refresh: always}\n")

    assert "1 to update" not in unseen
    assert "1 to update" in deployed.ok("preview")
    assert "1 to update" not in deployed.ok("preview", "--refresh=false")

    deployed.write("Pulumi.yaml", "name: shop\nruntime: python\noptions: {refresh: never}\n")
    assert "only `refresh: always` is allowed" in deployed.run("preview").err


def test_refresh_shows_drift_and_records_it(deployed: SampleProject) -> None:
    changed = next(key for key in deployed.world.resources if key.startswith("first"))
    deployed.world.resources[changed]["size"] = 9

    out = deployed.ok("refresh", "--yes", "--diff")

    assert "Previewing refresh (dev):" in out
    assert "Refreshing (dev):" in out
    assert " ~  fake:index:Thing first" in out
    assert '"size": 9' in deployed.ok("stack", "export")


def test_destroy_deletes_everything_and_keeps_the_stack(deployed: SampleProject) -> None:
    out = deployed.ok("destroy", "--yes")

    assert "    - 4 to delete\n" in out
    assert "    - 4 deleted\n" in out
    assert "history and configuration associated with the stack are still maintained" in out
    assert deployed.world.resources == {}
    assert "dev" in deployed.ok("stack", "ls")


def test_destroy_can_remove_the_stack_too(deployed: SampleProject) -> None:
    deployed.ok("destroy", "--yes", "--remove")

    assert "dev" not in deployed.ok("stack", "ls")
    assert not deployed.stack_file.exists()


def test_structured_and_secret_config_reaches_program(dev: SampleProject) -> None:
    dev.write(
        "__main__.py",
        "import pulumi\nc = pulumi.Config()\npulumi.export('tree', c.require_object('tree'))\n"
        "pulumi.export('token', c.require_secret('token'))\npulumi.export('n', c.require_int('n'))\n",
    )
    dev.ok("config", "set", "--path", "tree.a[0].b", "3")
    dev.ok("config", "set", "--secret", "token", "s3cr3t")
    dev.ok("config", "set", "n", "4")

    dev.ok("up", "--yes", "--skip-preview")

    outputs = json.loads(dev.ok("stack", "output", "--json"))
    assert outputs == {"n": 4, "token": "[secret]", "tree": {"a": [{"b": 3}]}}
    assert json.loads(dev.ok("stack", "output", "--json", "--show-secrets"))["token"] == "s3cr3t"


def test_history_records_message_and_result(deployed: SampleProject) -> None:
    deployed.ok("up", "--yes", "-m", "second thoughts")

    entries = json.loads(deployed.ok("history", "--json"))

    assert [entry["message"] for entry in entries] == ["second thoughts", ""]
    assert [entry["result"] for entry in entries] == ["succeeded", "succeeded"]
    assert "second thoughts" in deployed.ok("stack", "history", "--page-size", "1")


def test_targets_limit_what_is_changed(deployed: SampleProject) -> None:
    target = "urn:pulumi:dev::shop::**::second"

    deployed.ok("up", "--yes", "--skip-preview", "-c", "size=2", "-c", "forced=b", "--target", target)

    assert deployed.world.names("update") == []
    assert deployed.world.names("create") == ["first", "second", "second"]


def test_exclude_dependents_flag(deployed: SampleProject) -> None:
    excluded = ["--exclude", "urn:pulumi:dev::shop::fake:index:Group$fake:index:Thing::first"]
    change = ["-c", "size=2", "-c", "forced=b"]

    out = deployed.ok("preview", *excluded, "--exclude-dependents", *change)
    assert "to replace" not in out
    assert "to update" not in out

    assert "+- 1 to replace" in deployed.ok("preview", *excluded, *change)


def test_target_replace_replaces_resource(deployed: SampleProject) -> None:
    urn = "urn:pulumi:dev::shop::fake:index:Thing::second"

    out = deployed.ok("up", "--yes", "--target-replace", urn, "-c", "size=2")

    assert " +- fake:index:Thing second replace --replace or a taint" in out
    assert deployed.world.names("create") == ["first", "second", "second"]
    assert deployed.world.names("update") == []


class ConcurrentUpdate:
    """Replaces the confirmation prompt and runs another update before it returns."""

    def __init__(self, shop: SampleProject) -> None:
        self._shop = shop

    def __call__(self, *_: object) -> None:
        assert self._shop.run("up", "--yes", "--skip-preview", "-c", "size=8").code == 0


def test_up_aborts_if_state_changed_after_preview(
    deployed: SampleProject, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Deployment, "_confirm", ConcurrentUpdate(deployed))
    monkeypatch.setattr(terminal, "connect", lambda *_, **__: interactive())

    result = deployed.run("up", "-c", "size=9")

    assert result.code == 1
    assert "was changed by another operation" in result.err
    assert deployed.world.names("update") == ["first"], "only the other's update was carried out"


def interactive() -> Terminal:
    return Terminal(Console(file=sys.stdout), Console(file=sys.stderr), interactive=True)


def test_traces_show_no_secret_configuration(dev: SampleProject) -> None:
    dev.ok("config", "set", "--secret", "token", "s3cr3t-token")
    dev.write(
        "__main__.py",
        "import pulumi\n"
        "token = pulumi.Config().require('token')\n"
        "try:\n    raise KeyError(token)\n"
        "except KeyError as error:\n    raise ValueError(token) from error\n",
    )

    result = dev.run("preview", "--verbose")

    assert result.code == 1
    assert "KeyError: '[secret]'" in result.err
    assert "ValueError: [secret]" in result.err
    assert "s3cr3t-token" not in result.err + result.out
