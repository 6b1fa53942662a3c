"""Create, same, update, replace and delete, as a user of a stack sees them."""

from engine import Engine, StackRef
from engine.tests.fake import Group


def test_input_change_updates_component(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, lambda: Group("group", props={"size": 1}))

    result = engine.up(stack, lambda: Group("group", props={"size": 2}))

    assert result.changes == {"same": 1, "update": 1}
