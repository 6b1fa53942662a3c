"""The resource of an interrupted create is adopted, if its provider can find it."""

import json
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pulumi
import pytest

from engine import (
    BackendError,
    Cancellation,
    Engine,
    FileBackend,
    Options,
    StackRef,
    UpdateCanceled,
    UpdateFailed,
)
from engine.provider import CreateResult, OutcomeUnknown, Properties, ProviderError
from engine.tests.fake import FakeProvider, Thing, World
from tests.support import states

STACK = StackRef("proj", "dev")


class FindingProvider(FakeProvider):
    """Finds resources by unique name, as the Kubernetes provider does."""

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        if not preview and self.find_created(urn=urn, inputs=inputs) is not None:
            raise ProviderError("it exists already")
        return super().create(urn=urn, inputs=inputs, timeout=timeout, preview=preview)

    def find_created(self, *, urn: str, inputs: Properties) -> CreateResult | None:
        self._world.record_call("find", urn)
        name = urn.rsplit("::", 1)[-1]
        ids = [id_ for id_ in self._world.resources if id_.rsplit("-", 1)[0] == name]
        return CreateResult(id=ids[0], outputs=self._world.resources[ids[0]]) if ids else None


class CrashingBackend(FileBackend):
    """Fails every write once a resource exists, so that the resource is never recorded."""

    def __init__(self, root: Path, world: World) -> None:
        super().__init__(root)
        self._world = world

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        if self._world.resources:
            raise BackendError("the power went out")
        super().replace(key, data, known, forced=forced)


@pytest.fixture
def engine(root: Path, world: World) -> Engine:
    return Engine(FileBackend(root), {"fake": lambda: FindingProvider(world)})


@pytest.fixture
def cut(root: Path, world: World, engine: Engine) -> None:
    """A first update that was killed between the creation of `a` and its record."""
    with pytest.raises(UpdateFailed, match="power"):
        Engine(CrashingBackend(root, world), {"fake": lambda: FindingProvider(world)}).up(STACK, one_resource)
    assert [op["type"] for op in states.latest(root, STACK)["pending_operations"]] == ["creating"]


def one_resource() -> None:
    Thing("a", size=1)


def test_interrupted_creates_are_adopted_and_completed(
    engine: Engine, world: World, root: Path, cut: None
) -> None:
    created = list(world.resources)

    previewed = engine.preview(STACK, one_resource)
    updated = engine.up(STACK, one_resource)

    assert previewed.changes == updated.changes == {"same": 1, "update": 1}
    assert list(world.resources) == created == [states.named(root, STACK, "a")["id"]]
    assert world.names("delete") == []
    assert not states.latest(root, STACK).get("pending_operations")
    assert engine.up(STACK, one_resource).changes.keys() == {"same"}


def test_discards_create_that_had_no_effect(engine: Engine, world: World, root: Path, cut: None) -> None:
    world.resources.clear()

    engine.up(STACK, one_resource)

    assert world.names("delete") == []
    assert not states.latest(root, STACK).get("pending_operations")


def test_deletes_interrupted_create_missing_from_program(engine: Engine, world: World, cut: None) -> None:
    assert engine.preview(STACK, lambda: None).changes["delete"] == 1
    engine.up(STACK, lambda: None)
    assert world.resources == {}


def test_destroy_deletes_interrupted_create(engine: Engine, world: World, cut: None) -> None:
    engine.destroy(STACK)
    assert world.resources == {}


def test_a_preview_deletes_nothing(engine: Engine, world: World, cut: None) -> None:
    engine.preview(STACK, one_resource)
    assert len(world.resources) == 1


def test_failed_lookup_stops_update(engine: Engine, world: World, root: Path, cut: None) -> None:
    world.fail("find", "a", "no answer")
    with pytest.raises(
        UpdateFailed, match="cannot look up the result of its interrupted creation: no answer"
    ):
        engine.up(STACK, one_resource)
    assert [op["type"] for op in states.latest(root, STACK)["pending_operations"]] == ["creating"]


