"""After an upgrade, a plan distinguishes the platform's changes from changes of the function."""

import pytest

from automation.events.configuration import Configuration
from tests.automation.conftest import CODE, WRAPPERS
from tests.automation.worlds import dry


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


def test_an_unchanged_function_has_only_changes_of_the_upgrade(upgraded):
    found = plan(upgraded)

    assert found["changes"]
    assert found["upgrade_only"]


def test_changed_code_is_a_change_of_the_function(upgraded):
    upgraded.put(CODE + b"# newer\n")

    assert not plan(upgraded)["upgrade_only"]


def test_another_runtime_is_a_change_of_the_function(upgraded):
    assert not plan(upgraded, runtime="python3.12")["upgrade_only"]


def test_changed_settings_are_a_change_of_the_function(upgraded):
    assert not plan(upgraded, configuration=Configuration(env=(("A", "1"),)))["upgrade_only"]


def test_a_first_deployment_is_a_change_of_the_function(world):
    assert not plan(world)["upgrade_only"]
