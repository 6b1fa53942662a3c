"""Calls that wait for each other do not deadlock the worker threads."""

from collections.abc import Callable

import pulumi
from pulumi import ResourceOptions as Options
from pulumi import ResourceTransformArgs, ResourceTransformResult

from engine import Engine, StackRef
from engine.tests.fake import Thing, World


def test_transforms_with_invokes_do_not_deadlock(
    make_engine: Callable[..., Engine], stack: StackRef, world: World
) -> None:
    async def transform(args: ResourceTransformArgs) -> ResourceTransformResult:
        result = pulumi.runtime.invoke_output("fake:index:sum", {"numbers": [1, 2]})
        return ResourceTransformResult({**args.props, "sum": result.apply(lambda it: it["sum"])}, args.opts)

    def program() -> None:
        for number in range(8):
            Thing(f"t{number}", Options(transforms=[transform]))

    make_engine(parallel=1).up(stack, program)

    assert [resource["sum"] for resource in world.resources.values()] == [3] * 8


def test_more_resources_than_threads_do_not_deadlock(
    make_engine: Callable[..., Engine], stack: StackRef, world: World
) -> None:
    engine = make_engine(parallel=2)

    def many() -> None:
        first = Thing("first")
        for index in range(60):
            Thing(f"t{index}", of=first.id)

    assert engine.up(stack, many).changes == {"create": 62}
    assert engine.destroy(stack).changes == {"delete": 62}
    assert world.resources == {}
