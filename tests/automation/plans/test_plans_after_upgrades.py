"""After an upgrade, a plan distinguishes the platform's changes from changes of the function."""

import pytest

from automation.events.configuration import Configuration
from tests.automation.conftest import CODE, WRAPPERS
from tests.automation.factories import dry


@pytest.fixture(params=["wrapper", "objects"])
def upgraded(request, world, monkeypatch):
    world.roll_out()
    if request.param == "wrapper":
        monkeypatch.setitem(WRAPPERS["python"], "__main__.py", b"print('newer')\n")
    else:
        world.reconfigure(function_log_level="debug")
    return world


def plan(world, **fields):
    return world.do(dry(world.function_deploy(**fields))).fields


def test_unchanged_function_is_upgrade_only(upgraded):
    fields = plan(upgraded)

    assert fields["changes"]
    assert fields["upgrade_only"]


def test_changed_code_is_not_upgrade_only(upgraded):
    upgraded.put(CODE + b"# newer\n")

    assert not plan(upgraded)["upgrade_only"]


def test_changed_runtime_is_not_upgrade_only(upgraded):
    fields = plan(upgraded, runtime="python3.12")

    lines = {line["about"]: line["text"] for line in fields["summary"]}
    assert not fields["upgrade_only"]
    assert (lines["code"], lines["runtime"]) == ("unchanged", "changes from python3.14 to python3.12")


def test_changed_settings_are_not_upgrade_only(upgraded):
    assert not plan(upgraded, configuration=Configuration(env=(("A", "1"),)))["upgrade_only"]


def test_first_deployment_is_not_upgrade_only(world):
    assert not plan(world)["upgrade_only"]
