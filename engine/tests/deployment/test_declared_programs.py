"""Programs that also provide their declarations as data."""

from engine import Engine, StackRef
from engine.declarations import Component, DeclaredProgram, Resource
from engine.tests.fake import Thing


def test_runs_declared_program(engine: Engine, stack: StackRef) -> None:
    disk = Resource(type="fake:index:Thing", name="disk", inputs={"size": 1})
    shop = Component(type="my:Shop", name="shop", resources=(disk,))
    program = DeclaredProgram(program=lambda: Thing("disk", size=1), components=(shop,), outputs={})

    assert engine.up(stack, program).changes == {"create": 2}
