"""Transforms change what the program registers and calls, before the engine acts on it."""

import asyncio
from pathlib import Path
from typing import Any

import pulumi
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pulumi import InvokeTransformArgs, InvokeTransformResult, ResourceTransformArgs, ResourceTransformResult
from pulumi import ResourceOptions as Options

from engine import Engine, StackRef, UpdateFailed
from engine.deployment import transforms
from engine.tests.fake import FakeCloud, Group, Thing, Transform, World, add_props_transform
from engine.values import wire
from engine.values.model import UNKNOWN, secret
from tests.support import states


def with_options(**options: Any) -> Transform:
    """A transform that sets options."""

    def transform(args: ResourceTransformArgs) -> ResourceTransformResult:
        return ResourceTransformResult(args.props, Options.merge(args.opts, Options(**options)))

    return transform


leaves = st.none() | st.booleans() | st.integers(-(2**53), 2**53) | st.text() | st.just(UNKNOWN)
texts = st.text(max_size=3)
values = st.recursive(
    leaves,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(texts, inner, max_size=3) | inner.map(secret),
    max_leaves=8,
)


@given(
    st.dictionaries(texts, values, max_size=4),
    st.dictionaries(texts, st.sets(st.text(min_size=1)), max_size=4),
)
def test_transforms_receive_registered_properties(
    properties: dict[str, Any], dependencies: dict[str, set[str]]
) -> None:
    actual_dependencies: dict[str, set[str]] = {}

    assert wire.from_struct(transforms.outputs(properties, dependencies), actual_dependencies) == properties
    assert actual_dependencies == {
        key: urns for key, urns in dependencies.items() if urns and key in properties
    }


def test_a_transform_changes_the_properties(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program() -> None:
        Thing("a", Options(transforms=[add_props_transform(size=2)]), size=1, colour="red")

    engine.up(stack, program)

    assert states.named(root, stack, "a")["inputs"] == {"size": 2, "colour": "red"}
    assert engine.up(stack, program).changes == {"same": 2}


def test_transforms_run_from_resource_to_stack(engine: Engine, stack: StackRef, root: Path) -> None:
    def tracing(tag: str) -> Transform:
        def transform(args: ResourceTransformArgs) -> ResourceTransformResult | None:
            if args.custom:
                args.props["trace"] = args.props.get("trace", "") + tag
                return ResourceTransformResult(args.props, args.opts)
            return None

        return transform

    def program() -> None:
        pulumi.runtime.register_resource_transform(tracing("s"))
        outer = Group("outer", Options(transforms=[tracing("o")]))
        inner = Group("inner", Options(parent=outer, transforms=[tracing("i")]))
        Thing("a", Options(parent=inner, transforms=[tracing("1"), tracing("2")]))

    engine.up(stack, program)

    assert states.named(root, stack, "a")["inputs"]["trace"] == "12ios"


def test_stack_transform_applies_to_later_resources(engine: Engine, stack: StackRef, root: Path) -> None:
    def program() -> None:
        Thing("before")
        pulumi.runtime.register_resource_transform(add_props_transform(size=1))
        Thing("after")

    engine.up(stack, program)

    assert "inputs" not in states.named(root, stack, "before")
    assert states.named(root, stack, "after")["inputs"] == {"size": 1}


def test_a_transform_may_be_a_coroutine(engine: Engine, stack: StackRef, root: Path) -> None:
    async def transform(args: ResourceTransformArgs) -> ResourceTransformResult:
        await asyncio.sleep(0)
        return ResourceTransformResult({**args.props, "late": True}, args.opts)

    engine.up(stack, lambda: Thing("a", Options(transforms=[transform])))

    assert states.named(root, stack, "a")["inputs"] == {"late": True}


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"protect": True}, {"protect": True}),
        ({"retain_on_delete": True}, {"retainOnDelete": True}),
        ({"ignore_changes": ["x"]}, {"ignoreChanges": ["x"]}),
        ({"replace_on_changes": ["x"]}, {"replaceOnChanges": ["x"]}),
        ({"additional_secret_outputs": ["answer"]}, {"additionalSecretOutputs": ["answer"]}),
        ({"custom_timeouts": pulumi.CustomTimeouts(create="2m")}, {"customTimeouts": {"create": 120}}),
    ],
    ids=lambda value: next(iter(value)),
)
def test_a_transform_changes_an_option(
    engine: Engine, stack: StackRef, root: Path, options: dict[str, Any], expected: dict[str, Any]
) -> None:
    engine.up(stack, lambda: Thing("a", Options(transforms=[with_options(**options)])))

    state = states.named(root, stack, "a")
    assert {key: state[key] for key in expected} == expected


