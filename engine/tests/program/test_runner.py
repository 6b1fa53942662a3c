"""In-process programs: isolation between concurrent stacks, and saving of finished steps."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.program import runner as running
from engine.provider import ProviderError
from engine.tests.fake import Group, Thing, World
from tests.support import states
from tests.support.waiting import eventually

Options = pulumi.ResourceOptions
STACKS = 16


def program(index: int) -> Callable[[], object]:
    """Returns a program that checks and exports its own identity."""

    def run() -> None:
        assert pulumi.get_stack() == f"s{index}"
        assert pulumi.Config().require("index") == str(index)
        group = Group("group")
        things = [Thing(f"t{number}", Options(parent=group), index=index) for number in range(4)]
        pulumi.export("index", pulumi.Output.all(*[thing.id for thing in things]).apply(lambda _: index))
        pulumi.export("stack", pulumi.get_stack())

    return run


def test_concurrent_stacks_are_isolated(engine: Engine, world: World) -> None:
    # All programs wait for each other, so that all runs are really under way at the same time.
    gate = threading.Barrier(STACKS, timeout=60)

    def together(index: int) -> Callable[[], object]:
        def run() -> None:
            gate.wait()
            program(index)()

        return run

    def up(index: int) -> Any:
        return engine.up(StackRef("proj", f"s{index}"), together(index), config={"proj:index": str(index)})

    with ThreadPoolExecutor(STACKS) as pool:
        results = list(pool.map(up, range(STACKS)))

    for index, result in enumerate(results):
        assert result.changes == {"create": 6}
        assert result.outputs == {"index": index, "stack": f"s{index}"}
        assert engine.outputs(StackRef("proj", f"s{index}")).values == result.outputs
    assert len(world.resources) == 4 * STACKS


def test_a_failing_stack_disturbs_no_other(engine: Engine, world: World) -> None:
    def up(index: int) -> Any:
        def broken() -> None:
            Thing("a")
            raise RuntimeError(f"program {index} is broken")

        chosen = broken if index % 2 else program(index)
        return engine.up(StackRef("proj", f"s{index}"), chosen, config={"proj:index": str(index)})

    with ThreadPoolExecutor(8) as pool:
        futures = [pool.submit(up, index) for index in range(8)]

    for index, future in enumerate(futures):
        if index % 2:
            with pytest.raises(UpdateFailed, match=f"program {index} is broken"):
                future.result()
        else:
            assert future.result().outputs["index"] == index


def test_hanging_stack_does_not_block_others(engine: Engine, world: World) -> None:
    started, resume = world.hang("create", "slow")
    hanging = threading.Thread(target=engine.up, args=(StackRef("proj", "slow"), lambda: Thing("slow")))
    hanging.start()
    assert started.wait(20)

    for index in range(3):
        stack = StackRef("proj", f"s{index}")
        assert engine.up(stack, program(index), config={"proj:index": str(index)}).changes == {"create": 6}

    resume.set()
    hanging.join(20)
    assert engine.outputs(StackRef("proj", "slow")).version


def test_thread_runs_stacks_sequentially(engine: Engine) -> None:
    for index in range(3):
        engine.up(StackRef("proj", f"s{index}"), program(index), config={"proj:index": str(index)})

    with pytest.raises(Exception, match="Missing required configuration"):
        engine.up(StackRef("proj", "s9"), program(9))


async def test_rejects_call_from_event_loop(engine: Engine, stack: StackRef) -> None:
    with pytest.raises(UpdateFailed, match="call the engine from a worker thread"):
        engine.up(stack, program(0))

    result = await asyncio.to_thread(
        engine.up, StackRef("proj", "s0"), program(0), config={"proj:index": "0"}
    )

    assert result.outputs["index"] == 0


@pytest.mark.virtual_clock
@pytest.mark.long
def test_steps_are_saved_after_program_failure(
    engine: Engine, stack: StackRef, world: World, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    finish, ended = running._finish_steps, threading.Event()

    def finishing(*arguments: Any) -> None:
        ended.set()
        finish(*arguments)

    monkeypatch.setattr(running, "_finish_steps", finishing)
    slow_started, resume = threading.Event(), threading.Event()

    def be_slow(*_: object) -> None:
        slow_started.set()
        resume.wait(60)

    def fail_after_others_start(*_: object) -> None:
        # The engine starts no step after a failure.
        assert slow_started.wait(20)
        assert quick_started.wait(20)
        raise ProviderError("it broke")

    world.faults["create", "slow"] = be_slow
    quick_started, be_quick = world.hang("create", "quick")
    world.faults["create", "bad"] = fail_after_others_start

    def three() -> None:
        for name in ("slow", "quick", "bad"):
            Thing(name)

    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(engine.up, stack, three)
        try:
            assert ended.wait(20)
            be_quick.set()
            eventually(lambda: "quick" in states.names_now(root, stack))
        finally:
            resume.set()
            be_quick.set()
        with pytest.raises(UpdateFailed, match="it broke"):
            update.result(20)
