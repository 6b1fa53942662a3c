"""Tests that each engine uses the other engine's state without changes."""

from collections.abc import Callable

import pulumi
import pytest

from components.constants.engines import AUTOMATION_API, EMBEDDED, ENGINES
from engine import StackRef
from engine.protocol import StackEngine
from tests.contract import programs
from tests.contract.conftest import needs_cli
from tests.contract.crashing import crash
from tests.contract.engines import make_engine, pending_operations, recorded_names, states
from tests.contract.resources import Thing
from tests.support import emulated_aws, s3server

pytestmark = needs_cli

CONFIG = {"config": {"testbed:region": "south"}, "secret_config": {"proj:token": "hidden"}}


@pytest.fixture(params=[(EMBEDDED, AUTOMATION_API), (AUTOMATION_API, EMBEDDED)], ids="-then-".join)
def pair(request: pytest.FixtureRequest, make: Callable[..., StackEngine]) -> tuple[StackEngine, StackEngine]:
    """The engine that writes first, and the one that takes over."""
    first, second = request.param
    return make(first), make(second)


def test_other_engine_sees_no_changes(pair, world, stack):
    first, second = pair
    world.put("seen", {"name": "seen", "value": 1})
    created = first.up(stack, programs.variety, **CONFIG)
    world.forget_calls()

    preview = second.preview(stack, programs.variety, **CONFIG)
    taken_over = second.up(stack, programs.variety, **CONFIG)
    back = first.preview(stack, programs.variety, **CONFIG)

    assert set(preview.changes) == set(taken_over.changes) == set(back.changes) == {"same"}
    assert not world.called("create", "update", "delete")
    assert taken_over.outputs == created.outputs == first.outputs(stack).values
    assert taken_over.secret_names == created.secret_names == {"token", "mixed"}


def test_states_of_both_engines_are_equal(make, world):
    states_by_engine = {}
    for kind in (EMBEDDED, AUTOMATION_API):
        world.put("seen", {"name": "seen", "value": 1})
        stack = StackRef("proj", "dev")
        engine = make(kind)
        engine.up(stack, programs.variety, **CONFIG)
        states_by_engine[kind] = {item["urn"]: comparable(item) for item in states(engine, stack)}
        engine.destroy(stack)
        engine.remove(stack)

    assert states_by_engine[EMBEDDED] == states_by_engine[AUTOMATION_API]


def test_engines_alternate_on_one_stack(pair, world, stack):
    first, second = pair

    def program(value):
        def declare():
            a = Thing("a", value=value, forced=value // 2)
            pulumi.export("id", a.id)
            Thing("b", of=a.id, first=value // 3)

        return declare

    for value in range(6):
        engine = (first, second)[value % 2]
        engine.up(stack, program(value))
        assert recorded_names(engine, stack) == world.names == ["a", "b"]
    first.refresh(stack)
    assert second.preview(stack, program(5)).changes == {"same": 3}
    second.destroy(stack)
    assert world.names == []
    first.remove(stack)
    assert second.stacks(stack.project) == []


@pytest.mark.parametrize("pair", [(EMBEDDED, AUTOMATION_API), (AUTOMATION_API, EMBEDDED)], ids="-then-".join)
def test_other_engine_finishes_crashed_update(pair, make, root, world, stack):
    crashed, other = pair
    engine = make(other)
    engine.up(stack, programs.two)
    crash(crashed, root, world, f"{programs.__name__}:two_changed", during=("update", "a"))
    assert pending_operations(engine, stack) == [("updating", "a")]
    engine.cancel(stack)

    engine.up(stack, programs.two_changed)

    assert pending_operations(engine, stack) == []
    assert {outputs["name"]: outputs.get("value") for outputs in world.resources.values()} == {
        "a": 2,
        "b": None,
    }


def test_engines_share_state_in_bucket(plugin, workers, world, stack, monkeypatch):
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")
    with emulated_aws.running() as address:
        backend = s3server.create_bucket_url(address, "some/prefix")
        first, second = (make_engine(kind, backend, world, workers=workers) for kind in ENGINES)
        first.up(stack, programs.two)
        assert second.up(stack, programs.two_changed).changes == {"same": 2, "update": 1}
        assert first.preview(stack, programs.two_changed).changes == {"same": 3}
        second.destroy(stack)
        assert states(first, stack) == []
        assert second.cancel(stack) == 0
        second.close()


def comparable(item: dict) -> dict:
    """Return a recorded resource without its optional and run-specific fields."""
    ignored = {"id", "created", "modified", "sourcePosition", "stackTrace", "provider", "inputs", "outputs"}
    normalized = {key: value for key, value in item.items() if key not in ignored}
    if "dependencies" in normalized:
        normalized["dependencies"] = sorted(normalized["dependencies"])
    normalized["provider"] = item.get("provider", "").rpartition("::")[0]
    normalized["inputs"], normalized["outputs"] = shape(item.get("inputs")), shape(item.get("outputs"))
    return normalized


def shape(value):
    """Return a value with its encrypted and generated parts masked."""
    if isinstance(value, dict):
        return {
            key: "..." if key in ("ciphertext", "kept", "id", "of") and isinstance(item, str) else shape(item)
            for key, item in value.items()
        }
    return [shape(item) for item in value] if isinstance(value, list) else value
