"""The SDK shortcuts give the same results as the SDK, and still report every failure."""

import asyncio
import importlib.util
import math
from typing import Any

import pulumi
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pulumi import CustomResource, Output
from pulumi.output import UNKNOWN
from pulumi.runtime import resource, rpc

from engine import Engine, StackRef, UpdateFailed
from engine.program import sdk_shortcuts
from engine.tests.fake import Thing, World

STACK = StackRef("proj", "dev")
names = st.text(min_size=1, max_size=8)
values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text() | st.just(UNKNOWN),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=5), inner, max_size=4),
    max_leaves=12,
)


def load_unpatched(module: str) -> Any:
    """One of the SDK's modules as it comes, without the shortcuts."""
    spec = importlib.util.find_spec(module)
    assert spec is not None
    assert spec.loader is not None
    fresh = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(fresh)
    return fresh


ORIGINAL_RESOURCE = load_unpatched("pulumi.runtime.resource")
ORIGINAL_RPC = load_unpatched("pulumi.runtime.rpc")


async def resolve_output(output: Output[Any]) -> Any:
    """Everything that an output says, or what it raises."""
    try:
        return (
            await output.future(with_unknowns=True),
            await output.is_known(),
            await output.is_secret(),
            await output.resources(),
        )
    except ValueError as error:
        return str(error)


@given(names, names, names | st.just(""))
def test_urn_matches_sdk(name: str, type_: str, parent: str) -> None:
    async def both() -> tuple[Any, Any]:
        outputs = [module.create_urn(name, type_, parent) for module in (resource, ORIGINAL_RESOURCE)]
        return await resolve_output(outputs[0]), await resolve_output(outputs[1])

    ours, theirs = asyncio.run(both())
    assert ours == theirs


@pytest.mark.parametrize(
    "resolution",
    [
        pytest.param(("value", True, False, None, None), id="a known value"),
        pytest.param(("value", True, True, None, None), id="a secret"),
        pytest.param((UNKNOWN, True, False, None, None), id="an unknown that is called known"),
        pytest.param((None, False, False, None, None), id="not known"),
        pytest.param(({"a": [1]}, True, False, {"other"}, None), id="with dependencies"),
        pytest.param((None, False, False, None, ValueError("it failed")), id="a failure"),
    ],
)
def test_property_resolution_matches_sdk(resolution: tuple[Any, ...]) -> None:
    async def both() -> list[Any]:
        results = []
        for module in (rpc, ORIGINAL_RPC):
            owner = CustomResource.__new__(CustomResource)
            resolvers = module.transfer_properties(owner, {"size": 1, "id": "x", "urn": "y"}, True)
            assert list(resolvers) == ["size"]
            resolvers["size"](*resolution)
            value = await resolve_output(owner.__dict__["size"])
            if isinstance(value, tuple):
                value = (*value[:3], value[3] - {owner}, owner in value[3])
            results.append(value)
        return results

    ours, theirs = asyncio.run(both())
    assert ours == theirs


def test_nested_output_failure_fails_update(engine: Engine, world: World) -> None:
    def program() -> None:
        thing = Thing("a", size=1)
        for number in range(50):
            Output.all(thing.id, number).apply(lambda parts: parts)

        def broken(_: Any) -> None:
            raise ValueError("deep down")

        thing.id.apply(lambda id_: Output.from_input(id_).apply(broken))

    with pytest.raises(UpdateFailed, match="deep down"):
        engine.up(STACK, program)


def test_awaits_resources_registered_in_apply(engine: Engine, world: World) -> None:
    def program() -> None:
        def follow(id_: str) -> str:
            Thing("late", of=id_).id.apply(lambda late: Thing("later", of=late))
            return id_

        pulumi.export("first", Thing("first").id.apply(follow))

    engine.up(STACK, program)

    assert world.names("create") == ["first", "late", "later"]


@given(values)
def test_unknown_detection_matches_sdk(value: Any) -> None:
    assert sdk_shortcuts.contains_unknowns(value) == ORIGINAL_RPC.contains_unknowns(value)


def test_unknown_detection_handles_output_types_with_a_values_property() -> None:
    class Requirement(dict[str, Any]):
        values = ("a",)  # type: ignore[assignment]

    assert not sdk_shortcuts.contains_unknowns(Requirement(values=["a"]))
    assert sdk_shortcuts.contains_unknowns(Requirement(values=[pulumi.UNKNOWN]))


def test_unknown_detection_handles_cycles() -> None:
    value: list[Any] = [math.pi]
    value.append({"again": value})
    assert not sdk_shortcuts.contains_unknowns(value)
