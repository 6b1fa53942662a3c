"""Cancelling an operation: gracefully, at once, and while the program or a provider hangs."""

import asyncio
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Cancellation, Engine, Options, StackRef, UpdateCanceled, UpdateFailed
from engine.tests.fake import Thing, World
from tests.support import states
from tests.support.waiting import eventually

pytestmark = pytest.mark.virtual_clock

Start = Callable[[Callable[[], Any]], "Future[Any]"]


@pytest.fixture
def cancellation() -> Cancellation:
    return Cancellation()


@pytest.fixture
def options(cancellation: Cancellation) -> Options:
    return Options(cancellation=cancellation)


@pytest.fixture
def start() -> Iterator[Start]:
    """Run an operation on a thread of its own; the test ends it."""
    with ThreadPoolExecutor(1) as pool:
        yield pool.submit


class Hanging:
    """A provider call that blocks until released. `wait_until_over` releases it and lets it end."""

    def __init__(self, release: threading.Event) -> None:
        self.started = threading.Event()
        self._release = release

    def __call__(self, _: str, __: Any) -> None:
        self.started.set()
        self._release.wait(60)

    def wait_until_over(self) -> None:
        self._release.set()
        time.sleep(1)  # on the virtual clock, this returns once all threads are idle


@pytest.fixture
def hanging(release: threading.Event) -> Hanging:
    return Hanging(release)


@pytest.fixture
def release() -> Iterator[threading.Event]:
    """An event that releases blocked calls. It is set at teardown at the latest."""
    event = threading.Event()
    yield event
    event.set()


def expect_canceled(operation: "Future[Any]") -> UpdateCanceled:
    """Return how a cancelled operation ended."""
    with pytest.raises(UpdateCanceled) as canceled:
        operation.result(30)
    return canceled.value


def test_updates_delete_nothing_after_a_cancellation(
    engine: Engine, stack: StackRef, world: World, cancellation: Cancellation, options: Options
) -> None:
    engine.up(stack, lambda: Thing("old"))

    with pytest.raises(UpdateCanceled):
        engine.up(stack, lambda: cancellation.cancel(), options=options)

    assert world.names("delete") == []


def test_a_program_that_waits_is_interrupted(
    engine: Engine,
    stack: StackRef,
    world: World,
    start: Start,
    cancellation: Cancellation,
    options: Options,
) -> None:
    waiting = threading.Event()
    interrupted = threading.Event()

    async def forever(_: str) -> str:
        waiting.set()
        try:
            await asyncio.Event().wait()
        finally:
            interrupted.set()
        return ""

    def program() -> None:
        pulumi.export("never", Thing("a").id.apply(forever))

    operation = start(lambda: engine.up(stack, program, options=options))
    assert waiting.wait(20)
    cancellation.cancel()

    expect_canceled(operation)
    assert interrupted.is_set()


def test_stuck_program_is_abandoned(
    engine: Engine,
    stack: StackRef,
    root: Path,
    start: Start,
    cancellation: Cancellation,
    options: Options,
    release: threading.Event,
) -> None:
    engine.up(stack, lambda: None)
    stuck = threading.Event()

    def program() -> None:
        stuck.set()
        release.wait(60)
        Thing("late")

    operation = start(lambda: engine.up(stack, program, options=options))
    assert stuck.wait(20)
    cancellation.cancel()

    assert not expect_canceled(operation).terminated
    assert engine.history(stack)[0]["result"] == "failed"
    assert engine.up(stack, lambda: None).changes == {"same": 1}


