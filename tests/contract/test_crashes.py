"""Tests recovery after a killed engine: locks, pending operations and replaced resources."""

import pytest

from engine import ConcurrentUpdateError
from tests.automation.tables import cases
from tests.contract import programs
from tests.contract.crashing import crash
from tests.contract.engines import name_of, pending_operations, recorded_names, states

PROGRAMS = programs.__name__


def test_killed_create_stays_pending_until_cleared(kind, engine, root, world, stack):
    crash(kind, root, world, f"{PROGRAMS}:two", during=("create", "b"))

    assert recorded_names(engine, stack) == ["a"]
    assert pending_operations(engine, stack) == [("creating", "b")]
    with pytest.raises(ConcurrentUpdateError):
        engine.up(stack, programs.two)
    assert engine.cancel(stack) == 1

    events: list[dict] = []
    result = engine.up(stack, programs.two, on_event=events.append)

    assert result.changes == {"same": 2, "create": 1}
    assert any(
        "pending operations" in event.get("diagnosticEvent", {}).get("message", "") for event in events
    )
    assert pending_operations(engine, stack) == [("creating", "b")]
    engine.refresh(stack, clear_pending_creates=True)
    assert pending_operations(engine, stack) == []
    assert engine.up(stack, programs.two).changes == {"same": 3}
    assert world.names == ["a", "b"]


@cases(
    ("two_changed", ("update", "a"), "updating", {"same": 2, "update": 1}, {"a": 2, "b": None}),
    ("nothing", ("delete", "b"), "deleting", {"same": 1, "delete": 2}, {}),
)
def test_next_update_finishes_killed_operation(
    program, call, doing, changes, left, kind, engine, root, world, stack
):
    engine.up(stack, programs.two)
    crash(kind, root, world, f"{PROGRAMS}:{program}", during=call)
    assert pending_operations(engine, stack) == [(doing, call[1])]
    engine.cancel(stack)

    assert engine.up(stack, getattr(programs, program)).changes == changes
    assert (pending_operations(engine, stack), recorded_names(engine, stack)) == ([], sorted(left))
    assert {outputs["name"]: outputs.get("value") for outputs in world.resources.values()} == left


def test_next_update_finishes_killed_replacement(kind, engine, root, world, stack):
    engine.up(stack, programs.replaced)
    crash(kind, root, world, f"{PROGRAMS}:replaced_anew", during=("delete", "a"))
    delete_flags = [bool(item.get("delete")) for item in states(engine, stack) if name_of(item) == "a"]
    assert delete_flags == [False, True]
    engine.cancel(stack)

    engine.up(stack, programs.replaced_anew)

    assert recorded_names(engine, stack) == ["a"]
    assert [outputs["forced"] for outputs in world.resources.values()] == [2]
