"""A renamed stack keeps its resources, under new URNs."""

from pathlib import Path

import pulumi
import pytest

from engine import Engine, FileBackend, StackNotFound, StackRef
from engine.tests.fake import World, linked_resources
from tests.support import states

NEW = StackRef("proj", "prod")


def test_rename_preserves_resources(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    engine.up(stack, linked_resources)
    world.calls.clear()

    engine.rename(stack, NEW)

    states.assert_sound(root, NEW)
    assert "::dev::" not in (text := states.checkpoint_file(root, NEW).read_text())
    assert "urn:pulumi:dev::" not in text
    assert engine.stacks("proj") == ["prod"]
    assert engine.up(NEW, linked_resources).changes == {"same": 5}
    assert world.names("create") == []
    with pytest.raises(StackNotFound):
        engine.rename(stack, NEW)


def test_a_stack_can_move_to_another_project(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, linked_resources)
    elsewhere = StackRef("other", "dev")

    engine.rename(stack, elsewhere)

    assert states.names(root, elsewhere)[0] == "other-dev"
    assert engine.up(elsewhere, linked_resources).changes == {"same": 5}


def test_a_rename_needs_no_passphrase(root: Path, stack: StackRef, world: World) -> None:
    engine = Engine(FileBackend(root), {"fake": world.provider}, passphrase="word")
    engine.up(stack, lambda: pulumi.export("word", pulumi.Output.secret("hidden")))

    Engine(FileBackend(root), {}).rename(stack, NEW)

    assert engine.outputs(NEW).values == {"word": "hidden"}
