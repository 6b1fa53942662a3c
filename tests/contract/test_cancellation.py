"""Tests graceful cancellation and termination of an operation."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from components.constants.engines import AUTOMATION_API
from engine.cancellation import Cancellation
from engine.errors import UpdateCanceled
from engine.options import Options
from tests.contract import programs
from tests.contract.engines import pending_operations, recorded_names
from tests.contract.programs import nothing


def test_cancel_finishes_running_steps_only(kind, engine, world, stack):
    cancellation = Cancellation()
    world.hang("create", "a")
    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(engine.up, stack, programs.two, options=Options(cancellation=cancellation))
        world.wait_for("create", "a")
        cancellation.cancel()
        if kind == AUTOMATION_API:
            world.wait_for("cancel", "plugin")
        world.release("create", "a")
        with pytest.raises(UpdateCanceled) as caught:
            update.result()

    assert caught.value.terminated is False
    assert recorded_names(engine, stack) == world.names == ["a"]
    assert pending_operations(engine, stack) == []
    assert engine.cancel(stack) == 0
    assert engine.history(stack)[0]["result"] == "failed"
    world.heal()
    assert engine.up(stack, programs.two).changes == {"same": 2, "create": 1}


def test_terminate_leaves_pending_operation_and_no_lock(engine, world, stack):
    cancellation = Cancellation()
    world.hang("create", "a")
    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(engine.up, stack, programs.two, options=Options(cancellation=cancellation))
        world.wait_for("create", "a")
        cancellation.terminate()
        with pytest.raises(UpdateCanceled) as caught:
            update.result()

    assert caught.value.terminated is True
    assert recorded_names(engine, stack) == []
    assert pending_operations(engine, stack) == [("creating", "a")]
    assert engine.cancel(stack) == 0
    world.release("create", "a")


def test_operation_cancelled_before_start_does_nothing(engine, world, stack):
    engine.up(stack, programs.two)
    world.forget_calls()
    cancellation = Cancellation()
    cancellation.cancel()
    options = Options(cancellation=cancellation)
    operations = [
        lambda: engine.up(stack, nothing, options=options),
        lambda: engine.preview(stack, nothing, options=options),
        lambda: engine.refresh(stack, options=options),
        lambda: engine.destroy(stack, options=options),
    ]

    for operation in operations:
        with pytest.raises(UpdateCanceled):
            operation()

    assert world.calls() == []
    assert recorded_names(engine, stack) == ["a", "b"]


def test_cancelled_destroy_keeps_remaining_resources(kind, engine, world, stack):
    engine.up(stack, programs.two)
    cancellation = Cancellation()
    world.hang("delete", "b")
    with ThreadPoolExecutor(1) as pool:
        destroy = pool.submit(engine.destroy, stack, options=Options(cancellation=cancellation))
        world.wait_for("delete", "b")
        cancellation.cancel()
        if kind == AUTOMATION_API:
            world.wait_for("cancel", "plugin")
        world.release("delete", "b")
        with pytest.raises(UpdateCanceled):
            destroy.result()

    assert recorded_names(engine, stack) == world.names == ["a"]
