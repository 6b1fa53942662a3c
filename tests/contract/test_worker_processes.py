"""Tests the Automation API engine's worker processes and shutdown."""

import os
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pulumi
import pytest

from automation.adapters.automation_api import AutomationApiEngine, version_checks
from components.constants.engines import AUTOMATION_API
from engine import EngineError, StackMoved, StackRef
from engine.errors import UpdateCanceled
from engine.options import Options
from tests.contract import programs
from tests.contract.conftest import needs_cli
from tests.contract.engines import recorded_names
from tests.contract.programs import nothing

pytestmark = needs_cli


@pytest.fixture
def engine(make: Callable[..., AutomationApiEngine]) -> AutomationApiEngine:
    return make(AUTOMATION_API)


def test_concurrent_programs_see_own_stack(engine):
    def program():
        seen: list[str] = []
        thread = threading.Thread(target=lambda: seen.append(pulumi.get_stack()))
        thread.start()
        thread.join()
        pulumi.export("seen", [*seen, pulumi.get_stack()])

    names = ["one", "two", "three"]
    with ThreadPoolExecutor(len(names)) as pool:
        results = list(pool.map(lambda name: engine.up(StackRef("proj", name), program), names))

    assert [result.outputs["seen"] for result in results] == [[name, name] for name in names]


def test_destroy_rechecks_version_under_lock(engine, stack, world, monkeypatch):
    """The first check, which avoids starting the CLI, passes. The check under the lock fails."""
    old = engine.up(stack, programs.two).version
    engine.up(stack, programs.two_changed)
    monkeypatch.setattr(version_checks, "check_version", lambda *_: None)

    with pytest.raises(StackMoved):
        engine.destroy(stack, expect=old)

    assert recorded_names(engine, stack) == world.names == ["a", "b"]


def test_a_program_does_not_see_the_passphrase(engine, stack, monkeypatch):
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "somebody else's")

    def program():
        pulumi.export("seen", [name for name in os.environ if "PASSPHRASE" in name])

    assert engine.up(stack, program).outputs == {"seen": []}


def test_rejects_unpicklable_program(engine, stack):
    generator = (number for number in range(3))
    with pytest.raises(EngineError, match="cannot send the program to the worker process"):
        engine.up(stack, lambda: pulumi.export("next", next(generator)))

    assert engine.outputs(stack).version == ""


def test_worker_exit_fails_only_current_update(engine, stack):
    with pytest.raises(EngineError, match="exited with status 7"):
        engine.up(stack, lambda: os._exit(7))

    assert engine.up(stack, nothing, options=Options(lock_timeout=5)).changes == {"create": 1}


def test_close_cancels_running_and_rejects_new_updates(engine, world, stack):
    world.hang("create", "a")
    with ThreadPoolExecutor(2) as pool:
        update = pool.submit(engine.up, stack, programs.two)
        world.wait_for("create", "a")
        closed = pool.submit(engine.close, 60.0)
        world.wait_for("cancel", "plugin")
        world.release("create", "a")
        with pytest.raises(UpdateCanceled):
            update.result()
        closed.result()

    assert recorded_names(engine, stack) == ["a"]
    assert engine.cancel(stack) == 0
    with pytest.raises(EngineError, match="closed"):
        engine.up(stack, programs.two)


def test_close_respects_grace_period(engine, world, stack):
    world.hang("create", "a")
    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(engine.up, stack, programs.two)
        world.wait_for("create", "a")
        engine.close(0.0)
        with pytest.raises(UpdateCanceled):
            update.result()

    world.release("create", "a")
    assert recorded_names(engine, stack) == []
    assert engine.cancel(stack) == 0