def test_recorded_resource_is_not_adopted_twice(engine: Engine, world: World, root: Path) -> None:
    engine.up(STACK, one_resource)
    operation = {"resource": states.named(root, STACK, "a"), "type": "creating"}
    path = states.checkpoint_file(root, STACK)
    document = json.loads(path.read_text())
    document["checkpoint"]["latest"]["pending_operations"] = [operation]
    path.write_text(json.dumps(document))

    engine.up(STACK, one_resource)

    assert world.names("delete") == []
    assert list(world.resources) == [states.named(root, STACK, "a")["id"]]


def test_unknown_outcome_counts_as_interrupted(engine: Engine, world: World, root: Path) -> None:
    def lose_response(_: str, __: Properties) -> None:
        world.resources["a-7"] = {"name": "a"}
        raise OutcomeUnknown("no answer from the server")

    world.faults["create", "a"] = lose_response
    with pytest.raises(UpdateFailed, match="no answer from the server"):
        engine.up(STACK, one_resource)
    world.clear_faults()

    engine.up(STACK, one_resource)

    assert list(world.resources) == [states.named(root, STACK, "a")["id"]] == ["a-7"]


def test_create_stays_pending_without_provider_lookup(world: World, root: Path, cut: None) -> None:
    engine = Engine(FileBackend(root), {"fake": world.provider})
    engine.up(STACK, one_resource)
    assert len(states.latest(root, STACK)["pending_operations"]) == 1


def two_resources() -> None:
    Thing("a")
    Thing("b")


@pytest.fixture
def cut_twice(root: Path, world: World, engine: Engine) -> None:
    """A first update that was killed while `a` and `b` were being created; both are there."""
    run_interrupted_update(engine, two_resources)
    assert sorted(item["name"] for item in world.resources.values()) == ["a", "b"]


def run_interrupted_update(engine: Engine, program: Callable[[], None]) -> None:
    """Runs an update in which every create has an unknown outcome."""
    world = engine._providers["fake"]()._world
    for name in ("a", "b"):
        world.faults["create", name] = raise_outcome_unknown
    with pytest.raises(UpdateFailed):
        engine.up(STACK, program, options=Options(continue_on_error=True))
    for index, name in enumerate(("a", "b"), 70):
        world.resources[f"{name}-{index}"] = {"name": name}
    world.clear_faults()
    world.calls.clear()


def raise_outcome_unknown(*_: object) -> None:
    raise OutcomeUnknown("the connection broke")


@pytest.mark.virtual_clock
def test_terminated_update_stops_recovery(engine: Engine, world: World, cut_twice: None) -> None:
    """Its lock is released, so another update may have recreated the object."""
    finding, resume = threading.Event(), threading.Event()

    def hang(*_: object) -> None:
        finding.set()
        assert resume.wait(20)

    world.faults["find", "a"] = world.faults["find", "b"] = hang
    cancellation = Cancellation()
    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(engine.up, STACK, two_resources, options=Options(cancellation=cancellation))
        assert finding.wait(20)
        cancellation.terminate()
        with pytest.raises(UpdateCanceled):
            update.result(20)

    resume.set()
    time.sleep(1)  # lets the lookup end

    assert len(world.names("find")) == 1
    assert world.names("delete") == []


def test_untargeted_creates_stay_pending(engine: Engine, world: World, cut_twice: None) -> None:
    target = "urn:pulumi:dev::proj::fake:index:Thing::a"

    engine.up(STACK, two_resources, options=Options(targets=(target,)))

    assert world.names("update") == ["a"]
    assert engine.up(STACK, two_resources).changes == {"same": 2, "update": 1}


def program_with_options(**options: bool) -> Callable[[], None]:
    def program() -> None:
        for name in ("a", "b"):
            Thing(name, pulumi.ResourceOptions(**options))

    return program


def test_an_adopted_resource_stays_protected(engine: Engine, world: World) -> None:
    run_interrupted_update(engine, program_with_options(protect=True))

    with pytest.raises(UpdateFailed, match="because it is protected"):
        engine.up(STACK, lambda: None)
    with pytest.raises(UpdateFailed, match="because it is protected"):
        engine.destroy(STACK)

    assert sorted(world.resources) == ["a-70", "b-71"]


def test_an_adopted_resource_is_retained_on_delete(engine: Engine, world: World) -> None:
    run_interrupted_update(engine, program_with_options(retain_on_delete=True))

    engine.destroy(STACK)

    assert sorted(world.resources) == ["a-70", "b-71"]