def test_options_reach_a_transform_and_survive_it(engine: Engine, stack: StackRef, root: Path) -> None:
    seen: list[Options] = []

    def transform(args: ResourceTransformArgs) -> ResourceTransformResult:
        seen.append(args.opts)
        return ResourceTransformResult(args.props, args.opts)

    def program() -> None:
        base = Thing("base")
        Thing(
            "a",
            Options(
                transforms=[transform],
                depends_on=[base],
                deleted_with=base,
                replace_with=[base],
                delete_before_replace=True,
                custom_timeouts=pulumi.CustomTimeouts(delete="10m", update="90s"),
                aliases=[pulumi.Alias(name="old"), "urn:pulumi:dev::proj::fake:index:Thing::older"],
                protect=False,
                replacement_trigger="now",
            ),
        )

    engine.up(stack, program)

    state, base = states.named(root, stack, "a"), states.named(root, stack, "base")["urn"]
    assert state["dependencies"] == [base]
    assert state["deletedWith"] == base
    assert state["customTimeouts"] == {"delete": 600, "update": 90}
    assert state["replacementTrigger"] == "now"
    [opts] = seen
    assert opts.custom_timeouts.delete == "10m"
    assert opts.protect is False
    assert isinstance(opts.aliases[0], pulumi.Alias)
    assert opts.aliases[0].name == "old"
    assert opts.aliases[1] == "urn:pulumi:dev::proj::fake:index:Thing::older"


def test_honours_alias_from_transform(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, lambda: Thing("old", size=1))
    world.calls.clear()

    alias = with_options(aliases=[pulumi.Alias(name="old")])
    result = engine.up(stack, lambda: Thing("new", Options(transforms=[alias]), size=1))

    assert result.changes == {"same": 2}
    assert world.names("create") == []


def test_honours_provider_from_transform(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        cloud = FakeCloud("cloud", region="north")
        Thing("a", Options(transforms=[with_options(provider=cloud)]))

    engine.up(stack, program)

    assert world.configs == [{"region": "north"}]


def test_honours_dependency_from_transform(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    def program() -> None:
        base = Thing("base")
        Thing("a", Options(transforms=[with_options(depends_on=[base])]))

    engine.up(stack, program)

    assert states.named(root, stack, "a")["dependencies"] == [states.named(root, stack, "base")["urn"]]
    engine.destroy(stack)
    assert world.names("delete") == ["a", "base"]


def test_secrets_and_dependencies_pass_through_a_transform(
    engine: Engine, stack: StackRef, root: Path
) -> None:
    def program() -> None:
        base = Thing("base")
        Thing(
            "a",
            Options(transforms=[add_props_transform(size=1)]),
            of=base.id,
            key=pulumi.Output.secret("k3y"),
        )

    engine.up(stack, program)

    state, base = states.named(root, stack, "a"), states.named(root, stack, "base")
    assert state["inputs"]["of"] == base["id"]
    assert "ciphertext" in state["inputs"]["key"]
    assert "k3y" not in states.checkpoint_file(root, stack).read_text()
    assert state["propertyDependencies"] == {"of": [base["urn"]], "key": [], "size": []}
    assert state["dependencies"] == [base["urn"]]


def test_nested_secret_propagates_between_transforms(engine: Engine, stack: StackRef, root: Path) -> None:
    """Matches Pulumi's engine with this SDK. Otherwise the states would differ."""

    def wrapping(args: ResourceTransformArgs) -> ResourceTransformResult:
        return ResourceTransformResult({"box": {"key": args.props["key"]}}, args.opts)

    def program() -> None:
        Thing(
            "a", Options(transforms=[wrapping, add_props_transform(size=1)]), key=pulumi.Output.secret("k3y")
        )

    engine.up(stack, program)

    assert "ciphertext" in states.named(root, stack, "a")["inputs"]["box"]


def test_unknowns_pass_through_transform(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        Thing(
            "a",
            Options(transforms=[add_props_transform(size=1)]),
            of=Thing("base").id,
            list=[Thing("c").answer],
        )

    assert engine.preview(stack, program).changes == {"create": 4}


def test_components_are_transformed_too(engine: Engine, stack: StackRef, root: Path) -> None:
    def transform(args: ResourceTransformArgs) -> ResourceTransformResult:
        assert not args.custom
        return ResourceTransformResult({**args.props, "seen": args.name}, args.opts)

    engine.up(stack, lambda: Group("g", Options(transforms=[transform])))

    assert states.named(root, stack, "g")["inputs"] == {"seen": "g"}


def test_a_transform_that_raises_fails_the_run(engine: Engine, stack: StackRef, world: World) -> None:
    def transform(args: ResourceTransformArgs) -> None:
        raise KeyError("size")

    with pytest.raises(UpdateFailed) as raised:
        engine.up(stack, lambda: Thing("a", Options(transforms=[transform])))

    assert "a transform of fake:index:Thing 'a' failed: KeyError: 'size'" in str(raised.value)
    assert "test_transforms.py, line" in str(raised.value)
    assert world.resources == {}


def test_transform_sets_invoke_provider(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        cloud = FakeCloud("cloud", region="north")

        def transform(args: InvokeTransformArgs) -> InvokeTransformResult:
            return InvokeTransformResult(args.args, pulumi.InvokeOptions(provider=cloud))

        pulumi.runtime.register_invoke_transform(transform)
        pulumi.export(
            "region", pulumi.runtime.invoke_output("fake:index:sum", {}).apply(lambda r: r["region"])
        )

    assert engine.up(stack, program).outputs == {"region": "north"}


def test_raising_invoke_transform_fails_run(engine: Engine, stack: StackRef) -> None:
    def transform(args: InvokeTransformArgs) -> None:
        raise ValueError("not this one")

    def program() -> None:
        pulumi.runtime.register_invoke_transform(transform)
        pulumi.export("sum", pulumi.runtime.invoke_output("fake:index:sum", {}))

    with pytest.raises(UpdateFailed, match=r"a transform of the invoke fake:index:sum failed: ValueError"):
        engine.up(stack, program)
