"""Deletions run in parallel, each as soon as its dependents are gone."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import Thing, World
from tests.support import states
from tests.support.waiting import eventually


def two_chains() -> None:
    """Declare a resource with a dependent, twice."""
    for name in ("a", "b"):
        Thing(f"{name}2", pulumi.ResourceOptions(depends_on=[Thing(name)]))


def test_slow_delete_blocks_only_its_dependencies(engine: Engine, stack: StackRef, world: World):
    engine.up(stack, two_chains)
    _, resume = world.hang("delete", "a2")
    with ThreadPoolExecutor(1) as pool:
        destroy = pool.submit(engine.destroy, stack)
        eventually(lambda: "b" in world.names("delete"))
        assert "a" not in world.names("delete")
        resume.set()
        destroy.result()

    assert world.resources == {}


def test_destroy_resumes_after_partial_failure(engine: Engine, stack: StackRef, world: World, root: Path):
    engine.up(stack, two_chains)
    started, resume = world.hang("delete", "a2")
    world.fail("delete", "b", "it is in use")
    with ThreadPoolExecutor(1) as pool:
        destroy = pool.submit(engine.destroy, stack)
        assert started.wait(20)
        eventually(lambda: "b" in world.names("delete"))
        resume.set()
        with pytest.raises(UpdateFailed, match="it is in use"):
            destroy.result()

    assert {"a", "a2", "b", "b2"}.intersection(states.names(root, stack)) == {"a", "b"}
    world.clear_faults()
    engine.destroy(stack)
    assert world.resources == {}
