"""An operation as a whole: its program, and the stack's outputs."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.provider import Properties
from engine.tests.fake import Thing, World
from tests.support import states


def things(**named: Properties) -> Any:
    """Return a program with independent resources of these names and inputs."""

    def program() -> None:
        for name, props in named.items():
            Thing(name, **props)

    return program


def test_program_error_fails_update_and_keeps_progress(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, things(a={}, old={}))

    def program() -> None:
        Thing("a")
        Thing("b")
        raise LookupError("no such parser")

    with pytest.raises(UpdateFailed, match="LookupError: no such parser") as failure:
        engine.up(stack, program)

    assert isinstance(failure.value.__cause__, LookupError)
    assert "b" in states.names(root, stack)
    assert world.names("delete") == []
    assert engine.history(stack)[0]["result"] == "failed"


def test_output_error_fails_update(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        thing = Thing("a")
        pulumi.export("x", thing.id.apply(lambda _: 1 / 0))

    with pytest.raises(UpdateFailed, match="division by zero"):
        engine.up(stack, program)


def test_failed_run_merges_outputs(engine: Engine, stack: StackRef, world: World) -> None:
    def program(version: int) -> Any:
        def run() -> None:
            pulumi.export("version", version)
            if version == 1:
                pulumi.export("only_first", True)
            Thing("a", size=version)

        return run

    engine.up(stack, program(1))
    world.fail("update", "a")
    with pytest.raises(UpdateFailed):
        engine.up(stack, program(2))

    assert engine.outputs(stack).values["only_first"] is True
    world.clear_faults()
    assert engine.up(stack, program(2)).outputs == {"version": 2}
