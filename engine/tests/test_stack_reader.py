"""Stacks are read without a lock, even during an update."""

import pulumi

from engine import Engine, StackRef
from engine.tests.fake import Thing


def test_reads_outputs_during_update(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        Thing("a")
        pulumi.export("size", 1)

    engine.up(stack, program)
    seen = []

    engine.up(stack, lambda: seen.append(engine.outputs(stack).values))

    assert seen == [{"size": 1}]