def test_termination_does_not_wait_for_a_hung_call(
    engine: Engine,
    stack: StackRef,
    world: World,
    root: Path,
    start: Start,
    cancellation: Cancellation,
    options: Options,
    hanging: Hanging,
) -> None:
    world.faults["create", "a"] = hanging
    operation = start(lambda: engine.up(stack, lambda: Thing("a"), options=options))
    assert hanging.started.wait(20)
    cancellation.terminate()

    assert expect_canceled(operation).terminated
    [pending] = states.latest(root, stack)["pending_operations"]
    assert (pending["type"], pending["resource"]["urn"].split("::")[-1]) == ("creating", "a")
    assert not list((root / ".pulumi" / "locks").rglob("*.json"))
    assert [entry["result"] for entry in engine.history(stack)] == ["failed"]

    before = states.checkpoint_file(root, stack).read_bytes()
    files = sorted(path for path in root.rglob("*"))
    hanging.wait_until_over()
    assert states.checkpoint_file(root, stack).read_bytes() == before
    assert sorted(path for path in root.rglob("*")) == files


def test_termination_records_finished_steps(
    engine: Engine,
    stack: StackRef,
    world: World,
    root: Path,
    start: Start,
    cancellation: Cancellation,
    options: Options,
    release: threading.Event,
) -> None:
    stuck = threading.Event()

    def block(_: str) -> None:
        stuck.set()
        release.wait(60)

    operation = start(
        lambda: engine.up(stack, lambda: pulumi.export("x", Thing("a").id.apply(block)), options=options)
    )
    assert stuck.wait(20)
    cancellation.terminate()

    expect_canceled(operation)
    assert states.names(root, stack) == ["proj-dev", "default", "a"]
    assert "pending_operations" not in states.latest(root, stack)


def test_terminate_escalates_cancel(
    engine: Engine,
    stack: StackRef,
    world: World,
    root: Path,
    start: Start,
    cancellation: Cancellation,
    options: Options,
    hanging: Hanging,
) -> None:
    engine.up(stack, lambda: Thing("a"))
    world.faults["delete", "a"] = hanging
    operation = start(lambda: engine.destroy(stack, options=options))
    assert hanging.started.wait(20)
    cancellation.cancel()
    assert not operation.done()
    cancellation.terminate()

    assert expect_canceled(operation).terminated
    assert states.latest(root, stack)["pending_operations"][0]["type"] == "deleting"


def test_cancel_reaches_providers(
    engine: Engine,
    stack: StackRef,
    world: World,
    start: Start,
    cancellation: Cancellation,
    options: Options,
) -> None:
    started, resume = world.hang("create", "a")
    operation = start(lambda: engine.up(stack, lambda: Thing("a"), options=options))
    assert started.wait(20)

    cancellation.cancel()
    eventually(lambda: world.canceled == 1)
    resume.set()

    expect_canceled(operation)


def test_uncancelled_operation_is_unaffected(
    engine: Engine, stack: StackRef, world: World, options: Options
) -> None:
    assert engine.up(stack, lambda: Thing("a"), options=options).changes == {"create": 2}
    world.fail("update", "a")
    with pytest.raises(UpdateFailed, match="it broke") as failure:
        engine.up(stack, lambda: Thing("a", size=2), options=options)
    assert not isinstance(failure.value, UpdateCanceled)

    def leave() -> None:
        raise SystemExit(3)

    with pytest.raises((SystemExit, UpdateFailed)) as exit_:
        engine.up(stack, leave)
    with pytest.raises(type(exit_.value)):
        engine.up(stack, leave, options=options)


def test_events_end_with_the_operation(
    engine: Engine,
    stack: StackRef,
    world: World,
    start: Start,
    cancellation: Cancellation,
    options: Options,
    hanging: Hanging,
) -> None:
    world.faults["create", "a"] = hanging
    events: list[dict[str, Any]] = []
    operation = start(lambda: engine.up(stack, lambda: Thing("a"), options=options, on_event=events.append))
    assert hanging.started.wait(20)
    cancellation.terminate()
    expect_canceled(operation)

    hanging.wait_until_over()
    assert "cancelEvent" in events[-1]
    assert events[-2]["summaryEvent"]["result"] == "failed"
