"""Counts the provider calls and state writes of each operation.

Pulumi writes the state before and after each create, update, delete, read and import, and once at the end.
Only the write before the call is required. This engine records the outcome with the next write.
"""

import json
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef
from engine.tests.fake import Thing, World
from engine.tests.memory_backend import MemoryBackend
from tests.support import states
from tests.support.waiting import eventually

STACK = StackRef("proj", "dev")
Options = pulumi.ResourceOptions
READS = ("check", "diff")


class RecordingBackend(MemoryBackend):
    """Records the pending operations and the number of provider calls at each state write."""

    def __init__(self, world: World) -> None:
        super().__init__({})
        self.states: list[tuple[list[tuple[str, str]], int]] = []
        self.forced: list[bool] = []
        self._world = world

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        super().replace(key, data, known, forced=forced)
        latest = json.loads(data)["checkpoint"]["latest"]
        pending = [(op["type"], _name(op["resource"])) for op in latest.get("pending_operations", [])]
        self.states.append((pending, len(self._world.calls)))
        self.forced.append(forced)


@pytest.fixture
def watched(world: World) -> RecordingBackend:
    return RecordingBackend(world)


@pytest.fixture
def engine(watched: RecordingBackend, world: World) -> Engine:
    return Engine(watched, {"fake": world.provider}, parallel=1)


def chain(*names: str, **props: Any) -> Callable[[], None]:
    """Return a program in which each resource waits for the one before it."""

    def program() -> None:
        last: list[Any] = []
        for name in names:
            last = [Thing(name, Options(depends_on=last, **props.get("options", {})), **props.get(name, {}))]

    return program


def cost(engine: Engine, watched: RecordingBackend, world: World, change: Callable[[Engine], object]) -> Any:
    """Runs `change`. Returns its calls except checks and diffs, and each write's pending operations."""
    watched.states.clear()
    world.calls.clear()
    change(engine)
    calls = [call for call in world.calls if call[0] not in READS]
    return calls, [pending for pending, _ in watched.states]


def up(program: Callable[[], None]) -> Callable[[Engine], object]:
    return lambda engine: engine.up(STACK, program)


def test_create_costs_one_call_and_write(engine: Engine, watched: RecordingBackend, world: World) -> None:
    calls, writes = cost(engine, watched, world, up(chain("a", "b", "c")))

    assert calls == [("create", "a"), ("create", "b"), ("create", "c")]
    assert writes == [[("creating", "a")], [("creating", "b")], [("creating", "c")], []]


def test_no_op_update_costs_nothing(engine: Engine, watched: RecordingBackend, world: World) -> None:
    engine.up(STACK, chain("a", "b"))

    assert cost(engine, watched, world, up(chain("a", "b"))) == ([], [])
    assert Counter(call for call, _ in world.calls) == {"check": 2, "diff": 2}


def test_update_costs_only_changed_resources(engine: Engine, watched: RecordingBackend, world: World) -> None:
    engine.up(STACK, chain("a", "b", "c"))

    calls, writes = cost(engine, watched, world, up(chain("a", "b", "c", b={"size": 2})))

    assert calls == [("update", "b")]
    assert writes == [[("updating", "b")], []]


def test_replacement_creates_then_deletes(engine: Engine, watched: RecordingBackend, world: World) -> None:
    engine.up(STACK, chain("a", "b"))

    calls, writes = cost(engine, watched, world, up(chain("a", "b", b={"forced": 2})))

    assert calls == [("create", "b"), ("delete", "b")]
    assert writes == [[("creating", "b")], [("deleting", "b")], []]


def test_delete_before_replace_deletes_then_creates(
    engine: Engine, watched: RecordingBackend, world: World
) -> None:
    engine.up(STACK, chain("a", "b"))

    calls, writes = cost(engine, watched, world, up(chain("a", "b", b={"first": 2})))

    assert calls == [("delete", "b"), ("create", "b")]
    assert writes == [[("deleting", "b")], [("creating", "b")], []]


def test_delete_costs_one_call_and_write(engine: Engine, watched: RecordingBackend, world: World) -> None:
    engine.up(STACK, chain("a", "b", "c"))

    calls, writes = cost(engine, watched, world, up(chain("a")))

    assert calls == [("delete", "c"), ("delete", "b")]
    assert writes == [[("deleting", "c")], [("deleting", "b")], []]


def test_destroy_costs_one_call_and_write_each(
    engine: Engine, watched: RecordingBackend, world: World
) -> None:
    engine.up(STACK, chain("a", "b"))

    calls, writes = cost(engine, watched, world, lambda engine: engine.destroy(STACK))

    assert calls == [("delete", "b"), ("delete", "a")]
    assert writes == [[("deleting", "b")], [("deleting", "a")], []]


def test_refresh_writes_only_on_change(engine: Engine, watched: RecordingBackend, world: World) -> None:
    engine.up(STACK, chain("a", "b"))
    unchanged = cost(engine, watched, world, lambda engine: engine.refresh(STACK))
    [lost] = [id_ for id_ in world.resources if id_.startswith("b")]
    del world.resources[lost]

    calls, writes = cost(engine, watched, world, lambda engine: engine.refresh(STACK))

    assert (sorted(unchanged[0]), unchanged[1]) == ([("read", "a"), ("read", "b")], [])
    assert (sorted(calls), writes) == ([("read", "a"), ("read", "b")], [[]])


def test_pending_operation_is_written_before_call(
    engine: Engine, watched: RecordingBackend, world: World
) -> None:
    """Pulumi's crash safety rule: each call is listed as pending in the last written state."""
    seen: list[tuple[str, str]] = []

    def watch_call(call: str, name: str) -> None:
        def assert_pending(_: str, __: Any) -> None:
            seen.append((call, name))
            pending, _calls = watched.states[-1]
            assert ({"create": "creating", "update": "updating", "delete": "deleting"}[call], name) in pending

        world.faults[call, name] = assert_pending

    for call in ("create", "update", "delete"):
        for name in ("a", "b", "c"):
            watch_call(call, name)

    engine.up(STACK, chain("a", "b", "c"))
    engine.up(STACK, chain("a", "b", "c", a={"size": 2}, b={"forced": 2}, c={"first": 2}))
    engine.destroy(STACK)

    assert Counter(call for call, _ in seen) == {"create": 5, "update": 1, "delete": 5}


def _name(item: dict[str, Any]) -> str:
    return str(item["urn"]).rsplit("::", 1)[-1]


def test_only_final_write_is_synced(engine: Engine, watched: RecordingBackend, world: World) -> None:
    engine.up(STACK, chain("a", "b"))

    assert watched.forced == [False, False, True]


@pytest.mark.virtual_clock
@pytest.mark.long
def test_finished_steps_are_flushed_during_slow_call(
    make_engine: Callable[..., Engine], world: World, root: Path
) -> None:
    """Otherwise, after a crash minutes later, recovery would delete the resource and its data."""
    started, resume = world.hang("create", "slow")

    def wait_for_slow_call(*_: object) -> None:
        assert started.wait(20)

    world.faults["create", "quick"] = wait_for_slow_call

    def both() -> None:
        Thing("slow")
        Thing("quick")

    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(make_engine().up, STACK, both)
        try:
            eventually(lambda: "quick" in states.names_now(root, STACK))
            pending = states.latest(root, STACK)["pending_operations"]
        finally:
            resume.set()
        update.result(20)

    assert [operation["resource"]["urn"].rsplit("::", 1)[-1] for operation in pending] == ["slow"]
