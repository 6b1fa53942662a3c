"""Step records in operation results."""

from collections.abc import Mapping
from typing import Any

import pulumi

from engine import Engine, StackRef, StepRecord
from engine.tests.fake import Thing
from engine.values.model import Secret


def things(**named: Mapping[str, Any]) -> Any:
    """Return a program with independent resources of these names and inputs."""

    def program() -> None:
        for name, props in named.items():
            Thing(name, **props)

    return program


def steps_for(steps: tuple[StepRecord, ...], name: str) -> list[StepRecord]:
    """Return the steps on the resource of that name."""
    return [step for step in steps if step.urn.endswith(f"::{name}")]


def test_replacement_lists_forcing_properties(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, things(a={"forced": 1, "size": 1}))

    preview = engine.preview(stack, things(a={"forced": 2, "size": 1}))
    result = engine.up(stack, things(a={"forced": 2, "size": 1}))

    for steps in (preview.steps, result.steps):
        [replace] = [step for step in steps_for(steps, "a") if step.op == "replace"]
        assert (replace.keys, replace.diffs) == (("forced",), ("forced",))
        assert replace.old_inputs["forced"] == 1
        assert replace.new_inputs["forced"] == 2
    assert [step.op for step in steps_for(result.steps, "a")] == [
        "create-replacement",
        "replace",
        "delete-replaced",
    ]


def test_steps_come_in_order_without_default_providers(engine: Engine, stack: StackRef) -> None:
    result = engine.up(stack, things(a={}))

    assert [(step.op, step.urn.rsplit("::", 1)[-1]) for step in result.steps] == [
        ("create", "proj-dev"),
        ("create", "a"),
    ]
    assert steps_for(result.steps, "a")[0].id == "a-1"


def test_secrets_of_a_step_stay_wrapped(engine: Engine, stack: StackRef) -> None:
    result = engine.up(stack, lambda: Thing("a", key=pulumi.Output.secret("s3cr3t")))

    [step] = steps_for(result.steps, "a")
    assert step.new_inputs["key"] == Secret("s3cr3t")
    assert "s3cr3t" not in repr(step)


def test_delete_step_has_old_inputs(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, things(a={"size": 1}))

    [step] = steps_for(engine.destroy(stack).steps, "a")

    assert (step.op, step.id, step.old_inputs, step.new_inputs) == ("delete", "a-1", {"size": 1}, {})
