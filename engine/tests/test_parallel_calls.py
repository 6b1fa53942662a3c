"""How many provider calls run at the same time."""

import threading
import time
from typing import Any

import pytest

from engine import Engine, Options, StackRef
from engine.parallel_calls import waiting
from engine.tests.fake import Thing, World

NAMES = tuple("abcdefgh")


@pytest.mark.parametrize(("parallel", "together"), [(2, len(NAMES)), (1, 1)])
def test_waiting_deletes_release_their_slot(
    engine: Engine, stack: StackRef, world: World, parallel: int, together: int
):
    """With a limit of one, deletions stay strictly sequential."""
    engine.up(stack, lambda: [Thing(name) for name in NAMES] and None)
    barrier = threading.Barrier(together)
    peak, waits, lock = 0, 0, threading.Lock()

    def wait(_: str, __: object) -> None:
        nonlocal peak, waits
        with waiting():
            with lock:
                waits += 1
                peak = max(peak, waits)
            barrier.wait(20)
            with lock:
                waits -= 1

    world.faults |= {("delete", name): wait for name in NAMES}
    engine.destroy(stack, options=Options(parallel=parallel))

    assert peak == together
    assert world.resources == {}


@pytest.mark.virtual_clock
def test_active_deletes_respect_limit(engine: Engine, stack: StackRef, world: World):
    engine.up(stack, lambda: [Thing(name) for name in NAMES] and None)
    peak, calls, lock = 0, 0, threading.Lock()

    def work(_: str, __: object) -> None:
        nonlocal peak, calls
        with waiting():
            pass
        with lock:
            calls += 1
            peak = max(peak, calls)
        time.sleep(0.02)
        with lock:
            calls -= 1

    world.faults |= {("delete", name): work for name in NAMES}
    engine.destroy(stack, options=Options(parallel=2))

    assert peak <= 2
    assert world.resources == {}


def test_parallel_creation_is_limited(make_engine: Any, stack: StackRef, world: World) -> None:
    engine = make_engine(parallel=1)
    running: list[int] = [0]
    peak: list[int] = [0]

    def count(_: str, __: dict[str, Any]) -> None:
        running[0] += 1
        peak[0] = max(peak[0], running[0])
        running[0] -= 1

    for index in range(6):
        world.faults["create", f"t{index}"] = count

    def program() -> None:
        for index in range(6):
            Thing(f"t{index}")

    assert engine.up(stack, program).changes == {"create": 7}
    assert peak == [1]


def test_independent_resources_are_created_concurrently(
    engine: Engine, stack: StackRef, world: World
) -> None:
    started, resume = world.hang("create", "a")

    def b(_: str, __: dict[str, Any]) -> None:
        assert started.wait(20)
        resume.set()

    world.faults["create", "b"] = b

    def program() -> None:
        Thing("a")
        Thing("b")

    assert engine.up(stack, program).changes == {"create": 3}
