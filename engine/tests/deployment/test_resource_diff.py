"""Replacements that do not depend on the provider's diff."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import Group, Thing, World
from tests.support import states

Options = pulumi.ResourceOptions


def single_resource(opts: Options | None = None, **props: Any) -> Any:
    """Return a program with one resource, `a`."""
    return lambda: Thing("a", opts, **props)


def test_deleted_with_propagates_replacement(engine: Engine, stack: StackRef, world: World) -> None:
    def program(version: int) -> Any:
        def run() -> None:
            cluster = Thing("cluster", forced=version)
            Thing("inside", Options(deleted_with=cluster))

        return run

    engine.up(stack, program(1))

    assert engine.up(stack, program(2)).changes == {"same": 1, "replace": 2}


def test_replace_with_propagates_replacement(engine: Engine, stack: StackRef, root: Path) -> None:
    def program(version: int) -> Any:
        def run() -> None:
            cluster = Thing("cluster", forced=version)
            Thing("inside", Options(replace_with=[cluster]))

        return run

    engine.up(stack, program(1))
    assert engine.up(stack, program(2)).changes == {"same": 1, "replace": 2}

    document = states.json.loads(states.checkpoint_file(root, stack).read_text())
    assert (document["version"], document["features"]) == (4, ["replaceWith"])


def test_a_changed_trigger_replaces(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, single_resource(Options(replacement_trigger="one")))
    assert engine.up(stack, single_resource(Options(replacement_trigger="one"))).changes == {"same": 2}

    assert engine.up(stack, single_resource(Options(replacement_trigger="two"))).changes == {
        "same": 1,
        "replace": 1,
    }


def test_taint_replaces_resource_once(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    engine.up(stack, single_resource())
    deployment = engine.export(stack)
    [thing] = [item for item in deployment["deployment"]["resources"] if item["urn"].endswith("::a")]
    thing["taint"] = True
    engine.import_deployment(stack, {**deployment, "version": 4, "features": ["taint"]})

    assert engine.up(stack, single_resource()).changes == {"same": 1, "replace": 1}
    assert "taint" not in states.named(root, stack, "a")
    assert engine.up(stack, single_resource()).changes == {"same": 2}


def test_replace_on_changes_replaces_unready_resource(engine: Engine, stack: StackRef, world: World) -> None:
    world.fail_partially("create", "a")
    program = single_resource(Options(replace_on_changes=["*"]))
    with pytest.raises(UpdateFailed):
        engine.up(stack, program)
    world.clear_faults()

    result = engine.up(stack, program)

    assert result.changes == {"same": 1, "replace": 1}
    assert [step.keys for step in result.steps if step.op == "replace"] == [("#initerror",)]


def test_replace_with_applies_to_components(engine: Engine, stack: StackRef) -> None:
    def program(forced: int) -> Any:
        def run() -> None:
            Group("g", Options(replace_with=[Thing("a", forced=forced)]))

        return run

    engine.up(stack, program(1))

    assert engine.up(stack, program(2)).changes == {"same": 1, "replace": 2}
