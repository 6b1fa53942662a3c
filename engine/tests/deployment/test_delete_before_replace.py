"""Delete-before-replace while the program is still registering dependents."""

import asyncio
import threading
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import Thing, World
from tests.support.waiting import eventually_async


def recorded_ids(engine: Engine, stack: StackRef) -> set[str]:
    return {record.id for record in engine.resources(stack) if record.type == "fake:index:Thing"}


@pytest.mark.parametrize("new_name", ["b", "renamed"])
def test_dependent_registered_during_diff_is_kept(
    engine: Engine, stack: StackRef, world: World, new_name: str
) -> None:
    def before() -> None:
        a = Thing("a", first=1, computed=True)
        Thing("b", forced=a.answer)
        Thing("c", forced=a.answer)

    opts = pulumi.ResourceOptions(aliases=[pulumi.Alias(name="b")])

    def after() -> None:
        a = Thing("a", first=2, computed=True)
        Thing("c", forced=a.answer)

        async def register_b() -> Any:
            await eventually_async(diff_started.is_set)
            b = Thing(new_name, opts, forced="42")  # unchanged, and no longer depends on `a`
            b.urn.apply(lambda _: resume.set())
            return True

        pulumi.export("done", pulumi.Output.from_input(register_b()))

    engine.up(stack, before)
    diff_started, resume = world.hang("diff", "c")

    engine.up(stack, after)

    assert recorded_ids(engine, stack) == set(world.resources)
    assert "b" not in world.names("delete")


@pytest.mark.virtual_clock
def test_dependent_registered_during_delete_is_recreated(
    engine: Engine, stack: StackRef, world: World
) -> None:
    def before() -> None:
        a = Thing("a", first=1, computed=True)
        Thing("b", forced=a.answer)

    def after() -> None:
        Thing("a", first=2, computed=True)

        async def register_b() -> Any:
            await eventually_async(deleting.is_set)
            Thing("b", forced="42")
            asyncio.get_running_loop().call_later(0.2, resume.set)
            return True

        pulumi.export("done", pulumi.Output.from_input(register_b()))

    engine.up(stack, before)
    deleting, resume = world.hang("delete", "b")

    engine.up(stack, after)

    assert recorded_ids(engine, stack) == set(world.resources)
    assert world.names("create").count("b") == 2


def test_shared_dependent_is_deleted_once_and_first(engine: Engine, stack: StackRef, world: World) -> None:
    def program(version: int) -> Any:
        def run() -> None:
            a = Thing("a", first=version, computed=True)
            b = Thing("b", first=version, computed=True)
            Thing("c", forced=pulumi.Output.all(a.answer, b.answer))

        return run

    engine.up(stack, program(1))
    deleting, resume = world.hang("delete", "c")
    timer = threading.Timer(0.3, resume.set)
    timer.start()

    engine.up(stack, program(2))

    timer.join()
    assert deleting.is_set()
    assert world.names("delete")[0] == "c"
    assert sorted(world.names("delete")) == ["a", "b", "c"]
    assert recorded_ids(engine, stack) == set(world.resources)


Options = pulumi.ResourceOptions


def test_a_protected_dependent_prevents_deleting_first(engine: Engine, stack: StackRef, world: World) -> None:
    def program(first: int) -> Any:
        def run() -> None:
            base = Thing("base", first=first)
            Thing("safe", Options(protect=True), forced=base.id)

        return run

    engine.up(stack, program(1))
    with pytest.raises(UpdateFailed, match=r"as part of replacing .*: it is protected"):
        engine.up(stack, program(2))

    assert world.names("delete") == []
