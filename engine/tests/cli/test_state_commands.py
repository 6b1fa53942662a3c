"""The `state` commands edit the state without changing resources or decrypting secrets."""

import json
from typing import Any

import pytest

from engine import FileBackend, StackRef
from engine.tests.cli.conftest import PROGRAM, SampleProject
from kn_common.state_storage.locks import acquire_lock

PREFIX = "urn:pulumi:dev::shop::fake:index:"
FIRST, SECOND = f"{PREFIX}Group$fake:index:Thing::first", f"{PREFIX}Thing::second"
GROUP = f"{PREFIX}Group::group"
PROTECTED = PROGRAM.replace("parent=group)", "parent=group, protect=True)")


def recorded(shop: SampleProject) -> dict[str, dict[str, Any]]:
    return {raw["urn"]: raw for raw in json.loads(shop.ok("export"))["deployment"]["resources"]}


@pytest.fixture
def protected(dev: SampleProject) -> SampleProject:
    """The stack `dev`, with `first` protected by the program."""
    dev.write("__main__.py", PROTECTED)
    dev.ok("up", "--yes", "--skip-preview")
    return dev


def test_protection_error_suggests_unprotect(protected: SampleProject) -> None:
    result = protected.run("destroy", "--yes")

    assert "use `state unprotect`" in result.out + result.err
    assert protected.ok("state", "unprotect", FIRST) == "1 resources unprotected\n"
    assert "protect" not in recorded(protected)[FIRST]
    protected.ok("destroy", "--yes")
    assert protected.world.resources == {}


def test_protect_and_unprotect_all(deployed: SampleProject) -> None:
    assert deployed.ok("state", "protect", "--all", "--yes") == "All resources protected\n"
    assert all(raw["protect"] for raw in recorded(deployed).values())
    assert deployed.ok("state", "unprotect", "--all") == "All resources unprotected\n"
    assert not any("protect" in raw for raw in recorded(deployed).values())


def test_state_delete_keeps_actual_resource(deployed: SampleProject) -> None:
    assert deployed.ok("state", "delete", SECOND) == "Resource deleted\n"

    assert SECOND not in recorded(deployed)
    assert deployed.world.named("second")["forced"] == "a"
    deployed.ok("destroy", "--yes")
    assert [resource["name"] for resource in deployed.world.resources.values()] == ["second"]


def test_removal_with_dependents_requires_flag(deployed: SampleProject) -> None:
    result = deployed.run("state", "remove", GROUP)

    assert result.code == 1
    assert result.err == (
        f"error: {GROUP} can't be safely deleted because the following resources depend on it:\n"
        f" * {FIRST}\n * {SECOND}\nDelete those resources first or pass --target-dependents\n"
    )
    assert deployed.ok("state", "rm", GROUP, "--target-dependents") == "3 resources deleted\n"
    assert recorded(deployed).keys().isdisjoint({GROUP, FIRST, SECOND})


def test_removing_protected_resource_requires_force(protected: SampleProject) -> None:
    result = protected.run("state", "remove", "--all")

    assert result.err == (
        f"error: {FIRST} can't be safely deleted because it is protected. Re-run this command with --force "
        "to force deletion\n"
    )
    protected.ok("state", "remove", "--all", "--force")
    assert recorded(protected) == {}


def test_unknown_urn_error_suggests_matches(deployed: SampleProject) -> None:
    before = deployed.ok("export")

    for command in ("protect", "unprotect", "remove"):
        result = deployed.run("state", command, SECOND, f"{SECOND}s")
        assert result.code == 1
        assert (
            f"No such resource '{SECOND}s' exists in the current state\nDid you mean:\n  {SECOND}"
            in result.err
        )
    assert deployed.ok("export") == before


@pytest.mark.parametrize("command", ["protect", "unprotect", "remove"])
def test_requires_urn_or_all(deployed: SampleProject, command: str) -> None:
    result = deployed.run("state", command)

    assert result.code == 2
    assert "use --all, or URNs from `stack --show-urns`" in result.err


def test_locked_state_cannot_be_edited(deployed: SampleProject) -> None:
    backend = FileBackend(deployed.env["PULUMI_BACKEND_URL"])

    with acquire_lock(backend, StackRef("shop", "dev")):
        result = deployed.run("state", "protect", SECOND)

    assert result.code == 1
    assert "currently locked" in result.err


def test_no_passphrase_is_needed(deployed: SampleProject) -> None:
    env = {key: value for key, value in deployed.env.items() if key != "PULUMI_CONFIG_PASSPHRASE"}
    deployed.env.clear()
    deployed.env.update(env)

    deployed.ok("state", "protect", SECOND)
    assert recorded(deployed)[SECOND]["protect"] is True
