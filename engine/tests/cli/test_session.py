"""The project, stack and salt of a command."""

import json

from engine.tests.cli.conftest import SampleProject


def test_state_and_stack_file_share_salt(shop: SampleProject) -> None:
    shop.ok("stack", "init", "dev")

    salt = shop.stack_file.read_text().removeprefix("encryptionsalt: ").strip()
    assert json.loads(shop.ok("export"))["deployment"]["secrets_providers"]["state"] == {"salt": salt}


def test_rejects_stack_of_another_project(dev: SampleProject) -> None:
    assert "expected organization/shop/dev" in dev.run("stack", "-s", "organization/other/dev").err


def test_stack_file_recovers_salt_from_state(shop: SampleProject) -> None:
    shop.ok("stack", "init", "dev")
    salt = shop.stack_file.read_text().removeprefix("encryptionsalt: ").strip()
    shop.ok("up", "--yes", "--skip-preview")
    shop.stack_file.unlink()

    shop.ok("config", "set", "--secret", "token", "x")

    assert f"encryptionsalt: {salt}\n" in shop.stack_file.read_text()
    exported = json.loads(shop.ok("export"))["deployment"]["secrets_providers"]
    assert exported["state"]["salt"] == salt
